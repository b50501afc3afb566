"""The job level of a scheduler: keeps pods out of the scheduling queue until a plan admits them.

It acts only while no scheduling cycle is due. It hands one admitted job at a time to the queue, and asks for a new
plan once the last one has been carried out as far as possible.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING

import numpy as np

from ksched.cluster.priorities import PLAN_JOBS
from ksched.cluster.scheduler.elastic_workers import ElasticWorkers
from ksched.cluster.scheduler.job_events import JobEvents
from ksched.cluster.scheduler.job_reports import JobReports
from ksched.cluster.scheduler.job_starts import JobStarts
from ksched.cluster.scheduler.job_stops import JobStops
from ksched.cluster.scheduler.plan_promise import PlanPromise
from ksched.cluster.scheduler.plan_trigger import CHECK, NOTHING, PLAN, STEP, PlanTrigger
from ksched.cluster.scheduler.workloads import ClusterWorkloads
from ksched.errors import PluginError
from ksched.framework import Framework, JobPlan, JobTable
from ksched.framework.jobs.plan_state import Change
from ksched.framework.jobs.planner import Planner
from ksched.framework.jobs.store import Job
from ksched.framework.shortcuts import Shortcut
from ksched.sim.kernel import MILLISECOND, SECOND, Kernel

if TYPE_CHECKING:
    from ksched.cluster.scheduler.scheduler import Scheduler

_MAX_PLANS = 500
"""Plans within a millisecond that are always tolerated."""


class JobLevel:
    """Makes and carries out the plans of the job policies that ``frameworks`` share.

    Attributes:
        make_plan: A live scheduler replaces this with a function that recovers from a policy's exception.
        offered: The ids of the jobs that PostFilter plugins have seen since a pod last ended.
    """

    def __init__(self, scheduler: Scheduler, kernel: Kernel, frameworks: list[Framework]) -> None:
        profiles = {framework.profile.scheduler_name: framework for framework in frameworks}
        self.planner = planner = Planner(frameworks[0])
        self.make_plan: Callable[[int], tuple[JobPlan, JobTable]] = planner.plan
        self.offered: set[int] = set()
        self.reports = JobReports(scheduler, kernel, planner)
        self.trigger = PlanTrigger(kernel, self.reports, self._step)
        self.workers = ElasticWorkers(planner, kernel)
        self.events = JobEvents(self, scheduler, kernel, profiles)
        self._starts = JobStarts(self, scheduler, kernel, frameworks)
        self._stops = JobStops(self, scheduler, kernel, profiles)
        self._scheduler = scheduler
        self._kernel = kernel
        self._store = planner.store
        self._asks_post_filters = planner.allocates and any(each.preempts_any_priority for each in frameworks)
        self._uses_caches = frameworks[0].direct_choice() is not None
        self._skips = Shortcut.SKIPPED_PLANS.is_on()
        self._millisecond = 0
        self._plan_count = 0
        self._most_jobs = 0
        frameworks[0].pods.not_admitted = self.reports.not_admitted
        self.workloads: list[ClusterWorkloads] = []
        for policy in planner.policies:
            if "connect_workloads" in policy.hooks:
                workloads = ClusterWorkloads(scheduler.cluster, kernel, profiles, self.trigger.replan)
                self.workloads.append(workloads)
                policy.call("connect_workloads", workloads)

    def next_change(self) -> int | None:
        """Return when a waiting job may start without a further cluster event (ns), or None for never."""
        if self.trigger.due or self.planner.starting:
            return self._kernel.now
        if self.trigger.timer is None:
            return None
        waiting = (job for job in self._store.by_key.values() if job.held_back())
        if self.planner.allocates and not any(self.planner.fits_now(job.missing_shapes()) for job in waiting):
            return None
        return self.trigger.timer.time

    def held_back_pods(self) -> int:
        """Count the pods that no plan has admitted."""
        return sum(len(job.pods) - len(job.nodes) - len(job.queued) for job in self._store.by_key.values())

    def _step(self) -> None:
        scheduler = self._scheduler
        while scheduler.is_idle:
            scheduler.dispatcher.is_called_next = True
            self._advance()
            scheduler.dispatcher.proceed()
            # Going on at once saves an event, but only if no other event would have come first.
            if not (self.trigger.due and self._kernel.comes_next(PLAN_JOBS)):
                break
        self.trigger.is_scheduled = False
        scheduler.wake()

    def _advance(self) -> None:
        """Admit the next job, after as many plans as that takes."""
        trigger = self.trigger
        starts = self._starts
        if starts.admitted:
            starts.check_admitted()
        if self.workers.shrunk:
            for job, change in self.workers.replacements():
                self._carry_out(job, change, reserves=True)
        if self._store.has_workers:
            self.workers.release_orphans()
        while not (self.planner.starting and starts.admit_next()):
            if trigger.due is CHECK:
                self._store.sync(self._kernel.now)
                if trigger.promise is None or trigger.promise.may_start():
                    trigger.due = PLAN
            if trigger.due is not PLAN:
                trigger.due = NOTHING
                break
            if not self._scheduler.is_idle:
                break
            self._plan()
            if not self._kernel.comes_next(PLAN_JOBS):  # let evictions take effect first
                break
        if starts.admitted:
            return
        self._store.sync(self._kernel.now)
        if trigger.arrived and trigger.due is not PLAN:
            self.reports.report_arrivals(trigger.arrived)
            trigger.arrived.clear()

    def _plan(self) -> None:
        planner = self.planner
        trigger = self.trigger
        if self._store.states.stalled:
            self._stops.review_stalled()
        has_stalled = bool(self._store.states.stalled)
        sees_change = self._asks_post_filters and planner.is_outdated()
        trigger.due = STEP
        plan, jobs = self.make_plan(self._kernel.now)
        self._count_plan(len(jobs))
        if planner.confirmed.follow(plan):
            trigger.replan()
            return
        is_cut = plan.guesses.resolve()
        self._starts.is_provisional = plan.guesses.is_provisional
        reserves = self._reserves(plan)
        if reserves:  # while the victims still have their nodes
            self.reports.report_preemptions(plan, jobs)
        for row, change in plan.changes.items():
            self._carry_out(self._store.listed[row], change, reserves, row in plan.guesses.pinned)
        if is_cut:  # the policies decide again about the rest, as if they had not seen it
            planner.reopen_rounds()
            self._store.changed |= jobs.changed_jobs
            trigger.replan()
            return
        if not planner.allocates:
            self._starts.admit_all(plan, jobs)
        self.reports.report_waiting(plan, jobs)
        trigger.arrived.clear()
        trigger.promise = None
        has_promised = plan.only_starts or plan.blocked_priority is not None
        if self._skips and has_promised and not (reserves or has_stalled or self._asks_post_filters):
            trigger.promise = PlanPromise(planner, plan, jobs, trusts_capacity=self._uses_caches)
        if plan.changes and sees_change:
            trigger.require(PLAN)  # to offer the jobs that are left
        elif plan.changes and plan.repeats:
            trigger.require(CHECK)
        elif self._asks_post_filters and not (plan.changes or planner.starting):
            self._offer_to_post_filters(plan, jobs)
        trigger.wake_at(plan.wake_ns)

    def _reserves(self, plan: JobPlan) -> bool:
        """Return whether a plan's starts need their capacity kept, because they wait for pods or name their nodes."""
        if self.planner.leaving or self.planner.starting or plan.guesses.pinned:
            return True
        listed = self._store.listed
        for row, change in plan.changes.items():
            if change.stops or change.limits is not None or len(change.placement.rows) > listed[row].row.pods:
                return True
        return False

    def _carry_out(self, job: Job, change: Change, reserves: bool, is_pinned: bool = False) -> None:
        self._starts.cancel(job)
        job.vacated.clear()
        if change.stops:
            self._stops.stop(job, change)
        self._starts.begin(job, change, reserves, is_pinned)

    def _offer_to_post_filters(self, plan: JobPlan, jobs: JobTable) -> None:
        """Give the jobs that do not fit one attempt, for a PostFilter plugin that chooses victims by its own rule."""
        rows = plan.order if plan.blocked is None else np.array([plan.blocked])
        for job in map(jobs.record, rows[plan.waiting[rows]]):
            if job.id not in self.offered and not self.planner.fits_now(job.missing_shapes()):
                self.offered.add(job.id)
                self._starts.offer(job)

    def _count_plan(self, jobs: int) -> None:
        """Raise PluginError if the policies keep planning while time stands still."""
        millisecond = self._kernel.now // MILLISECOND
        if millisecond != self._millisecond:
            self._millisecond = millisecond
            self._plan_count = 0
            self._most_jobs = 0
        self._most_jobs = max(self._most_jobs, jobs)
        if self._plan_count > _MAX_PLANS + 4 * self._most_jobs:
            raise PluginError(
                f"the run makes no progress at {self._kernel.now / SECOND:,.3f} s: "
                f"{' and '.join(policy.name for policy in self.planner.policies)} made {self._plan_count:,} plans",
                hint="a suspended job returns at once and must not displace its preemptor: let running jobs win ties, "
                "or change the allocation only if plan.new_round(seconds)",
            )
        self._plan_count += 1
