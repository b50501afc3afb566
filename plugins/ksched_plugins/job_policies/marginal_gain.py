"""MarginalGain: grow the elastic jobs whose remaining time an additional pod shortens most."""

from __future__ import annotations

from heapq import heapify, heappop, heappush

import numpy as np
from pydantic import Field

from ksched.framework import JobPlan, JobTable
from ksched.tables import NodeView
from ksched_plugins.plugin_args import PluginArgs
from ksched_plugins.shares.owners import cluster_shares


class MarginalGainArgs(PluginArgs):
    """The scheduling interval."""

    round_seconds: float = Field(600, ge=1, description="how often the sizes of running jobs are reconsidered")


class MarginalGain:
    """Gives each job its smallest size, then adds pods where they save the most time per dominant share.

    Jobs are elastic if ``run_time.scaling`` gives them a curve.

    Source: Peng et al. (Optimus), EuroSys 2018
    Claimed: lower JCT and makespan than a fair allocation
    """

    name = "MarginalGain"
    Args = MarginalGainArgs

    def __init__(self, args: MarginalGainArgs) -> None:
        self._round_s = args.round_seconds

    def plan_jobs(self, plan: JobPlan, jobs: JobTable, nodes: NodeView) -> None:
        elastic = jobs.elastic & (jobs.max_size > jobs.min_size)
        if not elastic.any():
            plan.fill(plan.order)
            return
        resizable = elastic & (~jobs.running | plan.new_round(self._round_s))
        for row in np.flatnonzero(resizable & (jobs.size > jobs.min_size)).tolist():
            plan.start(row, jobs.min_size[row])
        order = plan.order
        while started := plan.fill(order[~(elastic & (plan.sizes > 0))[order]], count=1):
            if elastic[row := started[0]] and plan.sizes[row] > jobs.min_size[row]:
                plan.start(row, jobs.min_size[row])
        share = cluster_shares(jobs, nodes).max(axis=1).clip(1e-9)
        left_s = np.where(np.isinf(jobs.left_s), self._round_s, jobs.left_s.clip(1))

        def gain(row: int) -> float:
            size = plan.sizes[row]
            return float(left_s[row] * (1 / jobs.speedup(row, size) - 1 / jobs.speedup(row, size + 1)) / share[row])

        heap = [(-gain(row), row) for row in np.flatnonzero(resizable & (plan.sizes >= jobs.min_size)).tolist()]
        heapify(heap)
        while heap and heap[0][0] < 0:
            _, row = heappop(heap)
            if plan.sizes[row] < jobs.max_size[row] and plan.start(row, plan.sizes[row] + 1):
                heappush(heap, (-gain(row), row))
