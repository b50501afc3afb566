"""The free capacity of a plan, and how many pods of each waiting shape fit, kept current for the nodes that change."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from functools import partial

import numpy as np

from ksched.framework.jobs.capacity import (
    CLAIMED_GPUS,
    MANY,
    CapacityModel,
    DeviceChoices,
    Devices,
    OnDevices,
    Placement,
    tightest_nodes,
)
from ksched.tables import NODE, USAGE, NodeView
from ksched.tables.arrays import BoolArray, Int64Array, grown

_BITS = 64
_FIELD = (1 << _BITS) - 1
_ZERO = 1 << _BITS - 1
_UNCOUNTED = 1 << 62
_SPARE_SHAPES = 16
_SPARE_STATES = 256


def _packed(values: Iterable[int]) -> int:
    return sum([value << _BITS * field for field, value in enumerate(values)])


class _Computed(dict[int, int]):
    """A function's values, which are computed on first use."""

    def __init__(self, function: Callable[[int], int]) -> None:
        self._function = function

    def __missing__(self, key: int) -> int:
        value = self[key] = self._function(key)
        return value


class Room:
    """The nodes as a plan has left them. Nodes in the same state share their counts.

    A node's *state* is one integer, so that placing a pod is a subtraction of its shape's *step*. Its fields are the
    free amounts in the order of ``CapacityModel.resources``; if pods share GPUs, those of the devices;
    and the node's class. Nodes of one class admit the same shapes. Each field has ``_ZERO`` added.

    A shape is counted from the first question about it. The nodes in ``vacated`` are those that pods are leaving.
    """

    def __init__(self, capacity: CapacityModel) -> None:
        self._capacity = capacity
        self._table = capacity.table
        self._usage = capacity.table.logs[USAGE]
        self._nodes = capacity.table.logs[NODE]
        self._basis: object = None
        self._position = 0
        self._totals: Int64Array = np.zeros(0, dtype=np.int64)
        """By shape. The other arrays have a column for each counted shape instead."""
        self.steps = _Computed(self._step)
        self.vacated: set[int] = set()
        self._planned: set[int] = set()
        """The nodes whose states may differ from the table's."""

    def reset(self, jobs: int) -> None:
        """Return to the node table's state. Forget all shapes if most cannot belong to one of so many ``jobs``."""
        capacity = self._capacity
        usage = self._usage
        rows = self._planned
        touched = () if usage.position == self._position else usage.touched(self._position)
        basis = (self._nodes.position, capacity.resources, capacity.shares_gpus)
        self._position = usage.position
        self.vacated.clear()
        if touched is None or basis != self._basis or len(self._columns) > 2 * jobs + _SPARE_SHAPES:
            self._basis = basis
            self._start()
        elif rows or len(touched):
            rows.update(touched.tolist() if isinstance(touched, np.ndarray) else touched)
            table_states = self._table.states.by_row
            unknown = []
            for row in rows:
                state = self._by_resources.get(table_states[row])
                if state is None:
                    unknown.append(row)
                else:
                    self.states[row] = state + self._class_fields[row]
            if unknown:
                self._read(unknown)
            self._changed |= rows
        rows.clear()

    def _amounts_of(self, rows: list[int] | None) -> Int64Array:
        free = self._capacity.free(rows=rows).T
        if self._capacity.shares_gpus:
            return np.hstack([free, NodeView(self._table, rows).devices.free])
        return free

    def _read(self, rows: list[int]) -> None:
        reads_devices = self._capacity.shares_gpus or CLAIMED_GPUS in self._capacity.resources
        for row, amounts in zip(rows, self._amounts_of(rows).tolist(), strict=True):
            state = _packed(amounts) + self._zeros
            self.states[row] = state + self._class_fields[row]
            if not reads_devices:
                self._by_resources[self._table.states.by_row[row]] = state

    # -- changes --------------------------------------------------------------------------------------------

    def _step(self, shape: int) -> int:
        return _packed(self._capacity.requests[shape].tolist())

    def add(self, placement: Placement, sign: int = 1) -> None:
        """Free the capacity of placed pods, or take it."""
        states = self.states
        steps = self.steps
        changed = self._changed
        planned = self._planned
        for node, shape in zip(*placement):  # noqa: B905  # the keyword doubles the cost of this loop
            if node >= 0:
                states[node] += sign * steps[shape]
                changed.add(node)
                planned.add(node)
        if self._capacity.shares_gpus:
            for node, shape, devices in zip(*placement, placement.devices, strict=False):
                if node >= 0:
                    states[node] += sign * self._device_step(shape, devices)

    def steps_of(self, placement: Placement) -> Iterable[int]:
        """Return what each pod takes from its node's state."""
        if not placement.devices:
            return map(self.steps.__getitem__, placement.shapes)
        pods = zip(placement.shapes, placement.devices, strict=True)
        return [self.steps[shape] + self._device_step(shape, devices) for shape, devices in pods]

    def _device_step(self, shape: int, devices: Devices) -> int:
        milli: int = self._capacity.gpus.item(shape, 0)
        return sum(milli << _BITS * (len(self._capacity.resources) + device) for device in devices)

    def _free_devices(self, state: int) -> list[int]:
        fields = range(len(self._capacity.resources), len(self._amounts) - 1)
        return [(state >> _BITS * field & _FIELD) - _ZERO for field in fields]

    def on_devices(self, placement: Placement, kept: Sequence[Devices], choices: DeviceChoices) -> Placement:
        """Give pods their devices: the first have ``kept`` theirs, and the others get ``choices`` or the fullest."""
        free = {node: self._free_devices(self.states[node]) for node in set(placement.rows) - {-1}}
        unused = {node: iter(choices.get(node, ())) for node in free}
        devices = []
        for pod, (node, shape) in enumerate(zip(*placement, strict=True)):
            if pod < len(kept):
                devices.append(kept[pod] and self._capacity.take_devices(shape, free[node], kept[pod]))
            else:
                chosen = next(unused[node], ()) if self._capacity.gpus.item(shape, 1) else ()
                devices.append(self._capacity.take_devices(shape, free[node], chosen))
        return OnDevices(placement.rows, placement.shapes, devices)

    def vacate(self, nodes: Iterable[int]) -> None:
        """Mark nodes that pods are leaving."""
        self.vacated.update(nodes)
        self.vacated.discard(-1)

    # -- questions ------------------------------------------------------------------------------------------

    def free(self) -> Int64Array:
        """Return a copy of the free amounts, int64[resources, nodes]."""
        if self._changed:
            self._update()
        return self._amounts[: len(self._capacity.resources)].take(self._ids, 1)

    def free_with_devices(self) -> Int64Array:
        """Return :meth:`free`, followed by a row for each GPU device if pods share GPUs."""
        if self._changed:
            self._update()
        return self._amounts[:-1].take(self._ids, 1)

    def vacated_mask(self) -> BoolArray:
        """Return ``vacated`` as bool[nodes]."""
        mask = np.zeros(len(self.states), dtype=np.bool_)
        mask[list(self.vacated)] = True
        return mask

    def holds(self, placement: Placement) -> bool:
        """Return whether the free amounts suffice for pods on given nodes."""
        taken: dict[int, int] = {}
        for node, step in zip(placement.rows, self.steps_of(placement), strict=True):
            taken[node] = taken.get(node, 0) + step
        taken.pop(-1, None)
        return all(self._times(step, self.states[node]) for node, step in taken.items())

    def counts(self, shape: int) -> Int64Array:
        """Count the pods of a shape that fit on each node and its devices, int64[nodes]."""
        self.total(shape)
        return self._counts[:, self._columns[shape]].take(self._ids)

    def counter(self, shape: int) -> Callable[[int], int]:
        """Return a function from a state to the pods of a counted shape that fit."""
        counts = self._counters.get(shape)
        if counts is None or len(counts) > len(self._counts):
            counts = self._counters[shape] = _Computed(partial(self._count_one, shape))
        return counts.__getitem__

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
        if self._changed:
            self._update()
        if len(self._totals) < len(self._capacity.requests):
            self._totals = grown(self._totals, len(self._capacity.requests), _UNCOUNTED)
        totals = self._totals[shapes]
        is_complete = not exact or len(self._columns) == len(self._capacity.examples)
        if not is_complete and len(totals) and totals.item(totals.argmax()) == _UNCOUNTED:
            for shape in np.unique(shapes[totals == _UNCOUNTED]).tolist():
                self._add_shape(shape)
            totals = self._totals[shapes]
        return totals

    def fits(self, shapes: list[int]) -> bool:
        """Return whether all of these pods fit."""
        if shapes and shapes.count(shapes[0]) == len(shapes):
            return self.total(shapes[0]) >= len(shapes)
        return len(self.fit(shapes, len(shapes))) == len(shapes)

    def fit(self, shapes: list[int], least: int, limits: Int64Array | None = None) -> list[int]:
        """Return :meth:`CapacityModel.fit`, or possibly no nodes if fewer than ``least`` pods fit."""
        if not shapes or shapes.count(shapes[0]) != len(shapes):
            if any(self.total(shape) < places for shape, places in self._capacity.places_needed(shapes[:least])):
                return []
            return self._capacity.fit(shapes, self.free(), limits, self.vacated_mask())
        if self.total(shapes[0]) < least:
            return []
        return tightest_nodes(self.counts(shapes[0]), limits, len(shapes))

    # -- counting -------------------------------------------------------------------------------------------

    def _start(self) -> None:
        """Read all nodes, and forget all shapes."""
        amounts = self._amounts_of(None)
        resources = len(self._capacity.resources)
        nodes = len(amounts)
        fields = amounts.shape[1] + 1
        self._zeros = _packed([_ZERO] * fields)
        states = 2 * nodes + _SPARE_STATES
        self.states = [_packed(free) + self._zeros for free in amounts.tolist()]
        self._classes: Int64Array = np.zeros(nodes, dtype=np.int64)
        self._examples = self._classes[:1].copy()
        """A node of each class."""
        self._class_fields = [0] * nodes
        """What each node's class adds to its state."""
        self._columns: dict[int, int] = {}
        self._counters: dict[int, _Computed] = {}
        self._shapes: Int64Array = np.zeros(0, dtype=np.int64)
        self._totals = np.full(len(self._capacity.requests), _UNCOUNTED)
        self._amounts: Int64Array = np.zeros((fields, states), dtype=np.int64)
        """The fields of each numbered state."""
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
            before = self._class_fields[node]
            self._class_fields[node] = self._classes.item(node) << _BITS * (len(self._amounts) - 1)
            self.states[node] += self._class_fields[node] - before
            self._changed.add(node)

    def _renumber(self) -> None:
        """Forget the states that no node is in."""
        numbers: dict[int, int] = {}
        ids = [numbers.setdefault(state, len(numbers)) for state in self.states]
        self._numbers = numbers
        self._ids = np.array(ids, dtype=np.intp)
        self._changed = set[int]()
        self._by_resources: dict[int, int] = {}
        """States of class 0, by the node table's states."""
        self._learn(list(numbers))
        self._sums: Int64Array = self._counts[self._ids].sum(0)
        self._totals[self._shapes] = self._sums[: len(self._shapes)]

    def _update(self) -> None:
        """Move the nodes that have changed to the counts of their new states."""
        numbers = self._numbers
        ids = self._ids.data
        new_states = []
        moves: dict[int, int] = {}  # by a state's number, the nodes that it gains
        if len(numbers) + len(self._changed) > len(self._counts):
            self._renumber()
            return
        for node in self._changed:
            state = self.states[node]
            number = numbers.get(state)
            if number is None:
                number = len(numbers)
                numbers[state] = number
                new_states.append(state)
            before = ids[node]
            if before != number:
                moves[before] = moves.get(before, 0) - 1
                moves[number] = moves.get(number, 0) + 1
                ids[node] = number
        self._changed.clear()
        if new_states:
            self._learn(new_states)
        for number, nodes in moves.items():
            if nodes == 1:
                self._sums += self._counts[number]
            elif nodes == -1:
                self._sums -= self._counts[number]
            elif nodes:
                self._sums += nodes * self._counts[number]
        if any(moves.values()):
            self._totals[self._shapes] = self._sums[: len(self._shapes)]

    def _learn(self, states: list[int]) -> None:
        """Count all shapes for the states that were numbered last."""
        rows = slice(len(self._numbers) - len(states), len(self._numbers))
        fields = len(self._amounts)
        unpacked = b"".join([(state ^ self._zeros).to_bytes(8 * fields, "little") for state in states])
        self._amounts.T[rows] = np.ndarray((len(states), fields), "<i8", unpacked)
        self._count(rows, slice(len(self._shapes)))

    def _add_shape(self, shape: int) -> None:
        capacity = self._capacity
        column = len(self._shapes)
        most = self._capacity.most(shape)
        differing = (most[self._examples][self._classes] != most).nonzero()[0]
        if len(differing):
            self._split_classes(differing)
        self._update()
        if column == self._counts.shape[1]:
            self._counts = grown(self._counts, 2 * column)
            self._most = grown(self._most, 2 * column)
            self._requests = grown(self._requests, 2 * column)
            self._sums = grown(self._sums, 2 * column)
        request = capacity.requests[shape]
        self._requests[:, :, 0, column] = np.maximum(request, 1), (request == 0) * MANY
        self._columns[shape] = column
        self._most[:, column] = most[self._examples]
        self._shapes = np.append(self._shapes, shape)
        self._count(slice(len(self._numbers)), slice(column, column + 1))
        if len(self._totals) < len(capacity.requests):
            self._totals = grown(self._totals, len(capacity.requests), _UNCOUNTED)
        self._totals[shape] = self._sums[column] = self._counts[self._ids, column].sum()

    def _count(self, states: slice, columns: slice) -> None:
        amounts = np.maximum(self._amounts[:, states, None], 0)
        requests = self._requests[..., columns]
        counts = self._counts[states, columns]
        resources = requests.shape[1]
        by_resource = amounts[:resources] // requests[0]
        by_resource += requests[1]
        np.minimum(np.minimum.reduce(by_resource), self._most[:, columns].take(amounts[-1, :, 0], 0), out=counts)
        if self._capacity.shares_gpus:
            milli, devices = self._capacity.gpus[self._shapes[columns]].T
            on_devices = (amounts[resources:-1] // np.maximum(milli, 1)).sum(0) // np.maximum(devices, 1)
            np.minimum(counts, on_devices, out=counts, where=milli > 0)

    def _count_one(self, shape: int, state: int) -> int:
        most: int = self._most.item((state >> _BITS * (len(self._amounts) - 1)) - _ZERO, self._columns[shape])
        milli, devices = self._capacity.gpus[shape].tolist()
        if milli and self._capacity.shares_gpus:
            most = min(most, sum(max(free, 0) // milli for free in self._free_devices(state)) // devices)
        return self._times(self.steps[shape], state, most)

    @staticmethod
    def _times(step: int, state: int, most: int = MANY) -> int:
        """Return how many times a state has a step, at ``most``."""
        while step:
            if amount := step & _FIELD:
                most = min(most, ((state & _FIELD) - _ZERO) // amount)
            step = step >> _BITS
            state = state >> _BITS
        return max(most, 0)
