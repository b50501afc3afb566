"""LpRounding: a short makespan from a linear programme, its rounding, and local search."""

from __future__ import annotations

import numpy as np

from ksched.common.makespan_lp import MAX_PAIRS, relax, resource_shares
from ksched.framework import JobPlan
from ksched.tables.arrays import FloatArray, IntArray
from ksched_plugins.mapping.heuristics import max_min, min_min, sufferage
from ksched_plugins.mapping.node_queues import NodeQueues, Schedule

_MIN_GAIN = 1e-9
"""The share of the makespan that a move has to save, which rounding errors cannot."""
_MAX_COMPARISONS = 200_000_000
"""The pairs of jobs after which the local search stops. A time limit would not be reproducible."""


class LpRounding(NodeQueues):
    """Rounds the linear programme for the makespan of the waiting jobs, then moves and swaps jobs of the last node.

    It takes the mapping of Min-Min, Max-Min or Sufferage instead if that ends sooner. With over 50,000 pairs of a
    waiting job and a node, it only chooses among those three, and warns.

    Source: the programme of Lenstra, Shmoys, Tardos, Math. Program. 46, 1990
    Claimed: within 1% of the best published makespans on the twelve matrices of Braun et al., on average
    """

    name = "LpRounding"

    def map_jobs(self, plan: JobPlan, schedule: Schedule, earlier_nodes: FloatArray) -> Schedule:
        jobs = schedule.possible_jobs()
        if len(jobs) < 2:
            return min_min(schedule)
        candidates = [rule(schedule.fork()) for rule in (min_min, max_min, sufferage)]
        if schedule.times[jobs].size > MAX_PAIRS:
            plan.warn(f"over {MAX_PAIRS:,} pairs of job and node, so it took the best of Min-Min, Max-Min, Sufferage")
        else:
            shares = resource_shares(schedule.requests[jobs], plan.capacity.free(empty=True).T)
            longest_s = min(candidate.end_s for candidate in candidates) - schedule.now_s
            if _assign_rounded(schedule, jobs, shares, longest_s):
                candidates.append(schedule)
        return min(candidates, key=lambda candidate: candidate.end_s)


def _assign_rounded(schedule: Schedule, jobs: IntArray, shares: FloatArray, longest_s: float) -> bool:
    """Assign jobs by the programme, each to a node on which it alone ends within ``longest_s``; False if that fails."""
    ends = schedule.completions(jobs) - schedule.now_s
    # The programme would spread a long job thinly over a slow node that has room for many.
    times = np.where(ends <= longest_s * (1 + _MIN_GAIN), schedule.times[jobs], np.inf)
    busy = schedule.timeline.first_fit(schedule.requests[jobs].min(0)) - schedule.now_s
    busy = np.where(np.isfinite(times).any(0), busy.clip(0), 0)
    relaxation = relax(times, shares, busy)
    if relaxation is None:
        return False

    loads = np.where(np.isfinite(times), times, 0) * shares
    loads[:, np.isinf(times)] = np.inf
    nodes = improve(loads, busy, relaxation.fractions.argmax(1))

    for node in np.unique(nodes).tolist():
        own = np.flatnonzero(nodes == node)
        if (shares[:, own, node].max(0) >= 1).all():  # one at a time: every order has the same makespan
            order = times[own, node].argsort(kind="stable")
        else:  # small jobs are kept to fill the gaps
            order = (-loads[:, own, node].max(0)).argsort(kind="stable")
        _assign_without_gaps(schedule, jobs[own[order]], node)
    return True


def _assign_without_gaps(schedule: Schedule, jobs: IntArray, node: int) -> None:
    """Queue jobs on a node, each time the first of those that can start soonest."""
    while len(jobs):
        first = schedule.starts_on(node, jobs).argmin()
        schedule.assign(jobs.item(first), node)
        jobs = np.delete(jobs, first)


def improve(loads: FloatArray, busy: FloatArray, nodes: IntArray) -> IntArray:
    """Move a job off the node with the highest load, or swap it with another, for as long as that lowers this load.

    Args:
        loads: float64[resources, jobs, nodes]; infinite where a job cannot run.
        busy: The load that each node has without these jobs.
        nodes: The node of each job.

    Returns:
        The new node of each job.
    """
    nodes = nodes.copy()
    jobs = np.arange(len(nodes))
    comparisons = 0
    while comparisons < _MAX_COMPARISONS:
        own = loads[:, jobs, nodes]
        totals = busy + np.array([np.bincount(nodes, weights, len(busy)) for weights in own])
        peaks = totals.max(0)
        last = int(peaks.argmax())
        on_last = np.flatnonzero(nodes == last)
        if not len(on_last):
            break
        comparisons += len(on_last) * own.size

        # Each cell is the higher load of the two nodes afterwards. Rows are the jobs of the last node.
        without = (totals[:, last, None] - own[:, on_last])[:, :, None]
        moves = np.maximum(without, totals[:, None] + loads[:, on_last]).max(0)
        on_other = (totals[:, nodes] - own)[:, None] + loads[:, on_last][:, :, nodes]
        swaps = np.maximum(without + loads[:, None, :, last], on_other).max(0)
        swaps[:, on_last] = np.inf
        if min(moves.min(), swaps.min()) >= peaks[last] * (1 - _MIN_GAIN):
            break
        if moves.min() < swaps.min():
            job, node = np.unravel_index(moves.argmin(), moves.shape)
            nodes[on_last[job]] = node
        else:
            job, other = np.unravel_index(swaps.argmin(), swaps.shape)
            nodes[on_last[job]] = nodes[other]
            nodes[other] = last
    return nodes
