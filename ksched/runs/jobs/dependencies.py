"""Hold workloads back until those they depend on have ended."""

from __future__ import annotations

from collections.abc import Callable, Mapping

from ksched.traces.replay import Arrival


class Dependencies:
    """Passes each held arrival to ``release`` once all replicas of the workloads it waits for have ended.

    ``awaited`` gives the number of replicas of each workload that others wait for, by workload id.
    """

    def __init__(self, awaited: Mapping[int, int], release: Callable[[Arrival], object]) -> None:
        self._left = dict(awaited)
        self._release = release
        self._held: dict[int, list[Arrival]] = {}
        """By a workload that has not ended; an arrival that waits for several is under one at a time."""

    def held(self) -> list[Arrival]:
        """List the arrivals that still wait."""
        return [arrival for arrivals in self._held.values() for arrival in arrivals]

    def hold(self, arrival: Arrival) -> bool:
        """Keep the arrival if it has to wait, and return whether it does."""
        for workload in arrival.after:
            if self._left[workload]:
                self._held.setdefault(workload, []).append(arrival)
                return True
        return False

    def replica_ended(self, workload: int) -> None:
        """Count a replica that has reached a final state."""
        if workload not in self._left:
            return
        self._left[workload] -= 1
        if not self._left[workload]:
            for arrival in self._held.pop(workload, ()):
                if not self.hold(arrival):
                    self._release(arrival)
