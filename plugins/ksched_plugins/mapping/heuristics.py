"""MCT, Min-Min, Max-Min and Sufferage: the usual baselines for machines that differ in speed."""

from __future__ import annotations

from collections.abc import Callable

import numpy as np

from ksched.framework import JobPlan
from ksched.tables.arrays import FloatArray
from ksched_plugins.mapping.node_queues import NodeQueues, Schedule

Urgency = Callable[[FloatArray, FloatArray], FloatArray]
"""A function of each job's earliest completion, and of that on its second-best node. The highest value goes first."""


def assign_by_urgency(schedule: Schedule, urgency: Urgency) -> Schedule:
    """Repeatedly give the most urgent job the node on which it would end first. The oldest job wins a tie."""
    jobs = schedule.possible_jobs()
    best_nodes = np.zeros((2, len(jobs)), dtype=np.intp)
    urgencies = np.zeros(len(jobs))
    stale = np.arange(len(jobs))
    for _ in range(len(jobs)):
        ends = schedule.completions(jobs[stale])
        best_ends = []
        for nodes in best_nodes:
            nodes[stale] = ends.argmin(1)
            cells = np.arange(len(stale)), nodes[stale]
            best_ends.append(ends[cells])
            ends[cells] = np.inf
        urgencies[stale] = urgency(*best_ends)

        chosen = int(urgencies.argmax())
        node = best_nodes.item(0, chosen)
        schedule.assign(jobs.item(chosen), node)
        urgencies[chosen] = -np.inf
        best_nodes[:, chosen] = -1
        # Only that node has become worse, which matters only to the jobs that had it among their best two.
        stale = np.flatnonzero((best_nodes == node).any(0))
    return schedule


def min_min(schedule: Schedule) -> Schedule:
    """Assign all jobs, each time the one that can end first."""
    return assign_by_urgency(schedule, lambda best, second: -best)


def max_min(schedule: Schedule) -> Schedule:
    """Assign all jobs, each time the one whose earliest end is the latest."""
    return assign_by_urgency(schedule, lambda best, second: best)


def sufferage(schedule: Schedule) -> Schedule:
    """Assign all jobs, each time the one that would end the most later on its second-best node."""
    return assign_by_urgency(schedule, lambda best, second: second - best)


class MCT(NodeQueues):
    """Minimum completion time: on its arrival, each job takes the node on which it would end first, and keeps it.

    Source: Braun et al., J. Parallel Distrib. Comput. 61(6), 2001
    Claimed: a shorter makespan than choosing by a node's speed or its load alone
    """

    name = "MCT"

    def map_jobs(self, plan: JobPlan, schedule: Schedule, earlier_nodes: FloatArray) -> Schedule:
        for job in schedule.possible_jobs().tolist():
            ends = schedule.completions(job)
            node = earlier_nodes.item(job)
            if np.isnan(node) or np.isinf(ends[int(node)]):
                node = int(ends.argmin())
            schedule.assign(job, int(node))
        return schedule


class MinMin(NodeQueues):
    """Repeatedly maps the waiting job that can end first to the node on which it would.

    Source: Ibarra, Kim, J. ACM 24(2), 1977; Braun et al., J. Parallel Distrib. Comput. 61(6), 2001
    Claimed: nearly the makespan of a genetic algorithm, in far less time
    """

    name = "MinMin"

    def map_jobs(self, plan: JobPlan, schedule: Schedule, earlier_nodes: FloatArray) -> Schedule:
        return min_min(schedule)


class MaxMin(NodeQueues):
    """Repeatedly maps the waiting job whose earliest end is the latest to the node on which it would end first.

    Source: Ibarra, Kim, J. ACM 24(2), 1977; Braun et al., J. Parallel Distrib. Comput. 61(6), 2001
    Claimed: a shorter makespan than Min-Min if a few jobs are much longer than the others
    """

    name = "MaxMin"

    def map_jobs(self, plan: JobPlan, schedule: Schedule, earlier_nodes: FloatArray) -> Schedule:
        return max_min(schedule)


class Sufferage(NodeQueues):
    """Repeatedly maps the waiting job that would lose the most time on its second-best node to its best.

    Source: Maheswaran et al., J. Parallel Distrib. Comput. 59(2), 1999
    Claimed: a shorter makespan than Min-Min if jobs differ in which nodes are fast for them
    """

    name = "Sufferage"

    def map_jobs(self, plan: JobPlan, schedule: Schedule, earlier_nodes: FloatArray) -> Schedule:
        return sufferage(schedule)
