"""The pod-level hooks that ``DominantResourceFairness`` had in ksched 0.2.0."""

from __future__ import annotations

import numpy as np

from ksched._compat.deprecation import added_to
from ksched.framework import JobPlan, JobTable
from ksched.tables import NodeView, PodView
from ksched_plugins.compat.pod_hooks import AccountingHooks, former_hook, start_next_by_key
from ksched_plugins.shares.drf import DominantResourceFairness, dominant_shares
from ksched_plugins.shares.owners import cluster_shares, owner_of


@added_to(DominantResourceFairness)
class _DominantResourceFairness(AccountingHooks, DominantResourceFairness):
    def _plan_with_pod_hooks(self, plan: JobPlan, jobs: JobTable, nodes: NodeView) -> None:
        if plan.waiting.any():
            names, owner = jobs.groups(self._args.column)
            weights = np.array([self._args.weights.get(name, 1.0) for name in names])
            shares = dominant_shares(cluster_shares(jobs, nodes), plan.sizes, owner, weights)
            self._shares = dict(zip(names, shares.tolist(), strict=True))
            start_next_by_key(self, plan, jobs)

    @former_hook
    def queue_sort_key(self, pod: PodView, queued_at: int) -> tuple[int, float, int]:
        """Sort by priority, the owner's dominant share in the latest plan, and submission time."""
        return (-pod.priority, getattr(self, "_shares", {}).get(owner_of(pod, self._args.by), 0.0), queued_at)
