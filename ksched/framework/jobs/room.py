"""How many pods of each waiting shape fit, kept current for the nodes that change."""

from __future__ import annotations

import numpy as np

from ksched.framework.jobs.capacity import MANY, Capacity, tightest_nodes
from ksched.tables import NODE, NodeView
from ksched.tables.arrays import BoolArray, Int64Array, IntArray, grown

_SPARE_SHAPES = 16


class Room:
    """:meth:`Capacity.room` of the shapes that plans have asked about, for the free capacity that they last passed."""

    def __init__(self, capacity: Capacity) -> None:
        self._capacity, self._state = capacity, capacity.free()
        self._basis: object = None

    def prune(self, jobs: int) -> None:
        """Drop all shapes if a node has changed, or if most of them cannot belong to one of so many ``jobs``."""
        capacity, table = self._capacity, self._capacity.table
        basis = table.structure, table.logs[NODE].position, capacity.resources, capacity.shares_gpus
        if basis != self._basis or len(self._shapes) > 2 * jobs + _SPARE_SHAPES:
            self._basis, self._bytes, self._columns = basis, b"", dict[int, int]()
            self._shapes: IntArray = np.empty(0, dtype=np.intp)
            self._most = self._counts = np.empty((table.n, 0), dtype=np.int64)  # a column for each of those shapes
            self._totals: Int64Array = np.full(len(capacity.requests), -1)  # by shape; -1 if it is not kept

    def may_fit(self, shapes: IntArray, counts: Int64Array, free: Int64Array, vacated: BoolArray) -> BoolArray:
        """Return for which shapes so many pods fit; by :meth:`Capacity.may_fit` if there is one shape or one pool."""
        if len(self._capacity.examples) == 1 or self._capacity.is_one_pool:
            return self._capacity.may_fit(shapes, counts, free)
        return self.totals(shapes, free, vacated) >= counts

    def totals(self, shapes: IntArray, free: Int64Array, vacated: BoolArray) -> Int64Array:
        """Return how many pods of each of some shapes fit in the cluster."""
        self._update(free, vacated)
        if len(self._totals) < len(self._capacity.requests):
            self._totals = grown(self._totals, len(self._capacity.requests), -1)
        totals = self._totals[shapes]
        if len(totals) and totals.item(totals.argmin()) < 0:
            self._add(np.unique(shapes[totals < 0]))
            totals = self._totals[shapes]
        return totals

    def fit(self, shapes: list[int], least: int, free: Int64Array, vacated: BoolArray) -> list[int]:
        """Return :meth:`Capacity.fit`, or possibly no nodes if fewer than ``least`` pods fit."""
        column = self._columns.get(shapes[0]) if shapes else None
        if column is None or shapes.count(shapes[0]) != len(shapes) or self._capacity.is_one_pool:
            return self._capacity.fit(shapes, free, None, vacated)
        self._update(free, vacated)
        fits = self._totals.item(shapes[0]) >= least
        return tightest_nodes(self._counts[:, column], None, len(shapes)) if fits else []

    def _add(self, shapes: IntArray) -> None:
        capacity, first = self._capacity, len(self._shapes)
        self._columns |= {shape: column for column, shape in enumerate(shapes.tolist(), first)}
        self._shapes = np.concatenate([self._shapes, shapes])
        requests = capacity.requests[self._shapes].T[:, None]
        self._divisors, self._unused = np.maximum(requests, 1), (requests == 0) * MANY
        most = np.array([capacity.most(shape) for shape in shapes.tolist()]).T
        counts = self._count(self._state, most, slice(first, None))
        self._most, self._counts = np.hstack([self._most, most]), np.hstack([self._counts, counts])
        self._totals[shapes] = counts.sum(0)

    def _update(self, state: Int64Array, vacated: BoolArray) -> None:
        """Count again on the nodes whose free amounts, or GPU devices if those are shared, have changed."""
        if self._capacity.shares_gpus:
            state = np.vstack([state, NodeView(self._capacity.table).devices.free.T, vacated])
        if (content := state.tobytes()) != self._bytes or not content:
            if self._columns:
                nodes = np.logical_or.reduce(state != self._state).nonzero()[0]
                counts = self._count(state.take(nodes, 1), self._most.take(nodes, 0))
                self._totals[self._shapes] += np.add.reduce(counts - self._counts.take(nodes, 0))
                self._counts[nodes] = counts
            self._state, self._bytes = state.copy(), content

    def _count(self, state: Int64Array, most: Int64Array, columns: slice = slice(None)) -> Int64Array:
        usable, resources = np.maximum(state, 0)[:, :, None], len(self._divisors)
        by_resource = usable[:resources] // self._divisors[:, :, columns] + self._unused[:, :, columns]
        counts: Int64Array = np.minimum(np.minimum.reduce(by_resource), most)
        if len(state) > resources:
            milli, devices = self._capacity.gpus[self._shapes[columns]].T
            on_devices = (usable[resources:-1] // np.maximum(milli, 1)).sum(0) // np.maximum(devices, 1)
            np.minimum(counts, on_devices, out=counts, where=(usable[-1] == 0) & (milli > 0))
        return counts
