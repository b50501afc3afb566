"""BestFitDecreasing: places the largest pending pod first, each on the node with the least remaining capacity.

Johnson, Demers, Ullman, Garey, Graham (SIAM J. Comput. 3(4), 1974): sorted by size, best fit needs at most 11/9 of the
fewest bins that are enough, where in the order of arrival it may need 17/10.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import NamedTuple

import numpy as np
from pydantic import Field

from ksched.framework import Batch, Cycle
from ksched.tables import NodeView, PodView
from ksched.tables.arrays import BoolArray, IntArray
from ksched_plugins.capacity import FreeCapacity
from ksched_plugins.plugin_args import PluginArgs


class BestFitDecreasingArgs(PluginArgs):
    """``batchSize``: how many pods are placed together at most."""

    batch_size: int = Field(default=100, gt=0)


def _tightest(pod: PodView, fitting: IntArray, capacity: FreeCapacity) -> int:
    return int(fitting[capacity.left(pod)[fitting].argmin()])


class BestFitDecreasing:
    """Places the largest pending pod first, each on the node with the least remaining capacity.

    Source: Johnson et al., SIAM J. Comput. 3(4), 1974
    Measured: experiments/batches
    Claimed: sorted by size, best fit needs 11/9 of the fewest nodes at most; in the order of arrival 17/10
    Use: place: BestFitDecreasing
    """

    name = "BestFitDecreasing"
    Args = BestFitDecreasingArgs
    _choose = staticmethod(_tightest)

    def __init__(self, args: BestFitDecreasingArgs) -> None:
        self.batch_size = args.batch_size

    def place(self, cycle: Cycle, pods: Batch, nodes: NodeView) -> IntArray:
        """Return the planned node row of each pod."""
        capacity, rows = FreeCapacity(pods.pods, nodes), np.full(len(pods), -1, dtype=np.intp)
        for priority in sorted(set(pods.priority.tolist()), reverse=True):
            tier = np.flatnonzero(pods.priority == priority)
            for planned in largest_first([pods[i] for i in tier.tolist()], pods.fits[tier], capacity, self._choose):
                rows[tier[planned.pod]] = planned.row
        return rows


class PlannedPod(NamedTuple):
    """Pod number ``pod`` goes to the node in ``row`` and gets these of its GPUs."""

    pod: int
    row: int
    devices: tuple[int, ...]


def largest_first(
    pods: Sequence[PodView],
    fits: BoolArray,
    capacity: FreeCapacity,
    choose: Callable[[PodView, IntArray, FreeCapacity], int] = _tightest,
) -> list[PlannedPod]:
    """Allocate pods from ``capacity``, largest first, on the nodes allowed by ``fits``, bool[pods, nodes].

    ``choose`` picks one of the rows on which a pod fits.
    """
    plan = []
    for i in sorted(range(len(pods)), key=lambda i: -capacity.size(pods[i])):
        fitting = np.flatnonzero(fits[i] & capacity.takes(pods[i]))
        if len(fitting):
            row = choose(pods[i], fitting, capacity)
            plan.append(PlannedPod(i, row, capacity.put(pods[i], row)))
    return plan
