"""Move the pods of jobs through the Eviction API, and take back what a plan has assumed if it refuses."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterator
from typing import NamedTuple

from ksched.cluster.scheduler.plan_trigger import PlanTrigger
from ksched.cluster.scheduler.state import SchedulerState
from ksched.framework.jobs.planner import JobPlanner
from ksched.framework.jobs.store import Job
from ksched.objects import Pod
from ksched.sim.kernel import SECOND
from ksched.tables import PodView

_MIN_PAUSE = 60 * SECOND
_MAX_PAUSE = 3600 * SECOND


class Eviction(NamedTuple):
    """A pod that has left its job in the plans. A refusal cancels the later evictions of the same ``batch``."""

    job: Job
    pod: PodView
    node: str
    batch: object
    note: str


class JobEvictions:
    """Requests one eviction at a time, so that a refusal can save the rest of a gang or a move.

    Attributes:
        on_stopped: Called with each pod that a job policy has stopped without a preemptor, and a description.
    """

    def __init__(
        self, state: SchedulerState, planner: JobPlanner, trigger: PlanTrigger, cancel_start: Callable[[Job], None]
    ) -> None:
        self.on_stopped: list[Callable[[PodView, str], object]] = []
        self._state = state
        self._kernel = state.kernel
        self._planner = planner
        self._trigger = trigger
        self._cancel_start = cancel_start
        self._waiting: deque[Eviction] = deque()
        """The first one is in flight."""

    def active_pods(self) -> Iterator[Pod]:
        """Yield the pods that have not finished, and are not being deleted or evicted."""
        evicted = self._planner.leaving.keys() | {eviction.pod.uid for eviction in self._waiting}
        for pod in self._state.pods.store.values():
            if pod.metadata.deletion_timestamp is None and pod.metadata.uid not in evicted:
                yield pod

    def request(self, eviction: Eviction) -> None:
        """Evict a pod once the earlier requests are answered."""
        self._waiting.append(eviction)
        if len(self._waiting) == 1:
            self._send_next()

    def report(self, pod: PodView, note: str) -> None:
        """Notify the listeners of a stopped pod."""
        for listener in self.on_stopped:
            listener(pod, note)

    def _send_next(self) -> None:
        while self._waiting and not self._state.still_wanted(self._waiting[0].pod):
            self._waiting.popleft()
        if self._waiting:
            self._state.cluster.request_eviction(self._waiting[0].pod, self._answered)

    def _answered(self, result: object, error: Exception | None) -> None:
        eviction = self._waiting.popleft()
        if error is None:
            self.report(eviction.pod, eviction.note)
        elif self._state.still_wanted(eviction.pod):
            self._refused(eviction, error)
        self._send_next()

    def _refused(self, eviction: Eviction, error: Exception) -> None:
        job = self._restore(eviction)
        for other in self._waiting:
            if other.batch is eviction.batch and self._state.still_wanted(other.pod):
                self._restore(other)
        self._waiting = deque(other for other in self._waiting if other.batch is not eviction.batch)

        job.eviction_pause = min(max(2 * job.eviction_pause, _MIN_PAUSE), _MAX_PAUSE)
        job.stays_until = self._kernel.now + job.eviction_pause
        self._planner.log_warning(
            f"{eviction.pod.key} stays on {eviction.node} for at least {job.eviction_pause // SECOND} s: "
            f"its eviction failed: {error}"
        )
        self._trigger.replan()
        self._kernel.call_at(job.stays_until, self._trigger.replan)

    def _restore(self, eviction: Eviction) -> Job:
        """Let a pod count as running again, and release the capacity that was reserved for its replacement."""
        pod = self._state.view_of(self._state.known(eviction.pod) or eviction.pod.pod)
        self._planner.leaving.pop(pod.uid, None)
        job = self._planner.store.restore(eviction.job, pod, eviction.node, self._kernel.now)
        self._cancel_start(job)
        return job
