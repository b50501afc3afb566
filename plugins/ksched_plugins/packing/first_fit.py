"""FirstFit: the first node, in the order of names, on which the pod fits.

Johnson, Demers, Ullman, Garey, Graham: Worst-Case Performance Bounds for Simple One-Dimensional Packing Algorithms,
SIAM J. Comput. 3(4), 1974. "First" needs a fixed order of the bins; names give one that does not depend on when a
node was added (compared as text, so node-10 comes before node-9).
"""

from __future__ import annotations

import numpy as np

from ksched.framework import Cycle
from ksched.tables import NodeView, PodView
from ksched.tables.arrays import Int64Array


class FirstFit:
    """The first node, in the order of names, on which the pod fits.

    Source: Johnson et al., SIAM J. Comput. 3(4), 1974
    Measured: experiments/openb
    """

    name = "FirstFit"
    score_is_pure = True
    prefers_first_name = True

    def score(self, cycle: Cycle, pod: PodView, nodes: NodeView) -> Int64Array:
        """Score by name, int64[n]; the plugin is not node-local, so it receives exactly the feasible nodes."""
        points = np.zeros(len(nodes), dtype=np.int64)
        if len(nodes):
            points[nodes.name_ranks.argmin()] = 100
        return points
