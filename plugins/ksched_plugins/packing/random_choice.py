"""Random: a uniformly random feasible node, the baseline every policy should beat.

Draws depend on the seed, the pod and the node's name alone, so the same pod on the same nodes gets the same draw in
every policy that is compared with it.
"""

from __future__ import annotations

import numpy as np

from ksched.framework import Cycle
from ksched.tables import NodeView, PodView
from ksched.tables.arrays import Int64Array


class Random:
    """Picks a feasible node at random: the baseline every policy should beat.

    Source: the usual baseline of scheduling papers
    Measured: experiments/openb
    """

    name = "Random"
    score_is_pure = True

    def score(self, cycle: Cycle, pod: PodView, nodes: NodeView) -> Int64Array:
        """Give 100 to a random node, drawn independently of row order, int64[n]."""
        points = np.zeros(len(nodes), dtype=np.int64)
        if len(nodes):
            ranks, drawn = nodes.name_ranks, cycle.random() % len(nodes)
            present = np.zeros(nodes.total_nodes, dtype=np.bool_)
            present[ranks] = True
            points[(ranks == present.nonzero()[0][drawn]).argmax()] = 100
        return points
