"""The free capacity of a plan, and which kinds of waiting job fit into it."""

from __future__ import annotations

from array import array
from collections.abc import Callable, Iterable, Iterator, Sequence
from functools import partial
from typing import Any

import numpy as np

from ksched.framework.jobs.capacity import CLAIMED_GPUS, MANY, CapacityModel, DeviceChoices, Placement
from ksched.framework.jobs.packing import Devices, tightest_nodes
from ksched.tables import NODE, USAGE
from ksched.tables.arrays import BoolArray, Int64Array, IntArray, grown

_BITS = 64
_FIELD = (1 << _BITS) - 1
_ZERO = 1 << _BITS - 1
_ALWAYS = 1
"""The bit of the uncounted kind."""
_NO_FIELD = -1
"""Stands for a field after the last one, in which no bit is set."""
_SPARE_KINDS = 1024
"""So many kinds are counted even if no job of theirs waits."""
_KEPT_PER_CHANGE = 32
"""Extending so many kept counts by a new kind costs as much as computing one anew."""
_FEW_NODES = 256
"""Up to so many nodes, a loop over their kept counts is faster than NumPy."""
_MAX_KEPT_COUNTS = 1 << 20
_MAX_KEPT_STATES = 4096


def _packed(values: Iterable[int]) -> int:
    return sum([value << _BITS * field for field, value in enumerate(values)])


class _Computed(dict[int, int]):
    """A function's values, which are computed on first use. All are dropped when there are more than ``most``."""

    most = _MAX_KEPT_STATES

    def __init__(self, function: Callable[[int], int]) -> None:
        self._function = function

    def __missing__(self, key: int) -> int:
        if len(self) > self.most:
            self.clear()
        value = self[key] = self._function(key)
        return value


class Kind:
    """The jobs that need so many ``pods`` of a ``shape``. ``bit`` is set in ``Room.fitting`` while one of them fits.

    A kind that is no longer counted has the bit 0. Its ``number`` is positive, and stays when its ``field`` changes.
    ``waiting``, ``entries`` and ``work_s`` belong to the :class:`~ksched.framework.jobs.queue.JobQueue`.
    """

    __slots__ = ("bit", "entries", "field", "mask", "number", "pods", "shape", "shift", "step", "waiting", "work_s")

    def __init__(self, number: int, shape: int, pods: int) -> None:
        self.number = number
        self.shape = shape
        self.pods = pods
        self.step = self.field = self.shift = self.mask = 0
        self.bit = _ALWAYS
        self.waiting = 0
        self.entries: list[Any] = []
        self.work_s = array("d")


class Room:
    """The nodes as a plan has left them.

    A node's *state* is one integer, so that placing a pod is a subtraction of its shape's *step*. Its fields are the
    free amounts in the order of ``CapacityModel.resources``; if pods share GPUs, those of the devices;
    and the node's class. Nodes of one class admit the same shapes. Each field has ``_ZERO`` added.

    Attributes:
        fitting: One integer with a field for each :class:`Kind`: how many of its pods fit in the cluster, plus a bias
            that sets the top bit once there is room for all. One addition updates every kind.
        wanted: The bits of the kinds that wait. No job can start while ``fitting & wanted`` is 0.
        uncounted: The kind of the jobs of which counts do not tell whether they fit. Its bit is always set.
        vacated: The nodes that pods are leaving.
        version: Changes whenever the states are read from the node table.
    """

    _field_of_shape: Int64Array
    _biases: array[int]
    _width: int
    _count_type: np.dtype[Any]

    def __init__(self, capacity: CapacityModel) -> None:
        self._capacity = capacity
        self._usage = capacity.table.logs[USAGE]
        self._nodes = capacity.table.logs[NODE]
        self._basis: object = None
        self._position = 0
        self.steps = _Computed(self._step)
        self.kinds: dict[tuple[int, int], Kind] = {}
        self._changes = 0
        """The calls of :meth:`shift` since the last new kind."""
        self.uncounted = Kind(1, -1, 0)
        self._field_of_kind = array("q", [_NO_FIELD, self.uncounted.field])
        """By a kind's number."""
        self.fitting = _ALWAYS
        self.wanted = 0
        self.is_ordered_by_name = False
        """Whether the first node is the one whose name sorts first, and not the first of the table."""
        self.vacated: set[int] = set()
        self.version = 0
        self._changed: set[int] = set()
        """The nodes whose states may differ from both the table's and ``_amounts``."""
        self._planned: set[int] = set()
        """Those that may differ from the table's only."""
        self._stale: set[int] = set()
        """Those that may differ from ``_amounts`` only."""

    def reset(self, jobs: int) -> None:
        """Return to the node table's state. Forget the kinds if most cannot belong to one of so many ``jobs``."""
        table = self._capacity.table
        usage = self._usage
        touched = () if usage.position == self._position else usage.touched(self._position)
        self._position = usage.position
        self.version += 1
        self.vacated.clear()
        if touched is None or self.needs_restart(jobs):
            self._start()
            return
        rows = self._changed | self._planned
        rows.update(touched.tolist() if isinstance(touched, np.ndarray) else touched)
        unknown = []
        for row in rows:
            state = self._by_resources.get(table.states.by_row[row])
            if state is None:
                unknown.append(row)
            else:
                self._set(row, state)
        if unknown:
            self._read(unknown)
        self._stale |= self._changed
        self._changed.clear()
        self._planned.clear()

    def needs_restart(self, jobs: int) -> bool:
        """Return whether the next :meth:`reset` will read all nodes, and forget the kinds of which no job waits."""
        return self._is_outdated() or len(self.kinds) > 2 * jobs + _SPARE_KINDS

    def _is_outdated(self) -> bool:
        return self._basis != (self._nodes.position, self._capacity.resources, self._capacity.shares_gpus)

    def _amounts_of(self, rows: list[int] | None) -> Int64Array:
        return self._capacity.free_with_devices(rows=rows).T

    def _read(self, rows: list[int]) -> None:
        reads_devices = self._capacity.shares_gpus or CLAIMED_GPUS in self._capacity.resources
        table_states = self._capacity.table.states.by_row
        if len(self._by_resources) > _MAX_KEPT_STATES:
            self._by_resources.clear()
        for row, amounts in zip(rows, self._amounts_of(rows).tolist(), strict=True):
            state = _packed(amounts) + self._zeros
            self._set(row, state)
            if not reads_devices:
                self._by_resources[table_states[row]] = state

    def _set(self, node: int, state: int) -> None:
        """Give a node a state of class 0, and keep its own class."""
        step = state + self._class_fields[node] - self.states[node]
        if step:
            self.shift((node,), step)

    # -- changes --------------------------------------------------------------------------------------------

    def _step(self, shape: int) -> int:
        return _packed(self._capacity.requests[shape].tolist())

    def shift(self, nodes: Sequence[int], step: int) -> None:
        """Add a step to the state of each of some nodes."""
        states = self.states
        counts = self._counts
        fitting = self.fitting
        for node in nodes:
            before = states[node]
            states[node] = after = before + step
            fitting += counts[after] - counts[before]
        self.fitting = fitting
        self._changed.update(nodes)
        self._changes += 1

    def add(self, placement: Placement, sign: int = 1) -> None:
        """Free the capacity of placed pods, or take it."""
        for node, step in zip(placement.rows, self.steps_of(placement)):  # noqa: B905  # the keyword doubles the cost
            if node >= 0:
                self.shift((node,), sign * step)

    def steps_of(self, placement: Placement) -> Iterable[int]:
        """Return what each pod takes from its node's state."""
        if not placement.devices:
            return map(self.steps.__getitem__, placement.shapes)
        pods = zip(placement.shapes, placement.devices, strict=True)
        return [self.steps[shape] + self.device_step(shape, devices) for shape, devices in pods]

    def device_step(self, shape: int, devices: Devices) -> int:
        """Return what a pod takes from the fields of some devices."""
        milli: int = self._capacity.gpus.item(shape, 0)
        return sum(milli << _BITS * (len(self._capacity.resources) + device) for device in devices)

    def free_devices(self, state: int) -> list[int]:
        """Return the free share of each GPU device in a state; none unless pods share GPUs."""
        fields = range(len(self._capacity.resources), len(self._amounts) - 1)
        return [(state >> _BITS * field & _FIELD) - _ZERO for field in fields]

    def on_devices(self, placement: Placement, kept: Sequence[Devices], choices: DeviceChoices) -> Placement:
        """Give pods their devices: the first have ``kept`` theirs, and the others get ``choices`` or the fullest."""
        free = {node: self.free_devices(self.states[node]) for node in set(placement.rows) - {-1}}
        unused = {node: iter(choices.get(node, ())) for node in free}
        given = list(kept)
        for node, shape in list(zip(*placement, strict=True))[len(kept) :]:
            given.append(next(unused[node], ()) if self._capacity.gpus.item(shape, 1) else ())
        return self._capacity.on_devices(placement, free, given)

    def vacate(self, nodes: Iterable[int]) -> None:
        """Mark nodes that pods are leaving."""
        self.vacated.update(nodes)
        self.vacated.discard(-1)

    # -- questions ------------------------------------------------------------------------------------------

    def free(self) -> Int64Array:
        """Return a copy of the free amounts, int64[resources, nodes]."""
        return self._all_amounts()[: len(self._capacity.resources)].copy()

    def free_with_devices(self) -> Int64Array:
        """Return :meth:`free`, followed by a row for each GPU device if pods share GPUs."""
        return self._all_amounts()[:-1].copy()

    def free_in(self, states: Sequence[int]) -> Int64Array:
        """Return :meth:`free_with_devices` for nodes in other states."""
        return self._unpacked(states)[:-1]

    def holds(self, placement: Placement) -> bool:
        """Return whether the free amounts suffice for pods on given nodes."""
        taken: dict[int, int] = {}
        for node, step in zip(placement.rows, self.steps_of(placement), strict=True):
            taken[node] = taken.get(node, 0) + step
        taken.pop(-1, None)
        return all(self._times(step, self.states[node]) for node, step in taken.items())

    def kinds_of(self, bits: int) -> Iterator[Kind]:
        """Yield the kinds that have these bits."""
        while bits:
            kind = self._by_field[(bits.bit_length() - 1) // self._width]
            bits ^= kind.bit
            yield kind

    def find_fitting(self, numbers: Int64Array) -> IntArray:
        """Return the positions among some kinds' numbers of those that wait and fit."""
        by_field = np.frombuffer(self._waiting_bits(self.fitting), self._count_type)
        return by_field[self._fields_of(numbers)].nonzero()[0]

    def fit_after(self, freed: Iterable[Placement], counts: IntArray, numbers: Int64Array) -> BoolArray:
        """Return whether each of some waiting kinds, by number, fits once so many placements are ``freed``."""
        kept = self._counts
        fitting = self.fitting
        states: dict[int, int] = {}
        steps = [self._waiting_bits(fitting)]
        for pods in freed:
            for node, step in zip(pods.rows, self.steps_of(pods)):  # noqa: B905  # the keyword doubles the cost
                if node >= 0:
                    before = states.get(node) or self.states[node]
                    states[node] = before + step
                    fitting += kept[before + step] - kept[before]
            steps.append(self._waiting_bits(fitting))
        by_step = np.frombuffer(b"".join(steps), self._count_type).reshape(len(steps), -1)
        return np.asarray(by_step[counts, self._fields_of(numbers)] != 0)

    def _waiting_bits(self, fitting: int) -> bytes:
        """Return a field for each kind, and an empty one. Its bit is set if the kind waits and is ``fitting``."""
        return (fitting & self.wanted).to_bytes((len(self._by_field) + 1) * self._width // 8, "little")

    def _fields_of(self, numbers: Int64Array) -> Int64Array:
        return np.frombuffer(self._field_of_kind, np.int64)[numbers]

    def counts(self, shape: int) -> Int64Array:
        """Count the pods of a shape that fit on each node and its devices, int64[nodes]."""
        kind = self._kind_of(shape)
        if len(self.states) > _FEW_NODES:
            return self._count_on_all(kind)
        counts = np.zeros(len(self.states), dtype=np.int64)
        for node, count in self.places(kind):
            counts[node] = count
        return counts

    def _count_on_all(self, kind: Kind) -> Int64Array:
        return self._count(self._all_amounts(), slice(kind.field, kind.field + 1))[:, 0]

    def places(self, kind: Kind) -> Iterator[tuple[int, int]]:
        """Iterate over the nodes on which pods of a kind fit, the first node first, with the number of these pods."""
        if len(self.states) > _FEW_NODES:
            counts = self._count_on_all(kind)[self._order_array]
            fits = counts.nonzero()[0]
            return zip(self._order_array[fits].data, counts[fits].data, strict=True)
        return self._scan(kind)

    def _scan(self, kind: Kind) -> Iterator[tuple[int, int]]:
        kept = self._counts
        states = self.states
        mask = kind.mask
        shift = kind.shift
        for node in self._order:
            if field := kept[states[node]] & mask:
                yield node, field >> shift

    def first_fit(self, kind: Kind, limits: Int64Array | None = None) -> list[int]:
        """Return the first nodes that hold a job of a kind within ``limits``, one for each pod; or none."""
        if not self.fitting & kind.bit:
            return []
        missing = kind.pods
        if limits is None and len(self.states) == 1:
            return [0] * missing
        nodes: list[int] = []
        for node, count in self.places(kind):
            if limits is not None:
                count = max(min(count, limits.item(node)), 0)
            if count >= missing:
                return nodes + [node] * missing
            nodes += [node] * count
            missing -= count
        return []

    def counter(self, shape: int) -> Callable[[int], int]:
        """Return a function from a state to the pods of a shape that fit."""
        counts = self._counters.get(shape)
        if counts is None:
            field = self._kind_of(shape).field
            counts = self._counters[shape] = _Computed(partial(self._count_one, shape, field))
            counts.most = 2 * len(self.states) + _FEW_NODES
        return counts.__getitem__

    def total(self, shape: int) -> int:
        """Return how many pods of a shape fit in the cluster."""
        kind = self._kind_of(shape)
        return ((self.fitting & kind.mask) >> kind.shift) - self._biases[kind.field]

    def totals(self, shapes: Int64Array, *, exact: bool = True) -> Int64Array:
        """Return :meth:`total` of some shapes. Unless ``exact``, it is huge for those that have not been counted."""
        if len(self._field_of_shape) < len(self._capacity.requests):
            self._field_of_shape = grown(self._field_of_shape, len(self._capacity.requests))
        fields = self._field_of_shape[shapes]
        if exact and np.count_nonzero(fields) < len(fields):
            for shape in np.unique(shapes[fields == 0]).tolist():
                self.kind(shape, 1)
            fields = self._field_of_shape[shapes]
        biased = np.frombuffer(self.fitting.to_bytes(len(self._biases) * self._width // 8, "little"), self._count_type)
        totals: Int64Array = (biased - np.frombuffer(self._biases, np.int64))[fields]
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
            return self._capacity.fit(shapes, self.free_with_devices(), limits, least)
        if self.total(shapes[0]) < least:
            return []
        return tightest_nodes(self.counts(shapes[0]), limits, len(shapes))

    # -- counting -------------------------------------------------------------------------------------------

    def kind(self, shape: int, pods: int) -> Kind:
        """Return the kind of the jobs that need so many pods of a shape. It is counted from now on."""
        kind = self.kinds.get((shape, pods))
        if kind is None:
            if self._is_outdated():
                self._start()
            kind = Kind(len(self._field_of_kind), shape, pods)
            self._field_of_kind.append(_NO_FIELD)
            self._add_field(kind)
        return kind

    def _kind_of(self, shape: int) -> Kind:
        return self._by_shape.get(shape) or self.kind(shape, 1)

    def _start(self) -> None:
        """Read all nodes, and forget the kinds of which no job waits."""
        capacity = self._capacity
        amounts = self._amounts_of(None)
        nodes = len(amounts)
        self._basis = (self._nodes.position, capacity.resources, capacity.shares_gpus)
        self.version += 1
        self._zeros = _packed([_ZERO] * (amounts.shape[1] + 1))
        self.states = [_packed(free) + self._zeros for free in amounts.tolist()]
        self._amounts: Int64Array = np.vstack([amounts.T, np.zeros((1, nodes), dtype=np.int64)])
        """The fields of each node's state."""
        self._changed.clear()
        self._planned.clear()
        self._stale.clear()
        self._by_resources: dict[int, int] = {}
        """States of class 0, by the node table's states."""
        self._order_array = capacity.table.name_ranks().argsort() if self.is_ordered_by_name else np.arange(nodes)
        self._order: list[int] = self._order_array.tolist()
        self._classes: Int64Array = np.zeros(nodes, dtype=np.int64)
        self._examples = self._classes[:1].copy()
        """A node of each class."""
        self._class_fields = [0] * nodes
        """What each node's class adds to its state."""

        waiting = [kind for kind in self.kinds.values() if kind.waiting]
        for kind in self.kinds.values():
            kind.bit = 0
        self.kinds = {}
        self._by_field = [self.uncounted]
        self._by_shape: dict[int, Kind] = {}
        self._field_of_shape = np.zeros(len(capacity.requests), dtype=np.int64)
        self._shapes: Int64Array = np.zeros(1, dtype=np.int64)
        self._biases = array("q", [-MANY])
        slots = np.minimum(capacity.free(empty=True)[0], MANY // 2 // max(nodes, 1))  # the first resource
        self._slots = int(slots.max(initial=0))
        """No node takes more pods, so that the sum over all nodes fits into a field."""
        self._width = 16 if self._slots * nodes < 1 << 14 else 32
        self._count_type = np.dtype(f"<u{self._width // 8}")
        self._most: Int64Array = np.zeros((len(self._examples), 1), dtype=np.int64)
        self._requests: Int64Array = np.ones((2, len(capacity.resources), 1, 1), dtype=np.int64)
        """Divisors, and what is added to the quotients of resources that a shape does not request."""
        self._counts = _Computed(self._count_all)
        """By state, the fields that a node in it adds to ``fitting``."""
        self._quotients: list[dict[int, Int64Array]] = [{} for _ in capacity.resources]
        """By resource and free amount, how many pods of each kind that alone would hold."""
        self._counters: dict[int, _Computed] = {}
        self.fitting = _ALWAYS
        self.wanted = _ALWAYS if self.uncounted.waiting else 0
        for kind in waiting:
            self._add_field(kind)
            self.wanted |= kind.bit

    def _add_field(self, kind: Kind) -> None:
        capacity = self._capacity
        most = np.minimum(capacity.most(kind.shape), self._slots)
        differing = (most[self._examples][self._classes] != most).nonzero()[0]
        if len(differing):
            self._split_classes(differing)
        field = len(self._by_field)
        if field == len(self._shapes):
            self._shapes = grown(self._shapes, 2 * field)
            self._most = grown(self._most, 2 * field)
            self._requests = grown(self._requests, 2 * field)
        if len(self._field_of_shape) < len(capacity.requests):
            self._field_of_shape = grown(self._field_of_shape, len(capacity.requests))
        request = capacity.requests[kind.shape]
        self._requests[:, :, 0, field] = np.maximum(request, 1), (request == 0) * MANY
        self._shapes[field] = kind.shape
        self._most[:, field] = most[self._examples]
        self._field_of_shape[kind.shape] = field
        top = 1 << self._width - 1
        self._biases.append(max(top - kind.pods, 0))
        kind.step = self.steps[kind.shape]
        kind.field = self._field_of_kind[kind.number] = field
        kind.shift = field * self._width
        kind.bit = top << kind.shift
        kind.mask = 2 * top - 1 << kind.shift
        self._by_field.append(kind)
        self._by_shape[kind.shape] = self.kinds[kind.shape, kind.pods] = kind
        counts = self._count_on_all(kind)
        self.fitting += self._biases[field] + int(counts.sum()) << kind.shift
        self._extend_counts(kind, counts)

    def _extend_counts(self, kind: Kind, counts: Int64Array) -> None:
        """Add a new kind to the kept counts. If kinds keep coming, keep only those of the nodes' present states."""
        kept = self._counts
        kept.most = min(_MAX_KEPT_STATES, _MAX_KEPT_COUNTS // kind.field)
        states = self.states if len(self.states) <= _FEW_NODES else []
        if len(states) < len(kept) <= _KEPT_PER_CHANGE * self._changes:
            states = list(kept)
            counts = self._count(self._unpacked(states), slice(kind.field, kind.field + 1))[:, 0]
        shift = kind.shift
        pairs = zip(states, counts.tolist(), strict=False)
        extended = {state: kept[state] + (count << shift) for state, count in pairs if state in kept}
        kept.clear()
        kept.update(extended)
        self._changes = 0
        for quotients in self._quotients:
            quotients.clear()

    def _split_classes(self, nodes: Int64Array) -> None:
        """Move some nodes from each of their classes to a new one."""
        split, first, numbers = np.unique(self._classes[nodes], return_index=True, return_inverse=True)
        self._classes[nodes] = len(self._examples) + numbers
        self._examples = np.concatenate([self._examples, nodes[first]])
        self._most = np.concatenate([self._most, self._most[split]])
        self.version += 1
        for node in nodes.tolist():
            before = self._class_fields[node]
            self._class_fields[node] = self._classes.item(node) << _BITS * (len(self._amounts) - 1)
            self.states[node] += self._class_fields[node] - before
            self._changed.add(node)

    def _all_amounts(self) -> Int64Array:
        """Return the fields of each node's state, int64[fields, nodes]."""
        if self._changed or self._stale:
            nodes = list(self._changed | self._stale)
            self._amounts[:, nodes] = self._unpacked([self.states[node] for node in nodes])
            self._planned |= self._changed
            self._changed.clear()
            self._stale.clear()
        return self._amounts

    def _unpacked(self, states: Sequence[int]) -> Int64Array:
        fields = len(self._amounts)
        zeros = self._zeros
        data = b"".join([(state ^ zeros).to_bytes(8 * fields, "little") for state in states])
        return np.ndarray((len(states), fields), "<i8", data).T

    def _count(self, amounts: Int64Array, fields: slice) -> Int64Array:
        """Count the pods of the kinds in some fields that fit in unpacked states, int64[states, kinds]."""
        amounts = np.maximum(amounts[..., None], 0)
        requests = self._requests[..., fields]
        resources = requests.shape[1]
        by_resource = amounts[:resources] // requests[0]
        by_resource += requests[1]
        counts: Int64Array = np.minimum(
            np.minimum.reduce(by_resource), self._most[:, fields].take(amounts[-1, :, 0], 0)
        )
        if self._capacity.shares_gpus:
            milli, devices = self._capacity.gpus[self._shapes[fields]].T
            on_devices = (amounts[resources:-1] // np.maximum(milli, 1)).sum(0) // np.maximum(devices, 1)
            np.minimum(counts, on_devices, out=counts, where=milli > 0)
        return counts

    def _count_all(self, state: int) -> int:
        fields = slice(len(self._by_field))
        if self._capacity.shares_gpus:
            counts = self._count(self._unpacked([state]), fields)
        else:  # single amounts recur more often than whole states
            counts = self._most[(state >> _BITS * len(self._quotients)) - _ZERO, fields]
            for resource, quotients in enumerate(self._quotients):
                amount = (state >> _BITS * resource & _FIELD) - _ZERO
                if amount not in quotients:
                    if len(quotients) > _FEW_NODES:
                        quotients.clear()
                    divisors, added = self._requests[:, resource, 0, fields]
                    quotients[amount] = max(amount, 0) // divisors + added
                counts = np.minimum(counts, quotients[amount])
        return int.from_bytes(counts.astype(self._count_type).tobytes(), "little")

    def _count_one(self, shape: int, field: int, state: int) -> int:
        most: int = self._most.item((state >> _BITS * (len(self._amounts) - 1)) - _ZERO, field)
        if self._capacity.shares_gpus:
            milli, devices = self._capacity.gpus[shape].tolist()
            if milli:
                most = min(most, sum(max(free, 0) // milli for free in self.free_devices(state)) // devices)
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
