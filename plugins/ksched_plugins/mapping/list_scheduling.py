"""The base of list schedulers for workflows, which insert one job after another into the gaps of a timeline."""

from __future__ import annotations

import heapq
from collections import defaultdict
from collections.abc import Hashable, Iterator
from graphlib import TopologicalSorter
from math import inf
from typing import NamedTuple

import numpy as np

from ksched.framework import JobGraph, JobPlan, JobTable
from ksched.framework.jobs.timeline import Timeline
from ksched.tables import NODE, NodeView
from ksched.tables.arrays import BoolArray, FloatArray, Int64Array, IntArray
from ksched_plugins.mapping.node_queues import REMAP_SHARE, run_times_of

STALL_S = 10.0
"""How long jobs wait for their turn while no job that can end is running."""
_SEVERAL = -1
_NO_NODE = -2


class TimedJobGraph:
    """The part of the job graph that is to be scheduled, numbered from 0, with its run times.

    Attributes:
        times: The run times, float64[jobs, nodes]; infinite where a job cannot run.
        mean_s: Each job's mean run time on the nodes that can run it.
        arrivals_s: When each job was submitted.
        parents: For each job, the transfer time from each of its predecessors.
        children: The same for its successors.
        order: The jobs in topological order.
    """

    def __init__(self, times: FloatArray, arrivals_s: FloatArray, edges: list[tuple[int, int, float]]) -> None:
        self.times = times
        is_possible = np.isfinite(times)
        self.mean_s: FloatArray = times.sum(1, where=is_possible) / np.maximum(is_possible.sum(1), 1)
        self.arrivals_s = arrivals_s
        self.parents: list[dict[int, float]] = [{} for _ in times]
        self.children: list[dict[int, float]] = [{} for _ in times]
        for source, target, transfer_s in edges:
            self.parents[target][source] = transfer_s
            self.children[source][target] = transfer_s
        self.order = list(TopologicalSorter(dict(enumerate(self.parents))).static_order())


class _Pod(NamedTuple):
    """A pod to be booked. ``row_id`` is -1 if its job has no rows yet."""

    times: FloatArray
    request: Int64Array
    row_id: int


class _Booking(NamedTuple):
    """A pod's place in a node's queue. Bookings sort in an order that agrees with the dependencies."""

    begin_s: float
    end_s: float
    turn: int
    job: int
    row_id: int


class ListScheduler:
    """Books the submitted jobs in the order of :meth:`prioritize`, and starts those of each node in their order.

    Jobs of higher priority are booked first, and then those that arrived earlier. Gangs and jobs without an estimate
    are not booked, and start wherever they fit. Their successors are booked once their ends are known.
    """

    saves_work = False

    def __init__(self) -> None:
        self._timeline: Timeline | None = None
        """What the running and the booked jobs are expected to leave free."""
        self._basis: Hashable = None
        self._version = -1
        self._queues: defaultdict[int, list[_Booking]] = defaultdict(list)
        self._turns = 0
        self._insertions = 0
        """The jobs that have been booked since all were."""
        self._idle_since_s = inf
        # One value for each job of the graph:
        self._arrivals_s: FloatArray = np.empty(0)
        self._booked: IntArray = np.empty(0, dtype=np.intp)
        self._is_unmapped: BoolArray = np.empty(0, dtype=np.bool_)
        self._ends_s: FloatArray = np.empty(0)
        self._node_of: IntArray = np.empty(0, dtype=np.intp)

    def prioritize(self, workflow: TimedJobGraph) -> tuple[FloatArray, FloatArray]:
        """Return each job's rank, and what is added to its end on each node before the least is chosen."""
        raise NotImplementedError

    def plan_jobs(self, plan: JobPlan, jobs: JobTable, nodes: NodeView) -> None:
        graph = jobs.graph
        waiting = np.flatnonzero(plan.waiting)
        if not len(waiting):
            return
        self._add_jobs(len(graph), plan.now_s)
        basis = (plan.capacity.table.logs[NODE].position, plan.capacity.resources)
        if basis != self._basis:  # the rows of the nodes may have changed too
            self._basis = basis
            self._timeline = None

        released, counts = np.unique(jobs.graph_index[waiting], return_counts=True)
        unbooked = released[(counts > self._booked[released]) & ~self._is_unmapped[released]]
        if self._timeline is None or len(unbooked) or graph.version != self._version:
            self._version = graph.version
            self._book_arrivals(plan, jobs, nodes, waiting, unbooked)

        plan.fill(plan.priority_first(waiting[self._is_unmapped[jobs.graph_index[waiting]]]))
        if not plan.changes:  # otherwise the scores have to place those jobs first
            self._start_next_jobs(plan, jobs, waiting)
        self._end_stall(plan, jobs, waiting)
        plan.repeat()

    def _add_jobs(self, count: int, now_s: float) -> None:
        if added := count - len(self._booked):
            self._arrivals_s = np.append(self._arrivals_s, np.full(added, now_s))
            self._booked = np.append(self._booked, np.zeros(added, dtype=np.intp))
            self._is_unmapped = np.append(self._is_unmapped, np.zeros(added, dtype=np.bool_))
            self._ends_s = np.append(self._ends_s, np.full(added, inf))
            self._node_of = np.append(self._node_of, np.full(added, _NO_NODE))

    # -- booking ----------------------------------------------------------------------------------------------

    def _book_arrivals(
        self, plan: JobPlan, jobs: JobTable, nodes: NodeView, waiting: IntArray, unbooked: IntArray
    ) -> None:
        """Book all jobs again, or only the arrivals if they are a small part."""
        held = np.flatnonzero(jobs.graph.held)
        numbers = np.union1d(unbooked, held[self._booked[held] == 0])
        self._insertions += len(numbers)
        has_returned = (self._node_of[unbooked] != _NO_NODE).any()  # its successors may be booked too early
        if self._timeline is None or has_returned or self._insertions >= REMAP_SHARE * self._booked.sum():
            self._start_again(plan, jobs)
            numbers = np.union1d(jobs.graph_index[waiting], held)
        if len(numbers):
            self._book(plan, jobs, nodes, numbers, waiting[np.isin(jobs.graph_index[waiting], numbers)])

    def _start_again(self, plan: JobPlan, jobs: JobTable) -> None:
        """Drop all bookings, and keep only what is running."""
        self._timeline = plan.timeline()
        self._queues.clear()
        self._insertions = 0
        self._booked[:] = 0
        self._is_unmapped[:] = False
        self._ends_s[:] = inf
        self._node_of[:] = _NO_NODE
        for row in np.flatnonzero(jobs.running).tolist():
            for node in jobs.nodes(row).tolist():
                self._note_end(jobs.graph_index.item(row), node, jobs.end_s.item(row))

    def _note_end(self, job: int, node: int, end_s: float) -> None:
        """Record where and when one of a job's pods is expected to end."""
        is_first = self._node_of[job] == _NO_NODE
        self._ends_s[job] = end_s if is_first else max(end_s, self._ends_s.item(job))
        self._node_of[job] = node if is_first or self._node_of[job] == node else _SEVERAL

    def _book(self, plan: JobPlan, jobs: JobTable, nodes: NodeView, numbers: IntArray, rows: IntArray) -> None:
        """Book some jobs of the graph. ``rows`` are the waiting rows of those that have been released."""
        graph = jobs.graph
        pods = _pods(plan, jobs, numbers, rows)
        job_of = numbers.tolist()
        position = {job: index for index, job in enumerate(job_of)}
        inputs = _unfinished_inputs(graph, jobs, numbers)
        edges = [
            (position[source], position[target], transfer_s)
            for target, sources in inputs.items()
            for source, transfer_s in sources
            if source in position
        ]
        times = np.array([np.max([pod.times for pod in pods[job]], axis=0) for job in job_of])
        workflow = TimedJobGraph(times, self._arrivals_s[numbers], edges)
        ranks, penalties = self.prioritize(workflow)
        examples = [graph.pod(job) for job in job_of]
        priorities = np.array([0 if pod is None else pod.priority for pod in examples])
        plan.planner.was_outranked |= bool(np.ptp(priorities))

        for index in _by_rank(workflow, priorities, ranks):
            job, example = job_of[index], examples[index]
            assert example is not None
            ready_s = np.maximum(nodes.input_ready_s(example), plan.now_s)
            for source, transfer_s in inputs.get(job, ()):
                is_remote = np.arange(len(nodes)) != self._node_of[source]
                ready_s = np.maximum(ready_s, self._ends_s[source] + transfer_s * is_remote)
            inserted = [self._insert(job, pod, ready_s, penalties[index]) for pod in pods[job]]
            if not all(inserted):
                self._ends_s[job] = inf
                self._is_unmapped[job] = pods[job][0].row_id >= 0

    def _insert(self, job: int, pod: _Pod, ready_s: FloatArray, penalties: FloatArray) -> bool:
        """Book a pod in the first gap of the node with the least end plus penalty; False if no node has one."""
        assert self._timeline is not None
        begins_s = self._timeline.first_gap(pod.request, ready_s, pod.times)
        ends_s = begins_s + pod.times
        costs = ends_s + penalties
        node = int((costs if np.isfinite(costs).any() else ends_s).round(9).argmin())
        if np.isinf(ends_s[node]):
            return False
        booking = _Booking(begins_s.item(node), ends_s.item(node), self._turns, job, pod.row_id)
        self._turns += 1
        self._timeline.add(booking.begin_s, booking.end_s, np.array([node]), -pod.request[None])
        heapq.heappush(self._queues[node], booking)
        self._booked[job] += 1
        self._note_end(job, node, booking.end_s)
        return True

    # -- starting ---------------------------------------------------------------------------------------------

    def _start_next_jobs(self, plan: JobPlan, jobs: JobTable, waiting: IntArray) -> None:
        """Start the first jobs of each node's queue, as far as they have been released and fit."""
        held = jobs.graph.held
        job_of = jobs.graph_index[waiting]
        is_full = (plan.free < plan.capacity.requests[np.unique(jobs.shape[waiting])].min(0)[:, None]).any(0)
        for node, queue in self._queues.items():
            while queue and not is_full[node] and not held[queue[0].job]:
                rows = waiting[job_of == queue[0].job]
                if queue[0].row_id >= 0:
                    rows = rows[jobs.id[rows] == queue[0].row_id]
                row = next((row for row in rows.tolist() if row not in plan.changes), None)
                if row is not None and not self._start(plan, jobs, row, node):
                    break
                self._booked[heapq.heappop(queue).job] -= 1

    def _start(self, plan: JobPlan, jobs: JobTable, row: int, node: int) -> bool:
        """Try to start a row on its node, and return whether its booking is used up."""
        room = plan.room(row)
        if not room[node] and plan.room(row, empty=True)[node]:
            return False
        if not plan.start(row, among=np.arange(len(room)) == node):  # it would block this node for ever
            self._is_unmapped[jobs.graph_index[row]] = True
            plan.wake_at(plan.now_s + 1e-6)
        return True

    def _end_stall(self, plan: JobPlan, jobs: JobTable, waiting: IntArray) -> None:
        """Give up the order if the first job of a queue is not released, as after its predecessor was deleted."""
        if plan.changes or np.isfinite(jobs.end_s).any():
            self._idle_since_s = inf
            return
        self._idle_since_s = min(self._idle_since_s, plan.now_s)
        if plan.now_s < self._idle_since_s + STALL_S:
            plan.wake_at(self._idle_since_s + STALL_S + 1e-6)
        else:
            plan.fill(plan.priority_first(waiting))


def _pods(plan: JobPlan, jobs: JobTable, numbers: IntArray, rows: IntArray) -> dict[int, list[_Pod]]:
    """List the pods of some jobs: their waiting rows, or copies of the example of a job that has no rows yet."""
    graph = jobs.graph
    pods: dict[int, list[_Pod]] = defaultdict(list)
    if len(rows):
        times = np.where((jobs.pods[rows] > 1)[:, None], inf, run_times_of(plan, jobs, rows))
        longest_first = (-times.min(1)).argsort(kind="stable")
        for row, own in zip(rows[longest_first].tolist(), times[longest_first], strict=True):
            pods[jobs.graph_index.item(row)].append(
                _Pod(own, plan.capacity.requests[jobs.shape[row]], jobs.id.item(row))
            )
    held = numbers[graph.held[numbers]]
    requests = np.array([graph.request(resource)[held] for resource in plan.capacity.resources]).T
    for job, own, request, count in zip(held.tolist(), graph.run_times(held), requests, graph.pods[held], strict=True):
        example = graph.pod(job)
        is_gang = example is not None and (example.gang_min or 1) > 1
        pods[job] = [_Pod(np.full(len(own), inf) if is_gang else own, request, -1)] * count
    return pods


def _unfinished_inputs(graph: JobGraph, jobs: JobTable, numbers: IntArray) -> dict[int, list[tuple[int, float]]]:
    """List the predecessors that some jobs still wait for, each with its transfer time."""
    is_unfinished = graph.held | (graph.pods == 0)
    is_unfinished[jobs.graph_index] = True
    sources, targets = graph.sources, graph.targets
    kept = np.isin(targets, numbers) & graph.held[targets] & is_unfinished[sources]
    inputs: dict[int, list[tuple[int, float]]] = defaultdict(list)
    for source, target, transfer_s in zip(
        *(one[kept].tolist() for one in (sources, targets, graph.transfer_s)), strict=True
    ):
        inputs[target].append((source, transfer_s))
    return inputs


def _by_rank(workflow: TimedJobGraph, priorities: IntArray, ranks: FloatArray) -> Iterator[int]:
    """Yield the jobs, each time the most urgent of those whose predecessors have been yielded."""
    keys = list(zip((-priorities).tolist(), workflow.arrivals_s.tolist(), (-ranks).round(9).tolist(), strict=True))
    missing = list(map(len, workflow.parents))
    ready = sorted((keys[job], job) for job, count in enumerate(missing) if not count)
    while ready:
        _, job = heapq.heappop(ready)
        yield job
        for child in workflow.children[job]:
            missing[child] -= 1
            if not missing[child]:
                heapq.heappush(ready, (keys[child], child))
