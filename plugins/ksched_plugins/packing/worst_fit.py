"""WorstFit: the node on which the most remains free once the pod is there; spreads where BestFit packs.

Johnson, Demers, Ullman, Garey, Graham: SIAM J. Comput. 3(4), 1974.
"""

from __future__ import annotations

from ksched.framework import Cycle, MinMaxNormalizer
from ksched.tables import NodeView, PodView
from ksched.tables.arrays import FloatArray
from ksched_plugins.packing.remaining import FitArgs, remaining


class WorstFit:
    """The node on which the most remains free once the pod is there.

    Source: Johnson et al., SIAM J. Comput. 3(4), 1974
    Claimed: at most twice as many nodes as the best packing needs, where best fit takes at most 1.7 times as many
    """

    name = "WorstFit"
    score_is_pure = True
    normalizer = MinMaxNormalizer()
    Args = FitArgs

    def __init__(self, args: FitArgs) -> None:
        self._resources = args.resources

    def score(self, cycle: Cycle, pod: PodView, nodes: NodeView) -> FloatArray:
        """Score nodes higher the more capacity remains, float64[n]."""
        return remaining(self._resources, cycle, pod, nodes)
