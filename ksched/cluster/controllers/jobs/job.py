"""The Job controller, which runs pods until enough have succeeded (pkg/controller/job).

Pods of an Indexed Job get the index as annotation and label. Only with the full control plane do they get an
environment variable and a hostname for it, too: without those they share one spec, which saves time and memory.
"""

from __future__ import annotations

from collections.abc import Container, Sequence
from operator import attrgetter
from typing import Any

from ksched.cluster.apiserver.errors import ApiError
from ksched.cluster.controllers.common.context import Context, Controller
from ksched.cluster.controllers.common.owned import Owned
from ksched.cluster.controllers.common.pods import (
    controller_reference,
    is_active,
    is_finished,
    is_terminating,
    pod_from_template,
    ready_since,
    removal_order,
)
from ksched.cluster.controllers.common.status import without_finalizer
from ksched.cluster.controllers.common.workqueue import Backoff, Steps, WorkQueue, call, noting_calls, unless_gone
from ksched.cluster.controllers.config import MAX_PODS_PER_SYNC, TRACKING_FINALIZER
from ksched.cluster.controllers.jobs import indexes
from ksched.cluster.controllers.jobs.failures import Failures, causes_backoff
from ksched.cluster.controllers.jobs.indexes import parse_indexes
from ksched.cluster.controllers.jobs.tracking import (
    COMPONENT,
    CRITERIA_MET,
    FAILURE_TARGET,
    JOB_FAILED,
    JobSync,
    Tracker,
    finished_condition,
    is_tracked,
)
from ksched.objects.apis.batch import Job
from ksched.objects.core.pod import Pod
from ksched.objects.job_failures import FAIL_JOB, IGNORE, has_failed_for_good, is_failed, is_indexed, verdict
from ksched.objects.machinery.meta import Condition, condition_of, set_condition
from ksched.objects.wellknown import COMPLETION_INDEX, SUCCEEDED
from ksched.sim.kernel import SECOND

SUSPENDED = "Suspended"
_OWN_NAME = "kubernetes.io/job-controller"


_PENDING_STATE = attrgetter(
    "metadata.uid", "metadata.annotations", "metadata.finalizers", "metadata.deletion_timestamp", "status.phase"
)

_API_BACKOFF = Backoff(SECOND, 60 * SECOND)
"""The delays after a failed sync (upstream: DefaultJobApiBackOff and MaxJobApiBackOff)."""


class JobController(Controller):
    """Keys are ``namespace/name`` of Jobs."""

    COMPONENT = COMPONENT

    def __init__(self, context: Context, moved_pods: Container[str] = ()) -> None:
        self._moved_pods = moved_pods
        super().__init__(context, backoff=_API_BACKOFF)
        self._config = context.config
        self._jobs = context.informer(Job)
        self._all_pods = context.informer(Pod)
        self._failures: dict[str, Failures] = {}
        self._at_rest: dict[str, tuple[Job, Sequence[Pod]]] = {}
        """The Jobs whose last sync did nothing, with the objects that it saw."""
        self._hurried: set[str] = set()
        """The Jobs whose missing pods are created without a batch period."""
        self.orphans = WorkQueue(context.kernel, self.release, context.config, backoff=_API_BACKOFF)
        self._pods = Owned(context, Pod, Job, self._enqueue_batched)
        self._tracker = Tracker(context)
        self._jobs.add_handler(self._enqueue, self._job_updated, self._job_deleted)
        self._all_pods.add_handler(None, self._pod_updated, self._pod_deleted)

    # -- events -----------------------------------------------------------------------------------------------

    def _job_updated(self, old: Job, new: Job) -> None:
        # Status updates, most of them the controller's own, are batched with the pod events that follow.
        if old.metadata.generation == new.metadata.generation:
            self._enqueue_batched(new.key)
        else:
            self.queue.add(new.key)

    def _job_deleted(self, job: Job) -> None:
        self.queue.add(job.key)
        for pod in self._pods.of(job):
            if is_tracked(pod):
                self.orphans.add((pod.namespace, pod.name))

    def _enqueue_batched(self, key: str) -> None:
        self.queue.add_after(key, self._config.job_batch_period)

    def _pod_updated(self, old: Pod, new: Pod) -> None:
        if is_tracked(new):
            meta = new.metadata
            if (meta.controller is None or meta.deletion_timestamp is not None) and self._is_orphan(new):
                self.orphans.add((new.namespace, new.name))
            elif self._config.replaces_at_once and not is_active(new) and is_active(old):
                self._pod_lost(new)
        elif is_tracked(old):
            self._pod_deleted(new)

    def _pod_lost(self, pod: Pod) -> None:
        job = self._pods.owner_of(pod)
        if job is not None and not causes_backoff(pod, self._moved_pods):
            self._hurry(job.key)

    def _hurry(self, key: str) -> None:
        self._hurried.add(key)
        self.queue.add_at(key, self._kernel.now)

    def _pod_deleted(self, pod: Pod) -> None:
        job = self._pods.owner_of(pod)
        if job is not None:
            self._tracker.finalizer_gone(job.key, pod)

    def _is_orphan(self, pod: Pod) -> bool:
        """Return whether the Job of a pod that is held for it will not count it any more."""
        owner = pod.metadata.controller
        if owner is not None and owner.kind != Job.KIND:
            return False
        job = self._pods.owner_of(pod)
        return job is None or (finished_condition(job) is not None and not _is_managed_elsewhere(job))

    def release(self, key: tuple[str, str]) -> Steps:
        """Remove the tracking finalizer from an orphaned pod."""
        pod = self._all_pods.get(*key)
        if pod is not None and is_tracked(pod) and self._is_orphan(pod):
            yield from unless_gone(without_finalizer(self._client, pod, TRACKING_FINALIZER))

    # -- sync -------------------------------------------------------------------------------------------------

    def sync(self, key: str) -> Steps:
        """Reconcile a Job's pods and status."""
        job = self._jobs.find(key)
        last = self._at_rest.pop(key, None)
        if job is None or finished_condition(job) is not None:
            self._failures.pop(key, None)
            self._hurried.discard(key)
            if job is None:
                self._pods.expectations.forget(key)
                self._tracker.forget(key)
            return
        if _is_managed_elsewhere(job):
            return
        may_act = self._pods.expectations.satisfied(key)
        pods = yield from self._pods.claim(job)
        # Most syncs of a waiting Job follow a new message from the scheduler.
        is_at_rest = last is not None and last[0] is job and _wait_as_before(last[1], pods)
        if not is_at_rest:
            sync = JobSync(job, pods)
            has_written = yield from noting_calls(self._reconcile(sync, may_act))
            has_timer = job.spec.active_deadline_seconds is not None or sync.failures.number or sync.last_failures
            is_at_rest = may_act and not (has_written or has_timer)
        if is_at_rest:
            self._at_rest[key] = job, tuple(pods)

    def _reconcile(self, sync: JobSync, may_act: bool) -> Steps:
        self._count(sync)
        sync.finished = self._outcome(sync)
        failed: ApiError | None
        if sync.finished is not None:
            failed = yield from self._delete_all_active(sync, may_act)
        else:
            failed = yield from self._advance(sync, may_act)
        yield from self._tracker.track(sync, lambda: self._note_failures(sync))
        if failed is not None:
            raise failed

    def _count(self, sync: JobSync) -> None:
        """Compute the counters, including newly finished pods."""
        job, status = sync.job, sync.job.status
        sync.active_pods = [pod for pod in sync.pods if is_active(pod)]
        sync.active, sync.ready = len(sync.active_pods), sum(ready_since(p) is not None for p in sync.active_pods)
        sync.terminating = sum(map(is_terminating, sync.pods))
        succeeded, failed = self._tracker.new_ends(sync)
        sync.succeeded = (status.succeeded or 0) + len(succeeded) + len(sync.uncounted.succeeded)
        if job.spec.pod_failure_policy is None:
            counted = len(failed)
        else:
            counted = sum(verdict(job, pod)[0] != IGNORE for pod in failed)
        sync.failed = (status.failed or 0) + counted + len(sync.uncounted.failed)
        failed = [pod for pod in failed if causes_backoff(pod, self._moved_pods)]
        sync.failures = self._failures.get(job.key, Failures()).and_then(succeeded, failed, self._clock)
        if status.start_time is None and not job.spec.suspend:
            sync.status = sync.status.replaced(start_time=self._clock.timestamp())
        if is_indexed(job):
            self._count_indexes(sync)

    def _count_indexes(self, sync: JobSync) -> None:
        job, status = sync.job, sync.job.status
        held = [pod for pod in sync.pods if is_tracked(pod)]
        sync.succeeded_indexes = parse_indexes(status.completed_indexes, job.spec.completions or 0)
        sync.succeeded_indexes |= indexes.valid_indexes(job, (p for p in held if p.status.phase == SUCCEEDED))
        sync.succeeded = len(sync.succeeded_indexes)
        if job.spec.backoff_limit_per_index is None:
            return
        failed = indexes.valid_indexes(job, (pod for pod in held if has_failed_for_good(job, pod)))
        sync.failed_indexes = parse_indexes(status.failed_indexes, job.spec.completions or 0) | failed
        settled = sync.succeeded_indexes | sync.failed_indexes | indexes.valid_indexes(job, sync.active_pods)
        sync.last_failures = indexes.last_failures(job, self._tracker.held(sync), settled)

    def _note_failures(self, sync: JobSync) -> None:
        if sync.failures.number:
            self._failures[sync.job.key] = sync.failures
        else:
            self._failures.pop(sync.job.key, None)

    # -- how it ends ------------------------------------------------------------------------------------------

    def _outcome(self, sync: JobSync) -> Condition | None:
        """Determine why the Job is finished, even if pods still run. An earlier outcome takes precedence."""
        job = sync.job
        for known in job.status.conditions:
            if known.type in (CRITERIA_MET, FAILURE_TARGET) and known.status == "True":
                final = known if known.type == CRITERIA_MET else known.replaced(type=JOB_FAILED)
                now = self._clock.timestamp()
                return final.replaced(last_probe_time=now, last_transition_time=now)
        failure = self._failure(sync)
        if failure is not None:
            return self._condition(FAILURE_TARGET, *failure)
        if job.spec.success_policy is not None:
            rule = indexes.matched_success_rule(job, sync.succeeded_indexes)
            if rule is not None:
                return self._condition(CRITERIA_MET, "SuccessPolicy", f"Matched rules at index {rule}")
        return None

    def _failure(self, sync: JobSync) -> tuple[str, str] | None:
        """Return (reason, message) if the Job has failed."""
        job, spec = sync.job, sync.job.spec
        if spec.pod_failure_policy is not None:
            for pod in sync.pods:
                action, message = verdict(job, pod) if is_failed(job, pod) else ("", "")
                if action == FAIL_JOB:
                    return "PodFailurePolicy", message
        limit = 6 if spec.backoff_limit is None else spec.backoff_limit
        if sync.failed > limit or _restarts_exceed(job, sync.pods, limit):
            return "BackoffLimitExceeded", "Job has reached the specified backoff limit"
        if spec.active_deadline_seconds is not None and not spec.suspend:
            start = self._clock.parse(sync.status.start_time or self._clock.timestamp())
            left = start + spec.active_deadline_seconds * SECOND - self._clock.kernel.now
            if left <= 0:
                return "DeadlineExceeded", "Job was active longer than specified deadline"
            self.queue.add_after(job.key, left)
        if sync.failed_indexes:
            failed = len(sync.failed_indexes)
            if spec.max_failed_indexes is not None and failed > spec.max_failed_indexes:
                message = "Job has exceeded the specified maximal number of failed indexes"
                return "MaxFailedIndexesExceeded", message
            if failed + len(sync.succeeded_indexes) >= (spec.completions or 0):
                return "FailedIndexes", "Job has failed indexes"
        return None

    def _condition(self, kind: str, reason: str, message: str, status: str = "True") -> Condition:
        now = self._clock.timestamp()
        fields = {"type": kind, "status": status, "last_probe_time": now, "last_transition_time": now}
        return Condition(**fields, reason=reason, message=message)

    def _delete_all_active(self, sync: JobSync, may_act: bool) -> Any:
        answers = yield [call(self._client.delete, Pod, pod.namespace, pod.name) for pod in sync.active_pods]
        self._pods.report_deletions(sync.job.key, sync.active_pods, answers)
        failure = None
        for pod, (_, error) in zip(sync.active_pods, answers, strict=True):
            if error is not None and not error.is_not_found:
                failure = error
            else:
                sync.note_deleted(pod)
        if sync.active or not may_act:
            sync.finished = None  # pods are left, or there may be some not seen yet
        return failure

    def _advance(self, sync: JobSync, may_act: bool) -> Any:
        """Create or delete pods; the Job may turn out to be complete."""
        completions = sync.job.spec.completions
        failure = None
        acts = may_act and sync.job.metadata.deletion_timestamp is None
        if acts:
            failure = yield from self._manage(sync)
        if sync.active == 0 and sync.succeeded >= (1 if completions is None else completions):
            message = "Reached expected number of succeeded pods"
            sync.finished = self._condition(CRITERIA_MET, "CompletionsReached", message)
        elif acts:
            self._note_suspension(sync)
        return failure

    def _note_suspension(self, sync: JobSync) -> None:
        is_suspended = bool(sync.job.spec.suspend)
        known = condition_of(sync.status.conditions, SUSPENDED)
        if (known is not None and known.status == "True") == is_suspended:
            return
        word = "suspended" if is_suspended else "resumed"
        self._record(sync.job, word.capitalize(), f"Job {word}")
        new = self._condition(SUSPENDED, f"Job{word.capitalize()}", f"Job {word}", str(is_suspended))
        now = self._clock.timestamp()
        sync.status = sync.status.replaced(
            conditions=set_condition(sync.status.conditions, new, now),
            start_time=None if is_suspended else now,
        )

    # -- pods -------------------------------------------------------------------------------------------------

    def _manage(self, sync: JobSync) -> Any:
        """Delete surplus pods or create missing ones; return the error, if any."""
        job, spec = sync.job, sync.job.spec
        if spec.suspend:
            return (yield from self._delete(sync, self._surplus(sync, len(sync.active_pods))))
        parallelism = 1 if spec.parallelism is None else spec.parallelism
        if spec.completions is None:
            wanted = sync.active if sync.succeeded else parallelism
        else:
            wanted = max(min(spec.completions - sync.succeeded, parallelism), 0)
        surplus = self._surplus(sync, max(sync.active - wanted, 0))[:MAX_PODS_PER_SYNC]
        if surplus:
            return (yield from self._delete(sync, surplus))
        awaited = sync.terminating if spec.pod_replacement_policy == "Failed" else 0
        missing = wanted - awaited - sync.active
        is_hurried = job.key in self._hurried
        self._hurried.discard(job.key)
        if missing <= 0:
            return None
        wait = sync.failures.wait(self._kernel.now, self._config.job_backoff, self._config.job_max_backoff)
        if wait and spec.backoff_limit_per_index is None:
            self.queue.add_after(job.key, max(wait, self._config.job_batch_period))
            return None
        new = self._new_pods(sync, min(missing, MAX_PODS_PER_SYNC))
        if not new:
            return None
        created, failure = yield from self._pods.create(job.key, new)
        sync.active += created
        if is_hurried and failure is None and missing > MAX_PODS_PER_SYNC:
            self._hurry(job.key)
        return failure

    def _surplus(self, sync: JobSync, at_least: int) -> list[Pod]:
        """Choose pods to delete, starting with invalid and duplicate indexes."""
        surplus: list[Pod] = []
        left = sync.active_pods
        if is_indexed(sync.job):
            surplus, left = indexes.surplus_by_index(sync.job, sync.active_pods)
        more = at_least - len(surplus)
        return surplus + removal_order(left)[:more] if more > 0 else surplus

    def _new_pods(self, sync: JobSync, count: int) -> list[Pod]:
        job, template = sync.job, sync.job.spec.template
        reference = controller_reference(job)
        finalizers = template.metadata.finalizers
        if TRACKING_FINALIZER not in finalizers:
            finalizers = (*finalizers, TRACKING_FINALIZER)
        if not is_indexed(job):
            return [pod_from_template(template, job, reference, finalizers=finalizers)] * count
        new_pods = []
        for index in self._next_indexes(sync, count):
            mark = {COMPLETION_INDEX: str(index)}
            annotations = template.metadata.annotations | mark
            if job.spec.backoff_limit_per_index is not None:
                annotations |= indexes.failure_counts(job, sync.last_failures.get(index))
            pod = pod_from_template(
                template,
                job,
                reference,
                finalizers=finalizers,
                generate_name=f"{job.name}-{index}-",
                labels=template.metadata.labels | mark,
                annotations=annotations,
            )
            if self._context.is_full_control_plane:
                spec = indexes.with_index_variable(pod.spec)
                pod = pod.replaced(spec=spec.replaced(hostname=f"{job.name}-{index}"))
            new_pods.append(pod)
        return new_pods

    def _next_indexes(self, sync: JobSync, count: int) -> list[int]:
        """Return the first free indexes, skipping those still in back-off."""
        job = sync.job
        taken = indexes.valid_indexes(job, sync.active_pods) | sync.succeeded_indexes | (sync.failed_indexes or set())
        if job.spec.pod_replacement_policy == "Failed":
            taken |= indexes.valid_indexes(job, filter(is_terminating, sync.pods))
        free = [index for index in range(job.spec.completions or 0) if index not in taken][:count]
        if not sync.last_failures:
            return free
        first, longest = self._config.job_backoff, self._config.job_max_backoff
        waits = {i: indexes.wait_for_index(sync.last_failures.get(i), self._clock, first, longest) for i in free}
        ready = [index for index, wait in waits.items() if not wait]
        if waits and not ready:
            self.queue.add_after(job.key, max(min(waits.values()), self._config.job_batch_period))
        return ready

    def _delete(self, sync: JobSync, pods: list[Pod]) -> Any:
        """Delete pods that are not wanted, which do not count as failed."""
        yield [without_finalizer(self._client, pod, TRACKING_FINALIZER) for pod in pods]
        gone, failure = yield from self._pods.delete(sync.job.key, pods)
        for pod in gone:
            sync.note_deleted(pod)
        return failure


def _is_managed_elsewhere(job: Job) -> bool:
    """Return whether another controller has been put in charge of the Job."""
    return job.spec.managed_by not in (None, _OWN_NAME)


def _restarts_exceed(job: Job, pods: list[Pod], limit: int) -> bool:
    if job.spec.template.spec.restart_policy != "OnFailure":
        return False
    restarts = sum(
        status.restart_count or 0
        for pod in pods
        if not is_finished(pod)
        for status in (*pod.status.init_container_statuses, *pod.status.container_statuses)
    )
    return restarts > 0 if limit == 0 else restarts >= limit


def _wait_as_before(before: Sequence[Pod], after: Sequence[Pod]) -> bool:
    """Return whether only pending pods have changed, in nothing that the controller reads."""
    return len(before) == len(after) and all(
        old is new or (not new.spec.node_name and _PENDING_STATE(old) == _PENDING_STATE(new))
        for old, new in zip(before, after, strict=True)
    )
