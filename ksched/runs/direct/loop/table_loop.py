"""Replay a plain job table: jobs arrive, their pods find nodes or wait, run, and end.

The kernel calls three steps, in this order within an instant: :meth:`TableLoop._exited` for each pod that ends,
:meth:`TableLoop._submit_due` for the jobs that arrive, and :meth:`TableLoop._schedule`. They write to one array per
fact. The result tables are built from those after the run.

Job policies that only admit jobs sit in front of this queue, in the scheduler's own job level.
"""

from __future__ import annotations

from functools import partial

import numpy as np

from ksched.cluster.priorities import END, SCHEDULE, SUBMIT
from ksched.framework import JobPlan, JobTable
from ksched.framework.decide.evaluation import Rejected
from ksched.framework.events import ASSIGNED_POD_ADD, ASSIGNED_POD_DELETE, ASSIGNED_POD_UPDATE
from ksched.framework.jobs.planner import JobPlanner
from ksched.runs.direct.loop.driver import TableDriver
from ksched.runs.direct.loop.failures import FailedAttempts
from ksched.runs.direct.loop.gangs import LoopGangs
from ksched.runs.direct.loop.placement import Devices
from ksched.runs.direct.loop.table_jobs import TablePod
from ksched.runs.direct.loop.waiting import LoopQueue
from ksched.runs.direct.omitted import leave_table_loop
from ksched.runs.recording.columns import NEVER
from ksched.runs.recording.pod_log import FinalPods
from ksched.tables import PodView
from ksched.tables.arrays import BoolArray, IntArray

_Binding = tuple[TablePod, int, Devices]
"""A pod with the row of its node and its GPU devices."""


class TableLoop(TableDriver):
    """Schedules the pods one by one, in the order of kube-scheduler's queue."""

    def begin(self) -> None:
        self._open_books()
        jobs = self._jobs
        self._gangs = LoopGangs(jobs)
        self._waiting = LoopQueue(jobs.priorities, self._gangs, self._scheduler.queue, self.kernel, self._schedule)
        self._failures = FailedAttempts(jobs, self._waiting, self._scheduler.state, self.recorder)
        self._scheduler.state.dispatcher = self._waiting
        if (level := self._scheduler.jobs) is not None:
            level.make_plan = partial(_plan_only_holds, level.planner)

        self._arrived = 0
        self._freed: set[int] = set()
        """The nodes on which pods have ended since the last turn."""
        self.kernel.call_at(jobs.submit_ns.item(0), self._submit_due, priority=SUBMIT)
        self._begin_samples()

    # -- ends, arrivals and attempts ------------------------------------------------------------------------

    def _exited(self, pod: TablePod) -> None:
        """End a pod, and wake those that its node may help."""
        self._scheduler.events.row_gone(pod)
        self._books.count(ended=1)
        if self._waiting.pods:
            self._freed.add(self._processes.runs.node.item(pod.number))
            self._waiting.cluster_changed(ASSIGNED_POD_DELETE)

    def _delete(self, pod: TablePod) -> None:
        """Delete a pod at the time that the trace gives, whether it runs or waits."""
        self._processes.delete(pod)
        if pod.node_name:
            # It is marked for deletion first. The pods that this wakes are ahead of the others in a tie.
            self._waiting.cluster_changed(ASSIGNED_POD_UPDATE)
            self._exited(pod)
        else:
            self._waiting.remove(pod.number)
            self._books.count_withdrawn()
        self._end.happened()

    def _submit_due(self) -> None:
        """Create the pods of this instant, and schedule them."""
        submit_ns = self._jobs.submit_ns
        while self._submitted < self._total and submit_ns.item(self._submitted) == self.kernel.now:
            size = self._jobs.plain.sizes.item(self._submitted)
            delete_ns = self._jobs.plain.delete_ns.item(self._submitted)
            self._count_submission()
            self._books.count(submitted=size)
            for number in range(self._arrived, self._arrived + size):
                pod = self._waiting.pods[number] = self._jobs.pod(number)
                if self._scheduler.events.row_added(pod):
                    self._books.pods.follow_attempts(pod)
                else:
                    self._waiting.new.append(pod)
                if delete_ns != NEVER:
                    self._end.expect()
                    self.kernel.call_at(delete_ns, self._delete, pod, priority=END)
            self._arrived += size

        if self._submitted < self._total:
            self.kernel.call_at(submit_ns.item(self._submitted), self._submit_due, priority=SUBMIT)
        else:
            self._books.end.last_arrived()
        if self._waiting.new and self.kernel.comes_next(SCHEDULE):  # which saves an event
            self._schedule()
        elif self._waiting.new:
            self._waiting.request_turn()

    def _schedule(self) -> None:
        """Try the new pods and the waiting ones that are due, and start those that find a node."""
        placed: list[_Binding] = []
        ready, new, backing_off = self._waiting.take_due()
        self._try_in_order(ready, placed, are_active=True)
        for pod in new:
            if not self._attempt(pod, placed):
                self._waiting.park(np.array([pod.number]))
        self._try_in_order(backing_off, placed, are_active=False)
        self._freed.clear()

        if placed:
            self._start(placed)
        if self._waiting.pods:
            if placed:
                self._waiting.cluster_changed(ASSIGNED_POD_ADD)
            self._waiting.request_periodic_retry()

    # -- scheduling -----------------------------------------------------------------------------------------

    def _try_in_order(self, pods: IntArray, placed: list[_Binding], *, are_active: bool) -> None:
        """Try some pods, given their numbers, and the rest of each gang whose first pod finds a node."""
        while len(pods):
            first, pods = self._try_until_gang(pods, placed)
            if first is not None:
                pods = self._waiting.with_followers(first, pods, are_active=are_active)

    def _try_until_gang(self, pods: IntArray, placed: list[_Binding]) -> tuple[TablePod | None, IntArray]:
        """Try pods until the first of a gang that has waited finds a node. Return that, and the pods that are left.

        Those that still lack resources fail without a call of any plugin.
        """
        waiting = self._waiting
        has_failed = np.ones(len(pods), dtype=np.bool_)
        first = None
        tried = 0
        positions = self._may_start(pods).nonzero()[0]
        while len(positions) and first is None:
            position = positions.item(0)
            positions = positions[1:]
            if position > tried:
                self._failures.record_shortages(pods[tried:position])
            tried = position + 1
            pod = waiting.pods[pods.item(position)]
            if self._attempt(pod, placed):
                has_failed[position] = False
                if pod.earlier_attempts and self._gangs.is_first(pod):
                    first = pod
            elif waiting.lacks_resources[pod.number] and len(positions):  # the freed nodes are filling up
                positions = positions[self._may_start(pods[positions])]
        if first is None and tried < len(pods):
            self._failures.record_shortages(pods[tried:])
            tried = len(pods)
        failed = pods[:tried][has_failed[:tried]]
        if len(failed):
            waiting.park(failed)
        return first, pods[tried:]

    def _may_start(self, pods: IntArray) -> BoolArray:
        """Mark the pods that are worth an attempt. One that lacked resources can fit only on a node just freed."""
        may_start: BoolArray = ~self._waiting.lacks_resources[pods]
        for row in self._freed:
            may_start |= self._jobs.fit_on(pods, row)
        return may_start

    def _attempt(self, pod: TablePod, placed: list[_Binding]) -> bool:
        """Filter and score the nodes for a pod, and reserve the best. Return whether there was one."""
        pod.earlier_attempts = self._waiting.attempts.item(pod.number)
        is_in_gang = self._gangs.keeps_together(pod)
        if is_in_gang and (refusal := self._gangs.refusal(pod)) is not None:
            self._books.pods.follow_attempts(pod)
            refuse = partial(self._placer.refuse, pod, refusal)
            self._failures.record_refusal(pod, refuse, needs_freed_node=self._gangs.needs_freed_node)
            return False

        choice = self._choose(pod)
        if isinstance(choice, Rejected):
            if is_in_gang:
                leave_table_loop("a pod finds no node, although its gang seemed to have room")
            self._books.pods.follow_attempts(pod)
            self._failures.record(pod, choice)
            return False
        if self._table.on_reserve is not None:  # its checks look the pod up in the log
            self._books.pods.follow_attempts(pod)
        placed.append((pod, choice.row, self._reserve(pod, choice)))
        self._waiting.attempts[pod.number] += 1
        return True

    def _start(self, placed: list[_Binding]) -> None:
        """Bind some pods, and run them."""
        bound = []
        for pod, row, devices in placed:
            self._placer.bind(pod, row, devices)
            self._scheduler.events.row_bound(pod)
            del self._waiting.pods[pod.number]
            self._books.pods.forget_attempts(pod)
            bound.append((pod, row))
        self._processes.start(bound)
        self._books.count(started=len(bound))

    # -- the end of the run ---------------------------------------------------------------------------------

    def waiting_pods(self) -> list[PodView]:
        return list(self._waiting.pods.values())

    def _results(self) -> FinalPods:
        self._gangs.show_waiting(self._waiting.pods.values())
        return self._jobs.results(self._arrived, self._processes.finish(), self._waiting.attempts)


def _plan_only_holds(planner: JobPlanner, now: int) -> tuple[JobPlan, JobTable]:
    """Make a plan, which may do no more than hold jobs."""
    plan, jobs = planner.plan(now)
    if plan.changes or plan.rejections:
        leave_table_loop("a policy that admits jobs also starts, stops or rejects one")
    return plan, jobs
