"""Hold workloads back until those they depend on have ended."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from itertools import chain

from ksched.cluster.priorities import SUBMIT
from ksched.runs.jobs.run_end import RunEnd
from ksched.sim.kernel import Kernel
from ksched.traces.replaying.replay import Arrival, Replay


class HeldArrivals:
    """Passes each held arrival to ``release`` once the workloads it waits for have ended and its think time is over."""

    def __init__(
        self,
        replay: Replay,
        kernel: Kernel,
        release: Callable[[Arrival], object],
        end: RunEnd,
        on_ended: Sequence[Callable[[int, int], object]] = (),
    ) -> None:
        self._on_ended = on_ended
        self._left = dict(replay.awaited)
        self._think_ns = replay.think_ns
        self._kernel, self._release, self._end = kernel, release, end
        self._ended_ns: dict[int, int] = {}
        self._held: dict[int, list[Arrival]] = {}
        """By a workload that has not ended; an arrival that waits for several is under one at a time."""
        self._thinking: dict[int, Arrival] = {}

    def held(self) -> list[Arrival]:
        """List the arrivals that still wait."""
        return [*(arrival for arrivals in self._held.values() for arrival in arrivals), *self._thinking.values()]

    def hold(self, arrival: Arrival) -> bool:
        """Keep the arrival if it has to wait, and return whether it does."""
        for workload in arrival.after:
            if self._left[workload]:
                self._held.setdefault(workload, []).append(arrival)
                return True
        due = max(self._ended_ns[workload] for workload in arrival.after) + self._think_ns.get(arrival.workload_id, 0)
        if due <= self._kernel.now:
            return False
        self._thinking[id(arrival)] = arrival
        self._end.expect()
        self._kernel.call_at(due, self._after_thinking, arrival, priority=SUBMIT)
        return True

    def _after_thinking(self, arrival: Arrival) -> None:
        self._release(self._thinking.pop(id(arrival)))
        self._end.happened()

    def take_successors(self, workload: int) -> list[Arrival]:
        """Remove and return the held arrivals that depend on a workload, directly or through other held ones."""
        if workload not in self._left:
            return []
        successors: dict[int, list[Arrival]] = {}
        for arrival in chain.from_iterable(self._held.values()):
            for awaited in arrival.after:
                successors.setdefault(awaited, []).append(arrival)
        taken: dict[int, Arrival] = {}
        ended = [workload]
        while ended:
            for arrival in successors.pop(ended.pop(), ()):
                taken[id(arrival)] = arrival
                ended.append(arrival.workload_id)
        for arrivals in self._held.values():
            arrivals[:] = [arrival for arrival in arrivals if id(arrival) not in taken]
        return list(taken.values())

    def replica_ended(self, workload: int) -> None:
        """Count a replica that has reached a final state."""
        if workload not in self._left:
            return
        self._left[workload] -= 1
        if not self._left[workload]:
            self._ended_ns[workload] = self._kernel.now
            for listener in self._on_ended:
                listener(workload, self._kernel.now)
            for arrival in self._held.pop(workload, ()):
                if not self.hold(arrival):
                    # Deferred: other components have yet to see the pod that ended.
                    self._kernel.call_later(0, self._release, arrival, priority=SUBMIT)
