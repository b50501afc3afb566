"""The one form of a warning. Code reads its fields, and it becomes text only where it is shown."""

from __future__ import annotations

import re
import sys
from collections.abc import Iterable
from dataclasses import dataclass
from enum import IntEnum
from typing import Literal

PREFIX = "warning: "
CALL_READING = "call-reading"
"""The kind of the notes on how calls and round trips were read. Even a short output has them."""
LIKELY_SELECTOR = "likely-selector"
"""The kind of the notes on a job column, their subject, that seems to select nodes."""
UNREAD_MIPS = "unread-mips"
"""The kind of the note that the nodes differ in a column of MIPS, its subject, which changes no run time."""
OWN_ANNOTATIONS = "own-annotations"
"""The kind of the note that a trace has the annotations which its user wrote in manifests."""
UNFIT_PODS = "unfit-pods"
NO_JOB_FITS = "no-job-fits"
NO_POD_FITS = "no-pod-fits"
NODE_FINDINGS = (UNFIT_PODS, NO_JOB_FITS, NO_POD_FITS, "implausible-nodes", UNREAD_MIPS)
"""The kinds of the records that hold only for a trace's own nodes, such as that some pods do not fit them."""
NO_REQUESTS = "table-without-requests"
NO_RUN_TIMES = "table-without-run-times"
"""The kinds of the warnings that a job table lacks what a comparison needs. Such a trace is not replayed."""
_OPENINGS = {"": "", "cluster": "in the imported cluster, ", "pods": "in imported pods, "}
_FIGURE = re.compile(r"(?<![\w/=-])\d+(?:[,.]\d+)*")
"""A number that is not part of a name."""


class Rank(IntEnum):
    """How much a warning matters. A full screen drops the lowest rank first."""

    NOTE = -1
    """It only says how an input was read, and is shown without the prefix."""
    MINOR = 0
    """Advice, or a detail that hardly affects the values."""
    NORMAL = 1
    """A doubt about the input or the model that concerns all policies alike."""
    DECISIVE = 2
    """It could change the verdict, so it is always shown."""


@dataclass(frozen=True)
class WarningRecord:
    """A likely mistake in an input, or a limit of a result.

    Attributes:
        kind: Its cause, such as ``missing-kind`` or ``blocked-drift``.
        text: The problem and what to do, without a prefix.
        subject: The name of what it is about, such as a plugin or a column; "" for the whole input.
        rank: How much it matters: -1 a note, 0 minor, 1 normal, 2 decisive.
        about: In a Kubernetes import, whether it concerns the cluster or fields of pods. Every run repeats these.
        hint: A remedy that a summary may leave out, such as how to export missing objects.
        count: How many objects it concerns, where they are counted.
        names: These objects or their kinds (in a Kubernetes import, the first ten), or the options that it offers.
    """

    kind: str
    text: str
    subject: str = ""
    rank: Rank = Rank.NORMAL
    about: Literal["", "cluster", "pods"] = ""
    hint: str = ""
    count: int | None = None
    names: tuple[str, ...] = ()

    @property
    def message(self) -> str:
        """The whole sentence, without the prefix."""
        text = _OPENINGS[self.about] + self.text
        return f"{text}; {self.hint}" if self.hint else text

    @property
    def note(self) -> str:
        """The line that is printed, or stored among a trace's notes."""
        return self.message if self.rank is Rank.NOTE else warning_line(self.message)

    @property
    def gist(self) -> tuple[str, str, str]:
        """What stays the same when replicates repeat it with their own numbers."""
        return self.kind, self.subject, re.sub(r"\d[\d,.]*", "#", self.text)

    def __str__(self) -> str:
        return self.note


def inference(text: str) -> WarningRecord:
    """Return a note on how an input was read."""
    return WarningRecord("inference", text, rank=Rank.NOTE)


def of_kind(kind: str, texts: Iterable[str], rank: Rank = Rank.NORMAL) -> list[WarningRecord]:
    """Return a record for each finding of one check."""
    return [WarningRecord(kind, text, rank=rank) for text in texts]


def unseen(texts: Iterable[str], seen: set[str]) -> list[str]:
    """Return the warnings that no earlier call had, even with other figures, and add them to ``seen``."""
    patterns = {text: _FIGURE.sub("#", text) for text in texts}
    new = [text for text, pattern in patterns.items() if pattern not in seen]
    seen.update(patterns.values())
    return new


def warning_line(text: object) -> str:
    """Return the line that shows a text as a warning."""
    return f"{PREFIX}{text}"


def print_warning(kind: str, text: str) -> None:
    """Print a warning that no result keeps."""
    sys.stderr.write(f"{WarningRecord(kind, text)}\n")
