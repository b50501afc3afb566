"""TrafficLocality: the node on which most of a pod's traffic could stay.

Its weights were chosen on the workload ``bytedance``, the only real cluster with traffic that ksched has.
"""

from __future__ import annotations

import numpy as np
from pydantic import Field

from ksched.framework import BestOnlyNormalizer, Cycle
from ksched.objects import CPU
from ksched.tables import NodeView, PodView
from ksched.tables.arrays import FloatArray
from ksched_plugins.plugin_args import PluginArgs

_GATHERING = 0.3
"""Services that gather on few nodes can also be matched by peers with few replicas."""
_FREE_CPU = 1.0
"""Peers can follow a pod only to a node that has room for them."""
_CROWDING = 10.0
"""More than all other terms together."""


class TrafficLocalityArgs(PluginArgs):
    """How much redundancy may be given up."""

    max_node_share: float = Field(
        1.0, gt=0, le=1, description="the share of a service's replicas that one node should not exceed"
    )


class TrafficLocality:
    """Matches a service's share of replicas on each node to its peers', and avoids having all on one node.

    Source: ksched; it is greedy in the gained affinity of ByteDance's RASA (ICDE 2024)
    Claimed: two thirds of the traffic of `bytedance` co-located, against 7% in production
    """

    name = "TrafficLocality"
    score_is_pure = True
    normalizer = BestOnlyNormalizer()
    Args = TrafficLocalityArgs

    def __init__(self, args: TrafficLocalityArgs) -> None:
        self._max_share = args.max_node_share

    def score(self, cycle: Cycle, pod: PodView, nodes: NodeView) -> FloatArray:
        """Score by the part of the pod's traffic that finds a peer's unmatched replicas on the node, float64[n]."""
        peers = nodes.peers(pod)
        wanted = peers.own_wanted
        replicas = peers.own_replicas
        allowed = max(min(int(self._max_share * wanted), wanted - 1), 1)
        largest = cycle.cluster.allocatable(CPU).max(initial=1)
        scores: FloatArray = nodes.free(CPU) * (_FREE_CPU / largest)
        scores -= _CROWDING * np.maximum(replicas - (allowed - 1), 0)
        traffic = peers.traffic
        if not traffic.any():
            return scores

        weights = traffic[:, None] / traffic.sum()
        shares = peers.shares
        matched = (shares * wanted - replicas).clip(0, 1)
        gathered = shares + replicas / wanted
        # A matrix product may round differently on another processor, and so break ties differently.
        scores += (weights * (matched + _GATHERING * gathered)).sum(axis=0)
        return scores
