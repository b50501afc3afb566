"""The job level of a scheduler: keeps pods out of the scheduling queue until a plan admits them.

It acts only while no scheduling cycle is due. It hands one admitted job at a time to the queue, and asks for a new
plan once the last one has been carried out as far as possible. Admitted pods that find no node leave their job
*stalled*: they stay in the queue for as long as the job has the capacity to start.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Sequence
from functools import cache, partial, reduce
from typing import TYPE_CHECKING, Protocol

import numpy as np

from ksched.cluster.priorities import PLAN_JOBS
from ksched.cluster.scheduler.job_reports import JobReports
from ksched.cluster.scheduler.plan_promise import PlanPromise
from ksched.cluster.scheduler.workloads import ClusterWorkloads
from ksched.errors import PluginError
from ksched.framework import Framework, JobPlan, JobTable
from ksched.framework.decide.invoke import call_plugin
from ksched.framework.jobs.node_limits import NodeLimits, PlannedNodes
from ksched.framework.jobs.plan import Change
from ksched.framework.jobs.planner import Leaving, Planner
from ksched.framework.jobs.store import Job, Start
from ksched.framework.protocols import has_method
from ksched.objects import Condition, Pod
from ksched.objects.scaling import WORKER_OF
from ksched.objects.wellknown import DISRUPTION_TARGET, PREEMPTION_BY_SCHEDULER, STOPPED_BY_JOB_POLICY
from ksched.sim.kernel import MILLISECOND, SECOND, Kernel, Timer
from ksched.tables import NODE, USAGE, PodView
from ksched.tables.arrays import Int64Array

if TYPE_CHECKING:
    from ksched.cluster.scheduler.scheduler import Scheduler

_PATIENCE = 90 * SECOND
"""How long a start waits for stopped pods to terminate and to be replaced."""
_MAX_PLANS = 500
"""Plans within a millisecond that are always tolerated."""


class Workers(Protocol):
    """The operator of elastic jobs."""

    def create(self, job: Job, count: int) -> None:
        """Create additional pods for a job."""

    def delete(self, pod: PodView) -> None:
        """Delete such a pod."""


class JobLevel:
    """Carries out the plans of the job policies that ``frameworks`` share."""

    def __init__(self, scheduler: Scheduler, kernel: Kernel, frameworks: list[Framework]) -> None:
        self.planner = planner = Planner(frameworks[0])
        self.reports = JobReports(scheduler, kernel, planner)
        self.workers: Workers | None = None
        self.make_plan: Callable[[int], tuple[JobPlan, JobTable]] = planner.plan
        """A live scheduler replaces this with a function that recovers from a policy's exception."""
        self._scheduler = scheduler
        self._kernel = kernel
        self._store, self._capacity = planner.store, planner.capacity
        self._profiles = {framework.profile.scheduler_name: framework for framework in frameworks}
        self._in_batches = frameworks[0].plan is not None
        self._limits: dict[str, NodeLimits] = {}
        for framework in frameworks:
            if (planned := framework.plugins.get(PlannedNodes.name)) is not None:
                planned.limits, planned.labels = self._limits, self._capacity.required_labels
        frameworks[0].pods.not_admitted = self.reports.not_admitted
        self._asks_post_filters = planner.allocates and any(each.preempts_any_priority for each in frameworks)
        self._offered: set[int] = set()
        """The ids of the jobs that PostFilter plugins have seen since a pod last ended."""
        self._admitted: list[tuple[Job, Start, list[str]]] = []
        """The jobs last handed to the queue, with the uids of those pods."""
        self._stalled: dict[Job, None] = {}
        self._promise: PlanPromise | None = None
        self._uses_caches = frameworks[0].direct_choice() is not None
        self._needs_check = False
        """Whether a plan is needed unless the promise rules out that a job can start."""
        self._arrived: dict[Job, None] = {}
        self._vacating: dict[Job, None] = {}
        self._needs_plan = self._needs_step = self._is_scheduled = False
        self._planned_for = -1  # the version of the table at the last plan
        self._timer: Timer | None = None
        self._plans = (0, 0, 0)
        """The current millisecond, the plans made in it, and their limit."""
        for policy in planner.policies:
            if hasattr(policy, "connect_workloads"):
                workloads = ClusterWorkloads(scheduler.cluster, kernel, self._profiles, self.replan)
                call_plugin(policy, "connect_workloads", workloads)

    # -- events ---------------------------------------------------------------------------------------------

    def add(self, pod: PodView, *others: PodView) -> bool:
        """Take charge of new pods of one spec, unless they have scheduling gates or a profile without job policies."""
        spec, job = pod.info.spec, None
        if pod.info.scheduler_name not in self._profiles or spec.scheduling_gates:
            return False
        if self.workers is not None and (owner := pod.annotations.get(WORKER_OF)) is not None:
            job = next((job for job in self.planner.starting if job.id == int(owner)), None)
            if job is None:
                self.workers.delete(pod)
                return True
        is_gang = pod.gang is not None
        job = self._store.add((pod, *others) if is_gang else (pod,), self._kernel.now, job)
        if spec.node_name:
            job.nodes[pod.uid] = spec.node_name
        for other in () if is_gang else others:
            self.add(other)
        promise = None if spec.node_name else self._promise
        if promise is not None and pod.priority == job.template.priority and promise.only_waits(job):
            self._arrived[job], self._needs_step = None, True
            self.resume()
        elif promise is not None and promise.covers(job):
            self._arrived[job] = None
            self._check_capacity()
        else:
            self.replan()
        return True

    def update(self, old: Pod, new: Pod) -> bool:
        """Follow a change of a pod, and return whether the pod has to stay out of the scheduling queue."""
        uid, node = new.metadata.uid or "", new.spec.node_name
        job = self._store.by_pod.get(uid)
        if job is None:
            if old.spec.scheduling_gates and self._scheduler.queue.find(uid) and self.add(PodView(new)):
                self._scheduler.queue.delete(uid)
            return not node and new.spec.scheduler_name in self._profiles and not new.spec.scheduling_gates
        if new.metadata.deletion_timestamp is not None:
            self._store.remove([uid], interrupted=True)
            self.replan()
        elif not node:
            job.pods[uid] = PodView(new)
            if old.spec is not new.spec and old.spec != new.spec:
                self.touch(job)
            return uid not in job.queued
        elif not old.spec.node_name:
            self.bound([PodView(new)])
        return False

    def bound(self, pods: Sequence[PodView]) -> None:
        """Note that pods have been bound."""
        by_pod, is_planned = self._store.by_pod, self.planner.allocates
        for pod in pods:
            if (job := by_pod.get(uid := pod.uid)) is not None:
                if uid not in job.queued or job in self._stalled or not is_planned:
                    self.touch(job)
                job.nodes[uid], job.placed = pod.node_name, None
                job.queued.pop(uid, None)

    def remove(self, pods: Sequence[PodView], *, succeeded: bool = False) -> None:
        """Forget a pod that has finished or was deleted, or pods of one spec that are known to have ``succeeded``."""
        only_frees, interrupted = True, pods[0].is_leaving
        for uids in [[pod.uid for pod in pods]] if pods[0].gang is not None else [[pod.uid] for pod in pods]:
            if (job := self._store.by_pod.get(uids[0])) is None:
                only_frees = False
            else:
                only_frees = only_frees and not (interrupted or job.curve) and len(job.nodes) == len(job.pods)
                for uid in uids if job.submitted and not interrupted else ():
                    if uid in job.nodes and uid not in job.workers:
                        job.vacated.append(job.nodes[uid])
                        self._vacating[job] = None
                self._store.remove(uids, interrupted=interrupted, succeeded=succeeded)
            for uid in uids if self.planner.leaving or self.reports.attempts else ():
                self.planner.leaving.pop(uid, None)
                self.reports.attempts.pop(uid, None)
        self._offered.clear()
        if only_frees and self._promise is not None and self._promise.only_starts:
            self._check_capacity()
        else:
            self.replan()

    def quorum_changed(self, member: PodView) -> None:
        """Note that a pod of a gang has succeeded."""
        job = self._store.gang_of(member)
        if job is None or job.curve or job.queued or len(job.nodes) < len(job.pods):
            self.touch(job)
        else:
            self._store.dirty[job] = None
            self._check_capacity()

    def touch(self, job: Job | None) -> None:
        """Plan again, because a job's quorum or reserved nodes have changed."""
        if job is not None:
            self._store.dirty[job] = None
            if job.queued and self.planner.allocates:
                self._stalled[job] = None
            self.replan()

    def replan(self) -> None:
        """Ask for a new plan at this instant."""
        self._needs_plan, self._promise = True, None
        self._check_capacity()

    def _check_capacity(self) -> None:
        """Ask for a step at this instant, which makes a plan if one is needed or a job may start."""
        self._needs_check = self._needs_step = True
        self.reports.version += 1
        if not self._is_scheduled:
            self.resume()

    def resume(self) -> None:
        """Schedule the next step, if one is needed."""
        if self._needs_step and not self._is_scheduled:
            self._is_scheduled = True
            self._kernel.call_at(self._kernel.now, self._step, priority=PLAN_JOBS)

    def next_change(self) -> int | None:
        """Return when a waiting job may start without a further cluster event (ns), or None for never."""
        if self._needs_step or self.planner.starting:
            return self._kernel.now
        if self._timer is None:
            return None
        free = self._capacity.free()
        fits = (job.held_back() and self._fits(job, free) for job in self._store.by_key.values())
        return self._timer.time if not self.planner.allocates or any(fits) else None

    def held_back_pods(self) -> int:
        """Count the pods that no plan has admitted."""
        return sum(len(job.pods) - len(job.nodes) - len(job.queued) for job in self._store.by_key.values())

    # -- planning -------------------------------------------------------------------------------------------

    def _step(self) -> None:
        scheduler, kernel = self._scheduler, self._kernel
        while scheduler.is_idle:
            scheduler.dispatcher.is_called_next = True
            self._advance()
            scheduler.dispatcher.proceed()
            if not (self._needs_step and kernel.comes_next(PLAN_JOBS)):
                break
        self._is_scheduled = False
        scheduler.wake()

    def _advance(self) -> None:
        """Admit the next job, after as many plans as that takes."""
        if self._admitted:
            self._check_admitted()
        if self._vacating:
            self._keep_sizes()
        if self._store.has_workers:
            self._release_workers()
        while not (self.planner.starting and self._admit_next()):
            if self._needs_check and not self._needs_plan:
                self._needs_check = False
                self._store.sync(self._kernel.now)
                self._needs_plan = self._promise is None or self._promise.may_start()
            if not (self._needs_plan and self._scheduler.is_idle):
                self._needs_step = self._needs_plan or self._needs_check
                break
            self._plan()
            if not self._kernel.comes_next(PLAN_JOBS):  # let evictions take effect first
                self._needs_step = True
                break
        if self._admitted:
            self._needs_step = True
        else:
            self._store.sync(self._kernel.now)
            if self._arrived and not self._needs_plan:
                self.reports.report_arrivals(self._arrived)
                self._arrived.clear()

    def _plan(self) -> None:
        planner, now = self.planner, self._kernel.now
        if self._stalled:
            self._review_stalled()
        if planner.leaving:
            planner.leaving = {uid: pod for uid, pod in planner.leaving.items() if pod.expires > now}
        self._needs_plan = self._needs_check = False
        plan, jobs = self.make_plan(now)
        self._planned_for, planned_before = self._table_version(), self._planned_for
        self._count_plan(len(jobs))
        reserves, listed = bool(planner.leaving or planner.starting), self._store.listed
        for row, change in plan.changes.items():
            reserves |= change.stops or change.limits is not None or len(change.placement.rows) > listed[row].row.pods
        if reserves:
            self.reports.report_preemptions(plan, jobs)
        for row, change in plan.changes.items():
            self._carry_out(listed[row], change, reserves)
        if not planner.allocates:
            self._admit_all(plan, jobs)
        self.reports.report_waiting(plan, jobs)
        self._arrived.clear()
        has_promised = plan.only_starts or plan.blocked_priority is not None
        is_settled = has_promised and not (reserves or self._stalled or self._asks_post_filters)
        self._promise = PlanPromise(planner, plan, jobs, trusts_capacity=self._uses_caches) if is_settled else None
        self._needs_check = plan.repeats and bool(plan.changes)
        if self._asks_post_filters and plan.changes:
            self._needs_plan |= self._planned_for != planned_before  # to offer the jobs that are left
        elif self._asks_post_filters and not planner.starting:
            self._offer_to_post_filters(plan, jobs)
        if self._timer is not None and self._timer.time != plan.wake_ns:
            self._timer.cancel()
            self._timer = None
        if self._timer is None and plan.wake_ns is not None:
            self._timer = self._kernel.call_at(plan.wake_ns, self.replan, priority=PLAN_JOBS - 1)

    def _offer_to_post_filters(self, plan: JobPlan, jobs: JobTable) -> None:
        """Give the jobs that do not fit one attempt, for a PostFilter plugin that chooses victims by its own rule.

        The next plan takes back those that it has not nominated.
        """
        rows, free = plan.order if plan.blocked is None else np.array([plan.blocked]), self._capacity.free()
        for job in map(jobs.record, rows[plan.waiting[rows]]):
            if job.id not in self._offered and not self._fits(job, free):
                self._offered.add(job.id)
                self._stalled[job], self._needs_plan = None, True
                self._add_to_queue(job, job.held_back())

    def _table_version(self) -> int:
        logs = self._capacity.table.logs
        return logs[USAGE].position + logs[NODE].position

    def _count_plan(self, jobs: int) -> None:
        instant = self._kernel.now // MILLISECOND
        _, count, limit = self._plans if self._plans[0] == instant else (0, 0, 0)
        self._plans = (instant, count + 1, max(limit, _MAX_PLANS + 4 * jobs))
        if count > self._plans[2]:
            raise PluginError(
                f"the run makes no progress at {self._kernel.now / SECOND:,.3f} s: "
                f"{' and '.join(policy.name for policy in self.planner.policies)} made {count:,} plans",
                hint="a suspended job returns at once and must not displace its preemptor: let running jobs win ties, "
                "or change the allocation only if plan.new_round(seconds)",
            )

    def _carry_out(self, job: Job, change: Change, reserves: bool) -> None:
        (rows, shapes), names = change.placement, self._capacity.table.node_names
        self._cancel_start(job)
        job.vacated.clear()
        if change.stops:
            self._stop(job, change)
        if len(rows) > (kept := len(job.nodes)):
            limits = None if change.limits is None else self._by_name(change.limits)
            nodes = [names[row] for row in rows[kept:]]
            job.start = Start(nodes, shapes[kept:], limits, reserves, self._kernel.now + _PATIENCE)
            self.planner.starting[job] = None
            if self.workers is not None and job.curve and (count := len(rows) - job.own - len(job.workers)) > 0:
                self.workers.create(job, count)
            if reserves:
                self._reserve(job, job.start)

    def _reserve(self, job: Job, start: Start) -> None:
        """Keep other jobs off the capacity of a start, until it expires."""
        job.start = start._replace(is_reserved=True)
        self._kernel.call_at(start.expires, self._expire, job, job.start, priority=PLAN_JOBS - 1)

    def _keep_sizes(self) -> None:
        """Replace the finished pods of elastic jobs on their nodes, by own pods that have yet to run or by workers."""
        for job in [job for job in self._vacating if job.start is None]:
            del self._vacating[job]
            job.own = len(job.pods) - len(job.workers)
            nodes, job.vacated = [*job.nodes.values(), *job.vacated], []
            placement = self._capacity.placement(nodes, job.shapes_at(len(nodes)))
            if job.own and not job.queued and -1 not in placement.rows:
                limits = np.bincount(np.array(placement.rows, dtype=np.intp), minlength=self._capacity.table.n)
                self._carry_out(job, Change(placement, False, self.planner.policies[-1], limits), reserves=True)

    def _expire(self, job: Job, start: Start) -> None:
        if job.start is start:
            self.replan()

    def _by_name(self, counts: Int64Array) -> dict[str, int]:
        names = self._capacity.table.node_names
        return {names[row]: counts.item(row) for row in np.flatnonzero(counts > 0).tolist()}

    # -- starting -------------------------------------------------------------------------------------------

    def _admit_all(self, plan: JobPlan, jobs: JobTable) -> None:
        """Hand every job that is not held to the scheduling queue, whether or not it fits."""
        missing = np.minimum(plan.size_limits, jobs.pods) - jobs.gather("admitted")
        for row in np.flatnonzero(missing > 0).tolist():
            if row not in plan.changes:
                self._enqueue(jobs.record(row), jobs.record(row).held_back()[: missing[row]])

    def _admit_next(self) -> bool:
        """Hand the first job that can start to the queue (all, for a Place plugin); return whether there was one."""
        starting = self.planner.starting
        first = next(iter(starting))
        is_plain = first.start is not None and not (first.start.is_reserved or self._in_batches)
        for job in [first] if is_plain else list(starting):
            if (start := job.start) is None:
                continue
            pods = job.held_back()
            if job.workers:
                pods.sort(key=lambda pod: pod.uid in job.workers)
            del pods[len(start.nodes) :]
            is_complete = len(pods) == len(start.nodes)
            if is_complete and self._confine(job, start, pods):
                job.start = None
                del starting[job]
                self._admitted.append((job, start, [pod.uid for pod in pods]))
                self._enqueue(job, pods, may_bypass=not self._in_batches)
                if start.is_reserved or not self._in_batches:
                    break
            elif not start.is_reserved:
                if not is_complete and job.curve and len(start.nodes) + len(job.nodes) > job.own:
                    self._reserve(job, start)  # its workers are on their way
                self._cancel_unreserved()
            elif self._kernel.now >= start.expires or (is_complete and not self.planner.leaving):
                self._cancel_start(job)
                self._needs_plan |= self._planned_for != self._table_version()  # otherwise it would be the same
        return bool(self._admitted)

    def _confine(self, job: Job, start: Start, pods: list[PodView]) -> bool:
        """Return whether pods fit now, and if so keep them off the nodes that the plan has other uses for."""
        capacity = self._capacity
        if not start.is_reserved and self._planned_for == self._table_version():
            return True
        shapes, limits, planner = capacity.shapes_of(pods), None, self.planner
        is_uniform = shapes.count(shapes[0]) == len(shapes)
        is_unrivalled = is_uniform and start.limits is None and len(planner.starting) == 1 and not planner.leaving
        if is_unrivalled or not start.is_reserved:
            planner.room.reset(len(self._store.listed))
            return len(planner.room.fit(shapes, len(pods))) == len(pods)
        planner.reset_room()
        free, usable = capacity.free(), planner.room.free()
        capacity.add(usable, capacity.placement(start.nodes, start.shapes))
        usable = np.minimum(usable, free)
        if start.limits is not None:
            left = Counter(start.limits) - Counter(job.nodes.values())
            limits = np.array([left.get(name, 0) for name in capacity.table.node_names], dtype=np.int64)
        if not is_uniform and len(rows := capacity.fit(shapes, usable, limits)) < len(pods):
            return False
        if not is_uniform and job.follows_plan:
            for pod, row in zip(pods, rows, strict=True):
                self._limits[pod.uid] = NodeLimits({capacity.table.node_names[row]: 1}, [pod.uid], capacity.table)
            return True
        room = reduce(np.add, [capacity.room(shape, usable) for shape in set(shapes)])
        room = room if limits is None else np.minimum(room, limits)
        if room.sum() < len(pods):
            return False
        may_change = start.limits is not None and not self._scheduler.decides_at_once  # other nodes may become free
        if may_change or not is_uniform or (room < capacity.room(shapes[0], free).clip(max=len(pods))).any():
            uids = [pod.uid for pod in pods]
            self._limits.update(dict.fromkeys(uids, NodeLimits(self._by_name(room), uids, capacity.table)))
        return True

    def _enqueue(self, job: Job, pods: list[PodView], *, may_bypass: bool = False) -> None:
        self.reports.emit(job, "start", len(job.nodes) + len(pods), self.planner.policies[-1].name, "", pods)
        self._add_to_queue(job, pods, may_bypass=may_bypass)

    def _add_to_queue(self, job: Job, pods: list[PodView], *, may_bypass: bool = False) -> None:
        scheduler, attempts = self._scheduler, self.reports.attempts
        self._store.dirty[job] = None
        scheduler.progress.version += 1
        for pod in pods:
            job.queued[pod.uid] = None
            if attempts and pod.is_current and pod.uid in attempts:
                pod.earlier_attempts = attempts.pop(pod.uid)  # type: ignore[misc]  # such a view has no slots
        for pod in () if may_bypass and scheduler.dispatcher.bypass(pods) else pods:
            scheduler.queue.add(pod, self._kernel.now)
            if pod.uid in attempts and (queued := scheduler.queue.find(pod.uid)) is not None:
                queued.attempts = attempts.pop(pod.uid)

    def _check_admitted(self) -> None:
        """Compare where the last admitted pods went with the plan."""
        admitted, self._admitted = self._admitted, []
        for job, start, uids in admitted:
            nodes = sorted(filter(None, map(self._capacity.table.node_of, uids)))
            if len(nodes) < len(uids) and job.queued:
                job.has_stalled, job.follows_plan = True, not job.follows_plan
                self.touch(job)
                self._cancel_unreserved()
                if uids[0] in self._limits:
                    self._kernel.call_later(SECOND, self._retry, uids)
                if start.limits is not None:
                    self.planner.warn(f"job {job.template.job} found no place on its planned nodes and may use others")
            elif len(self._capacity.examples) > 1 and nodes != sorted(start.nodes):
                self._needs_plan = True  # other jobs may fit now
        self._limits.clear()

    def _retry(self, uids: list[str]) -> None:
        self._scheduler.queue.activate(uids)
        self._scheduler.wake()

    def _cancel_unreserved(self) -> None:
        for job in [job for job in self.planner.starting if job.start and not job.start.is_reserved]:
            self._cancel_start(job)
        self._needs_plan = True

    def _cancel_start(self, job: Job) -> None:
        job.start = None
        self.planner.starting.pop(job, None)
        self._store.dirty[job] = None
        if job.workers:
            self._delete_workers(job, lambda uid: uid not in job.nodes)

    def _fits(self, job: Job, free: Int64Array) -> bool:
        shapes = job.shapes_at(max(job.min_size, len(job.nodes) + 1))[len(job.nodes) :]
        return len(self._capacity.fit(shapes, free)) == len(shapes)

    def _review_stalled(self) -> None:
        """Take back the pods of stalled jobs that have lost their capacity or their quorum."""
        self._stalled = {job: None for job in self._stalled if job.queued}
        self._store.dirty.update(self._stalled)
        self._store.sync(self._kernel.now)
        free, nominator = self._capacity.free(), self._scheduler.nominator
        for job in self._stalled:
            lacks_quorum = len(job.nodes | job.queued) < job.min_size
            if lacks_quorum or not (any(map(nominator.node_of, job.queued)) or self._fits(job, free)):
                self._take_back(job)

    # -- stopping -------------------------------------------------------------------------------------------

    def _take_back(self, job: Job) -> None:
        """Remove a job's pods that have no node from the scheduling queue."""
        scheduler = self._scheduler
        for uid in [uid for uid in job.queued if self._capacity.table.node_of(uid) is None]:
            pod, queued = job.pods[uid], scheduler.queue.find(uid)
            del job.queued[uid]
            job.nodes.pop(uid, None)
            if queued is not None and queued.attempts:
                self.reports.attempts[uid] = queued.attempts
            scheduler.queue.delete(uid)
            if scheduler.nominator.node_of(uid) is not None:
                scheduler.nominator.remove(uid)
                scheduler.cluster.nominate(pod, None)
            framework = self._profiles[pod.scheduler_name]
            for enabled in framework.profile.points["permit"]:  # gang plugins must not wait for it
                if has_method(plugin := framework.plugins[enabled.plugin.name], "pod_gone"):
                    call_plugin(plugin, "pod_gone", pod, self._kernel.now)
            job.row.reported, self._store.dirty[job] = -1, None
        self._delete_workers(job, lambda uid: uid not in job.nodes and job.start is None)

    def _stop(self, job: Job, change: Change) -> None:
        size, name = len(change.placement.rows), change.policy.name
        action = "suspend" if not size else "migrate" if size == len(job.nodes) else "resize"
        self._needs_plan |= bool(job.queued)
        for uid in list(job.queued):
            self._scheduler.reject_waiting(uid, "preempted")
        self._take_back(job)
        self._delete_workers(job, lambda uid: True)
        if pods := [job.pods[uid] for uid in job.nodes]:
            self.reports.emit(job, action, size, name, change.reason, pods)
        for pod in pods:
            self._leave(job, pod)
            self._evict(pod, _stopped_by(name))

    def _evict(self, pod: PodView, condition: Condition) -> None:
        def retry(result: object, error: Exception | None) -> None:
            if error is not None:
                self._kernel.call_later(SECOND, partial(self._evict, pod, condition))

        if self._scheduler.still_wanted(pod):
            self._scheduler.cluster.evict(pod, condition, retry)

    def _leave(self, job: Job, pod: PodView) -> None:
        if pod.uid in job.nodes:
            shape = self._capacity.shape_of(pod)
            self.planner.leaving[pod.uid] = Leaving(job.nodes[pod.uid], shape, self._kernel.now + _PATIENCE)
        self._store.remove([pod.uid], interrupted=True)

    def _release_workers(self) -> None:
        """Delete the additional pods of elastic jobs whose own pods have ended or were interrupted."""
        for job in [job for job in self._store.dirty if job.workers and job.start is None]:
            own = job.pods.keys() - job.workers
            if not own or not own <= job.nodes.keys() | job.queued.keys():
                self._delete_workers(job, lambda uid: True)

    def _delete_workers(self, job: Job, selected: Callable[[str], bool]) -> None:
        if self.workers is not None and job.workers:
            for pod in [pod for uid, pod in job.pods.items() if uid in job.workers and selected(uid)]:
                self._leave(job, pod)
                self.workers.delete(pod)


@cache
def _stopped_by(policy: str) -> Condition:
    message = f"{STOPPED_BY_JOB_POLICY} {policy}"
    return Condition(type=DISRUPTION_TARGET, status="True", reason=PREEMPTION_BY_SCHEDULER, message=message)
