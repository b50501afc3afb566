"""FirstFitDecreasing: places the largest pending pod first, each on the first node on which it fits."""

from __future__ import annotations

from ksched.tables import PodView
from ksched.tables.arrays import IntArray
from ksched_plugins.batches.best_fit_decreasing import BestFitDecreasing
from ksched_plugins.capacity import FreeCapacity


class FirstFitDecreasing(BestFitDecreasing):
    """Places the largest pending pod first, each on the first node of the node table on which it fits.

    Source: Johnson et al., SIAM J. Comput. 3(4), 1974
    Claimed: sorted by size, first fit needs 11/9 of the fewest nodes at most; in the order of arrival 17/10
    Use: place: FirstFitDecreasing
    """

    name = "FirstFitDecreasing"
    follows_node_order = True

    @staticmethod
    def _choose(pod: PodView, fitting: IntArray, capacity: FreeCapacity) -> int:
        return int(fitting[0])
