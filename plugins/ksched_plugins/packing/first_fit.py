"""FirstFit: the first node, in the order of names or of the node table, on which the pod fits.

Johnson, Demers, Ullman, Garey, Graham: Worst-Case Performance Bounds for Simple One-Dimensional Packing Algorithms,
SIAM J. Comput. 3(4), 1974. "First" needs a fixed order of the bins; names give one that does not depend on when a
node was added (compared as text, so node-10 comes before node-9).
"""

from __future__ import annotations

from typing import Literal

import numpy as np
from pydantic import Field

from ksched.framework import Cycle
from ksched.tables import NodeView, PodView
from ksched.tables.arrays import Int64Array
from ksched_plugins.plugin_args import PluginArgs


class FirstFitArgs(PluginArgs):
    """The arguments of FirstFit."""

    graded: bool = Field(
        False,
        description="give each later node fewer points instead of none, so that the order also counts beside other "
        "scores; it is exact among 100 nodes",
    )
    order: Literal["name", "table"] = Field(
        "name",
        description="the order of the nodes: by name, or as the node table lists them, with later nodes last. On your "
        "own node table, the default is `table`",
    )


class FirstFit:
    """The first node, in the order of your node table or else of names, on which the pod fits.

    Source: Johnson et al., SIAM J. Comput. 3(4), 1974
    Measured: experiments/openb
    """

    name = "FirstFit"
    score_is_pure = True
    prefers_first_name = True
    Args = FirstFitArgs
    _is_graded = False  # for a subclass that has a constructor of its own
    _is_by_name = True

    def __init__(self, args: FirstFitArgs | None = None) -> None:
        self._is_graded = args is not None and args.graded
        self._is_by_name = args is None or args.order == "name"
        self.follows_node_order = not self._is_by_name

    def score(self, cycle: Cycle, pod: PodView, nodes: NodeView) -> Int64Array:
        """Score by order, int64[n]; the plugin is not node-local, so it receives exactly the feasible nodes."""
        points = np.zeros(len(nodes), dtype=np.int64)
        ranks = nodes.name_ranks if self._is_by_name else nodes.rows
        if self._is_graded:
            steps = max(len(nodes), 100)
            points[ranks.argsort()] = (steps - 1 - np.arange(len(nodes))) * 100 // steps
        if len(nodes):
            points[ranks.argmin()] = 100
        return points
