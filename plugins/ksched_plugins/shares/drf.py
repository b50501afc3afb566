"""Dominant resource fairness (DRF) as a queue order."""

from __future__ import annotations

import numpy as np

from ksched.framework import JobPlan, JobTable
from ksched.framework.protocols import has_method, retired
from ksched.tables import NodeView, PodView
from ksched_plugins.compat.pod_hooks import AccountingHooks, start_next_by_key
from ksched_plugins.shares.owners import OwnerArgs, cluster_shares, owner_of


class DominantResourceFairness(AccountingHooks):
    """Prefers the owner with the smallest dominant share, which is its largest share of any resource.

    Source: Ghodsi et al., Dominant Resource Fairness, NSDI 2011
    Claimed: no owner would rather have another's share, nor gains by asking for more than it needs
    """

    name = "DominantResourceFairness"
    Args = OwnerArgs
    order_changes = True
    saves_work = False

    def __init__(self, args: OwnerArgs) -> None:
        self._args = args
        self._shares: dict[str, float] = {}
        self.named_owners = [(args.column, name) for name in args.weights]

    def plan_jobs(self, plan: JobPlan, jobs: JobTable, nodes: NodeView) -> None:
        names, owner = jobs.groups(self._args.column)
        weights = np.array([self._args.weights.get(name, 1.0) for name in names])
        per_pod = cluster_shares(jobs, nodes).T
        while plan.waiting.any():
            held = [np.bincount(owner, shares * plan.sizes, len(names)) for shares in per_pod]
            dominant = (np.max(held, axis=0) / weights).round(12)
            if has_method(self, "queue_sort_key"):
                self._shares = dict(zip(names, dominant.tolist(), strict=True))
                start_next_by_key(self, plan, jobs)
                break
            if not plan.fill(np.lexsort((dominant[owner], -jobs.priority)), count=1):
                break

    @retired
    def queue_sort_key(self, pod: PodView, queued_at: int) -> tuple[int, float, int]:
        """Sort by priority, the owner's dominant share in the latest plan, and submission time."""
        return (-pod.priority, self._shares.get(owner_of(pod, self._args.by), 0.0), queued_at)
