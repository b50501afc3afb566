"""BestFit: the node on which the least remains free once the pod is there.

Johnson, Demers, Ullman, Garey, Graham (SIAM J. Comput. 3(4), 1974) for one dimension; with several resources the
remainders are summed by weight, as in Panigrahy, Talwar, Uyeda, Wieder: Heuristics for Vector Bin Packing, 2011.
"""

from __future__ import annotations

from ksched.framework import Cycle, MinMaxNormalizer
from ksched.tables import NodeView, PodView
from ksched.tables.arrays import FloatArray
from ksched_plugins.packing.remaining import FitArgs, remaining


class BestFit:
    """Prefers the node with the least remaining capacity after placement.

    Source: Johnson et al., SIAM J. Comput. 3(4), 1974; Panigrahy et al., Heuristics for Vector Bin Packing, 2011
    Measured: experiments/quickstart, experiments/openb
    """

    name = "BestFit"
    score_is_pure = True
    normalizer = MinMaxNormalizer()
    Args = FitArgs

    def __init__(self, args: FitArgs) -> None:
        self._resources = args.resources

    def score(self, cycle: Cycle, pod: PodView, nodes: NodeView) -> FloatArray:
        """Score nodes higher the less capacity remains, float64[n]."""
        return -remaining(self._resources, cycle, pod, nodes)
