"""Dominant resource fairness (DRF) as a queue order."""

from __future__ import annotations

from typing import Any

import numpy as np

from ksched.framework import JobPlan, JobTable
from ksched.tables import NodeView
from ksched.tables.arrays import FloatArray, Int64Array, IntArray
from ksched_plugins.shares.owners import OwnerArgs, cluster_shares
from ksched_plugins.subclasses import refuse_sort_key


class DominantResourceFairness:
    """Prefers the owner with the smallest dominant share, which is its largest share of any resource.

    Source: Ghodsi et al., Dominant Resource Fairness, NSDI 2011
    Claimed: no owner would rather have another's share, nor gains by asking for more than it needs
    """

    name = "DominantResourceFairness"
    Args = OwnerArgs
    order_changes = True
    saves_work = False

    def __init_subclass__(cls, **keywords: Any) -> None:
        super().__init_subclass__(**keywords)
        refuse_sort_key(cls, "override plan_jobs(self, plan, jobs, nodes)")

    def __init__(self, args: OwnerArgs) -> None:
        self._args = args
        self.named_owners = [(args.column, name) for name in args.weights]

    def plan_jobs(self, plan: JobPlan, jobs: JobTable, nodes: NodeView) -> None:
        names, owner = jobs.groups(self._args.column)
        weights = np.array([self._args.weights.get(name, 1.0) for name in names])
        per_pod = cluster_shares(jobs, nodes)
        while plan.waiting.any():
            dominant = dominant_shares(per_pod, plan.sizes, owner, weights)
            if not plan.fill(np.lexsort((dominant[owner], -jobs.priority)), count=1):
                break


def dominant_shares(per_pod: FloatArray, sizes: Int64Array, owner: IntArray, weights: FloatArray) -> FloatArray:
    """Return each owner's weighted dominant share; ``per_pod`` is a pod's share of the cluster, [jobs, resources]."""
    held = [np.bincount(owner, shares * sizes, len(weights)) for shares in per_pod.T]
    dominant: FloatArray = np.max(held, axis=0) / weights
    return dominant.round(12)
