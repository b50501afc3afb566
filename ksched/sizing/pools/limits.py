"""What keeps a pool from shrinking: lower bounds that hold for any policy, and the reasons of pending pods."""

from __future__ import annotations

import math
from collections import Counter, defaultdict
from collections.abc import Iterator, Mapping, Sequence
from typing import NamedTuple

from ksched.common.nouns import count
from ksched.objects import LabelSelectorMatcher
from ksched.objects.gpu import GPU_RESOURCES
from ksched.objects.wellknown import HOSTNAME_LABEL
from ksched.sizing.pools.cluster import Replica
from ksched.sizing.pools.packing import Pending

_RESOURCES = {"cpu": "CPU", "pods": "pod slots", **dict.fromkeys(GPU_RESOURCES, "GPUs")}
_OTHER_POOLS = ("TaintToleration", "NodeAffinity", "NodeUnschedulable", "NodeName")
"""Plugins whose rejections mostly concern the nodes of other pools."""


class Bound(NamedTuple):
    """A number of nodes below which no placement exists, and the reason."""

    nodes: int
    reason: str


def lower_bound(replicas: Sequence[Replica], free: Mapping[str, int]) -> Bound:
    """Bound the nodes for these replicas, if no node offers more than ``free``."""
    total, large, apart = Counter[str](), Counter[str](), defaultdict[object, list[Replica]](list)
    for replica in replicas:
        for name, amount in replica.requests.items():
            total[name] += amount
            large[name] += 2 * amount > free.get(name, 0) > 0
        for key in _exclusions(replica):
            apart[key].append(replica)
    bounds = [Bound(len(group), _exclusion(key, group)) for key, group in apart.items()]
    bounds += [Bound(math.ceil(total[name] / free[name]), _resource(name)) for name in total if free.get(name, 0) > 0]
    bounds += [Bound(n, f"{_resource(name)}: {count(n, 'pod')} of over half a node") for name, n in large.items()]
    return max(bounds, key=lambda bound: bound.nodes, default=Bound(0, ""))


def _exclusions(replica: Replica) -> Iterator[object]:
    """Yield keys such that two pods with the same one cannot share a node."""
    pod = replica.pod
    yield from set(pod.host_ports)
    rules = pod.spec.affinity and pod.spec.affinity.pod_anti_affinity
    for term in rules.required_during_scheduling_ignored_during_execution if rules else ():
        is_own = pod.namespace in term.namespaces or not (term.namespaces or term.namespace_selector)
        is_per_node = term.topology_key == HOSTNAME_LABEL and term.label_selector is not None
        if is_own and is_per_node and LabelSelectorMatcher(term.label_selector).matches(pod.labels):
            yield f"{pod.namespace} {term.label_selector.to_dict()}"  # type: ignore[union-attr]
            return


def _exclusion(key: object, group: Sequence[Replica]) -> str:
    what = "anti-affinity" if isinstance(key, str) else f"host port {key[-1]}"  # type: ignore[index]
    return f"the {what} of {named([replica.workload for replica in group], 1)} ({count(len(group), 'replica')})"


def _resource(name: str) -> str:
    return _RESOURCES.get(name, name)


def named(names: Sequence[str], most: int = 3) -> str:
    """List distinct names: ``a, b and 4 more``."""
    distinct = list(dict.fromkeys(names))
    return ", ".join(distinct[:most]) + (f" and {len(distinct) - most:,} more" if len(distinct) > most else "")


def obstacle(pending: Sequence[Pending]) -> str:
    """Describe what keeps the first of some replicas from a node."""
    first = pending[0]
    if first.at_risk:
        return f"other pods could take every place of {first.replica.workload}"
    own = [one for one in first.rejections if one.plugin not in _OTHER_POOLS] or list(first.rejections)
    most = max((one.nodes for one in own), default=0)
    # A filter only sees the nodes that earlier ones have passed, so a late one matters however few it rejects.
    causes = [_cause(one.plugin, one.reason) for one in own if 4 * one.nodes >= most or one.plugin != own[0].plugin]
    what = " and ".join(list(dict.fromkeys(causes))[:2]) or "no node"
    text = f"{what}, for {first.replica.workload}"
    if first.blocked_drain:
        return f"{text}, whose budget would then block the drain"
    return f"{text}, if {first.loss} is lost" if first.loss else text


def _cause(plugin: str, reason: str) -> str:
    if plugin == "NodeResourcesFit":
        return _resource("pods" if "Too many pods" in reason else reason.removeprefix("Insufficient "))
    if plugin == "InterPodAffinity":
        return "anti-affinity" if "anti-affinity" in reason else "pod affinity"
    known = {
        "PodTopologySpread": "spread constraints",
        "DynamicResources": "device claims",
        "NodePorts": "host ports",
        "NodeAffinity": "node affinity or selector",
        "TaintToleration": "taints",
        "NodeUnschedulable": "cordoned nodes",
        "VolumeZone": "volume zone",
        "NodeVolumeLimits": "volume limit",
    }
    if "PersistentVolume's node affinity" in reason or "volume node affinity" in reason:
        return "volume location"
    return known.get(plugin, f"{plugin} ({reason})")
