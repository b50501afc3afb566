"""Recovery from plugin exceptions. One ends a simulation; in a real cluster it fails only its pod or job."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from dataclasses import replace
from functools import partial, wraps
from typing import Any

from ksched.cluster.scheduler.job_level import JobLevel
from ksched.cluster.scheduler.scheduler import Scheduler
from ksched.framework import (
    Api,
    Code,
    Cycle,
    Decision,
    EventToRegister,
    Framework,
    JobPlan,
    JobTable,
    Outcome,
    PostFilterResult,
    Status,
)
from ksched.framework.diagnostics.metering import override_methods
from ksched.framework.diagnostics.mistakes import plugin_error
from ksched.framework.events import OnlyPods, QueueingHint
from ksched.framework.jobs.columns import Row
from ksched.framework.jobs.store import Job, JobStore
from ksched.framework.plugin_record import PluginRecord
from ksched.framework.protocols import Handle
from ksched.live.diagnostics import describe
from ksched.live.parsing import UNUSABLE
from ksched.sim.kernel import MILLISECOND, SECOND, Kernel
from ksched.tables import PodView

_NOTIFICATIONS = ("unreserve", "post_bind", "pod_gone", "pod_ended", "expect")
"""Hooks without a result. The other plugins must still be called if one of them raises."""


class RecoveringFramework(Framework):
    """A framework that turns an exception into an error status, as if the plugin had returned one.

    The pod gets the reason SchedulerError and is retried after back-off. ``warn`` is called with each error.
    """

    def __init__(self, *args: Any, warn: Callable[[str], object], **options: Any) -> None:
        super().__init__(*args, **options)
        self._warn = warn
        self.on_enqueue: list[Callable[[PodView], object]] = []
        """Called with each pod that passes PreEnqueue."""
        self.review: Callable[[Cycle, PodView, PostFilterResult], PostFilterResult] = lambda cycle, pod, result: result
        """May replace the result of PostFilter."""
        self._deferred: dict[str, Status] = {}
        """By uid: an error from a call that cannot fail the pod. Its next scheduling or binding cycle does."""
        self.queue_sort_key = partial(self._sort_key, self.queue_sort_key)
        for plugin in self.records.values():
            if hooks := plugin.hooks.intersection(_NOTIFICATIONS):
                override_methods(plugin.instance, {name: self._logging(plugin, name) for name in hooks})

    def recover(self, error: Exception) -> Status:
        """Log an exception and return it as a status."""
        self._warn(text := describe(error))
        return Status.error(text)

    def forget(self, uid: str) -> None:
        """Drop what is kept for a pod that was deleted."""
        self._deferred.pop(uid, None)

    def clear_cache(self) -> None:
        """Drop the cached filter and score results, which keep the specs of past pods alive."""
        self._start_cache()

    def _logging(self, plugin: PluginRecord, name: str) -> Callable[..., None]:
        bound = getattr(plugin.instance, name)

        @wraps(getattr(plugin.cls, name))  # some hooks are recognized by their parameter names
        def call(instance: Any, *args: Any) -> None:
            try:
                bound(*args)
            except Exception as error:
                self.recover(plugin_error(plugin, name, args, error))

        return call

    def _guard_api(self, cycle: Cycle) -> None:
        if cycle.api is not None and not isinstance(cycle.api, _RecoveringApi):
            cycle.api = _RecoveringApi(cycle.api, self.recover)

    # -- the queue ------------------------------------------------------------------------------------------

    def pre_enqueue(self, pod: PodView) -> Status | None:
        try:
            status = super().pre_enqueue(pod)
        except Exception as error:
            self._deferred[pod.uid] = self.recover(error)
            status = None
        if status is None:
            for listener in self.on_enqueue:
                listener(pod)
        return status

    def _sort_key(self, key_of: Callable[[PodView, int], Any], pod: PodView, queued_at: int) -> _SortKey:
        try:
            return _SortKey(key_of(pod, queued_at), self._warn)
        except Exception as error:
            self._deferred[pod.uid] = self.recover(error)
            return _SortKey(None, self._warn)

    def events(self) -> dict[str, list[EventToRegister]]:
        return {
            plugin: [
                one
                if one.hint is None or isinstance(one.hint, OnlyPods)
                else replace(one, hint=partial(self._hint, plugin, one.hint))
                for one in registered
            ]
            for plugin, registered in super().events().items()
        }

    def _hint(self, plugin: str, hint: QueueingHint, pod: PodView, old: Any, new: Any) -> bool:
        """Requeue the pod if the hint fails, as kube-scheduler does."""
        try:
            return bool(hint(pod, old, new))
        except Exception as error:
            self._warn(f"plugin {plugin}: the queueing hint for pod {pod.key} raised {describe(error)}")
            return True

    # -- the scheduling cycle -------------------------------------------------------------------------------

    def schedule(self, pod: PodView, cycle: Cycle | None = None, *, top: int = 0) -> Decision:
        cycle = cycle or self.new_cycle(pod)
        status = self._deferred.pop(pod.uid, None)
        if UNUSABLE in pod.annotations:
            status = Status.error(pod.annotations[UNUSABLE])
        if status is None:
            try:
                return super().schedule(pod, cycle, top=top)
            except Exception as error:
                status = self.recover(error)
        return self._rejected_everywhere(
            Decision(pod, Outcome.ERROR, cycle.now, cycle.attempt, self.table.n, 0), status
        )

    def post_filter(self, cycle: Cycle, pod: PodView, decision: Decision) -> PostFilterResult:
        self._guard_api(cycle)
        try:
            result = super().post_filter(cycle, pod, decision)
        except Exception as error:
            return self._record_post_filter(decision, PostFilterResult(self.recover(error)))
        reviewed = self.review(cycle, pod, result)
        if reviewed is result:
            return result
        decision.nominated_node = None
        decision.victims = ()
        return self._record_post_filter(decision, reviewed)

    def reserve(self, cycle: Cycle, pod: PodView, node_name: str) -> Status | None:
        try:
            return super().reserve(cycle, pod, node_name)
        except Exception as error:
            self.unreserve(cycle, pod, node_name)
            return self.recover(error)

    def permit(self, cycle: Cycle, pod: PodView, node_name: str) -> Status | None:
        try:
            return super().permit(cycle, pod, node_name)
        except Exception as error:
            return self.recover(error)

    # -- the binding cycle ----------------------------------------------------------------------------------

    def pre_bind(self, cycle: Cycle, pod: PodView, node_name: str) -> Status | None:
        self._guard_api(cycle)
        if isinstance(cycle.api, _RecoveringApi) and cycle.api.failure is not None:
            return cycle.api.failure
        try:
            return super().pre_bind(cycle, pod, node_name)
        except Exception as error:
            return self.recover(error)

    def bind(self, cycle: Cycle, pod: PodView, node_name: str, handle: Handle) -> Status | None:
        try:
            status = super().bind(cycle, pod, node_name, handle)
        except Exception as error:
            status = self.recover(error)
        # Once the Binding is sent, its response decides: the node must not be released before that.
        is_sent = getattr(handle, "posted", False)
        return None if is_sent and status is not None and status.code is Code.ERROR else status


class _RecoveringApi:
    """A ``cycle.api`` that keeps the exception of a plugin's response callback as ``failure``."""

    def __init__(self, api: Api, recover: Callable[[Exception], Status]) -> None:
        self.failure: Status | None = None
        self._api = api
        self._recover = recover

    def update(self, obj: Any, then: Callable[..., object]) -> None:
        self._api.update(obj, partial(self._call, then))

    def create(self, obj: Any, then: Callable[..., object]) -> None:
        self._api.create(obj, partial(self._call, then))

    def patch(self, obj: Any, change: Callable[[Any], Any], then: Callable[..., object]) -> None:
        self._api.patch(obj, change, partial(self._call, then))

    def patch_status(self, obj: Any, change: Callable[[Any], Any], then: Callable[..., object]) -> None:
        self._api.patch_status(obj, change, partial(self._call, then))

    def delete(self, obj: Any) -> None:
        self._api.delete(obj)

    def _call(self, then: Callable[..., object], result: Any, error: str | None) -> None:
        try:
            then(result, error)
        except Exception as raised:
            self.failure = self._recover(raised)


class _SortKey:
    """A queue sort key that can be compared with any other. None sorts last."""

    __slots__ = ("_warn", "value")

    def __init__(self, value: Any, warn: Callable[[str], object]) -> None:
        self.value = value
        self._warn = warn

    def __eq__(self, other: object) -> bool:
        return isinstance(other, _SortKey) and not (self < other or other < self)

    def __lt__(self, other: _SortKey) -> bool:
        if self.value is None or other.value is None:
            return self.value is not None
        try:
            return bool(self.value < other.value)
        except Exception as error:
            self._warn(f"queue sort keys cannot be compared and count as equal: {describe(error)}")
            return False


_NEXT_PLAN = 10 * MILLISECOND
_RETRY = 10 * SECOND


class JobRecovery:
    """Makes the plans of a scheduler's job level. ``warn`` is called with each error.

    A policy is called with all jobs at once, so its exception does not name the job that caused it. The suspects are
    hidden from the policy and shown again in halves, until a plan fails for a single one. Only that job waits.
    """

    def __init__(self, scheduler: Scheduler, jobs: JobLevel, kernel: Kernel, warn: Callable[[str], object]) -> None:
        self._scheduler = scheduler
        self._jobs = jobs
        self._store = jobs.planner.store
        self._kernel = kernel
        self._warn = warn
        self._suspects: deque[list[Job]] = deque()
        """Hidden jobs, in the groups in which they are shown again."""

    def plan(self, now: int) -> tuple[JobPlan, JobTable]:
        """Return the policies' plan, or one without changes if a policy raises."""
        warnings = self._jobs.planner.warnings
        while warnings:  # there is no report that would show them
            self._warn(warnings.popitem()[0].text)
        store = self._store
        shown = self._show(self._suspects.popleft()) if self._suspects else []
        changed = store.changed | {job.row: None for job in store.dirty}
        try:
            result = self._jobs.planner.plan(now)
        except Exception as error:
            self._warn(message := describe(error))
            store.changed |= changed
            self._narrow_down(shown, changed, message)
            result = self._empty_plan(now)
            self._kernel.call_later(_NEXT_PLAN, self._jobs.trigger.replan)
        else:
            if self._suspects:
                self._kernel.call_later(_NEXT_PLAN, self._jobs.trigger.replan)
        return result

    def _show(self, jobs: list[Job]) -> list[Job]:
        """Show hidden jobs to the policies as changed, and return those that still exist."""
        self._store.hide(jobs, undo=True)
        return [job for job in jobs if job.pods]

    def _narrow_down(self, shown: list[Job], changed: dict[Row, None], message: str) -> None:
        """Hide the jobs that may have caused a failure."""
        store = self._store
        suspects = [row.job for row in store.rows if row in changed] or [row.job for row in store.rows]
        store.hide(suspects)
        if len(suspects) == 1 and suspects == shown:
            self._report(suspects[0], message)
            self._kernel.call_later(_RETRY, self._retry, suspects)
            return
        suspects.sort(key=lambda job: not job.nodes)  # quotas and shares depend on the jobs that run
        half = len(suspects) // 2
        self._suspects.extendleft(filter(None, (suspects[half:], suspects[:half])))
        if not any(job in shown for job in suspects):
            self._suspects.appendleft([])  # the next plan shows whether the other jobs are free of blame

    def _retry(self, jobs: list[Job]) -> None:
        self._suspects.append(jobs)
        self._jobs.trigger.replan()

    def _empty_plan(self, now: int) -> tuple[JobPlan, JobTable]:
        jobs = JobTable(JobStore(self._store.capacity, self._scheduler.objects), now)
        return JobPlan(self._jobs.planner, jobs, now), jobs

    def _report(self, job: Job, message: str) -> None:
        scheduler = self._scheduler
        job.row.reported = -1
        for pod in job.held_back():
            scheduler.cluster.report_unschedulable(pod, "SchedulerError", message, None)
            decision = Decision(pod, Outcome.ERROR, self._kernel.now, 1, scheduler.cache.table.n, 0)
            for recorder in scheduler.recorders:
                recorder.failed(decision, message)
