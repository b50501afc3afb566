"""RemovePodsViolatingTopologySpreadConstraint: rebalance domains that have become skewed."""

from __future__ import annotations

import math
from collections import defaultdict
from collections.abc import Iterable, Iterator
from typing import Literal

import numpy as np

from ksched.framework.descheduling import DeschedulingCycle
from ksched.objects import LabelSelectorMatcher, TopologySpreadConstraint
from ksched.tables import NodeView, PodView
from ksched_plugins.descheduler.eligible import matching, tolerated
from ksched_plugins.descheduler.selection import SelectingArgs
from ksched_plugins.kubernetes.spread_constraints import HONOR, IGNORE, selector_of


class TopologySpreadArgs(SelectingArgs):
    """``constraints``: which kinds count, by their whenUnsatisfiable. ``topologyBalanceNodeFit``: only evict pods
    that fit in a smaller domain."""

    constraints: tuple[Literal["DoNotSchedule", "ScheduleAnyway"], ...] = ("DoNotSchedule",)
    topology_balance_node_fit: bool = True


class RemovePodsViolatingTopologySpreadConstraint:
    """Evicts as few pods as it takes to bring all domains of a constraint within its maxSkew."""

    name = "RemovePodsViolatingTopologySpreadConstraint"
    Args = TopologySpreadArgs

    def __init__(self, args: TopologySpreadArgs) -> None:
        self._args = args

    def balance(self, nodes: NodeView, cycle: DeschedulingCycle) -> Iterable[PodView]:
        """Balance each constraint, selecting a pod at most once. As upstream, only selected pods are counted."""
        counted = {
            name: [pod for pod in cycle.pods_on(name) if not pod.terminating and self._args.selects(pod)]
            for name in nodes.names.tolist()
        }
        pods = [pod for of_node in counted.values() for pod in of_node]
        named: dict[str, PodView] = {}
        for constraint, selector, owner in self._distinct(pods):
            key = constraint.topology_key or ""
            taking_part = nodes.label(key) != ""
            if (constraint.node_affinity_policy or HONOR) == HONOR:
                taking_part = taking_part & matching(owner, nodes)
            if (constraint.node_taints_policy or IGNORE) == HONOR:
                taking_part = taking_part & tolerated(owner, nodes)
            domains: dict[str, list[PodView]] = {str(domain): [] for domain in nodes.label(key)[taking_part]}
            for name, domain in zip(nodes.names.tolist(), nodes.label(key).tolist(), strict=True):
                if domain in domains:
                    of_node = [pod for pod in counted[name] if pod.namespace == owner.namespace]
                    domains[domain] += [pod for pod in of_node if selector.matches(pod.labels)]
            average = sum(map(len, domains.values())) / max(len(domains), 1)
            small = [domain for domain, members in domains.items() if len(members) < average]
            wanting = taking_part & np.isin(nodes.label(key), small)
            for pod in _surplus(domains.values(), constraint.max_skew or 1, cycle):
                if not self._args.topology_balance_node_fit or (cycle.fits(pod) & wanting).any():
                    named.setdefault(pod.uid, pod)
        return named.values()

    def _distinct(
        self, pods: Iterable[PodView]
    ) -> Iterator[tuple[TopologySpreadConstraint, LabelSelectorMatcher, PodView]]:
        """Collect the distinct constraints, each with a pod that has it."""
        seen: defaultdict[str, list[tuple[TopologySpreadConstraint, LabelSelectorMatcher]]] = defaultdict(list)
        for pod in pods:
            for constraint in pod.spec.topology_spread_constraints:
                if constraint.when_unsatisfiable not in self._args.constraints:
                    continue
                one = (constraint, selector_of(constraint, pod.labels))
                if one not in seen[pod.namespace]:
                    seen[pod.namespace].append(one)
                    yield *one, pod


def _surplus(domains: Iterable[list[PodView]], skew: int, cycle: DeschedulingCycle) -> Iterator[PodView]:
    """Select the pods to move from large to small domains without raising those above the average.

    Pods are taken from the end of a domain, where evictable pods of low priority are sorted.
    """
    ordered = sorted((sorted(pods, key=lambda pod: (cycle.may_evict(pod), -pod.priority)) for pods in domains), key=len)
    if not ordered or len(ordered[-1]) - len(ordered[0]) <= skew:
        return
    average = sum(map(len, ordered)) / len(ordered)
    low, high = 0, len(ordered) - 1
    while low < high:
        small, large = ordered[low], ordered[high]
        if len(large) <= average:
            high -= 1
            continue
        difference = len(large) - len(small)
        number = min(
            math.ceil(len(large) - average), math.ceil(average - len(small)), math.ceil((difference - skew) / 2)
        )
        if difference <= skew or number <= 0:
            low += 1
            continue
        moved = large[-number:]
        del large[-number:]
        small += moved
        yield from moved
