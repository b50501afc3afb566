"""Start jobs: hand their pods to the scheduling queue, one job at a time, and see where they land."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Sequence
from enum import Enum, auto
from functools import reduce
from itertools import zip_longest

import numpy as np

from ksched.cluster.priorities import PLAN_JOBS
from ksched.cluster.scheduler.elastic_workers import ElasticWorkers
from ksched.cluster.scheduler.job_reports import JobReports
from ksched.cluster.scheduler.plan_trigger import CHECK, PLAN, PlanTrigger
from ksched.cluster.scheduler.state import SchedulerState
from ksched.common.warning_record import WarningRecord
from ksched.framework import Framework, JobPlan, JobTable
from ksched.framework.jobs.node_limits import NodeLimits, PlannedNodes
from ksched.framework.jobs.plan_state import Change
from ksched.framework.jobs.planner import PATIENCE, Planner
from ksched.framework.jobs.states import ADMITTED, STALLED, STARTING, WAITING
from ksched.framework.jobs.store import Job, Start
from ksched.sim.kernel import SECOND
from ksched.tables import PodView
from ksched.tables.arrays import Int64Array

_MAX_JOB_BACKOFF = 600 * SECOND
"""The longest that the Job controller waits before it replaces a failed pod."""


class _Places(Enum):
    """Whether the places that a plan has chosen for a job's pods can be used."""

    READY = auto()
    OCCUPIED = auto()
    """Not yet, but pods are still leaving."""
    USELESS = auto()


class JobStarts:
    """Starts the jobs of a job level.

    Attributes:
        admitted: The jobs last handed to the queue, with their starts and the uids of those pods.
        is_provisional: Whether the last plan may have skipped a job because of where it expected the others.
        has_dependent_starts: Whether one of its starts might be another if an earlier one found no node.
        retried: The stalled jobs that were taken back at this instant, to be tried in the order of the plans.
        repeated_stalls: How often one of those has found no node again.
    """

    def __init__(
        self,
        state: SchedulerState,
        planner: Planner,
        trigger: PlanTrigger,
        reports: JobReports,
        workers: ElasticWorkers,
        frameworks: Sequence[Framework],
        activate: Callable[[list[str]], None],
    ) -> None:
        self._activate = activate
        self.admitted: list[tuple[Job, Start, list[str]]] = []
        self.is_provisional = False
        self.has_dependent_starts = False
        self.retried: dict[Job, None] = {}
        self.repeated_stalls = 0
        self._state = state
        self._kernel = state.kernel
        self._planner = planner
        self._store = planner.store
        self._states = planner.store.states
        self._capacity = planner.capacity
        self._reports = reports
        self._trigger = trigger
        self._workers = workers
        self._in_batches = frameworks[0].plan is not None
        self._limits: dict[str, NodeLimits] = {}
        for framework in frameworks:
            planned = framework.plugins.get(PlannedNodes.name)
            if planned is not None:
                planned.limits = framework.planned = self._limits
                planned.labels = self._capacity.required_labels

    def begin(self, job: Job, change: Change, reserves: bool, is_pinned: bool) -> None:
        """Give a job the capacity for those pods of a change that have no node yet."""
        rows, shapes = change.placement
        kept = len(job.nodes)
        if len(rows) <= kept:
            return
        names = self._capacity.table.node_names
        nodes = [names[row] for row in rows[kept:]]
        limits = None if change.limits is None else self._by_name(change.limits)
        self._states.move(job, STARTING)
        choices = None
        if change.devices:
            choices = {names[row]: devices for row, devices in change.devices.items()}
        expires = self._kernel.now + PATIENCE
        devices = change.placement.devices[kept:]
        job.start = Start(nodes, shapes[kept:], limits, reserves, expires, devices, choices, is_pinned)
        if change.stops and self._planner.owners is not None:
            grace = (job.template.spec.termination_grace_period_seconds or 0) * SECOND
            job.start = job.start._replace(renews_until=expires + grace + _MAX_JOB_BACKOFF)
        if job.curve:
            self._workers.grow(job, len(rows))
        if reserves:
            self._reserve(job, job.start)

    def cancel(self, job: Job) -> None:
        """Take back the capacity of a job's start, if it has one."""
        if job.state is STARTING:
            self._states.rest(job)
        self._store.dirty[job] = None
        if job.workers:
            self._workers.delete(job, keep_placed=True)

    def _cancel_unreserved(self) -> None:
        for job in [job for job in self._states.starting if job.start and not job.start.is_reserved]:
            self.cancel(job)
            self._planner.reopen_rounds()
        self._trigger.require(PLAN)

    def _reserve(self, job: Job, start: Start) -> None:
        """Keep other jobs off the capacity of a start, until it expires."""
        job.start = start._replace(is_reserved=True)
        self._kernel.call_at(start.expires, self._expire, job, job.start, priority=PLAN_JOBS - 1)

    def _expire(self, job: Job, start: Start) -> None:
        if job.start is not start:
            return
        if self._awaits_controller(job, start):
            self._reserve(job, start._replace(expires=self._kernel.now + PATIENCE))
        else:
            self._trigger.replan()

    def _awaits_controller(self, job: Job, start: Start) -> bool:
        """Return whether a start lacks pods that will still come, as after a Job's back-off or a long grace period."""
        owners = self._planner.owners
        if owners is None or self._kernel.now >= start.renews_until or len(job.held_back()) >= len(start.nodes):
            return False
        owners.refresh()
        return owners.owes_replacement(job.template.pod)

    def _by_name(self, counts: Int64Array) -> dict[str, int]:
        names = self._capacity.table.node_names
        return {names[row]: counts.item(row) for row in np.flatnonzero(counts > 0).tolist()}

    # -- admission ------------------------------------------------------------------------------------------

    def admit_all(self, plan: JobPlan, jobs: JobTable) -> None:
        """Hand every job that is not held to the scheduling queue, whether or not it fits."""
        missing = np.minimum(plan.size_limits, jobs.pods) - jobs.gather("admitted")
        for row in np.flatnonzero(missing > 0).tolist():
            job = jobs.record(row)
            if row not in plan.changes and job.state is not STARTING:
                self._admit(job, job.held_back()[: missing[row]])

    def admit_next(self) -> bool:
        """Hand the first job that can start to the queue (all, for a Place plugin); return whether there was one."""
        first = next(iter(self._states.starting))
        # A reserved start may wait for its victims while later ones go ahead. Any other start is now or never.
        is_plain = first.start is not None and not (first.start.is_reserved or self._in_batches)
        candidates = [first] if is_plain else list(self._states.starting)
        for job in candidates:
            start = job.start
            if start is None:  # cancelled together with an earlier one
                continue
            pods = job.held_back()
            if job.workers:
                pods.sort(key=lambda pod: pod.uid in job.workers)
            del pods[len(start.nodes) :]
            is_complete = len(pods) == len(start.nodes)
            if not (is_complete and self._confine(job, start, pods)):
                self._wait_or_cancel(job, start, is_complete)
                continue
            self.admitted.append((job, start, [pod.uid for pod in pods]))
            self._admit(job, pods, may_bypass=not self._in_batches)
            if start.is_reserved or not self._in_batches:
                break
        return bool(self.admitted)

    def _wait_or_cancel(self, job: Job, start: Start, is_complete: bool) -> None:
        """Decide about a start that lacks pods or capacity."""
        if not start.is_reserved:
            if not is_complete and job.curve and len(start.nodes) + len(job.nodes) > job.own:
                self._reserve(job, start)  # its workers are on their way
            self._cancel_unreserved()
        elif self._kernel.now >= start.expires or (is_complete and not self._may_clear(job, start)):
            self.cancel(job)
            if is_complete and _is_moving_pod(start):
                self._warn_of_other_nodes(job)
            if start.renews_until or self._planner.is_outdated():  # otherwise the next plan would be the same
                self._trigger.require(PLAN)

    def _may_clear(self, job: Job, start: Start) -> bool:
        """Return whether a start may become possible once the stopped pods have terminated."""
        if not self._planner.leaving:
            return False
        if not _is_moving_pod(start):
            return True
        rows = self._destinations(start)
        return len(self._planner.rejections(job, start.shapes[0], rows, [])) < len(rows)

    def _destinations(self, start: Start) -> list[int]:
        index = self._capacity.table.index
        return [index[name] for name in start.limits or () if name in index]

    def _passes_filters(self, start: Start, pod: PodView) -> bool:
        rows = np.array(sorted(self._destinations(start)), dtype=np.intp)
        with self._planner.plugin_values.paused():
            return len(rows) > 0 and self._planner.best_node(pod, rows) is not None

    def _confine(self, job: Job, start: Start, pods: list[PodView]) -> bool:
        """Return whether pods fit now, and if so keep them off the nodes that the plan has other uses for."""
        planner = self._planner
        if not start.is_reserved and not planner.is_outdated():
            return True
        # A terminating pod can keep its replacement off the destination, as by anti-affinity within a zone.
        if planner.leaving and _is_moving_pod(start) and not self._passes_filters(start, pods[0]):
            return False
        shapes = self._capacity.shapes_of(pods)
        is_uniform = shapes.count(shapes[0]) == len(shapes)
        is_unrivalled = is_uniform and start.limits is None and len(planner.starting) == 1 and not planner.leaving
        if not start.is_reserved:
            return planner.fits_now(shapes)
        # Free amounts do not tell which devices the other starts wait for.
        is_pinned = start.is_pinned or (any(start.devices) and len(planner.starting) > 1)
        if is_pinned and shapes == start.shapes:
            places = self._pin(job, start, pods)
            if places is not _Places.USELESS:
                return places is _Places.READY
        if is_unrivalled:
            return planner.fits_now(shapes)
        return self._confine_reserved(job, start, pods, shapes)

    def _pin(self, job: Job, start: Start, pods: list[PodView]) -> _Places:
        """Give pods exactly their planned places, if those are ready."""
        planner = self._planner
        table = self._capacity.table
        planned = self._capacity.placement(start.nodes, start.shapes, start.devices)
        if -1 in planned.rows:
            return _Places.USELESS
        if not (planner.fits_now(start.shapes) and planner.room.holds(planned)):
            return _Places.OCCUPIED if planner.leaving else _Places.USELESS
        shape = start.shapes[0]
        is_uniform = len(set(start.shapes)) == 1
        if is_uniform and planner.room.total(shape) == len(pods) and self._state.decides_at_once:
            return _Places.READY  # they fit nowhere else
        first_rows = [row for row, own in zip(*planned, strict=True) if own == shape]
        if planner.rejections(job, shape, first_rows, []):
            return _Places.USELESS
        for pod, node, devices in zip_longest(pods, start.nodes, start.devices):
            choices = {node: [devices]} if devices else None
            self._limits[pod.uid] = NodeLimits({node: 1}, [pod.uid], table, choices)
        return _Places.READY

    def _confine_reserved(self, job: Job, start: Start, pods: list[PodView], shapes: list[int]) -> bool:
        capacity = self._capacity
        table = capacity.table
        # The job may use what is free now, and will still be free once all other starts have their capacity.
        self._planner.reset_room()
        free = capacity.free()
        usable = self._planner.room.free()
        capacity.add(usable, capacity.placement(start.nodes, start.shapes))
        usable = np.minimum(usable, free)
        limits = None
        if start.limits is not None:
            left = Counter(start.limits) - Counter(job.nodes.values())
            limits = np.array([left.get(name, 0) for name in table.node_names], dtype=np.int64)
        is_uniform = len(set(shapes)) == 1
        if not is_uniform:
            rows = capacity.fit(shapes, usable, limits)
            if len(rows) < len(pods):
                return False
            if job.follows_plan:
                for pod, row in zip(pods, rows, strict=True):
                    self._limits[pod.uid] = NodeLimits({table.node_names[row]: 1}, [pod.uid], table)
                return True
        allowed = reduce(np.add, [capacity.room(shape, usable) for shape in set(shapes)])
        if limits is not None:
            allowed = np.minimum(allowed, limits)
        if allowed.sum() < len(pods):
            return False
        may_change = limits is not None and not self._state.decides_at_once  # other nodes may become free
        is_narrower = (allowed < capacity.room(shapes[0], free).clip(max=len(pods))).any()
        if may_change or is_narrower or start.device_choices or not is_uniform:
            uids = [pod.uid for pod in pods]
            self._limits.update(
                dict.fromkeys(uids, NodeLimits(self._by_name(allowed), uids, table, start.device_choices))
            )
        return True

    def _admit(self, job: Job, pods: list[PodView], *, may_bypass: bool = False) -> None:
        self._states.move(job, ADMITTED)
        if job not in self.retried:
            self._reports.emit(job, "start", len(job.nodes) + len(pods), self._planner.policies[-1].name, "", pods)
        self._enqueue(job, pods, may_bypass)

    def offer(self, job: Job) -> None:
        """Give a job an attempt without a start. The next plan takes it back, unless it fits or was nominated."""
        self._states.move(job, STALLED)
        self._trigger.require(PLAN)
        self._enqueue(job, job.held_back(), False)

    def _enqueue(self, job: Job, pods: list[PodView], may_bypass: bool) -> None:
        state = self._state
        attempts = self._reports.attempts
        job.awaits_retry = False
        self._store.dirty[job] = None
        state.progress.version += 1
        for pod in pods:
            job.queued[pod.uid] = None
            if attempts and pod.is_current and pod.uid in attempts:
                pod.earlier_attempts = attempts.pop(pod.uid)  # such a view has no slots
        if may_bypass and state.dispatcher.bypass(pods):
            return
        for pod in pods:
            state.queue.add(pod, self._kernel.now)
            if pod.uid in attempts and (queued := state.queue.find(pod.uid)) is not None:
                queued.attempts = attempts.pop(pod.uid)

    # -- landing --------------------------------------------------------------------------------------------

    def check_admitted(self) -> None:
        """Compare where the last admitted pods went with the plan."""
        admitted = self.admitted
        self.admitted = []
        for job, start, uids in admitted:
            nodes = sorted(filter(None, map(self._capacity.table.node_of, uids)))
            if len(nodes) < len(uids) and job.queued:
                self._stall(job, start, uids)
            elif self._landed_elsewhere(start, uids, nodes):
                self._trigger.require(CHECK)  # other jobs may fit now
                if self.is_provisional:
                    self._planner.reopen_rounds()
        self._limits.clear()

    def _landed_elsewhere(self, start: Start, uids: list[str], nodes: list[str]) -> bool:
        if len(self._capacity.examples) > 1 and nodes != sorted(start.nodes):
            return True
        return any(start.devices) and list(map(self._capacity.table.devices_of, uids)) != start.devices

    def _stall(self, job: Job, start: Start, uids: list[str]) -> None:
        job.has_stalled = True
        # Unequal pods may fit only as the plan packs them, or only where the filters allow. Try each way in turn.
        job.follows_plan = not job.follows_plan
        self._store.dirty[job] = None
        if self._planner.allocates:
            self._states.move(job, STALLED)
        self._trigger.replan()
        self.repeated_stalls += job in self.retried
        if not self._retries_go_on(job):
            self._cancel_unreserved()
        if uids[0] in self._limits:  # no cluster event tells the queue that the limits are lifted
            self._kernel.call_later(SECOND, self._activate, uids)
            self._kernel.call_later(SECOND, self._await_retry, job, priority=PLAN_JOBS - 1)
        else:
            self._await_retry(job)
        if start.limits is not None:
            self._warn_of_other_nodes(job)

    # -- retries --------------------------------------------------------------------------------------------

    def _await_retry(self, job: Job) -> None:
        job.awaits_retry = job.state is STALLED

    def retry(self, jobs: list[Job]) -> None:
        """Let the next plans start stalled jobs again, which have left the scheduling queue."""
        self.retried.update(dict.fromkeys(jobs))
        self._cancel_unreserved()
        self._trigger.replan()

    def _retries_go_on(self, stalled: Job) -> bool:
        """Return whether the plan's next start is a retry too, and need not wait for a new plan.

        Both jobs were stalled before, so the policy lets one pass the other. A plan for each would take quadratic time.
        """
        following = next(iter(self._states.starting), None)
        return stalled in self.retried and following in self.retried and not self.has_dependent_starts

    def follow_retries(self, plan: JobPlan) -> None:
        """Return to the queue the retried jobs that the last plan ignores: its policy takes them for started."""
        if plan.changes:
            self._trigger.require(PLAN)
            return
        is_ignored = plan.waiting
        is_ignored[list(plan.refused)] = False
        if plan.given_order is not None:
            is_ignored[plan.given_order] = False
        for job in map(plan.jobs.record, is_ignored.nonzero()[0].tolist()):
            if job in self.retried and self._planner.fits_now(job.missing_shapes()):
                self.offer(job)

    def end_retries(self) -> None:
        """Report the retried jobs that the plans have left waiting."""
        self._reports.report_arrivals([job for job in self.retried if job.state is WAITING])
        self.retried.clear()

    def _warn_of_other_nodes(self, job: Job) -> None:
        text = f"job {job.template.job} found no place on its planned nodes and may use others"
        self._planner.warn(WarningRecord("left-planned-nodes", text))


def _is_moving_pod(start: Start) -> bool:
    """Return whether a start names the nodes for a single pod that a controller creates in place of a stopped one."""
    return start.renews_until > 0 and start.limits is not None and len(start.nodes) == 1
