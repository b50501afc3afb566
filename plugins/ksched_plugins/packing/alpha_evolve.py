"""AlphaEvolve: the scoring function that a search guided by language models found for Google's Borg."""

from __future__ import annotations

import numpy as np

from ksched.framework import BestOnlyNormalizer, Cycle
from ksched.tables import NodeView, PodView
from ksched.tables.arrays import FloatArray


class AlphaEvolve:
    """Prefers the node with the lowest c + m + c/m + m/c, where c and m are requested over free CPU and memory.

    The two ratios are left out for a pod that does not request both resources.

    Source: Novikov et al., AlphaEvolve, arXiv:2506.13131, 2025, figure 6
    Claimed: recovers 0.7 % of Google's compute, which would otherwise be stranded
    """

    name = "AlphaEvolve"
    node_local = True
    normalizer = BestOnlyNormalizer()

    def score(self, cycle: Cycle, pod: PodView, nodes: NodeView) -> FloatArray:
        """Score nodes higher the smaller and the more alike the two shares are, float64[n]."""
        cpu = pod.request("cpu") / np.maximum(nodes.free("cpu"), 1)
        memory = pod.request("memory") / np.maximum(nodes.free("memory"), 1)
        imbalance = cpu / memory + memory / cpu if pod.request("cpu") and pod.request("memory") else 0.0
        return np.asarray(-(cpu + memory + imbalance))
