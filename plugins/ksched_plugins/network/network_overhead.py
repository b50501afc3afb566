"""NetworkOverhead: the node that is nearest to the replicas which a pod calls.

After the plugin of that name in kubernetes-sigs/scheduler-plugins (pkg/networkaware/networkoverhead). The calls stand
for its AppGroup, and the round trips in whole milliseconds for the costs of its NetworkTopology. Unlike upstream, it
also counts pods that are still being bound, and has one limit for all dependencies.

It sees only callees that are already placed. The policy ``Diktyo`` adds upstream's queue order and weights.
"""

from __future__ import annotations

import numpy as np
from pydantic import Field

from ksched.framework import Cycle, Status
from ksched.objects.wellknown import REGION_LABEL, ZONE_LABEL
from ksched.tables import NodeView, PodView
from ksched.tables.arrays import BoolArray, Int64Array, StrArray
from ksched_plugins.network.topological_sort import AppGroupArgs

_SAME_NODE = 0
_SAME_ZONE = 1
_WITHOUT_ZONE = 100
_REPLACED_BY_ROUND_TRIPS = "ignored: the cluster's round trips replace the NetworkTopology"


class NetworkOverheadArgs(AppGroupArgs):
    """Upstream's arguments, and the limit that it reads from each dependency of an AppGroup."""

    network_topology_name: str | None = Field(None, exclude=True, description=_REPLACED_BY_ROUND_TRIPS)
    weights_name: str | None = Field(None, exclude=True, description=_REPLACED_BY_ROUND_TRIPS)
    max_network_cost: int | None = Field(
        None, ge=0, description="the longest round trip to another zone, in ms; default: no node is rejected"
    )


class _LowestCost:
    """Upstream's NormalizeScore."""

    def inputs(self, raw: Int64Array) -> tuple[int, int]:
        return int(raw.min()), int(raw.max())

    def apply(self, raw: Int64Array, inputs: tuple[int, int]) -> Int64Array:
        least, most = inputs
        if most == 0:
            return np.zeros_like(raw)
        return 100 - 100 * (raw - least) // max(most - least, 1)


class NetworkOverhead:
    """Prefers the node with the lowest network cost to the replicas that a pod calls, whatever their traffic.

    Source: Diktyo, kubernetes-sigs/scheduler-plugins
    Claimed: with TopologicalSort, 22% more database throughput and 45% shorter response times
    """

    name = "NetworkOverhead"
    score_is_pure = True
    normalizer = _LowestCost()
    Args = NetworkOverheadArgs

    def __init__(self, args: NetworkOverheadArgs) -> None:
        self._limit = args.max_network_cost

    def pre_filter(self, cycle: Cycle, pod: PodView) -> Status | None:
        """Skip the filter if there is no limit. Upstream's profiles enable the plugin at this point."""
        return Status.skip() if self._limit is None else None

    def filter(self, cycle: Cycle, pod: PodView, nodes: NodeView) -> dict[str, BoolArray] | None:
        """Reject the nodes from which more called replicas are beyond the limit than within it."""
        if self._limit is None:
            return None
        hosts, replicas = _called_replicas(cycle, pod)
        costs = _costs(nodes, hosts)
        is_met = (costs <= _SAME_ZONE) | ((costs <= self._limit) & ~_lacks_zone(hosts))
        return {"node(s) did not meet the network requirements": ~is_met @ replicas > is_met @ replicas}

    def score(self, cycle: Cycle, pod: PodView, nodes: NodeView) -> Int64Array:
        """Sum the costs to all called replicas, int64[n]."""
        hosts, replicas = _called_replicas(cycle, pod)
        if not len(hosts):
            return np.zeros(len(nodes), np.int64)
        return _costs(nodes, hosts) @ replicas


def _called_replicas(cycle: Cycle, pod: PodView) -> tuple[NodeView, Int64Array]:
    """Return the nodes that have replicas which a pod calls, and how many each has."""
    peers = cycle.cluster.peers(pod)
    replicas = peers.replicas[peers.outgoing > 0].sum(axis=0)
    hosts = np.flatnonzero(replicas)
    return cycle.cluster.subset(hosts), replicas[hosts]


def _label(nodes: NodeView, key: str) -> StrArray:
    """Read a label that a cluster may well lack, without a warning."""
    return nodes.label(key) if key in nodes.label_keys else np.full(len(nodes), "")


def _lacks_zone(hosts: NodeView) -> BoolArray:
    return np.asarray((_label(hosts, ZONE_LABEL) == "") & (_label(hosts, REGION_LABEL) == ""))


def _costs(nodes: NodeView, hosts: NodeView) -> Int64Array:
    """Return the cost from each node to each host, int64[n, m]."""
    milliseconds = np.rint(1000 * nodes.latency(hosts)).astype(np.int64)
    # Zones may be less than a millisecond apart, but another zone has to cost more than a node's own.
    costs = np.maximum(milliseconds, _SAME_ZONE + 1)
    is_same_region = _label(nodes, REGION_LABEL)[:, None] == _label(hosts, REGION_LABEL)
    is_same_zone = _label(nodes, ZONE_LABEL)[:, None] == _label(hosts, ZONE_LABEL)
    costs[is_same_region & is_same_zone] = _SAME_ZONE
    costs[:, _lacks_zone(hosts)] = _WITHOUT_ZONE
    costs[nodes.rows[:, None] == hosts.rows] = _SAME_NODE
    return costs
