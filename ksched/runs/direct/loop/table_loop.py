"""Replay a plain job table: jobs arrive, find a node or wait, run, and end.

The kernel calls three steps, in this order within an instant: :meth:`TableLoop._finish` for each job that ends,
:meth:`TableLoop._submit_due` for those that arrive, and :meth:`TableLoop._schedule`. They write to one array per fact.
The result tables are built from those after the run.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, NoReturn

import numpy as np

from ksched.cluster.priorities import END, SCHEDULE, SUBMIT
from ksched.cluster.scheduler.dispatch import Dispatcher
from ksched.cluster.scheduler.held_pods import OtherPods
from ksched.cluster.scheduler.job_reports import JobEvent
from ksched.framework import ClusterEvent, Cycle, Framework, Outcome
from ksched.framework.events import ASSIGNED_POD_ADD, ASSIGNED_POD_DELETE
from ksched.framework.signing import RetrySigner
from ksched.objects.gpu import GPU_INDEX_ANNOTATION, format_indices
from ksched.runs.direct.bypass.dispatcher import Route, route_through
from ksched.runs.direct.loop.table_jobs import TableJobs, TablePod
from ksched.runs.direct.loop.waiting import Waiting
from ksched.runs.direct.omitted import LeavesTableLoop, hand_over
from ksched.runs.drivers import TimedDriver
from ksched.runs.jobs.ledger import CountedPods
from ksched.sim.kernel import Timer
from ksched.tables import PodView, SpecInfo
from ksched.tables.arrays import IntArray

_FREE_RETRIES = 2000
_RETRIES_PER_JOB = 4
"""With more failed cycles than this, retrying equal pods in bulk outweighs what the loop saves."""

_Placed = tuple[TablePod, str, tuple[int, ...] | None]
"""A pod with its node and its GPU devices."""


class TableLoop(TimedDriver, Dispatcher, CountedPods):
    """Replays ``jobs``, in place of the scheduling queue, the binding cycle, the Job controller and the kubelets."""

    def __init__(self, jobs: TableJobs, *driver: Any) -> None:
        super().__init__(*driver)
        self._jobs = jobs
        self._pods = jobs.pods()
        self._scheduler = scheduler = self.cluster.scheduler
        self._events = scheduler.events
        self._table = scheduler.cache.table
        self._framework = jobs.framework
        self._work = self.cluster.processes.work
        self._log = self.recorder.pods
        self._waiting = Waiting(len(jobs), scheduler.queue, self.recorder)
        self._others = OtherPods(self.kernel, scheduler.state.held, lambda uids: _leave("a plugin activates pods"))
        self._routes: dict[SpecInfo | None, Route] = {}
        self._can_retry_in_bulk = not RetrySigner(jobs.framework).undeclared

        self._start_ns = np.zeros(len(jobs), dtype=np.int64)
        self._end_ns = np.zeros(len(jobs), dtype=np.int64)
        self._node = np.zeros(len(jobs), dtype=np.int32)

        self._pending: dict[int, TablePod] = {}
        self._new: list[TablePod] = []
        """The pods that have arrived at this instant or, under a job policy, that a plan has admitted."""
        self._freed: list[int] = []
        """The nodes on which jobs have ended since the last turn."""
        self._is_turn_due = False
        self._periodic_retry: Timer | None = None

    def begin(self) -> None:
        self._begin_ledger()
        self._ledger.counted_pods = self
        self._scheduler.state.dispatcher = self
        if self._scheduler.jobs is None:
            self._framework.pods.before_listing = lambda: _leave("a plugin reads cycle.queue")
        else:
            self._scheduler.jobs.reports.on_event.insert(0, _allow_only_starts)
        self._end.expected += 1
        self.kernel.call_at(self._jobs.submit_ns.item(0), self._submit_due, priority=SUBMIT)
        self._begin_samples()

    # -- the three steps ------------------------------------------------------------------------------------

    def _finish(self, pod: TablePod) -> None:
        """End a job, and wake the pods that its node may help."""
        self._events.rows_gone([pod], succeeded=True)
        if self._work is not None:
            self._work.end_undisturbed(pod, self._jobs.run_ns.item(pod.number), pod.started_ns)
        self._log.running -= 1
        self._ledger.executing -= 1
        self._ledger.counted -= 1
        self._end.changed()
        if self._waiting.has_pods:
            self._freed.append(self._node.item(pod.number))
            self.cluster_changed(ASSIGNED_POD_DELETE)

    def _submit_due(self) -> None:
        """Create the pods of this instant. They come back through :meth:`bypass`, unless a job policy holds them."""
        submit_ns = self._jobs.submit_ns
        while self._submitted < self._total and submit_ns.item(self._submitted) == self.kernel.now:
            pod = self._pending[self._submitted] = next(self._pods)
            self._count_submission()
            self._log.count_created()
            self._ledger.counted += 1
            self._events.rows_added([pod])

        if self._submitted < self._total:
            self.kernel.call_at(submit_ns.item(self._submitted), self._submit_due, priority=SUBMIT)
        else:
            self._end.expected -= 1
            self._end.all_arrived()
        if self._new and self.kernel.comes_next(SCHEDULE):  # which saves an event
            self._schedule()
        elif self._new:
            self._request_turn()

    def _schedule(self) -> None:
        """Give a turn to the waiting pods that are due and to the new ones, and start those that find a node."""
        self._is_turn_due = False
        now = self.kernel.now
        placed: list[_Placed] = []
        new, self._new = self._new, []
        freed, self._freed = self._freed, []

        # kube-scheduler takes the oldest pods first, but those that still back off only when no other is left.
        ready, backing_off = self._waiting.take_due(now)
        self._retry(ready, freed, placed)
        for pod in new:
            if not self._attempt(pod, placed):
                self._waiting.park(np.array([pod.number]), now)
        self._retry(backing_off, freed, placed)

        for pod, node, devices in placed:
            self._start(pod, node, devices)
        if self._waiting.has_pods:
            if placed:
                self.cluster_changed(ASSIGNED_POD_ADD)
            self._request_periodic_retry()

    # -- scheduling -----------------------------------------------------------------------------------------

    def _retry(self, jobs: IntArray, freed: list[int], placed: list[_Placed]) -> None:
        """Try some waiting jobs in order. Those that still lack resources fail without a call of any plugin."""
        if not len(jobs):
            return
        has_failed = np.ones(len(jobs), dtype=np.bool_)
        positions = self._may_start(jobs, freed).nonzero()[0]
        while len(positions):
            position = positions.item(0)
            positions = positions[1:]
            job = jobs.item(position)
            has_failed[position] = not self._attempt(self._pending[job], placed)
            if has_failed[position] and self._waiting.lacks_resources[job]:  # the freed nodes are filling up
                positions = positions[self._may_start(jobs[positions], freed)]
        self._waiting.park(jobs[has_failed], self.kernel.now)

    def _may_start(self, jobs: IntArray, freed: list[int]) -> Any:
        """Mark the jobs that are worth an attempt. One that lacked resources can fit only on a node just freed."""
        may_start = ~self._waiting.lacks_resources[jobs]
        for row in set(freed):
            may_start |= self._jobs.fit_on(jobs, row)
        return may_start

    def _attempt(self, pod: TablePod, placed: list[_Placed]) -> bool:
        """Filter and score the nodes for a pod, and reserve the best. Return whether there was one."""
        pod.earlier_attempts = self._waiting.attempts.item(pod.number)
        framework, choice, reserves, _, is_direct = self._route(pod)
        row = None
        cycle = None
        if choice is not None and is_direct:
            row = choice.row(pod, self._new_cycle, self._jobs.nodes_with_room)
        if row is None:
            cycle = self._new_cycle(framework, pod)
            row = self._run_cycle(pod, cycle)
        if row is None:
            return False

        node = self._table.node_names[row]
        devices = None
        if reserves:
            cycle = cycle or self._new_cycle(framework, pod)
            if framework.reserve(cycle, pod, node) is not None:
                _leave("a Reserve plugin rejects a pod")
            devices = cycle.devices
        self._table.add_pod(pod, node, devices)
        self._waiting.attempts[pod.number] += 1
        self.recorder.count_bindings(1)
        placed.append((pod, node, devices))
        return True

    def _run_cycle(self, pod: TablePod, cycle: Cycle) -> int | None:
        """Run a whole scheduling cycle, unless no node has the resources. Return a row, or note the cause."""
        framework = self._framework
        lacks_resources = not self._jobs.fits_somewhere(pod)
        is_sampled = cycle.attempt == 1 and framework.effects is not None and framework.effects.samples(pod)
        if lacks_resources and not is_sampled:
            plugins = self._jobs.plugins_of_shortage(pod.number)
        else:
            decision = framework.schedule(pod, cycle)
            if decision.node is not None:
                return int(self._table.index[decision.node])
            if decision.outcome is Outcome.ERROR or cycle.retry_at is not None:
                _leave("a plugin returns an error, or calls cycle.retry_after")
            plugins = decision.plugins
            self._count_failed_cycle(cycle)
        if self._scheduler.jobs is not None:
            _leave("a job that a plan has admitted finds no node")
        self._waiting.set_cause(pod.number, plugins, lacks_resources=lacks_resources)
        return None

    def _count_failed_cycle(self, cycle: Cycle) -> None:
        progress = self._scheduler.state.progress
        progress.single_retries += cycle.attempt > 1
        if self._can_retry_in_bulk and progress.single_retries > _FREE_RETRIES + _RETRIES_PER_JOB * self._submitted:
            _leave("many pods wait for a filter, and can be retried in bulk")

    def _route(self, pod: TablePod) -> Route:
        """Return the plugins' part in pods of this template."""
        template = pod.info.template or pod.info
        route = self._routes.get(template)
        if route is None:
            route = route_through(self._framework, pod)
            assert route is not None  # a condition of the loop
            self._routes[template] = route
        return route

    def _new_cycle(self, framework: Framework, pod: PodView) -> Cycle:
        cycle = framework.new_cycle(pod, now=self.kernel.now, attempt=pod.earlier_attempts + 1)
        cycle.others = self._others
        return cycle

    def _start(self, pod: TablePod, node: str, devices: tuple[int, ...] | None) -> None:
        """Bind a pod, and schedule its end."""
        now = self.kernel.now
        job = pod.number
        pod.bind(node, {GPU_INDEX_ANNOTATION: format_indices(devices)} if devices else {}, now)
        self._events.rows_bound([pod])
        run_ns = self._jobs.run_ns.item(job)
        if self._work is not None:
            run_ns = self._work.undisturbed_ns(pod, run_ns)
        self.kernel.call_at(now + run_ns, self._finish, pod, priority=END)

        self._start_ns[job] = now
        self._end_ns[job] = now + run_ns
        self._node[job] = self._table.index[node]
        del self._pending[job]
        self._log.count_started()
        self._ledger.start(1)

    # -- when the next turn is ------------------------------------------------------------------------------

    def bypass(self, pods: Sequence[Any]) -> bool:
        self._new += pods
        return True

    def proceed(self) -> None:
        """Start the job that a plan has admitted."""
        if self._new:
            self._schedule()

    def cluster_changed(self, event: ClusterEvent) -> None:
        if self._waiting.wake(event):
            self._request_turn()

    def _request_turn(self) -> None:
        if not self._is_turn_due:
            self._is_turn_due = True
            self.kernel.call_at(self.kernel.now, self._schedule, priority=SCHEDULE)

    def _request_periodic_retry(self) -> None:
        if self._periodic_retry is not None and self._periodic_retry.pending:  # it can only be too early
            return
        due = self._waiting.next_periodic_retry()
        if due is not None:
            self._periodic_retry = self.kernel.call_at(due, self._request_turn, priority=SCHEDULE)

    # -- the end of the run ---------------------------------------------------------------------------------

    def head_start(self, uid: str) -> int:
        return 0

    def waiting_specs(self) -> list[SpecInfo]:
        return [pod.info for pod in self._pending.values()]

    def finish(self) -> None:
        if self._ledger.counted:
            _leave("a job never starts")
        self.arrived_replicas = len(self._jobs)
        completed = self._jobs.completed(self._start_ns, self._end_ns, self._node, self._waiting.attempts)
        self._log.add_completed(completed)
        self._ledger.log.add_completed(completed)
        super().finish()


def _allow_only_starts(event: JobEvent) -> None:
    if event.action not in ("wait", "start"):
        _leave("a job policy stops a job")


def _leave(reason: str) -> NoReturn:
    hand_over(reason, LeavesTableLoop)
