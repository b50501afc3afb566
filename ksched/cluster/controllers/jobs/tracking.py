"""Count each pod of a Job exactly once (trackJobStatusAndRemoveFinalizers).

A finished pod's UID is written to ``status.uncountedTerminatedPods``, its finalizer is removed, and then the counter is
incremented. The Job becomes Complete or Failed only when all pods are counted.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any

from ksched.cluster.controllers.common.context import Context
from ksched.cluster.controllers.common.events import WARNING
from ksched.cluster.controllers.common.pods import ready_since
from ksched.cluster.controllers.common.status import without_finalizer
from ksched.cluster.controllers.common.workqueue import checked
from ksched.cluster.controllers.config import MAX_UNCOUNTED, TRACKING_FINALIZER
from ksched.cluster.controllers.jobs.failures import Failures
from ksched.cluster.controllers.jobs.indexes import format_indexes, valid_indexes
from ksched.objects.apis.batch import Job, JobStatus, UncountedTerminatedPods
from ksched.objects.core.pod import Pod
from ksched.objects.job_failures import IGNORE, is_failed, is_indexed, verdict
from ksched.objects.job_identity import completion_index
from ksched.objects.machinery.meta import Condition, condition_of
from ksched.objects.wellknown import SUCCEEDED

COMPONENT = "job-controller"
COMPLETE = "Complete"
JOB_FAILED = "Failed"
CRITERIA_MET = "SuccessCriteriaMet"
FAILURE_TARGET = "FailureTarget"
_NONE = UncountedTerminatedPods()


def finished_condition(job: Job) -> Condition | None:
    """Return the job's terminal condition, if any."""
    for condition in job.status.conditions:
        if condition.type in (COMPLETE, JOB_FAILED) and condition.status == "True":
            return condition
    return None


def is_tracked(pod: Pod) -> bool:
    """Return whether the pod is still to be counted."""
    return TRACKING_FINALIZER in pod.metadata.finalizers


class JobSync:
    """One sync's own copy of a Job's status, and its counters as they will be when it has done its work.

    ``finished``: the reason the Job ended. ``failed_indexes``: None unless each index has its own back-off limit;
    ``last_failures``: the pod that failed last, by index, if it will be replaced.
    """

    def __init__(self, job: Job, pods: list[Pod]) -> None:
        self.job = job
        self.pods = pods
        self.status: JobStatus = job.status
        self.active_pods: list[Pod] = []
        self.active = self.ready = self.terminating = self.succeeded = self.failed = 0
        self.succeeded_indexes: set[int] = set()
        self.failed_indexes: set[int] | None = None
        self.last_failures: dict[int, Pod] = {}
        self.failures = Failures()
        self.finished: Condition | None = None

    @property
    def uncounted(self) -> UncountedTerminatedPods:
        """The uncounted pods in the last written status."""
        return self.job.status.uncounted_terminated_pods or _NONE

    def note_deleted(self, pod: Pod) -> None:
        """Record the deletion of an active pod."""
        self.active -= 1
        self.terminating += 1
        self.ready -= ready_since(pod) is not None


class Tracker:
    """Counts pods that have ended; remembers by Job whose finalizers it removed and still sees."""

    def __init__(self, context: Context) -> None:
        self._client = context.client
        self._events = context.events
        self._going: dict[str, set[str]] = {}

    def finalizer_gone(self, key: str, pod: Pod) -> None:
        """Record an observed or failed finalizer removal."""
        self._going.get(key, set()).discard(pod.metadata.uid or "")

    def forget(self, key: str) -> None:
        """Drop a deleted Job's state."""
        self._going.pop(key, None)

    def held(self, sync: JobSync) -> list[Pod]:
        """Return the pods that still have their finalizer."""
        going = self._going.get(sync.job.key, set())
        return [pod for pod in sync.pods if is_tracked(pod) and pod.metadata.uid not in going]

    def new_ends(self, sync: JobSync) -> tuple[list[Pod], list[Pod]]:
        """Return the pods that succeeded and those that failed since the last status write."""
        job, uncounted = sync.job, sync.uncounted
        succeeded, failed = [], []
        for pod in self.held(sync):
            if is_indexed(job) and not valid_indexes(job, (pod,)):
                continue
            if pod.status.phase == SUCCEEDED:
                if pod.metadata.uid not in uncounted.succeeded:
                    succeeded.append(pod)
            elif is_failed(job, pod) and pod.metadata.uid not in uncounted.failed:
                failed.append(pod)
        return succeeded, failed

    def track(self, sync: JobSync, written: Callable[[], object]) -> Any:
        """Note the pods that have ended, take their finalizers off, count them; ``written`` is called in between."""
        job, key = sync.job, sync.job.key
        pods = self.held(sync)
        held = {pod.metadata.uid for pod in pods}
        status = _counted(sync.status, held)
        status, to_release, is_all = _noted(sync, status, pods)
        status = status.replaced(active=sync.active, ready=sync.ready, terminating=sync.terminating)
        finished = sync.finished
        if finished is not None and finished.type != JOB_FAILED:
            # Persist the outcome before removing finalizers, so that it cannot be lost.
            if condition_of(status.conditions, finished.type or "") is None:
                status = status.replaced(conditions=(*status.conditions, finished))
            finished = finished.replaced(type=COMPLETE if finished.type == CRITERIA_MET else JOB_FAILED)
        if _differs(status, job.status):
            job, status = yield from self._write(job, status)
            written()
        if to_release:
            failure = yield from self._release(key, to_release, held)
            status = _counted(status, held)
            if failure is not None:
                if _differs(status, job.status):
                    yield from self._write(job, status)
                raise failure
        uncounted = status.uncounted_terminated_pods or _NONE
        is_counted = is_all and not uncounted.succeeded and not uncounted.failed
        if finished is not None and is_counted and not sync.terminating:
            status = status.replaced(conditions=(*status.conditions, finished))
            if finished.type == COMPLETE:
                status = status.replaced(completion_time=finished.last_transition_time)
        if _differs(status, job.status):
            yield from self._write(job, status)
            if finished is not None and status.conditions[-1] is finished:
                self._report_end(job, finished)

    def _report_end(self, job: Job, finished: Condition) -> None:
        if finished.type == COMPLETE:
            self._events.record(COMPONENT, job, "Completed", "Job completed")
        else:
            self._events.record(COMPONENT, job, finished.reason or "", finished.message or "", WARNING)

    def _release(self, key: str, pods: Sequence[Pod], held: set[str | None]) -> Any:
        """Remove the pods' finalizers and drop them from ``held``; return the error, if any."""
        self._going.setdefault(key, set()).update(pod.metadata.uid or "" for pod in pods)
        answers = yield [without_finalizer(self._client, pod, TRACKING_FINALIZER) for pod in pods]
        failure = None
        for pod, (_, error) in zip(pods, answers, strict=True):
            if error is not None:
                self.finalizer_gone(key, pod)
            if error is None or error.is_not_found:
                held.discard(pod.metadata.uid)
            else:
                failure = error
        return failure

    def _write(self, job: Job, status: JobStatus) -> Any:
        written = yield from checked(self._client.update_status, job.replaced(status=status))
        return written, written.status


def _noted(sync: JobSync, status: JobStatus, pods: Sequence[Pod]) -> tuple[JobStatus, list[Pod], bool]:
    """Return the status with finished pods added, the pods to release, and whether all fit in the batch."""
    job, by_index = sync.job, is_indexed(sync.job)
    uncounted = status.uncounted_terminated_pods or _NONE
    succeeded, failed = list(uncounted.succeeded), list(uncounted.failed)
    is_lost = sync.finished is not None and sync.finished.type != CRITERIA_MET
    release, is_all = [], True
    for pod in sorted(pods, key=lambda pod: completion_index(pod.metadata.annotations) or 0) if by_index else pods:
        uid, has_failed = pod.metadata.uid or "", is_failed(job, pod)
        if not _can_go(sync, pod, has_failed):
            continue
        release.append(pod)
        if pod.status.phase == SUCCEEDED and uid not in failed:
            if not by_index and uid not in succeeded:
                succeeded.append(uid)
        elif (has_failed or is_lost) and uid not in failed and _counts_as_failure(job, pod):
            failed.append(uid)
        if len(succeeded) + len(failed) >= MAX_UNCOUNTED:
            is_all = False
            break
    noted = UncountedTerminatedPods.model_construct(succeeded=tuple(succeeded), failed=tuple(failed))
    status = status.replaced(uncounted_terminated_pods=noted)
    if by_index:
        text = format_indexes(sync.succeeded_indexes)
        status = status.replaced(succeeded=len(sync.succeeded_indexes), completed_indexes=text)
        if sync.failed_indexes is not None:
            status = status.replaced(failed_indexes=format_indexes(sync.failed_indexes))
    return status, release, is_all


def _counts_as_failure(job: Job, pod: Pod) -> bool:
    if is_indexed(job) and not valid_indexes(job, (pod,)):
        return False
    return job.spec.pod_failure_policy is None or verdict(job, pod)[0] != IGNORE


def _can_go(sync: JobSync, pod: Pod, has_failed: bool) -> bool:
    """Return whether the pod's finalizer may be removed now."""
    if sync.finished is not None or sync.job.metadata.deletion_timestamp is not None:
        return True
    if pod.status.phase == SUCCEEDED:
        return True
    return has_failed and all(pod is not last for last in sync.last_failures.values())


def _counted(status: JobStatus, held: set[str | None]) -> JobStatus:
    """Move the recorded pods that no longer have their finalizer into the counters."""
    uncounted = status.uncounted_terminated_pods
    if uncounted is None:
        return status
    succeeded = tuple(uid for uid in uncounted.succeeded if uid in held)
    failed = tuple(uid for uid in uncounted.failed if uid in held)
    if succeeded == uncounted.succeeded and failed == uncounted.failed:
        return status
    changes: dict[str, Any] = {
        "uncounted_terminated_pods": uncounted.replaced(succeeded=succeeded, failed=failed),
    }
    for field, before, after in (("succeeded", uncounted.succeeded, succeeded), ("failed", uncounted.failed, failed)):
        if len(before) != len(after):
            changes[field] = (getattr(status, field) or 0) + len(before) - len(after)
    return status.replaced(**changes)


_COUNTERS = ("active", "ready", "terminating", "succeeded", "failed", "completed_indexes", "failed_indexes")


def _differs(new: JobStatus, old: JobStatus) -> bool:
    """Return whether the statuses differ, distinguishing absent counters from zero."""
    if any(getattr(new, field) != getattr(old, field) for field in _COUNTERS):
        return True
    before, after = old.uncounted_terminated_pods or _NONE, new.uncounted_terminated_pods or _NONE
    return new.conditions != old.conditions or after.succeeded != before.succeeded or after.failed != before.failed
