"""DotProduct and L2Norm: the geometric heuristics of Panigrahy et al., Heuristics for Vector Bin Packing, 2011.

Both compare a pod's requests d with a node's free amounts f, as shares of that node's capacity. Every resource that
the pod requests is a dimension, and all have the same weight.

The paper chooses an item for the open bin, and opens another only if no item fits. Here the pod chooses a node, and
takes an empty one only if it fits no other. Without that rule, the largest dot product would be that of an empty node.
"""

from __future__ import annotations

from collections.abc import Callable

import numpy as np

from ksched.framework import BestOnlyNormalizer, Cycle
from ksched.tables import NodeView, PodView
from ksched.tables.arrays import FloatArray
from ksched_plugins.packing.remaining import capacity_of, free_of, request_of, requested_resources

_EMPTY_NODE_PENALTY = 2.0
"""More than the scores of two feasible nodes can differ by."""


class DotProduct:
    """Prefers the node in use with the largest dot product of free and requested shares, over all requested resources.

    Nodes without any pod come last.

    Source: Panigrahy et al., Heuristics for Vector Bin Packing, 2011
    Claimed: fewer nodes than first fit decreasing, if the requests of different resources are negatively correlated
    """

    name = "DotProduct"
    node_local = True
    normalizer = BestOnlyNormalizer()

    def score(self, cycle: Cycle, pod: PodView, nodes: NodeView) -> FloatArray:
        """Return the mean of d * f over the resources, less 2 for an empty node, float64[n]."""
        return _score(pod, nodes, np.multiply)


class L2Norm:
    """Prefers the node in use with the least distance between free and requested shares, over all requested resources.

    Nodes without any pod come last.

    Source: Panigrahy et al., Heuristics for Vector Bin Packing, 2011
    Claimed: fewer nodes than first fit decreasing, if the requests of different resources are negatively correlated
    """

    name = "L2Norm"
    node_local = True
    normalizer = BestOnlyNormalizer()

    def score(self, cycle: Cycle, pod: PodView, nodes: NodeView) -> FloatArray:
        """Return minus the mean of (f - d) squared over the resources, less 2 for an empty node, float64[n]."""
        return _score(pod, nodes, lambda requested, free: -np.square(free - requested))


def _score(pod: PodView, nodes: NodeView, term: Callable[[FloatArray, FloatArray], FloatArray]) -> FloatArray:
    """Average ``term(requested share, free share)`` over the requested resources, and put empty nodes last."""
    resources = requested_resources(pod)
    total = np.zeros(len(nodes))
    for resource in resources:
        capacity = np.maximum(capacity_of(nodes, resource), 1)
        total += term(request_of(pod, resource) / capacity, free_of(nodes, resource) / capacity)
    is_empty = nodes.requested("pods") == 0
    scores: FloatArray = total / max(len(resources), 1) - _EMPTY_NODE_PENALTY * is_empty
    return scores
