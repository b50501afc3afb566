"""CheapestFit: best fit for nodes that differ in size and price.

A node in use is paid for already, so a pod takes an empty node only if it fits no other. Within both groups, the node
with the lowest price per unit of capacity comes first, as in bin packing with variable costs and sizes. With several
resources, that unit is the pod itself: it pays for the largest share that it takes of any resource of the node. A pod
without GPUs thus finds a GPU node expensive, and one that needs much memory finds a node with much memory cheap.
"""

from __future__ import annotations

import numpy as np

from ksched.framework import Cycle, MinMaxNormalizer
from ksched.tables import NodeView, PodView
from ksched.tables.arrays import FloatArray
from ksched_plugins.packing.remaining import capacity_of, free_of, request_of, requested_resources


class CheapestFit:
    """Prefers a node in use, then the lowest price for the pod's share of the node, then the fullest node.

    Source: best fit (Johnson et al., SIAM J. Comput. 3(4), 1974), with the nodes in the order of their unit price
    Claimed: a lower cost than scores that ignore prices, if equal capacity has unequal prices
    """

    name = "CheapestFit"
    score_is_pure = True
    normalizer = MinMaxNormalizer()

    def score(self, cycle: Cycle, pod: PodView, nodes: NodeView) -> FloatArray:
        """Return minus each node's rank, float64[n]. The whole order thus counts beside other scores."""
        share = np.zeros(len(nodes))
        remaining = np.zeros(len(nodes))
        requests = {resource: request_of(pod, resource) for resource in requested_resources(pod)}
        for resource, request in (requests or {"pods": 1}).items():
            capacity = np.maximum(capacity_of(nodes, resource), 1)
            share = np.maximum(share, request / capacity)
            remaining += (free_of(nodes, resource) - request) / capacity
        # In single precision, so that rounding does not separate sizes whose prices are proportional.
        cost = (nodes.price * share).astype(np.float32)
        return -_ranks(np.array([~nodes.in_use, cost, remaining]))


def _ranks(keys: FloatArray) -> FloatArray:
    """Rank the columns of float64[k, n] in lexicographic order. Equal columns share a rank, so names decide nothing."""
    order = np.lexsort(keys[::-1])
    differs_from_previous = np.diff(keys[:, order]).any(axis=0)
    ranks = np.zeros(len(order))
    ranks[order[1:]] = np.cumsum(differs_from_previous)
    return ranks
