"""The base of policies that map jobs to nodes ahead of time. Each node starts its jobs in the order of the mapping."""

from __future__ import annotations

from collections.abc import Hashable
from copy import copy
from math import nan

import numpy as np

from ksched.framework import JobPlan, JobTable
from ksched.framework.jobs.timeline import Timeline
from ksched.tables import NODE, NodeView
from ksched.tables.arrays import FloatArray, Int64Array, IntArray

REMAP_SHARE = 0.05
"""The queue is mapped again once this share of it is new, so that an arrival costs the same whatever its length."""


class Schedule:
    """Assigns some jobs to nodes, one at a time. Jobs are numbered from 0, and each has one pod.

    Args:
        timeline: What earlier jobs leave free. It is not changed.
        now_s: The present.
        times: The run times, float64[jobs, nodes]; infinite where a job cannot run.
        requests: int64[jobs, resources].

    Attributes:
        jobs: The jobs assigned so far, in order.
        nodes: The node of each of them.
        end_s: When the last of them ends.
    """

    def __init__(self, timeline: Timeline, now_s: float, times: FloatArray, requests: Int64Array) -> None:
        self.timeline = copy(timeline)  # enqueue replaces its arrays
        self.now_s = now_s
        self.requests = requests
        self._kinds, kind_of = np.unique(requests, axis=0, return_inverse=True)
        self._kind_of = kind_of.ravel()
        self._ready = np.maximum([timeline.first_fit(request) for request in self._kinds], now_s)
        self.times: FloatArray = np.where(np.isfinite(self._ready)[self._kind_of], times, np.inf)
        self.jobs: list[int] = []
        self.nodes: list[int] = []
        self.end_s = now_s

    def fork(self) -> Schedule:
        """Return a copy that can be continued separately."""
        other = copy(self)
        other.timeline = copy(self.timeline)
        other._ready = self._ready.copy()
        other.jobs = self.jobs.copy()
        other.nodes = self.nodes.copy()
        return other

    def possible_jobs(self) -> IntArray:
        """Return the jobs that have a known run time on a node on which they will fit."""
        return np.flatnonzero(np.isfinite(self.times).any(1))

    def completions(self, jobs: IntArray | int) -> FloatArray:
        """Return when jobs would end on each node if they were assigned next, float64[jobs, nodes]."""
        return np.asarray(self._ready[self._kind_of[jobs]] + self.times[jobs])

    def starts_on(self, node: int, jobs: IntArray) -> FloatArray:
        """Return when jobs would start on a node if they were assigned next."""
        return np.asarray(self._ready[self._kind_of[jobs], node])

    def assign(self, job: int, node: int) -> None:
        """Put a job at the end of a node's queue."""
        begin_s = self._ready.item(self._kind_of[job], node)
        end_s = begin_s + self.times.item(job, node)
        self.timeline.enqueue(node, begin_s, end_s, self.requests[job])
        self._ready[:, node] = self.timeline.first_fit_on(node, self._kinds)
        self.jobs.append(job)
        self.nodes.append(node)
        self.end_s = max(self.end_s, end_s)


class NodeQueues:
    """Maps the waiting jobs by :meth:`map_jobs` when jobs arrive or nodes change, higher priorities first.

    Gangs, and those without an estimate, are not mapped. They start first, wherever they fit.
    """

    saves_work = False

    def __init__(self) -> None:
        self._timeline: Timeline | None = None
        """What the running and the mapped jobs are expected to leave free."""
        self._basis: Hashable = None
        self._arrivals = 0
        """The jobs that have arrived since the whole queue was mapped."""
        self._turns = 0

    def map_jobs(self, plan: JobPlan, schedule: Schedule, earlier_nodes: FloatArray) -> Schedule:
        """Assign all possible jobs. ``earlier_nodes`` has the node that each was mapped to, if any, or else NaN."""
        raise NotImplementedError

    def plan_jobs(self, plan: JobPlan, jobs: JobTable, nodes: NodeView) -> None:
        node_of = plan.memory("node", nan)
        turn_of = plan.memory("turn", nan)
        waiting = plan.waiting
        node_of[~waiting] = nan
        turn_of[~waiting] = nan
        if not waiting.any():
            return

        basis = (plan.capacity.table.logs[NODE].position, plan.capacity.resources)
        if basis != self._basis:  # the rows of the nodes may have changed too
            self._basis = basis
            self._timeline = None
            node_of[:] = nan
            turn_of[:] = nan
        is_new = waiting & np.isnan(turn_of)
        if is_new.any():
            self._map_arrivals(plan, jobs, waiting.nonzero()[0], is_new.nonzero()[0])

        unmapped = np.flatnonzero(waiting & np.isnan(node_of))
        plan.fill(unmapped[(-jobs.priority[unmapped]).argsort(kind="stable")])
        if not plan.changes:  # otherwise the scores have to place those jobs first
            self._start_next_jobs(plan, jobs)
        plan.repeat()

    def _map_arrivals(self, plan: JobPlan, jobs: JobTable, waiting: IntArray, arrivals: IntArray) -> None:
        """Map the whole queue again, or only append the arrivals if they are a small part of it."""
        node_of = plan.memory("node", nan)
        turn_of = plan.memory("turn", nan)
        self._arrivals += len(arrivals)
        rows = arrivals
        if self._timeline is None or self._arrivals >= REMAP_SHARE * len(waiting):
            self._arrivals = 0
            self._timeline = plan.timeline()
            rows = waiting
        turn_of[rows] = -1
        rows = rows[jobs.pods[rows] == 1]
        priorities = np.unique(jobs.priority[rows])
        if len(priorities) > 1:  # the rule orders only the jobs of one priority
            plan.planner.was_outranked = True
        for priority in priorities[::-1].tolist():
            tier = rows[jobs.priority[rows] == priority]
            schedule = self.map_jobs(plan, _new_schedule(plan, jobs, self._timeline, tier), node_of[tier])
            self._timeline = schedule.timeline
            node_of[tier] = nan
            node_of[tier[schedule.jobs]] = schedule.nodes
            turn_of[tier[schedule.jobs]] = self._turns + np.arange(len(schedule.jobs))
            self._turns += len(schedule.jobs)

    @staticmethod
    def _start_next_jobs(plan: JobPlan, jobs: JobTable) -> None:
        """Start the first job of each node's queue, if it fits."""
        node_of = plan.memory("node", nan)
        turn_of = plan.memory("turn", nan)
        rows = np.flatnonzero(~np.isnan(node_of))
        rows = rows[np.lexsort((turn_of[rows], -jobs.priority[rows]))]
        nodes, firsts = np.unique(node_of[rows].astype(np.intp), return_index=True)
        rows = rows[firsts]
        fits = (np.maximum(plan.free.T[nodes], 0) >= plan.capacity.requests[jobs.shape[rows]]).all(1)
        rejected = []
        for row, node in zip(rows[fits].tolist(), nodes[fits].tolist(), strict=True):
            room = plan.room(row)
            if room[node] and not plan.start(row, among=np.arange(len(room)) == node):
                rejected.append(row)
        if rejected:  # by a filter, so the job would block its node for ever
            node_of[rejected] = nan
            plan.fill(rejected)
            plan.wake_at(plan.now_s + 1e-6)


def run_times_of(plan: JobPlan, jobs: JobTable, rows: IntArray) -> FloatArray:
    """Return the run times of some rows, float64[rows, nodes]; infinite on the nodes that they may not use."""
    shapes, shape_of = np.unique(jobs.shape[rows], return_inverse=True)
    is_eligible = np.array([plan.capacity.eligible(shape) for shape in shapes.tolist()])
    return np.where(is_eligible[shape_of], jobs.run_times(rows), np.inf)


def _new_schedule(plan: JobPlan, jobs: JobTable, timeline: Timeline, rows: IntArray) -> Schedule:
    return Schedule(timeline, plan.now_s, run_times_of(plan, jobs, rows), plan.capacity.requests[jobs.shape[rows]])
