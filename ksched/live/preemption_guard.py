"""Pause the preemptions for a pod whose freed capacity another scheduler keeps taking.

A scheduler respects only the nominations of its own pods. Another one may therefore bind a victim's replacement to the
same node, and preempting again would never end.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass

from ksched.cluster.scheduler.scheduler import Scheduler
from ksched.framework import Cycle, Decision, PostFilterResult, Status
from ksched.live.observer import Observer
from ksched.tables import PodView
from ksched.units import SECOND

_MAX_LOSSES = 2
_FIRST_PAUSE_S = 600


@dataclass
class _Preemption:
    """A nomination, and the uids of the pods that its node had then."""

    node: str
    residents: set[str]
    has_deleted: bool = False


@dataclass
class _Preemptor:
    """A pending pod that has found victims. ``losses`` counts how often their capacity went to another pod."""

    workload: str | None
    latest: _Preemption | None = None
    losses: int = 0
    paused_until: int = 0
    reason: str = ""


class PreemptionGuard(Observer):
    """Reviews the results of PostFilter in one scheduler."""

    def __init__(self, scheduler: Scheduler, warn: Callable[[str], object]) -> None:
        self._table = scheduler.cache.table
        self._profiles = scheduler.frameworks.keys()
        self._warn = warn
        self._preemptors: dict[str, _Preemptor] = {}

    def review(self, cycle: Cycle, pod: PodView, result: PostFilterResult) -> PostFilterResult:
        """Return the result, or a refusal while the preemptions for the pod's workload are paused."""
        if result.status is not None or not result.nominated_node:
            return result
        if all(victim.terminating for victim in result.victims):  # nothing more would be deleted
            return result
        controller = pod.pod.metadata.controller
        preemptor = self._preemptors.setdefault(pod.uid, _Preemptor(controller.uid if controller else pod.uid))
        self._count_loss(preemptor, pod, result, cycle.time_ns)

        # Otherwise the pending replicas of a workload would take turns.
        for sibling in self._preemptors.values():
            if sibling.workload == preemptor.workload and cycle.time_ns < sibling.paused_until:
                cycle.retry_after((sibling.paused_until - cycle.time_ns) / SECOND)
                return PostFilterResult(Status.unschedulable(f"preemption: {sibling.reason}"), nominated_node="")
        residents = {placed.pod.uid for placed in self._table.pods_on(result.nominated_node)}
        preemptor.latest = _Preemption(result.nominated_node, residents)
        return result

    def preempted(self, victim: PodView, preemptor: PodView) -> None:
        known = self._preemptors.get(preemptor.uid)
        if known is not None and known.latest is not None:
            known.latest.has_deleted = True

    def scheduled(self, decision: Decision) -> None:
        self.forget(decision.pod.uid)

    def forget(self, uid: str) -> None:
        self._preemptors.pop(uid, None)

    def _count_loss(self, preemptor: _Preemptor, pod: PodView, result: PostFilterResult, now: int) -> None:
        """Check what became of the last preemption, and begin a pause if too many were in vain."""
        latest = preemptor.latest
        preemptor.latest = None
        if latest is None or not latest.has_deleted:
            return
        intruder = self._find_intruder(latest, result)
        if intruder is None:
            return
        preemptor.losses += 1
        if preemptor.losses < _MAX_LOSSES:
            return
        pause_s = _FIRST_PAUSE_S * 2 ** (preemptor.losses - _MAX_LOSSES)
        preemptor.paused_until = now + pause_s * SECOND
        preemptor.reason = "paused, because pods that this scheduler did not place keep taking the freed capacity."
        origin = "its nodeName" if intruder.scheduler_name in self._profiles else intruder.scheduler_name
        self._warn(
            f"not preempting for {pod.key} for {pause_s // 60} minutes: the capacity that was freed for it was taken "
            f"{preemptor.losses} times, last on {latest.node} by {intruder.key}, which {origin} placed; "
            "give each scheduler its own nodes"
        )

    def _find_intruder(self, preemption: _Preemption, result: PostFilterResult) -> PodView | None:
        """Return a pod that came to the node without regard for the nomination."""
        victims = {victim.uid for victim in result.victims}
        for placed in self._table.pods_on(preemption.node):
            pod = placed.pod
            if pod.uid in preemption.residents or pod.terminating:
                continue
            if pod.scheduler_name not in self._profiles:
                return pod
            # This scheduler puts no pod of lower priority in a nominee's way, so it was created with a nodeName.
            if pod.uid in victims:
                return pod
        return None
