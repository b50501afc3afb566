"""Which nodes a signature's pods fit on, without the reasons why they do not fit on the others."""

from __future__ import annotations

from collections.abc import Sequence

import numpy as np

from ksched.framework.decide.columns import FilterColumn
from ksched.framework.decide.verdicts import PASSES
from ksched.tables import NodeTable
from ksched.tables.arrays import BoolArray, Int64Array, IntArray

_UNLIMITED = 1 << 62


class Feasibility:
    """Tests all nodes at once. It is valid until a Node object changes.

    ``filters`` are the columns that read usage, and ``eligible`` the nodes that all other filters pass.
    """

    def __init__(self, table: NodeTable, filters: Sequence[FilterColumn], eligible: BoolArray) -> None:
        self._table = table
        self._other_filters = [column for column in filters if not column.required]
        """The filters that do more than compare requests with what is free."""
        self.counts_pods = bool(filters) and not self._other_filters
        """Whether requests alone decide, so that :meth:`room` is certain."""
        required: dict[int, int] = {}
        for column in filters:
            for resource, amount in column.required.items():
                row = table.resource_row(resource)
                required[row] = max(amount, required.get(row, 0))
        # Resources that are not required fill the gaps, since a slice of the table copies nothing.
        size = max(required, default=0) + 1
        self._part = np.s_[:size, : table.n]
        self._amounts = np.ones((size, 1), dtype=np.int64)
        self._limits = np.full((size, table.n), _UNLIMITED)
        """The most that a node's pods may request if a further one is to fit."""
        for row, amount in required.items():
            if amount:
                self._amounts[row] = amount
                self._limits[row] = table.allocatable[row, : table.n] - amount
        self._limits[0, ~eligible] = -1

    def rows(self) -> IntArray:
        """Return the feasible rows, ascending."""
        fits = np.logical_and.reduce(self._table.requested[self._part] <= self._limits)
        for column in self._other_filters:
            column.refresh()
            if column.rejects:
                fits &= column.codes == PASSES
        rows: IntArray = fits.nonzero()[0]
        return rows

    def room(self) -> Int64Array:
        """Return how many pods each node has the resources for, int64[n]."""
        further = (self._limits - self._table.requested[self._part]) // self._amounts
        room: Int64Array = np.maximum(np.minimum.reduce(further) + 1, 0)
        return room
