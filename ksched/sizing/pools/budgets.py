"""The disruption budgets of a snapshot's replicas, as the eviction API applies them (pkg/registry/core/pod/storage)."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterable, Sequence

from ksched.cluster.controllers.lifecycle.disruption import desired_healthy
from ksched.objects import KubeObject, LabelSelectorMatcher
from ksched.objects.apis.policy import PodDisruptionBudget
from ksched.objects.machinery.meta import condition_of
from ksched.objects.wellknown import RUNNING
from ksched.tables import PodView


class Budgets:
    """What the budgets among ``objects`` allow. A drain can wait for each replacement to become ready.

    Args:
        objects: The objects of the cluster.
        pods: All replicas.
        placed: The uids of those that have a node.

    Attributes:
        refusals: By uid, why a pod cannot be evicted at all.
        allowed: By budget, the evictions that it allows.
        charged: By uid, the budget that a pod's eviction uses.
    """

    def __init__(self, objects: Iterable[KubeObject], pods: Sequence[PodView], placed: set[str]) -> None:
        self.refusals: dict[str, str] = {}
        self.allowed: dict[str, int] = {}
        self.charged: dict[str, str] = {}
        self._covering: dict[str, str] = {}
        by_label = defaultdict[tuple[str, ...], list[PodView]](list)
        budgets = [obj for obj in objects if isinstance(obj, PodDisruptionBudget)]
        if budgets:
            for pod in pods:
                for label in ((), *pod.labels.items()):
                    by_label[pod.namespace, *label].append(pod)
        for budget in budgets:
            if (selector := budget.spec.selector) is not None:
                matcher = LabelSelectorMatcher(selector)
                candidates = by_label[budget.namespace, *next(iter(selector.match_labels.items()), ())]
                self._add(budget, [pod for pod in candidates if matcher.matches(pod.labels)], placed)

    def allows_together(self, pods: Sequence[PodView]) -> bool:
        """Return whether all these pods may be evicted at once."""
        evictions = Counter(self.charged[pod.uid] for pod in pods if pod.uid in self.charged)
        return all(count <= self.allowed[budget] for budget, count in evictions.items())

    def _add(self, budget: PodDisruptionBudget, selected: Sequence[PodView], placed: set[str]) -> None:
        running = [pod for pod in selected if pod.uid in placed and pod.pod.status.phase == RUNNING]
        healthy = sum(map(is_ready, running))
        desired = desired_healthy(budget, len(selected))
        allowed = budget.status.disruptions_allowed
        self.allowed[budget.key] = healthy - desired if allowed is None else allowed
        frees_unready = budget.spec.unhealthy_pod_eviction_policy == "AlwaysAllow" or healthy >= desired > 0
        for pod in running:
            other = self._covering.setdefault(pod.uid, budget.key)
            if other != budget.key:
                self.refusals[pod.uid] = f"the disruption budgets {other} and {budget.key}, which overlap"
            elif is_ready(pod) or not frees_unready:
                self.charged[pod.uid] = budget.key
                if self.allowed[budget.key] < 1:
                    self.refusals[pod.uid] = f"the disruption budget {budget.key}, which allows no eviction"

    def evictable(self, pods: Iterable[str], unreplaced: Iterable[str]) -> set[str]:
        """Select the pods that may be evicted together while those of ``unreplaced`` are missing. All are uids."""
        used = Counter(self.charged[uid] for uid in unreplaced if uid in self.charged)
        selected = set()
        for uid in pods:
            if budget := self.charged.get(uid):
                used[budget] += 1
            if budget is None or used[budget] <= self.allowed[budget]:
                selected.add(uid)
        return selected


def is_ready(pod: PodView) -> bool:
    """Return whether a bound pod is ready. It is, unless it says otherwise."""
    ready = condition_of(pod.pod.status.conditions, "Ready")
    return ready is None or ready.status == "True"
