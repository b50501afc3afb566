"""Recovery from the exceptions of job policies.

A policy is called with all jobs at once, so its exception does not name the job that caused it. The suspects are hidden
from the policy and shown again in halves, until a plan fails for a single one. Only that job waits.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable

from ksched.cluster.scheduler.job_level import JobLevel
from ksched.cluster.scheduler.scheduler import Scheduler
from ksched.framework import Decision, JobPlan, JobTable, Outcome
from ksched.framework.jobs.store import Job
from ksched.live.diagnostics import describe
from ksched.sim.kernel import MILLISECOND, SECOND, Kernel

_NEXT_PLAN = 10 * MILLISECOND
_RETRY = 10 * SECOND


class JobRecovery:
    """Makes the plans of a scheduler's job level. ``warn`` is called with each error."""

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
        store = self._store
        shown = self._show(self._suspects.popleft()) if self._suspects else []
        changed = store.changed | {job.id for job in store.dirty}
        try:
            result = self._jobs.planner.plan(now)
        except Exception as error:
            self._warn(message := describe(error))
            store.changed |= changed
            self._narrow_down(shown, changed, message)
            result = self._empty_plan(now)
            self._kernel.call_later(_NEXT_PLAN, self._jobs.replan)
        else:
            if self._suspects:
                self._kernel.call_later(_NEXT_PLAN, self._jobs.replan)
        return result

    def _show(self, jobs: list[Job]) -> list[Job]:
        """Show hidden jobs to the policies as changed, and return those that still exist."""
        self._store.hidden -= {job.id for job in jobs}
        present = [job for job in jobs if job.pods]
        for job in present:
            self._store.changed.add(job.id)
        return present

    def _narrow_down(self, shown: list[Job], changed: set[int], message: str) -> None:
        """Hide the jobs that may have caused a failure."""
        store = self._store
        visible = [store.by_slot[slot] for slot in store.slots().tolist()]
        suspects = [job for job in visible if job.id in changed] or visible
        store.hidden |= {job.id for job in suspects}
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
        self._jobs.replan()

    def _empty_plan(self, now: int) -> tuple[JobPlan, JobTable]:
        store = self._store
        hidden, changed = store.hidden, store.changed
        store.hidden = {job.id for job in store.by_slot.values()}
        jobs = JobTable(store, now)
        store.hidden, store.changed = hidden, changed
        return JobPlan(self._jobs.planner, jobs, now), jobs

    def _report(self, job: Job, message: str) -> None:
        scheduler = self._scheduler
        self._jobs.reports.forget(job)
        for pod in job.held_back():
            scheduler.cluster.report_unschedulable(pod, "SchedulerError", message, None)
            decision = Decision(pod, Outcome.ERROR, self._kernel.now, 1, scheduler.cache.table.n, 0)
            for recorder in scheduler.recorders:
                recorder.failed(decision, message)
