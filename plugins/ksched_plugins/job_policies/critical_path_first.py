"""CriticalPathFirst: list scheduling of DAGs by the longest remaining chain."""

from __future__ import annotations

from math import isfinite

import numpy as np

from ksched.framework import JobPlan, JobTable
from ksched.tables import NodeView


class CriticalPathFirst:
    """Starts the job with the longest chain of estimated run times through the jobs that depend on it.

    A job without an estimate counts as one second.

    Source: highest level first of Adam, Chandy, Dickson, CACM 17(12), 1974
    Claimed: a makespan close to the optimum
    """

    name = "CriticalPathFirst"

    def __init__(self) -> None:
        self._tails: dict[str, float] = {}
        """The longest chain after each job, in seconds."""
        self._edges = 0

    def plan_jobs(self, plan: JobPlan, jobs: JobTable, nodes: NodeView) -> None:
        path_s = plan.memory("critical path", np.nan)
        if self._edges != jobs.dependency_count:
            self._edges, self._tails = jobs.dependency_count, {}
        for row in np.flatnonzero(np.isnan(path_s)).tolist():
            path_s[row] = _length(jobs.estimate_s[row]) + self._tail(jobs, jobs.pod(row).job)
        plan.fill(plan.priority_first((-path_s).argsort(kind="stable")))

    def _tail(self, jobs: JobTable, name: str) -> float:
        tails, stack = self._tails, [name]
        while name not in tails:
            successors = jobs.successors(stack[-1])
            if unknown := [job.name for job in successors if job.name not in tails]:
                stack += unknown
            else:
                tails[stack.pop()] = max((_length(job.estimate_s) + tails[job.name] for job in successors), default=0)
        return tails[name]


def _length(estimate_s: float) -> float:
    return estimate_s if isfinite(estimate_s) else 1.0
