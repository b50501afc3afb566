"""The one form of a warning. Code reads its fields, and it becomes text only where it is shown."""

from __future__ import annotations

from dataclasses import dataclass
from enum import IntEnum


class Rank(IntEnum):
    """How much a warning matters. A full screen drops the lowest rank first."""

    MINOR = 0
    NORMAL = 1
    DECISIVE = 2
    """It could change the verdict, so it is always shown."""


@dataclass(frozen=True)
class WarningRecord:
    """A likely mistake in an input, or a limit of a result.

    Attributes:
        kind: Its cause, such as ``blocked-drift``.
        text: The problem and what to do, without a prefix.
        subject: The name of what it is about, such as a plugin or a column; "" for the whole input.
        rank: How much it matters.
    """

    kind: str
    text: str
    subject: str = ""
    rank: Rank = Rank.NORMAL

    def __str__(self) -> str:
        return f"warning: {self.text}"
