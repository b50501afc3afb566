"""RemovePodsViolatingTopologySpreadConstraint: rebalance domains that have become skewed."""

from __future__ import annotations

import math
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator
from functools import cache, partial
from typing import Literal

import numpy as np

from ksched.framework.descheduling import DeschedulingCycle
from ksched.objects import LabelSelectorMatcher, TopologySpreadConstraint
from ksched.tables import NodeView, PodView
from ksched.tables.arrays import BoolArray
from ksched_plugins.descheduler.eligible import matching
from ksched_plugins.descheduler.selection import SelectingArgs
from ksched_plugins.kubernetes.spread_constraints import HONOR, IGNORE, selector_of
from ksched_plugins.kubernetes.taint_toleration import tolerated_nodes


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
        """Balance each constraint. As upstream, only pods that are selected and evictable are counted."""
        counted = {
            name: [pod for pod in cycle.pods_on(name) if self._args.selects(pod) and cycle.is_candidate(pod)]
            for name in nodes.names.tolist()
        }
        named: dict[str, PodView] = {}
        for constraint, selector, owner in self._distinct(pod for pods in counted.values() for pod in pods):
            values = [node.metadata.labels.get(constraint.topology_key or "") for node in nodes.objects]
            included = _included(constraint, owner, nodes)
            domains: dict[str, list[PodView]] = {}
            for value, pods, is_included in zip(values, counted.values(), included.tolist(), strict=True):
                members = [pod for pod in pods if pod.namespace == owner.namespace and not pod.terminating]
                members = [pod for pod in members if selector.matches(pod.labels)]
                if value is not None and (is_included or members):
                    domains.setdefault(value, []).extend(members)
            average = sum(map(len, domains.values())) / max(len(domains), 1)
            small = {domain for domain, members in domains.items() if len(members) < average}
            wanting = included & np.array([value in small for value in values])
            fits = cache(partial(_fits_any, cycle, wanting))
            for pod in _surplus(domains.values(), constraint.max_skew or 1, fits):
                if not self._args.topology_balance_node_fit or fits(pod):
                    named.setdefault(pod.uid, pod)
        return named.values()

    def _distinct(
        self, pods: Iterable[PodView]
    ) -> Iterator[tuple[TopologySpreadConstraint, LabelSelectorMatcher, PodView]]:
        """Collect the distinct constraints, each with a pod that has it."""
        seen: defaultdict[str, list[object]] = defaultdict(list)
        for pod in pods:
            for constraint in pod.spec.topology_spread_constraints:
                if constraint.when_unsatisfiable not in self._args.constraints:
                    continue
                selector = selector_of(constraint, pod.labels)
                identity: list[object] = [constraint, selector]
                if (constraint.node_affinity_policy or HONOR) == HONOR:
                    identity += [pod.spec.node_selector, pod.spec.required_nodes]
                if (constraint.node_taints_policy or IGNORE) == HONOR:
                    identity.append(pod.tolerations)
                if identity not in seen[pod.namespace]:
                    seen[pod.namespace].append(identity)
                    yield constraint, selector, pod


def _included(constraint: TopologySpreadConstraint, pod: PodView, nodes: NodeView) -> BoolArray:
    """Return the nodes that the constraint's inclusion policies admit, bool[n]."""
    included = np.ones(len(nodes), dtype=np.bool_)
    if (constraint.node_affinity_policy or HONOR) == HONOR:
        included &= matching(pod, nodes)
    if (constraint.node_taints_policy or IGNORE) == HONOR:
        included &= tolerated_nodes(pod, nodes)
    return included


def _fits_any(cycle: DeschedulingCycle, nodes: BoolArray, pod: PodView) -> bool:
    return bool((cycle.fits(pod) & nodes).any())


def _last_goes_first(pod: PodView) -> tuple[bool, int]:
    """Order a domain's pods. Upstream's code puts high priorities last, although its comments say the opposite."""
    selects_nodes = pod.spec.node_selector or (pod.spec.affinity and pod.spec.affinity.node_affinity is not None)
    return not selects_nodes, pod.priority


def _surplus(domains: Iterable[list[PodView]], skew: int, fits: Callable[[PodView], bool]) -> Iterator[PodView]:
    """Select the pods to move from large to small domains without raising those above the average.

    Pods are taken from the end of a domain, where those are sorted that ``fits`` finds a small domain for.
    """
    ordered = sorted((sorted(pods, key=_last_goes_first) for pods in domains), key=len)
    if not ordered or len(ordered[-1]) - len(ordered[0]) <= skew:
        return
    average = sum(map(len, ordered)) / len(ordered)
    low, high = 0, len(ordered) - 1
    while low < high:
        if len(ordered[high]) <= average:
            high -= 1
        small = ordered[low]
        large = ordered[high]
        difference = len(large) - len(small)
        number = min(
            math.ceil(len(large) - average), math.ceil(average - len(small)), math.ceil((difference - skew) / 2)
        )
        if difference <= skew or number <= 0:
            low += 1
            continue
        large.sort(key=fits)
        moved = large[-number:]
        del large[-number:]
        small += moved
        yield from moved
