"""Scan the cluster periodically, skipping scans that can have no effect."""

from __future__ import annotations

from collections.abc import Callable

from ksched.cluster.priorities import PERIODIC
from ksched.sim.kernel import Kernel, Timer


class Rounds:
    """A timer that calls ``look()`` at the next multiple of ``interval`` after :meth:`changed` or a deadline.

    Real autoscalers scan at every interval, but an unchanged cluster gives the same result until a timeout expires.
    ``look`` returns the next such deadline, or None.
    """

    def __init__(self, kernel: Kernel, interval: int, look: Callable[[], int | None]) -> None:
        self._kernel = kernel
        self._interval = interval
        self._look = look
        self._origin = 0
        self._timer: Timer | None = None

    @property
    def is_due(self) -> bool:
        """Whether the cluster has changed since the last scan."""
        return self._timer is not None and not self._timer.background

    def changed(self) -> None:
        """Handle a change in the cluster."""
        self._wake(self._kernel.now + 1, self._kernel.call_at)

    def restart(self) -> None:
        """Count the intervals from now, and scan after the first."""
        self._origin = self._kernel.now
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None
        self.changed()

    def _wake(self, earliest: int, call: Callable[..., Timer]) -> None:
        due = earliest + (self._origin - earliest) % self._interval
        if self._timer is not None:
            if self._timer.time <= due:
                return
            self._timer.cancel()
        self._timer = call(due, self._round, priority=PERIODIC)

    def _round(self) -> None:
        self._timer = None
        again = self._look()
        if again is not None:
            self._wake(max(again, self._kernel.now + 1), self._kernel.call_background)
