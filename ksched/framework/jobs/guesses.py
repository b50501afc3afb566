"""Keep the decisions of a plan from resting on a guess of where a job will land.

A plan assumes the tightest nodes for each start, but the scores choose the real ones. That is harmless until the plan
*relies* on the guess: it skips a job, preempts one, or shows the free capacity to a policy. What follows is then cut
off, and planned again once the earlier jobs have landed. A plan that has already stopped jobs cannot be cut, since they
could turn out to have been stopped in vain. Its earlier starts are *pinned* to their planned nodes instead.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from ksched.framework.jobs.plan import Change


class Guesses:
    """The guessed starts among the ``changes`` of one plan, by row.

    Attributes:
        open: The starts that had a choice of nodes, and on which nothing relies yet.
        relied_on: Those that were relied on after the last change.
        pinned: Those that must get their planned nodes.
    """

    def __init__(self, changes: dict[int, Change]) -> None:
        self.open: list[int] = []
        self.relied_on: list[int] = []
        self.pinned: set[int] = set()
        self._changes = changes
        self._sound: dict[int, Change] | None = None
        """The changes that were made before anything relied on a guess."""

    def rely(self) -> None:
        """Note that the next decisions depend on where the starts so far will land."""
        if self.open:
            if self._sound is None:
                self._sound = dict(self._changes)
            self.relied_on += self.open
            self.open = []

    def pin(self) -> None:
        """Note that such a decision has been made."""
        self.pinned.update(self.relied_on)
        self.relied_on = []

    def resolve(self) -> bool:
        """Cut off the changes that rest on a guess if that is possible, and return whether any were."""
        sound = self._sound
        if sound is None:
            return False
        changes = self._changes
        later = [change for row, change in changes.items() if row not in sound]
        only_starts = all(changes.get(row) is change and not change.stops for row, change in sound.items())
        # A policy may remember that it has suspended a job, and not do so again.
        can_repeat = all(change.preemptor is not None or not change.stops for change in later)
        if only_starts and can_repeat:
            self.pinned.clear()
            changes.clear()
            changes.update(sound)
            return bool(later)
        if any(change.preemptor is not None for change in changes.values()):
            self.pin()  # a job that was skipped must not preempt for the capacity that the victims have just left
        return False
