"""The back-off of Jobs after failed pods (backoff_utils.go in pkg/controller/job)."""

from __future__ import annotations

from collections.abc import Container, Sequence
from typing import NamedTuple

from ksched.cluster.clock import Clock
from ksched.objects.core.pod import ContainerStatus, Pod
from ksched.objects.machinery.meta import Condition, condition_of
from ksched.objects.resources import is_sidecar
from ksched.objects.wellknown import STOPPED_BY_JOB_POLICY
from ksched.sim.kernel import SECOND


def is_suspended(pod: Pod) -> bool:
    """Return whether a job policy stopped the pod. Like suspending its Job, that causes no back-off."""
    condition = pod.status.disruption
    return condition is not None and (condition.message or "").startswith(STOPPED_BY_JOB_POLICY)


def causes_backoff(pod: Pod, moved_pods: Container[str]) -> bool:
    """Return whether a failed pod delays the next pods of its Job."""
    return pod.metadata.uid not in moved_pods and not is_suspended(pod)


def finish_time(pod: Pod, clock: Clock) -> int:
    """Return when the last container ended, else when the pod became unready, else when its deletion began."""
    sidecars = {container.name for container in filter(is_sidecar, pod.spec.init_containers)}
    statuses = [*pod.status.container_statuses, *(s for s in pod.status.init_container_statuses if s.name in sidecars)]
    ends = [_ended(status) for status in statuses]
    if ends and all(ends):
        return max(clock.parse(end) for end in ends if end)
    if (since := unready_since(pod.status.conditions, clock)) is not None:
        return since
    meta = pod.metadata
    if meta.deletion_timestamp is not None:
        return clock.parse(meta.deletion_timestamp) - (meta.deletion_grace_period_seconds or 0) * SECOND
    return clock.parse(meta.creation_timestamp or clock.timestamp())


def unready_since(conditions: Sequence[Condition], clock: Clock) -> int | None:
    """Return when a pod with these conditions became unready; None unless it is."""
    ready = condition_of(conditions, "Ready")
    if ready is None or ready.status != "False" or not ready.last_transition_time:
        return None
    return clock.parse(ready.last_transition_time)


def _ended(status: ContainerStatus) -> str | None:
    return status.state.terminated.finished_at if status.state is not None and status.state.terminated else None


class Failures(NamedTuple):
    """Failures in a row since the last success, and when the last of them was."""

    number: int = 0
    last: int = 0

    def and_then(self, succeeded: Sequence[Pod], failed: Sequence[Pod], clock: Clock) -> Failures:
        """Extend the failure streak with these finished pods; a success resets it."""
        last_success = max((finish_time(pod, clock) for pod in succeeded), default=None)
        return self.after(last_success, [finish_time(pod, clock) for pod in failed])

    def after(self, last_success: int | None, times: Sequence[int]) -> Failures:
        """Extend the streak with failures at ``times``, of which only those after ``last_success`` count."""
        if last_success is None:
            return Failures(self.number + len(times), max(times)) if times else self
        later = [time for time in times if time > last_success]
        return Failures(len(later), max(later, default=0))

    def wait(self, now: int, first: int, longest: int) -> int:
        """Return how long the next pod has to wait; twice as long after each failure."""
        if not self.number:
            return 0
        return max(self.last + min(first << min(self.number - 1, 30), longest) - now, 0)
