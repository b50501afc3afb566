"""AlignedEndTimes: pods that end at about the same time share a node, so that whole nodes become empty."""

from __future__ import annotations

import numpy as np

from ksched.framework import BestOnlyNormalizer, Cycle
from ksched.tables import NodeView, PodView
from ksched.tables.arrays import FloatArray

_ENDLESS_S = 1e9
"""The remaining time of a pod without an estimate."""


class AlignedEndTimes:
    """Prefers the node whose estimated time of becoming empty the pod delays least, then the one that empties first.

    It needs ``estimates``. A pod without one is taken to run for ever.

    Source: after the lifetime-aware scoring of Ling et al. (LAVA), MLSys 2025
    Claimed: more empty nodes, if run times can be predicted
    """

    name = "AlignedEndTimes"
    score_is_pure = True
    normalizer = BestOnlyNormalizer()

    def score(self, cycle: Cycle, pod: PodView, nodes: NodeView) -> FloatArray:
        """Return minus the delay in seconds, or without a delay 1 / (1 + the seconds to spare), float64[n]."""
        running = cycle.running
        estimate = pod.estimated_run_s
        empty_in = np.zeros(nodes.total_nodes)
        np.maximum.at(empty_in, running.rows, np.fmin(running.estimated_left_s, _ENDLESS_S))
        spare = empty_in[nodes.rows] - (_ENDLESS_S if estimate is None else estimate)
        return np.where(spare < 0, spare, 1 / (1 + np.abs(spare)))
