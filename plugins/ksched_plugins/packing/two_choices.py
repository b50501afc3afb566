"""TwoChoices: the less loaded of two random feasible nodes.

As for Random, the draws depend on the seed, the pod and the nodes' names alone.
"""

from __future__ import annotations

import numpy as np

from ksched.framework import Cycle
from ksched.objects.resources import PODS
from ksched.tables import NodeView, PodView
from ksched.tables.arrays import FloatArray, Int64Array
from ksched_plugins.packing.remaining import capacity_of, free_of, requested_resources


class TwoChoices:
    """Draws two feasible nodes at random and takes the less loaded one (the power of two choices).

    A node's load is its highest allocated share of a resource that the pod requests. In a tie, the first draw wins.

    Source: Azar et al., SIAM J. Comput. 29(1), 1999; Mitzenmacher, IEEE Trans. Parallel Distrib. Syst. 12(10), 2001
    Claimed: with n equal pods on n nodes, the fullest has about ln ln n / ln 2 pods, against ln n / ln ln n for Random
    """

    name = "TwoChoices"
    score_is_pure = True

    def score(self, cycle: Cycle, pod: PodView, nodes: NodeView) -> Int64Array:
        """Give 100 to the chosen node, int64[n]."""
        count = len(nodes)
        if count < 2:
            return np.full(count, 100, dtype=np.int64)
        first = cycle.random(0) % count
        second = (first + 1 + cycle.random(1) % (count - 1)) % count
        drawn = nodes.name_ranks.argsort()[[first, second]]
        points = np.zeros(count, dtype=np.int64)
        points[drawn[_loads(pod, nodes)[drawn].argmin()]] = 100
        return points


def _loads(pod: PodView, nodes: NodeView) -> FloatArray:
    """Return each node's load; for a pod without requests, the share of its pod slots."""
    resources = requested_resources(pod) or [PODS]
    loads = np.zeros(len(nodes))
    for resource in resources:
        capacity = capacity_of(nodes, resource)
        allocated = capacity - free_of(nodes, resource)
        loads = np.maximum(loads, allocated / np.maximum(capacity, 1))
    return loads
