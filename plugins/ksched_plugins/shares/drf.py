"""Dominant resource fairness (DRF) as a queue order."""

from __future__ import annotations

import numpy as np

from ksched.framework import JobPlan, JobTable
from ksched.tables import NodeView
from ksched_plugins.shares.owners import OwnerArgs, cluster_shares


class DominantResourceFairness:
    """Prefers the owner with the smallest dominant share, which is its largest share of any resource.

    Source: Ghodsi et al., Dominant Resource Fairness, NSDI 2011
    Claimed: no owner would rather have another's share, nor gains by asking for more than it needs
    """

    name = "DominantResourceFairness"
    Args = OwnerArgs
    saves_work = False

    def __init__(self, args: OwnerArgs) -> None:
        self._args = args
        self.named_owners = [(args.column, name) for name in args.weights]

    def plan_jobs(self, plan: JobPlan, jobs: JobTable, nodes: NodeView) -> None:
        names, owner = jobs.groups(self._args.column)
        weights = np.array([self._args.weights.get(name, 1.0) for name in names])
        per_pod = cluster_shares(jobs, nodes).T
        while plan.waiting.any():
            held = [np.bincount(owner, shares * plan.sizes, len(names)) for shares in per_pod]
            dominant = (np.max(held, axis=0) / weights).round(12)
            if not plan.fill(np.lexsort((dominant[owner], -jobs.priority)), count=1):
                break
