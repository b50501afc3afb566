"""Estimate the nodes that pending pods need and choose a group (cluster-autoscaler/estimator and expander)."""

from __future__ import annotations

import math
import re
from collections.abc import Callable, Hashable, Iterable, Iterator, Mapping, Sequence
from typing import NamedTuple

from ksched.features.autoscaling.cloud import Cloud
from ksched.features.autoscaling.samples import Samples, kind_of
from ksched.features.autoscaling.snapshot import ClusterSnapshot
from ksched.features.autoscaling.trials import Trials
from ksched.objects import CPU, MEMORY, allocatable_amounts
from ksched.objects.core.node import Node
from ksched.tables import PodView

_GIB = 1 << 30
_CPU_PRICE, _GIB_PRICE = 0.033174, 0.004446
"""Hourly prices of a core and a GiB, used to compare an option's price with that of its pods."""
_STABILIZING = (500, 500 * (1 << 20))
"""Millicores and bytes of a pod that is added on both sides, so that options for tiny pods stay comparable."""
_PREFERRED = ((2, 1000), (6, 2000), (20, 4000), (60, 8000), (200, 16000))
"""Preferred node size in millicores by maximum cluster size; larger clusters prefer 32 cores."""


class Option(NamedTuple):
    """A scale-up of ``group`` by ``nodes`` nodes, which accommodates ``pods``."""

    group: str
    nodes: int
    pods: Sequence[PodView]


class Market(NamedTuple):
    """Inputs of the expanders: each group's template node, price and priority, and the cluster size."""

    shapes: Mapping[str, Node]
    prices: Mapping[str, float]
    priorities: Mapping[int, Sequence[str]]
    nodes: int


def best(names: Sequence[str], options: Sequence[Option], market: Market, draw: Callable[[int], int]) -> Option:
    """Apply the expanders in turn and break remaining ties at random."""
    for name in names:
        if name in _EXPANDERS and len(options) > 1:
            options = _EXPANDERS[name](options, market)
    return options[draw(len(options)) if len(options) > 1 else 0]


def _least(options: Sequence[Option], cost: Callable[[Option], float]) -> list[Option]:
    costs = [cost(option) for option in options]
    return [option for option, one in zip(options, costs, strict=True) if one == min(costs)]


def _most_pods(options: Sequence[Option], market: Market) -> list[Option]:
    return _least(options, lambda option: -len(option.pods))


def _least_nodes(options: Sequence[Option], market: Market) -> list[Option]:
    return _least(options, lambda option: option.nodes)


def _least_waste(options: Sequence[Option], market: Market) -> list[Option]:
    """Prefer the least idle CPU and memory, as shares of the added capacity."""

    def waste(option: Option) -> float:
        offered = allocatable_amounts(market.shapes[option.group].status)
        idle = 0.0
        for resource in (CPU, MEMORY):
            added = offered.get(resource, 0) * option.nodes
            asked = sum(pod.requests.get(resource, 0) for pod in option.pods)
            idle += (added - asked) / added if added else 0.0
        return idle

    return _least(options, waste)


def _price(options: Sequence[Option], market: Market) -> list[Option]:
    """Prefer cost-effective nodes of a size that suits the cluster (cluster-autoscaler/proposals/pricing.md)."""
    preferred = next((cpu for nodes, cpu in _PREFERRED if market.nodes <= nodes), 32000)
    stabilizing = _worth(*_STABILIZING)

    def score(option: Option) -> float:
        nodes = market.prices[option.group] * option.nodes
        pods = sum(_worth(pod.requests.get(CPU, 0), pod.requests.get(MEMORY, 0)) for pod in option.pods)
        amounts = allocatable_amounts(market.shapes[option.group].status)
        cpu = max(amounts.get(CPU, 0), 1)
        unfitness = max(preferred / cpu, cpu / preferred)
        suppressed = (unfitness - 1) * (1 - math.tanh((option.nodes - 1) / 15)) + 1
        if any("gpu" in resource for resource in amounts):
            suppressed = 1000.0  # expensive nodes are a last resort
        return suppressed * (nodes + stabilizing) / (pods + stabilizing)

    return _least(options, score)


def _worth(cpu_milli: int, memory_b: int) -> float:
    return cpu_milli / 1000 * _CPU_PRICE + memory_b / _GIB * _GIB_PRICE


def _priority(options: Sequence[Option], market: Market) -> Sequence[Option]:
    """Select the groups that match the highest-priority pattern, or all if none matches."""
    for _, patterns in sorted(market.priorities.items(), reverse=True):
        found = [option for option in options if any(re.search(pattern, option.group) for pattern in patterns)]
        if found:
            return found
    return options


_EXPANDERS: dict[str, Callable[[Sequence[Option], Market], Sequence[Option]]] = {
    "most-pods": _most_pods,
    "least-nodes": _least_nodes,
    "least-waste": _least_waste,
    "price": _price,
    "priority": _priority,
}
"""``random`` is the final tie-break."""


Alike = Sequence[PodView]
"""Pods that are equivalent to all filters: if one fits nowhere, none does."""


def alike(pods: Iterable[PodView]) -> list[Alike]:
    """Group pods that are equivalent to the filters, in order of first appearance."""
    kinds: dict[Hashable, list[PodView]] = {}
    for pod in pods:
        kinds.setdefault(kind_of(pod), []).append(pod)
    return list(kinds.values())


def unschedulable_pods(snapshot: ClusterSnapshot, pods: Sequence[PodView]) -> list[PodView]:
    """Place pods in the snapshot by descending priority and return those that fit on no existing node."""
    left: list[PodView] = []
    for kind in alike(sorted(pods, key=lambda pod: -pod.priority)):
        placed = 0
        while placed < len(kind) and snapshot.place(kind[placed]) is not None:
            placed += 1
        left += kind[placed:]
    return left


class Estimator:
    """An estimator of each group's scale-up for the pending pods."""

    def __init__(self, snapshot: ClusterSnapshot, cloud: Cloud) -> None:
        self._snapshot = snapshot
        self._cloud = cloud
        self._apart = snapshot.apart()
        self._samples = Samples(snapshot, cloud)

    def options(self, groups: Iterable[str], pods: Sequence[PodView], most: int) -> Iterator[Option]:
        """Compute the scale-up options of ``groups``, with at most ``most`` new nodes."""
        kinds = [(kind, self._samples.groups_for(kind[0])) for kind in alike(pods)]
        for group in groups:
            fitting = [(kind, helped_by) for kind, helped_by in kinds if helped_by is None or group in helped_by]
            # If no pod depends on other nodes, a table without the rest of the cluster is enough.
            trials = self._snapshot if any(helped_by is None for _, helped_by in fitting) else self._apart
            estimate = _Estimate(self._snapshot, trials, self._cloud, group, min(self._cloud.headroom(group), most))
            option = estimate.of([kind for kind, _ in fitting])
            if option.nodes:
                yield option


class _Estimate:
    """First-fit decreasing over new nodes of one group, with the scheduler's filters."""

    def __init__(self, snapshot: ClusterSnapshot, trials: Trials, cloud: Cloud, group: str, most: int) -> None:
        self._trials = trials
        self._cloud = cloud
        self._group = group
        self._most = most
        self._daemons = snapshot.daemons
        self._new: dict[str, None] = {}
        """Names of the new nodes, in order."""
        self._used: set[str] = set()
        self._pods: list[PodView] = []

    def of(self, kinds: Iterable[Alike]) -> Option:
        """Estimate the nodes needed for these kinds of pods, and which pods fit."""
        node = self._cloud.node(self._group, self._group)
        with self._trials.trying():
            for pods in sorted(kinds, key=lambda pods: -_share(pods[0], node)):
                self._pack(pods)
        return Option(self._group, len(self._used), self._pods)

    def _pack(self, pods: Alike) -> None:
        """Fill the nodes added so far, then new ones, until a pod does not fit on an empty node."""
        number = 0
        while number < len(pods):
            if self._new and self._place(pods[number]):
                number += 1
                continue
            if len(self._new) == self._most or (self._new and next(reversed(self._new)) not in self._used):
                return
            name = f"{self._group}-new-{len(self._new)}"
            node = self._cloud.node(self._group, name)
            self._trials.add_node(node, self._daemons.on(node))
            self._new[name] = None

    def _place(self, pod: PodView) -> bool:
        node = self._trials.place(pod, self._new)
        if node is None:
            return False
        self._used.add(node)
        self._pods.append(pod)
        return True


def _share(pod: PodView, node: Node) -> float:
    """Sum the pod's shares of a node's CPU and memory."""
    offered = allocatable_amounts(node.status)
    return sum(pod.requests.get(name, 0) / offered[name] for name in (CPU, MEMORY) if offered.get(name))
