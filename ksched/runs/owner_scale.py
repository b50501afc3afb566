"""Let the owners of a history's services follow their replicas, since a disruption budget expects what they want now.

A trace stores each owner once. Its scale over time follows from the arrivals and deletions of its pods, so it is
right in every stored history, and in every cut or draw of one.
"""

from __future__ import annotations

from collections import Counter

from ksched.cluster.apiserver.client import Client
from ksched.framework.listers import Listers
from ksched.framework.preempt.budgets import budgets_selecting
from ksched.objects import KubeObject, Pod, PodDisruptionBudget
from ksched.runs.source import Source
from ksched.traces.kubernetes.inventory import SERVICE_OWNERS
from ksched.traces.replaying.replay import Arrival


class OwnerScales:
    """Scales the owners whose pods such a budget selects. Scaling the others would cost writes that nothing reads."""

    def __init__(self, client: Client, source: Source) -> None:
        self._client = client
        self._budgets = Listers()
        self._owners: dict[str | None, KubeObject] = {}
        self._replicas: Counter[str | None] = Counter()
        self._covered: set[str | None] = set()
        for budget in filter(_reads_scale, source.budget_specs()):
            self._budgets.put(budget)
        for obj in source.objects:
            if obj.KIND in SERVICE_OWNERS:
                self._owners[obj.metadata.uid] = obj

    @property
    def is_needed(self) -> bool:
        """Whether any budget reads the scale of an owner."""
        return bool(self._budgets.kinds_seen and self._owners)

    def arrived(self, arrival: Arrival) -> None:
        """Add the replicas of an arrival. Call this before its pods are created, which updates the budget."""
        self._scale(arrival, len(arrival.run_ns))

    def closed(self, arrival: Arrival) -> None:
        """Remove one replica. One that is evicted stays wanted, and is not closed."""
        self._scale(arrival, -1)

    def _scale(self, arrival: Arrival, change: int) -> None:
        pod = arrival.objects[0]
        reference = pod.metadata.controller if isinstance(pod, Pod) else None
        if reference is None or reference.uid not in self._owners:
            return
        self._replicas[reference.uid] += change
        if any(budgets_selecting(self._budgets, pod.namespace, pod.metadata.labels)):
            self._covered.add(reference.uid)
        if reference.uid in self._covered:
            owner = self._owners[reference.uid]
            self._client.scale(type(owner), owner.namespace, owner.name, self._replicas[reference.uid])


def _reads_scale(budget: PodDisruptionBudget) -> bool:
    return budget.spec.max_unavailable is not None or isinstance(budget.spec.min_available, str)
