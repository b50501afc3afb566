"""Replay a plain job table: jobs arrive, their pods find nodes or wait, run, and end.

The kernel calls three steps, in this order within an instant: :meth:`TableLoop._finish` for each pod that ends,
:meth:`TableLoop._submit_due` for the jobs that arrive, and :meth:`TableLoop._schedule`. They write to one array per
fact. The result tables are built from those after the run.
"""

from __future__ import annotations

from typing import Any

import numpy as np

from ksched.cluster.apiserver.client import Client
from ksched.cluster.priorities import END, SCHEDULE, SUBMIT
from ksched.cluster.scheduler.held_pods import OtherPods
from ksched.cluster.scheduler.job_reports import JobEvent
from ksched.framework.decide.evaluation import Rejected
from ksched.framework.events import ASSIGNED_POD_ADD, ASSIGNED_POD_DELETE
from ksched.objects.gpu import device_annotations
from ksched.runs.builder import AssembledCluster
from ksched.runs.direct.loop.failures import Failures
from ksched.runs.direct.loop.table_jobs import TableJobs, TablePod
from ksched.runs.direct.loop.waiting import Waiting
from ksched.runs.direct.omitted import leave_table_loop
from ksched.runs.drivers import TimedDriver
from ksched.runs.recording.columns import NEVER
from ksched.runs.recording.recorder import Recorder
from ksched.runs.run_spec import Progress
from ksched.runs.source import Source
from ksched.tables.arrays import BoolArray, IntArray

_Binding = tuple[TablePod, int, tuple[int, ...] | None]
"""A pod with the row of its node and its GPU devices."""


class TableLoop(TimedDriver):
    """Replays ``jobs``, in place of the scheduling queue, the binding cycle, the Job controller and the kubelets."""

    def __init__(
        self,
        jobs: TableJobs,
        cluster: AssembledCluster,
        client: Client,
        recorder: Recorder,
        source: Source,
        options: dict[str, Any],
        progress: Progress,
    ) -> None:
        super().__init__(cluster, client, recorder, source, options, progress)
        self._jobs = jobs
        self._due = jobs.pods_by_job()
        self._framework = jobs.framework
        self._scheduler = scheduler = cluster.scheduler
        self._table = scheduler.cache.table
        self._work = cluster.processes.work
        self._log = recorder.pods
        self._waiting = Waiting(jobs.priorities, scheduler.queue, self.kernel, self._schedule)
        self._failures = Failures(jobs, self._waiting, scheduler.state, recorder)
        self._others = OtherPods(self.kernel, scheduler.state.held, _use_queue)

        self._start_ns = np.full(jobs.pod_count, NEVER)
        self._end_ns = np.full(jobs.pod_count, NEVER)
        self._node = np.full(jobs.pod_count, NEVER)
        self._freed: set[int] = set()
        """The nodes on which pods have ended since the last turn."""

    def begin(self) -> None:
        self._begin_ledger()
        self._ledger.counted_pods = self._waiting
        self._log.reserve(self._jobs.pod_count)
        self._scheduler.state.dispatcher = self._waiting
        if self._scheduler.jobs is None:
            self._framework.pods.before_listing = _use_queue
        else:
            self._scheduler.jobs.reports.on_event.insert(0, _allow_only_starts)
        self._end.expected += 1
        self.kernel.call_at(self._jobs.submit_ns.item(0), self._submit_due, priority=SUBMIT)
        self._begin_samples()

    # -- the three steps ------------------------------------------------------------------------------------

    def _finish(self, pod: TablePod) -> None:
        """End a pod, and wake those that its node may help."""
        self._scheduler.events.rows_gone([pod], succeeded=True)
        if self._work is not None:
            self._work.end_undisturbed(pod, self._jobs.run_ns.item(pod.number), pod.started_ns)
        self._log.running -= 1
        self._ledger.executing -= 1
        self._ledger.counted -= 1
        self._end.replica_ended()
        if self._waiting.pods:
            self._freed.add(self._node.item(pod.number))
            self._waiting.cluster_changed(ASSIGNED_POD_DELETE)

    def _submit_due(self) -> None:
        """Create the pods of this instant, and schedule them. A job policy gets them first, and admits them later."""
        submit_ns = self._jobs.submit_ns
        while self._submitted < self._total and submit_ns.item(self._submitted) == self.kernel.now:
            pods = next(self._due)
            self._count_submission()
            self._ledger.counted += len(pods)
            for pod in pods:
                self._log.count_created(pod.uid)
                self._waiting.pods[pod.number] = pod
            if self._scheduler.jobs is None:
                self._waiting.new += pods
            else:
                self._scheduler.events.rows_added(pods)

        if self._submitted < self._total:
            self.kernel.call_at(submit_ns.item(self._submitted), self._submit_due, priority=SUBMIT)
        else:
            self._end.expected -= 1
            self._end.all_arrived()
        if self._waiting.new and self.kernel.comes_next(SCHEDULE):  # which saves an event
            self._schedule()
        elif self._waiting.new:
            self._waiting.request_turn()

    def _schedule(self) -> None:
        """Try the new pods and the waiting ones that are due, and start those that find a node."""
        placed: list[_Binding] = []
        ready, new, backing_off = self._waiting.take_due()
        if len(ready):
            self._try_in_order(ready, placed)
        for pod in new:
            if not self._attempt(pod, placed):
                self._waiting.park(np.array([pod.number]))
        if len(backing_off):
            self._try_in_order(backing_off, placed)
        self._freed.clear()

        for pod, row, devices in placed:
            self._start(pod, row, devices)
        if self._waiting.pods:
            if placed:
                self._waiting.cluster_changed(ASSIGNED_POD_ADD)
            self._waiting.request_periodic_retry()

    # -- scheduling -----------------------------------------------------------------------------------------

    def _try_in_order(self, pods: IntArray, placed: list[_Binding]) -> None:
        """Try some pods, given their numbers. Those that still lack resources fail without a call of any plugin."""
        waiting = self._waiting
        has_failed = np.ones(len(pods), dtype=np.bool_)
        tried = 0
        positions = self._may_start(pods).nonzero()[0]
        while len(positions):
            position = positions.item(0)
            positions = positions[1:]
            if position > tried:
                self._failures.record_shortages(pods[tried:position])
            tried = position + 1
            number = pods.item(position)
            if self._attempt(waiting.pods[number], placed):
                has_failed[position] = False
            elif waiting.lacks_resources[number] and len(positions):  # the freed nodes are filling up
                positions = positions[self._may_start(pods[positions])]
        if tried < len(pods):
            self._failures.record_shortages(pods[tried:])
        failed = pods[has_failed]
        if len(failed):
            waiting.park(failed)

    def _may_start(self, pods: IntArray) -> BoolArray:
        """Mark the pods that are worth an attempt. One that lacked resources can fit only on a node just freed."""
        may_start: BoolArray = ~self._waiting.lacks_resources[pods]
        for row in self._freed:
            may_start |= self._jobs.fit_on(pods, row)
        return may_start

    def _attempt(self, pod: TablePod, placed: list[_Binding]) -> bool:
        """Filter and score the nodes for a pod, and reserve the best. Return whether there was one."""
        framework = self._framework
        pod.earlier_attempts = self._waiting.attempts.item(pod.number)
        cycle = framework.new_cycle(pod, now=self.kernel.now, attempt=pod.earlier_attempts + 1)
        cycle.others = self._others
        choice = framework.choose(pod, cycle, self._jobs.nodes_with_room, checks_gang=False)
        if isinstance(choice, Rejected):
            if self._scheduler.jobs is not None:
                leave_table_loop("a job that a plan has admitted finds no node")
            self._failures.record(pod, choice)
            return False

        if self.recorder.keeps_decisions:
            self.recorder.decided(framework.decision(choice, self._scheduler.state.candidates))
        else:
            self.recorder.count_bindings(1)
        node = self._table.node_names[choice.row]
        if pod.template.reserves and framework.reserve(cycle, pod, node) is not None:
            leave_table_loop("a Reserve plugin rejects a pod")
        self._table.add_pod(pod, node, cycle.devices)
        self._waiting.attempts[pod.number] = cycle.attempt
        placed.append((pod, choice.row, cycle.devices))
        return True

    def _start(self, pod: TablePod, row: int, devices: tuple[int, ...] | None) -> None:
        """Bind a pod, and schedule its end."""
        now = self.kernel.now
        pod.bind(self._table.node_names[row], device_annotations(devices), now)
        self._scheduler.events.rows_bound([pod])
        run_ns = self._jobs.run_ns.item(pod.number)
        if self._work is not None:
            run_ns = self._work.undisturbed_ns(pod, run_ns)
        self.kernel.call_at(now + run_ns, self._finish, pod, priority=END)

        self._start_ns[pod.number] = now
        self._end_ns[pod.number] = now + run_ns
        self._node[pod.number] = row
        del self._waiting.pods[pod.number]
        self._log.count_started(pod.uid)
        self._ledger.start(1)

    def finish(self) -> None:
        self.arrived_replicas = self._jobs.pod_count
        columns = self._jobs.results(self._start_ns, self._end_ns, self._node, self._waiting.attempts)
        self._log.fill(columns)
        self._ledger.log.fill(columns)
        super().finish()
        self._finish_ledger()


def _allow_only_starts(event: JobEvent) -> None:
    if event.action not in ("wait", "start"):
        leave_table_loop("a job policy stops a job")


def _use_queue(uids: object = ()) -> None:
    leave_table_loop("a plugin reads cycle.queue, or activates pods")
