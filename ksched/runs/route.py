"""Take the fastest route that a run allows, and start again on a fuller one if that leaves out what the run needs."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from typing import TypeVar

from ksched.runs.direct.omitted import LeavesTableLoop, NeedsFullModel, watching_for_handovers

T = TypeVar("T")
NOT_TRIED = "the caller does not use it"
"""The reason for which a caller rules out a route from the start."""


@dataclass
class ReplayRoute:
    """The table loop, then the rest of the direct path, and then the full model.

    Each attribute is None while a shortcut is open to the run, and otherwise the reason why it is not.

    Attributes:
        not_looped: Why it cannot take the table loop.
        not_direct: Why it cannot take the direct path.
    """

    not_looped: str | None = NOT_TRIED
    not_direct: str | None = None

    def follow(self, action: Callable[[], T], restart: Callable[[], object] = lambda: None) -> T:
        """Return the result of an action on the run. Whenever that leaves its route, ``restart`` and repeat it."""
        is_first = True
        while True:
            try:
                with watching_for_handovers():
                    if not is_first:
                        restart()
                    return action()
            except NeedsFullModel as reason:
                self._leave(reason)
                is_first = False

    def _leave(self, reason: NeedsFullModel) -> None:
        if isinstance(reason, LeavesTableLoop) and self.not_looped is None:
            self.not_looped = str(reason)
        elif self.not_direct is None:
            self.not_direct = str(reason)
        else:
            raise reason
