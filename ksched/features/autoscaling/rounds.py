"""Looking at the cluster again and again, at fixed times, but only when something may come of it."""

from __future__ import annotations

from collections.abc import Callable

from ksched.cluster.priorities import PERIODIC
from ksched.sim.kernel import Kernel, Timer


class Rounds:
    """Calls ``look()`` at multiples of ``interval``: the next one after :meth:`changed`, and from the time it returns.

    Real autoscalers look every time. A look at a cluster that is as it was finds what the last one found, unless some
    time has run out: ``look`` returns when the next one does, or None.
    """

    def __init__(self, kernel: Kernel, interval: int, look: Callable[[], int | None]) -> None:
        self._kernel = kernel
        self._interval = interval
        self._look = look
        self._timer: Timer | None = None

    @property
    def is_due(self) -> bool:
        """Whether the cluster has changed since the last look."""
        return self._timer is not None and not self._timer.background

    def changed(self) -> None:
        """The cluster is not as it was."""
        self._wake(self._kernel.now + 1, self._kernel.call_at)

    def _wake(self, earliest: int, call: Callable[..., Timer]) -> None:
        due = -(-earliest // self._interval) * self._interval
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
