"""The free capacity of a plan, and how many pods of each waiting shape fit, kept current for the nodes that change."""

from __future__ import annotations

from collections.abc import Iterable
from operator import add, sub

import numpy as np

from ksched.framework.jobs.capacity import CLAIMED_GPUS, MANY, Capacity, Placement, tightest_nodes
from ksched.tables import NODE, USAGE, NodeView
from ksched.tables.arrays import BoolArray, Int64Array, grown

State = tuple[int, ...]
"""A node's free amounts in the order of ``Capacity.resources``. If pods share GPUs, those of its devices follow."""
_UNCOUNTED = 1 << 62
_SPARE_SHAPES = 16
_SPARE_STATES = 256


class Room:
    """The nodes as a plan has left them. Nodes in the same state that admit the same shapes share their counts.

    A shape is counted from the first question about it. The nodes in ``vacated`` are those that pods are leaving, so
    that only their total free GPUs are known, and not those of each device.
    """

    def __init__(self, capacity: Capacity) -> None:
        self._capacity, self._table = capacity, capacity.table
        self._usage, self._nodes = capacity.table.logs[USAGE], capacity.table.logs[NODE]
        self._basis: object = None
        self._position = 0
        self._totals: Int64Array = np.zeros(0, dtype=np.int64)
        """By shape."""
        self.vacated: set[int] = set()
        self._planned: set[int] = set()
        """The nodes whose states may differ from the table's."""

    def reset(self, jobs: int) -> None:
        """Return to the node table's state. Forget all shapes if most cannot belong to one of so many ``jobs``."""
        capacity, usage, rows = self._capacity, self._usage, self._planned
        touched = () if usage.position == self._position else usage.touched(self._position)
        basis, self._position = (self._nodes.position, capacity.resources, capacity.shares_gpus), usage.position
        self.vacated.clear()
        if touched is None or basis != self._basis or len(self._columns) > 2 * jobs + _SPARE_SHAPES:
            self._basis, self.states = basis, self._read(None)
            self._by_resources: dict[int, State] = {}
            self._steps: dict[int, State] = {}
            self._forget_shapes()
        else:
            rows.update(touched.tolist() if isinstance(touched, np.ndarray) else touched)
            self._reread(rows)
        rows.clear()

    def _reread(self, rows: set[int]) -> None:
        known, keys, states, missing = self._by_resources, self._table.states.by_row, self.states, []
        for row in rows:
            if (state := known.get(keys[row])) is None:
                missing.append(row)
            else:
                states[row] = state
        self._changed |= rows
        if missing:
            reads_devices = self._capacity.shares_gpus or CLAIMED_GPUS in self._capacity.resources
            for row, state in zip(missing, self._read(missing), strict=True):
                states[row] = state
                if not reads_devices:
                    known[keys[row]] = state

    def _read(self, rows: list[int] | None) -> list[State]:
        free = self._capacity.free(rows=rows).T
        if self._capacity.shares_gpus:
            free = np.hstack([free, NodeView(self._table, rows).devices.free])
        return list(map(tuple, free.tolist()))

    # -- changes --------------------------------------------------------------------------------------------

    def step(self, shape: int) -> State:
        """Return what a pod of a shape takes from a state."""
        if (step := self._steps.get(shape)) is None:
            request = self._capacity.requests[shape].tolist()
            step = self._steps[shape] = (*request, *[0] * (self._width - len(request)))
        return step

    def add(self, placement: Placement, sign: int = 1) -> None:
        """Free the capacity of placed pods, or take it."""
        states, operation, before, last_shape = self.states, add if sign > 0 else sub, None, -1
        for node, shape in zip(*placement, strict=True):
            if node >= 0:
                if states[node] is not before or shape != last_shape:
                    before, last_shape = states[node], shape
                    after = tuple(map(operation, before, self.step(shape)))
                states[node] = after
                self._changed.add(node)
                self._planned.add(node)

    def vacate(self, nodes: Iterable[int], *, undo: bool = False) -> set[int]:
        """Mark nodes that pods are leaving, or ``undo`` that, and return those that this has changed."""
        changed = set(nodes) if undo else set(nodes) - self.vacated - {-1}
        self.vacated ^= changed
        self._changed |= changed
        self._planned |= changed
        return changed

    # -- questions ------------------------------------------------------------------------------------------

    def free(self) -> Int64Array:
        """Return a copy of the free amounts, int64[resources, nodes]."""
        self._update()
        return self._amounts[: len(self._capacity.resources)].take(self._ids, 1)

    def vacated_mask(self) -> BoolArray:
        """Return ``vacated`` as bool[nodes]."""
        mask = np.zeros(len(self.states), dtype=np.bool_)
        mask[list(self.vacated)] = True
        return mask

    def holds(self, placement: Placement) -> bool:
        """Return whether the free amounts suffice for pods on given nodes."""
        before = {node: self.states[node] for node in placement.rows if node >= 0}
        self.add(placement, -1)
        pairs = [pair for node, state in before.items() for pair in zip(self.states[node], state, strict=True)]
        self.add(placement)
        return all(left >= 0 or left == free for left, free in pairs)

    def counts(self, shape: int) -> Int64Array:
        """Return :meth:`Capacity.room`."""
        self.total(shape)
        return self._counts[:, self._columns[shape]].take(self._ids)

    def total(self, shape: int) -> int:
        """Return how many pods of a shape fit in the cluster."""
        if shape not in self._columns:
            self._add_shape(shape)
        elif self._changed:
            self._update()
        total: int = self._totals.item(shape)
        return total

    def totals(self, shapes: Int64Array, *, exact: bool = True) -> Int64Array:
        """Return :meth:`total` of some shapes. Unless ``exact``, it is huge for those that have not been counted."""
        self._update()
        if len(self._totals) < len(self._capacity.requests):
            self._totals = grown(self._totals, len(self._capacity.requests), _UNCOUNTED)
        totals = self._totals[shapes]
        if exact and len(totals) and totals.item(totals.argmax()) == _UNCOUNTED:
            for shape in np.unique(shapes[totals == _UNCOUNTED]).tolist():
                self._add_shape(shape)
            totals = self._totals[shapes]
        return totals

    def fit(self, shapes: list[int], least: int, limits: Int64Array | None = None) -> list[int]:
        """Return :meth:`Capacity.fit`, or possibly no nodes if fewer than ``least`` pods fit."""
        if not shapes or shapes.count(shapes[0]) != len(shapes):
            return self._capacity.fit(shapes, self.free(), limits, self.vacated_mask())
        return tightest_nodes(self.counts(shapes[0]), limits, len(shapes)) if self.total(shapes[0]) >= least else []

    # -- counting -------------------------------------------------------------------------------------------

    def _forget_shapes(self) -> None:
        nodes, resources = len(self.states), len(self._capacity.resources)
        self._width = len(self.states[0]) if nodes else resources
        self._classes: Int64Array = np.zeros(nodes, dtype=np.int64)
        """Nodes of one class admit the same shapes. ``_examples`` has a node of each."""
        self._examples = self._classes[:1].copy()
        self._labels: list[tuple[int]] = [(0,)] * nodes
        self._columns: dict[int, int] = {}
        self._shapes: Int64Array = np.zeros(0, dtype=np.int64)
        self._totals = np.full(len(self._capacity.requests), _UNCOUNTED)
        fields, states = self._width + 1 + self._capacity.shares_gpus, 2 * nodes + _SPARE_STATES
        self._amounts: Int64Array = np.zeros((fields, states), dtype=np.int64)
        """By state number: the state, whether the node is vacated if pods share GPUs, and the node's class."""
        self._counts: Int64Array = np.zeros((states, _SPARE_SHAPES), dtype=np.int64)
        self._most: Int64Array = np.zeros((len(self._examples), _SPARE_SHAPES), dtype=np.int64)
        self._requests: Int64Array = np.zeros((2, resources, 1, _SPARE_SHAPES), dtype=np.int64)
        """Divisors, and what is added to the quotients of resources that a shape does not request."""
        self._renumber()

    def _split_classes(self, nodes: Int64Array) -> None:
        """Move some nodes from each of their classes to a new one."""
        split, first, numbers = np.unique(self._classes[nodes], return_index=True, return_inverse=True)
        self._classes[nodes] = len(self._examples) + numbers
        self._examples = np.concatenate([self._examples, nodes[first]])
        self._most = np.concatenate([self._most, self._most[split]])
        for node in nodes.tolist():
            self._labels[node] = (self._classes.item(node),)
            self._changed.add(node)

    def _keys(self, nodes: Iterable[int]) -> list[State]:
        states, labels = self.states, self._labels
        if self._capacity.shares_gpus:
            return [(*states[node], node in self.vacated, *labels[node]) for node in nodes]
        return [states[node] + labels[node] for node in nodes]

    def _renumber(self) -> None:
        """Forget the states that no node is in."""
        numbers: dict[State, int] = {}
        ids = [numbers.setdefault(key, len(numbers)) for key in self._keys(range(len(self.states)))]
        self._numbers, self._ids, self._changed = numbers, np.array(ids, dtype=np.intp), set[int]()
        self._by_resources = {}
        self._learn(list(numbers))
        self._sums: Int64Array = self._counts[self._ids].sum(0)
        self._totals[self._shapes] = self._sums[: len(self._shapes)]

    def _update(self) -> None:
        """Move the nodes that have changed to the counts of their new states."""
        if not self._changed:
            return
        numbers, ids, new, entered, left = self._numbers, self._ids.data, [], [], []
        if len(numbers) + len(self._changed) > len(self._counts):
            self._renumber()
            return
        for node, key in zip(self._changed, self._keys(self._changed), strict=True):
            if (number := numbers.get(key)) is None:
                number = numbers[key] = len(numbers)
                new.append(key)
            if ids[node] != number:
                left.append(ids[node])
                entered.append(number)
                ids[node] = number
        self._changed.clear()
        if new:
            self._learn(new)
        if len(entered) == 1:
            self._sums += self._counts[entered[0]] - self._counts[left[0]]
        elif entered and sorted(entered) != sorted(left):
            self._sums += np.add.reduce(self._counts.take(entered, 0) - self._counts.take(left, 0))
        if entered:
            self._totals[self._shapes] = self._sums[: len(self._shapes)]

    def _learn(self, keys: list[State]) -> None:
        """Count all shapes for the states that were numbered last."""
        if keys:
            states = slice(len(self._numbers) - len(keys), len(self._numbers))
            self._amounts.T[states] = keys
            self._count(states, slice(len(self._shapes)))

    def _add_shape(self, shape: int) -> None:
        capacity, column, most = self._capacity, len(self._shapes), self._capacity.most(shape)
        if len(differing := (most[self._examples][self._classes] != most).nonzero()[0]):
            self._split_classes(differing)
        self._update()
        if column == self._counts.shape[1]:
            self._counts, self._most, self._requests, self._sums = (
                grown(each, 2 * column) for each in (self._counts, self._most, self._requests, self._sums)
            )
        request = capacity.requests[shape]
        self._requests[:, :, 0, column] = np.maximum(request, 1), (request == 0) * MANY
        self._columns[shape], self._most[:, column] = column, most[self._examples]
        self._shapes = np.append(self._shapes, shape)
        self._count(slice(len(self._numbers)), slice(column, column + 1))
        if len(self._totals) < len(capacity.requests):
            self._totals = grown(self._totals, len(capacity.requests), _UNCOUNTED)
        self._totals[shape] = self._sums[column] = self._counts[self._ids, column].sum()

    def _count(self, states: slice, columns: slice) -> None:
        amounts, (divisors, unused) = np.maximum(self._amounts[:, states, None], 0), self._requests[..., columns]
        counts, resources = self._counts[states, columns], len(divisors)
        by_resource = amounts[:resources] // divisors + unused
        np.minimum(np.minimum.reduce(by_resource), self._most[amounts[-1, :, 0], columns], out=counts)
        if self._capacity.shares_gpus:
            milli, devices = self._capacity.gpus[self._shapes[columns]].T
            on_devices = (amounts[resources:-2] // np.maximum(milli, 1)).sum(0) // np.maximum(devices, 1)
            np.minimum(counts, on_devices, out=counts, where=(amounts[-2] == 0) & (milli > 0))
