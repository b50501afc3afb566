"""Classify why a pod was stopped before its end."""

from __future__ import annotations

from typing import Final, NamedTuple

from ksched.common.accounting import states
from ksched.objects import Pod
from ksched.objects.machinery.base import values_of
from ksched.objects.wellknown import FAILED, PREEMPTION_BY_SCHEDULER


class Interruption(NamedTuple):
    """``outcome`` and ``reason`` as in the table ``pods``, ``cause`` as in ``losses``."""

    outcome: str
    reason: str
    cause: str

    @property
    def state(self) -> str:
        """The final state of a replica that is not restarted after this."""
        return states.FAILED if self.outcome == "failed" else states.KILLED


PREEMPTION: Final = Interruption("preempted", states.PREEMPTED, "preemption")
NODE_CRASH: Final = Interruption("failed", states.NODE_LOST, "node_crash")
NODE_UNREACHABLE: Final = Interruption("failed", states.NODE_LOST, "unreachable_node")
NODE_LEFT: Final = Interruption("failed", states.NODE_LOST, "node_left")
NODE_PRESSURE: Final = Interruption("evicted", states.EVICTED, "node_pressure")
OUT_OF_MEMORY: Final = Interruption("failed", "OOMKilled", "out_of_memory")
EVICTION: Final = Interruption("evicted", states.EVICTED, "eviction")
DESCHEDULING: Final = Interruption("evicted", states.DESCHEDULED, "eviction")
SCALE_DOWN: Final = Interruption("evicted", states.NODE_SCALE_DOWN, "eviction")
RESIZING: Final = Interruption("evicted", states.RESIZED, "eviction")
MOVES: Final = (DESCHEDULING, SCALE_DOWN, RESIZING)
"""The evictions that ``on_eviction`` applies to."""
GANG_RESTART: Final = Interruption("evicted", states.GANG_RESTART, "gang_restart")
JOB_REJECTION: Final = Interruption("evicted", "JobRejected", "job_rejection")
"""A job policy has rejected the pod's job."""
DELETION: Final = Interruption("evicted", "Deleted", "deletion")
"""Deleted by a client other than the trace, such as a controller that created too many pods."""

_BY_CONDITION: Final = {
    PREEMPTION_BY_SCHEDULER: PREEMPTION,
    "DeletionByTaintManager": NODE_UNREACHABLE,
    "DeletionByPodGC": NODE_LEFT,
    "EvictionByEvictionAPI": EVICTION,
    "TerminationByKubelet": NODE_PRESSURE,
}


def interruption_of(pod: Pod) -> Interruption | None:
    """Read from a pod's status why it has failed or is being deleted; None if it gives no cause."""
    status = pod.status
    failed = status.phase == FAILED and pod.metadata.deletion_timestamp is None
    if failed and status.reason:
        is_displaced = status.reason in (states.EVICTED, "Preempting")
        return NODE_PRESSURE if is_displaced else Interruption("failed", status.reason, "rejection")
    condition = status.disruption
    if condition is not None and condition.status == "True" and condition.reason in _BY_CONDITION:
        return _BY_CONDITION[condition.reason]
    if not failed:
        return None
    statuses = values_of(status)["container_statuses"]  # the direct path has those of failed pods, but guards them
    exits = [each.state.terminated for each in statuses if each.state and each.state.terminated]
    # Trace processes never fail spontaneously.
    return OUT_OF_MEMORY if any(each.reason == OUT_OF_MEMORY.reason for each in exits) else NODE_CRASH
