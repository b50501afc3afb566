"""Keep the decisions of a plan from resting on a guess of where a job will land.

A plan assumes the tightest nodes for each start, but the scores choose the real ones. That is harmless until the plan
*relies* on the guess: it skips a job, preempts one, or shows the free capacity to a policy. What follows is then cut
off, and planned again once the earlier jobs have landed. A plan that has already stopped jobs cannot be cut, since they
could turn out to have been stopped in vain. Its earlier starts are *pinned* to their planned nodes instead.
The same holds if a policy that keeps accounts has begun a round, which it would otherwise count twice, and if a
rejection rests on the guess.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from ksched.framework.jobs.plan_state import Change


class Guesses:
    """The guessed starts among the ``changes`` of one plan, by row.

    Attributes:
        open: The starts that had a choice of nodes, and on which nothing relies yet.
        relied_on: Those that were relied on after the last change.
        pinned: Those that must get their planned nodes.
        is_provisional: Whether the plan has to be made again if one of its starts lands elsewhere.
        begins_round: Whether a policy has begun a round.
        counts_round: Whether that policy has also used its ``memory``.
    """

    is_provisional = False
    begins_round = False
    counts_round = False
    _is_committed = False

    def __init__(self, changes: dict[int, Change]) -> None:
        self.open: list[int] = []
        self.relied_on: list[int] = []
        self.pinned: set[int] = set()
        self._exact: set[int] = set()
        """Those of them whose policy has chosen each pod's place. They stay pinned in a plan that is cut."""
        self._changes = changes
        self._sound: dict[int, Change] | None = None
        """The changes that were made before anything relied on a guess."""
        self._independent = 0
        """The number of changes that were made before anything relied on one of them; 0 until then."""

    @property
    def has_dependent_changes(self) -> bool:
        """Whether a change might be another if an earlier start found no node."""
        return 0 < self._independent < len(self._changes)

    def rely(self) -> None:
        """Note that the next decisions depend on where the starts so far will land."""
        self._independent = self._independent or len(self._changes)
        if self.open:
            if self._sound is None:
                self._sound = dict(self._changes)
            self.relied_on += self.open
            self.open = []

    def pin(self) -> None:
        """Note that such a decision has been made."""
        self.pinned.update(self.relied_on)
        self.relied_on = []

    def pin_exactly(self, row: int) -> None:
        """Note that a policy has chosen the place of each pod of a start."""
        self._exact.add(row)
        self.pinned.add(row)

    def commit(self) -> None:
        """Note a decision that cannot be taken back. If it rests on guesses, these have to come true."""
        self._is_committed |= self._sound is not None
        self.pin()

    @property
    def would_cut(self) -> bool:
        """Whether :meth:`resolve` would cut off some of the changes so far."""
        sound = self._sound
        return sound is not None and len(self._changes) > len(sound) and self._can_cut(sound)

    def _can_cut(self, sound: dict[int, Change]) -> bool:
        changes = self._changes
        later = [change for row, change in changes.items() if row not in sound]
        only_starts = all(changes.get(row) is change and not change.stops for row, change in sound.items())
        # A policy may remember that it has suspended a job, and not do so again.
        can_repeat = all(change.preemptor is not None or not change.stops for change in later)
        return only_starts and can_repeat and not (self.counts_round or self._is_committed)

    def resolve(self) -> bool:
        """Cut off the changes that rest on a guess if that is possible, and return whether any were."""
        sound = self._sound
        if sound is None:
            return False
        changes = self._changes
        if self._can_cut(sound):
            is_cut = len(changes) > len(sound)
            self.is_provisional = True
            self.pinned = self._exact & sound.keys()
            changes.clear()
            changes.update(sound)
            return is_cut
        # A job that was skipped must neither wait a round in vain, nor preempt for what the victims have just left.
        if self.begins_round or any(change.preemptor is not None for change in changes.values()):
            self.pin()
        return False
