"""MaxMinFairness: Gavel's heterogeneity-aware max-min fairness, realised in rounds."""

from __future__ import annotations

import warnings
from typing import Any

import numpy as np
from pydantic import Field

from ksched.framework import JobPlan, JobTable
from ksched.tables import NodeView
from ksched.tables.arrays import FloatArray, IntArray
from ksched_plugins.plugin_args import PluginArgs

_PER_MODEL = ("share of time on", "rounds since the allocation on", "rounds owed on")


class MaxMinFairnessArgs(PluginArgs):
    """The rounds, and what the allocation knows."""

    round_seconds: float = Field(360, ge=1, description="the length of a round")
    allocation_seconds: float = Field(1920, ge=0, description="the least time between two allocations")
    heterogeneity_aware: bool = Field(True, description="weigh time on each GPU model by the job's speed there")
    fill_between_rounds: bool = Field(True, description="start jobs on idle GPUs at once; Gavel waits for the round")


class MaxMinFairness:
    """Time-slices GPU jobs over the GPU models so that the lowest normalised throughput is as high as possible.

    Source: Narayanan et al. (Gavel), OSDI 2020
    Claimed: lower mean JCT than fair sharing that takes all GPUs to be equal
    """

    name = "MaxMinFairness"
    Args = MaxMinFairnessArgs

    def __init__(self, args: MaxMinFairnessArgs) -> None:
        self._args = args
        self._solved_for: object = None
        self._solved_s = -np.inf

    def plan_jobs(self, plan: JobPlan, jobs: JobTable, nodes: NodeView) -> None:
        rows = np.flatnonzero((jobs.gpus > 0) & (plan.waiting | jobs.running))
        if len(rows) and nodes.devices.count.any() and plan.new_round(self._args.round_seconds):
            self._plan_round(plan, jobs, nodes, rows)
        plan.fill(plan.order[(jobs.gpus[plan.order] == 0) | self._args.fill_between_rounds])

    def _plan_round(self, plan: JobPlan, jobs: JobTable, nodes: NodeView, rows: IntArray) -> None:
        models = np.unique(nodes.devices.model[nodes.devices.count > 0]).tolist()
        pools = np.array([(nodes.devices.model == model) & (nodes.devices.count > 0) for model in models])
        supply, demand = (pools @ nodes.devices.count).astype(float), (jobs.gpus * jobs.pods)[rows]
        usable = np.array([pools @ plan.room(row, empty=True) >= jobs.pods[row] for row in rows])
        speeds = usable.astype(float)
        for job, model in np.argwhere(usable) if self._args.heterogeneity_aware else ():
            speeds[job, model] = jobs.speed_on(rows[job], pools[model].argmax())
        shares, received, owed = ([plan.memory(f"{name} {model}") for model in models] for name in _PER_MODEL)
        problem = (jobs.id[rows].tolist(), models, supply.tolist())
        if problem != self._solved_for and plan.now_s >= self._solved_s + self._args.allocation_seconds:
            self._solved_for, self._solved_s = problem, plan.now_s
            for model, column in enumerate(max_min_shares(speeds, demand, supply).T):
                shares[model][rows], received[model][:] = column, 0
        # Each model goes to the jobs that have had the fewest rounds for their share. Equally fast models take turns.
        turn = (np.arange(len(models)) + plan.now_s // self._args.round_seconds) % len(models)
        chosen = np.full(len(rows), -1)
        for model in np.lexsort((turn, -speeds.sum(axis=0) * self._args.heterogeneity_aware)):
            owed[model] += shares[model]
            for job in np.lexsort((-owed[model][rows], -(shares[model] / (received[model] + 0.5))[rows])):
                if chosen[job] < 0 and speeds[job, model] and demand[job] <= supply[model]:
                    chosen[job] = model
                    supply[model] -= demand[job]
        leaves = [model < 0 or not pools[model, jobs.nodes(row)].all() for row, model in zip(rows, chosen, strict=True)]
        plan.suspend(rows[np.array(leaves) & usable.any(axis=1)])
        for job in sorted(np.flatnonzero(chosen >= 0), key=lambda job: -demand[job]):  # smaller jobs move aside
            if plan.start(rows[job], among=pools[chosen[job]], victims=rows[demand < demand[job]]):
                received[chosen[job]][rows[job]] += 1
                owed[chosen[job]][rows[job]] -= 1
        plan.fill(rows[~usable.any(axis=1)])  # jobs that fit on no single model


def max_min_shares(speeds: FloatArray, demand: FloatArray, supply: FloatArray) -> FloatArray:
    """Return each job's share of time on each GPU model, [jobs, models], given its speeds and number of GPUs.

    The linear programme usually has many optima. Like Gavel's solver, this takes one from their interior.
    """
    from scipy import sparse
    from scipy.optimize import OptimizeWarning, linprog

    job, model = speeds.nonzero()
    shares, pair = np.zeros_like(speeds), np.arange(len(job))
    if not len(job):
        return shares
    gain = speeds[job, model] * demand[job] / (speeds @ supply / supply.sum())[job]
    throughput = sparse.coo_array((gain, (job, pair)), shape=(len(speeds), len(job)))
    time = sparse.coo_array((np.ones(len(job)), (job, pair)), shape=throughput.shape)
    gpus = sparse.coo_array((demand[job], (model, pair)), shape=(len(supply), len(job)))
    lowest = sparse.coo_array(np.sign(speeds.sum(axis=1, keepdims=True)))
    blocks: Any = [[-throughput, lowest], [time, None], [gpus, None]]
    options: Any = {"presolve": False, "run_crossover": "off"}
    with warnings.catch_warnings(action="ignore", category=OptimizeWarning):  # SciPy passes the option on to HiGHS
        result = linprog(
            np.append(np.zeros(len(job)), -1),
            sparse.bmat(blocks),
            np.concatenate([np.zeros(len(speeds)), np.ones(len(speeds)), supply]),
            method="highs-ipm",
            options=options,
        )
    if result.x is None:
        raise RuntimeError(f"the linear programme was not solved: {result.message}")
    shares[job, model] = result.x[:-1].round(4).clip(1e-4)
    return shares
