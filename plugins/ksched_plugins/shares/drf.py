"""Dominant resource fairness (DRF) as a queue order."""

from __future__ import annotations

from ksched.framework import Cycle, Status
from ksched.tables import PodView
from ksched_plugins.shares.owners import Holdings, OwnerArgs, offered, owner_of


class DominantResourceFairness:
    """Prefers the owner with the smallest dominant share, which is its largest share of any resource.

    Source: Ghodsi et al., Dominant Resource Fairness, NSDI 2011
    Claimed: no owner would rather have another's share, nor gains by asking for more than it needs
    """

    name = "DominantResourceFairness"
    Args = OwnerArgs
    order_changes = True
    cluster_wide_state = True

    def __init__(self, args: OwnerArgs) -> None:
        self._args = args
        self._holdings = Holdings(args.by)
        self._offered: dict[str, int] = {}
        self._shares: dict[str, float] = {}

    def queue_sort_key(self, pod: PodView, queued_at: int) -> tuple[int, float, int]:
        """Sort by priority, then by smallest share, then by age."""
        return (-pod.priority, self._share(owner_of(pod, self._args.by)), queued_at)

    def _share(self, owner: str) -> float:
        """Return the owner's dominant share over its weight."""
        share = self._shares.get(owner)
        if share is None:
            held = self._holdings.of.get(owner, {})
            most = max((held.get(name, 0) / total for name, total in self._offered.items()), default=0.0)
            share = self._shares[owner] = most / self._args.weights.get(owner, 1.0)
        return share

    def reserve(self, cycle: Cycle, pod: PodView, node_name: str) -> Status | None:
        total = offered(cycle)
        if total != self._offered:
            self._offered = total
            self._shares.clear()
        self._shares.pop(self._holdings.take(pod) or "", None)
        return None

    def unreserve(self, cycle: Cycle, pod: PodView, node_name: str) -> None:
        self._shares.pop(self._holdings.release(pod) or "", None)

    def pod_gone(self, pod: PodView, now: int) -> None:
        self._shares.pop(self._holdings.release(pod) or "", None)
