"""Pod failure policy and back-off of Jobs (pod_failure_policy.go, backoff_utils.go in pkg/controller/job)."""

from __future__ import annotations

from collections.abc import Container, Mapping, Sequence
from typing import Any, NamedTuple

from ksched.cluster.clock import Clock
from ksched.objects.apis.batch import Job
from ksched.objects.core.pod import ContainerStatus, Pod
from ksched.objects.machinery.meta import condition_of
from ksched.objects.resources import is_sidecar
from ksched.objects.wellknown import FAILED, STOPPED_BY_JOB_POLICY, SUCCEEDED
from ksched.sim.kernel import SECOND

IGNORE, FAIL_INDEX, FAIL_JOB = "Ignore", "FailIndex", "FailJob"
_COUNT = "Count"


def is_failed(job: Job, pod: Pod) -> bool:
    """Return whether a pod counts as failed. A terminating pod does, unless the Job waits for it to finish."""
    if pod.status.phase == FAILED:
        return True
    if pod.metadata.deletion_timestamp is None or job.spec.pod_replacement_policy == "Failed":
        return False
    return pod.status.phase != SUCCEEDED


def is_suspended(pod: Pod) -> bool:
    """Return whether a job policy stopped the pod. Like suspending its Job, that causes no back-off."""
    condition = pod.status.disruption
    return condition is not None and (condition.message or "").startswith(STOPPED_BY_JOB_POLICY)


def causes_backoff(pod: Pod, moved_pods: Container[str]) -> bool:
    """Return whether a failed pod delays the next pods of its Job."""
    return pod.metadata.uid not in moved_pods and not is_suspended(pod)


def verdict(job: Job, pod: Pod) -> tuple[str, str]:
    """Return the failure policy's action for a pod, and the message if it fails the Job."""
    for index, rule in enumerate((job.spec.pod_failure_policy or {}).get("rules", ())):
        reason = _matched(rule, pod)
        if reason:
            action = rule["action"]
            return action, f"{reason} matching {action} rule at index {index}"
    return _COUNT, ""


def _matched(rule: Mapping[str, Any], pod: Pod) -> str:
    """Describe how the pod matches the rule, if it does."""
    name = f"{pod.namespace}/{pod.name}"
    codes = rule.get("onExitCodes")
    if codes:
        for status in (*pod.status.container_statuses, *pod.status.init_container_statuses):
            ended = status.state.terminated if status.state is not None else None
            if ended is None or not ended.exit_code or codes.get("containerName") not in (None, status.name):
                continue
            if (ended.exit_code in codes["values"]) == (codes["operator"] == "In"):
                return f"Container {status.name} for pod {name} failed with exit code {ended.exit_code}"
        return ""
    patterns = [(pattern["type"], pattern.get("status", "True")) for pattern in rule.get("onPodConditions") or ()]
    for condition in pod.status.conditions:
        if (condition.type, condition.status) in patterns:
            return f"Pod {name} has condition {condition.type}"
    return ""


def finish_time(pod: Pod, clock: Clock) -> int:
    """Return when the last container ended, else when the pod became unready, else when its deletion began."""
    sidecars = {container.name for container in filter(is_sidecar, pod.spec.init_containers)}
    statuses = [*pod.status.container_statuses, *(s for s in pod.status.init_container_statuses if s.name in sidecars)]
    ends = [_ended(status) for status in statuses]
    if ends and all(ends):
        return max(clock.parse(end) for end in ends if end)
    ready = condition_of(pod.status.conditions, "Ready")
    if ready is not None and ready.status == "False" and ready.last_transition_time:
        return clock.parse(ready.last_transition_time)
    meta = pod.metadata
    if meta.deletion_timestamp is not None:
        return clock.parse(meta.deletion_timestamp) - (meta.deletion_grace_period_seconds or 0) * SECOND
    return clock.parse(meta.creation_timestamp or clock.timestamp())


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
