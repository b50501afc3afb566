"""Summarise the pods of each node for the search of disruptions. Most nodes have not changed since the last search."""

from __future__ import annotations

from dataclasses import dataclass

from ksched.cluster.clock import Clock
from ksched.features.autoscaling.cloud import Cloud
from ksched.features.autoscaling.drain import eviction_cost, needs_a_node
from ksched.features.autoscaling.karpenter.capacity import Demand
from ksched.features.autoscaling.karpenter.termination import is_held_by_budget, protected_until
from ksched.features.autoscaling.snapshot import ClusterSnapshot, is_of_node
from ksched.framework.listers import Key, key_of
from ksched.framework.preempt.budgets import budgets_of
from ksched.objects import DeviceClass
from ksched.objects.apis.policy import PodDisruptionBudget
from ksched.tables import PodView


@dataclass(frozen=True, slots=True)
class NodePods:
    """What follows from a node's pods, until their ``versions`` change, or which of their ``budgets`` are ``spent``."""

    versions: object
    budgets: frozenset[Key]
    spent: frozenset[Key]
    protected_until: float
    is_held_by_budget: bool
    moving: tuple[PodView, ...]
    cost: float
    demand: Demand


class NodePodsCache:
    """The latest :class:`NodePods` of each node."""

    def __init__(self, clock: Clock, snapshot: ClusterSnapshot, cloud: Cloud) -> None:
        self._clock = clock
        self._snapshot = snapshot
        self._cloud = cloud
        self._known: dict[str, NodePods] = {}
        self._budget_version = 0
        self._specs: dict[Key, object] = {}
        self._spent: frozenset[Key] = frozenset()

    def examine(self, name: str) -> NodePods:
        """Return what follows from a node's pods. No trial may have changed them, but for missing DaemonSet pods."""
        self._follow_budgets()
        snapshot = self._snapshot
        objects = snapshot.objects
        versions = (snapshot.node_versions[name], snapshot.daemons.version, objects.version(DeviceClass))
        known = self._known.get(name)
        if known is None:
            # Forgetting the nodes that are gone whenever one is new bounds the memory.
            self._known = {node: kept for node, kept in self._known.items() if node in self._cloud.present}
        elif known.versions == versions and known.spent == known.budgets & self._spent:
            return known

        pods = snapshot.pods_on(name)
        budgets: frozenset[Key] = frozenset()
        if self._specs:
            budgets = frozenset(key_of(budget) for pod in pods for budget in budgets_of(objects, pod.pod))
        moving = [pod for pod in pods if needs_a_node(pod) and not is_of_node(pod.pod)]
        known = self._known[name] = NodePods(
            versions=versions,
            budgets=budgets,
            spent=budgets & self._spent,
            protected_until=max((protected_until(pod.pod, self._clock) for pod in pods), default=0),
            is_held_by_budget=bool(budgets) and any(is_held_by_budget(pod.pod, objects) for pod in pods),
            moving=tuple(moving),
            cost=sum(map(eviction_cost, pods)),
            demand=Demand(snapshot, moving),
        )
        return known

    def _follow_budgets(self) -> None:
        """Note which budgets allow no eviction. A new spec may select any pod, so it voids the whole cache."""
        objects = self._snapshot.objects
        if objects.version(PodDisruptionBudget) == self._budget_version:
            return
        self._budget_version = objects.version(PodDisruptionBudget)
        budgets = objects.list(PodDisruptionBudget)
        self._spent = frozenset(key_of(budget) for budget in budgets if not budget.status.disruptions_allowed)
        specs: dict[Key, object] = {key_of(budget): budget.spec for budget in budgets}
        if specs != self._specs:
            self._known = {}
        self._specs = specs
