"""Estimate the nodes that pending pods need and choose a group (cluster-autoscaler/estimator and expander)."""

from __future__ import annotations

import math
import re
from collections import deque
from collections.abc import Callable, Hashable, Iterable, Iterator, Mapping, Sequence
from typing import NamedTuple

from ksched.features.autoscaling.cloud import Cloud
from ksched.features.autoscaling.offerings import Offerings
from ksched.features.autoscaling.snapshot import ClusterSnapshot, Trials, kind_of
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
        if name in _EXPANDERS:
            costs = [_EXPANDERS[name](option, market) for option in options]
            options = [option for option, cost in zip(options, costs, strict=True) if cost == min(costs)]
    return options[draw(len(options)) if len(options) > 1 else 0]


def _waste(option: Option, market: Market) -> float:
    """Sum the idle CPU and memory, as shares of the added capacity."""
    offered = allocatable_amounts(market.shapes[option.group].status)
    idle = 0.0
    for resource in (CPU, MEMORY):
        added = offered.get(resource, 0) * option.nodes
        asked = sum(pod.requests.get(resource, 0) for pod in option.pods)
        idle += (added - asked) / added if added else 0.0
    return idle


def _price(option: Option, market: Market) -> float:
    """Prefer cost-effective nodes of a size that suits the cluster (cluster-autoscaler/proposals/pricing.md)."""
    preferred = next((cpu for nodes, cpu in _PREFERRED if market.nodes <= nodes), 32000)
    stabilizing = _worth(*_STABILIZING)
    nodes = market.prices[option.group] * option.nodes
    pods = sum(_worth(pod.requests.get(CPU, 0), pod.requests.get(MEMORY, 0)) for pod in option.pods)
    amounts = allocatable_amounts(market.shapes[option.group].status)
    cpu = max(amounts.get(CPU, 0), 1)
    unfitness = max(preferred / cpu, cpu / preferred)
    suppressed = (unfitness - 1) * (1 - math.tanh((option.nodes - 1) / 15)) + 1
    if any("gpu" in resource for resource in amounts):
        suppressed = 1000.0  # expensive nodes are a last resort
    return suppressed * (nodes + stabilizing) / (pods + stabilizing)


def _worth(cpu_milli: int, memory_b: int) -> float:
    return cpu_milli / 1000 * _CPU_PRICE + memory_b / _GIB * _GIB_PRICE


def _priority(option: Option, market: Market) -> float:
    """Return minus the highest priority with a pattern that matches the group; a group without one comes last."""
    matched = (key for key, patterns in market.priorities.items() for one in patterns if re.search(one, option.group))
    return -max(matched, default=-math.inf)


_EXPANDERS: dict[str, Callable[[Option, Market], float]] = {
    "most-pods": lambda option, market: -len(option.pods),
    "least-nodes": lambda option, market: option.nodes,
    "least-waste": _waste,
    "price": _price,
    "priority": _priority,
}
"""Each keeps the options of the least cost. ``random`` is the final tie-break."""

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
        self._offerings = Offerings(snapshot, cloud)

    def options(self, groups: Iterable[str], pods: Sequence[PodView], most: int) -> Iterator[Option]:
        """Compute the scale-up options of ``groups``, with at most ``most`` new nodes."""
        kinds = [(kind, self._offerings.groups_for(kind[0])) for kind in alike(pods)]
        for group in groups:
            fitting = [(kind, helped_by) for kind, helped_by in kinds if helped_by is None or group in helped_by]
            # If no pod depends on other nodes, a table without the rest of the cluster is enough.
            trials = self._snapshot if any(helped_by is None for _, helped_by in fitting) else self._apart
            with trials.trying():
                limit = min(self._cloud.headroom(group), most)
                option = self._estimate(trials, group, [kind for kind, _ in fitting], limit)
            if option.nodes:
                yield option

    def _estimate(self, trials: Trials, group: str, kinds: Iterable[Alike], most: int) -> Option:
        """Pack pods on at most ``most`` new nodes of a group: first-fit decreasing, with the scheduler's filters."""
        template = self._cloud.node(group, group)
        new: dict[str, bool] = {}  # the added nodes in order, and whether each has got a pod
        placed: list[PodView] = []
        for kind in sorted(kinds, key=lambda pods: -_share(pods[0], template)):
            left = deque(kind)
            while left:
                if new and (name := trials.place(left[0], new)) is not None:
                    new[name] = True
                    placed.append(left.popleft())
                elif len(new) == most or not next(reversed(new.values()), True):
                    break  # the limit is reached, or the pod does not fit on an empty node
                else:
                    node = self._cloud.node(group, f"{group}-new-{len(new)}")
                    trials.add_node(node, self._snapshot.daemons.on(node))
                    new[node.name] = False
        return Option(group, sum(new.values()), placed)


def _share(pod: PodView, node: Node) -> float:
    """Sum the pod's shares of a node's CPU and memory."""
    offered = allocatable_amounts(node.status)
    return sum(pod.requests.get(name, 0) / offered[name] for name in (CPU, MEMORY) if offered.get(name))
