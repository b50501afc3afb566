"""The question that a plan asks a topology policy: on which nodes do these pods of a job run?"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Sequence

import numpy as np

from ksched.framework.jobs.capacity import CapacityModel
from ksched.tables import NodeView
from ksched.tables.arrays import Int64Array

Fit = Callable[[list[int], Int64Array, Int64Array | None], list[int]]
"""A function with the arguments and result of :meth:`CapacityModel.fit`."""


class NodeRequest:
    """Pods of one job that need nodes. The capacity may be hypothetical: after a preemption, or at a reservation.

    Attributes:
        nodes: The node table, for its labels.
        size: The number of pods.
        least: The fewest that are of use.
        placed: The node row of each pod of the job that keeps running.
        alike: How many of the pods are of the most common kind, by requests and node constraints.
        room: How many of those fit on each node, int64[nodes].
    """

    def __init__(
        self,
        capacity: CapacityModel,
        least: int,
        placed: Sequence[int],
        shapes: list[int],
        free: Int64Array,
        limits: Int64Array | None,
    ) -> None:
        ((shape, self.alike),) = Counter(shapes).most_common(1)
        room = capacity.room(shape, free)
        self.nodes = NodeView(capacity.table)
        self.size = len(shapes)
        self.least = least
        self.placed = [row for row in placed if row >= 0]
        self.room: Int64Array = room if limits is None else np.minimum(room, limits.clip(0))
        self._capacity = capacity
        self._shapes = shapes
        self._free = free
        self._limits = limits

    def fit(self, most: Int64Array) -> list[int]:
        """Return the node rows of as many of the pods as fit with at ``most`` so many on each node, int64[nodes]."""
        limits = most if self._limits is None else np.minimum(most, self._limits)
        return self._capacity.fit(self._shapes, self._free, limits, self.least)


NodeChooser = Callable[[NodeRequest], list[int]]
"""A topology policy's choice of a node row for each pod; empty if the pods have to wait."""
