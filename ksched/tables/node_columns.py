"""The attributes of nodes as columns: labels and their topology domains, taints, images and single fields.

Equal labels, taints and images become one number. Clusters have few distinct values, however many nodes, so selectors
and plugins run once per value.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterable, Sequence
from typing import Generic, NamedTuple, TypeVar

import numpy as np
import numpy.typing as npt

from ksched.objects import Node, Taint
from ksched.tables.arrays import AnyArray, BoolArray, Int32Array, Int64Array, IntArray, StrArray, delete_row, grown
from ksched.tables.column import NodeTableColumn
from ksched.tables.input_use import note_use
from ksched.tables.unknown_names import note

T = TypeVar("T", bound=Hashable)
ABSENT = 0
"""The id of "this node has no such label"."""


class Interner(Generic[T]):
    """Dense, permanent ids assigned in first-seen order."""

    __slots__ = ("_ids", "values")

    def __init__(self, initial: Iterable[T] = ()) -> None:
        self.values: list[T] = []
        self._ids: dict[T, int] = {}
        for value in initial:
            self.id(value)

    def id(self, value: T) -> int:
        """Return the id of ``value``, a new one if it was never seen."""
        found = self._ids.get(value)
        if found is None:
            found = self._ids[value] = len(self.values)
            self.values.append(value)
        return found

    def get(self, value: T) -> int | None:
        """Return the id of ``value`` or None if it was never seen."""
        return self._ids.get(value)

    def __contains__(self, value: object) -> bool:
        return value in self._ids

    def __len__(self) -> int:
        return len(self.values)


class InternedColumn(NodeTableColumn, Generic[T]):
    """``ids`` int32[capacity] into the distinct ``values``; 0 stands for ``empty``."""

    def __init__(self, capacity: int, empty: T) -> None:
        self.ids: Int32Array = np.zeros(capacity, dtype=np.int32)
        self.values = Interner([empty])

    def map(self, rows: IntArray | slice, fn: Callable[[T], object], dtype: npt.DTypeLike) -> AnyArray:
        """Return ``fn`` of each row's value, called once per distinct value."""
        return map_distinct(self.ids[rows], self.values.values, fn, dtype)

    def grow(self, capacity: int) -> None:
        self.ids = grown(self.ids, capacity)

    def delete_row(self, row: int, count: int) -> None:
        delete_row(self.ids, row, count)


class LabelColumn(InternedColumn[str | None]):
    """The values of one label key; None where it is absent."""

    def __init__(self, capacity: int) -> None:
        super().__init__(capacity, None)
        self._text: StrArray = np.array([""])

    def text(self, rows: IntArray | slice) -> StrArray:
        """Return the label values of ``rows``, "" where absent."""
        if len(self._text) != len(self.values):
            self._text = np.array([value or "" for value in self.values.values])
        return self._text[self.ids[rows]]


def map_distinct(
    ids: Int32Array, values: Sequence[object], fn: Callable[..., object], dtype: npt.DTypeLike
) -> AnyArray:
    """Return ``fn(values[id])`` for each id, calling ``fn`` once per distinct value or per id, whichever is less."""
    if len(ids) < len(values):
        return np.array([fn(values[i]) for i in ids.tolist()], dtype=dtype)
    return np.array([fn(value) for value in values], dtype=dtype)[ids]


class LabelColumns(NodeTableColumn):
    """All label keys seen on any node."""

    def __init__(self, capacity: int) -> None:
        self._capacity = capacity
        self._columns: dict[str, LabelColumn] = {}
        self._nowhere = LabelColumn(capacity)

    def __getitem__(self, key: str) -> LabelColumn:
        column = self._columns.get(key)
        if column is None:
            note("label", key)
            return self._nowhere
        note_use("nodes", key)
        return column

    def __contains__(self, key: str) -> bool:
        return key in self._columns

    def keys(self) -> Iterable[str]:
        """Return every key that a node has or had."""
        return self._columns.keys()

    def set_node(self, row: int, node: Node, before: Node | None) -> None:
        """Replace the labels of one row."""
        for column in self._columns.values():
            column.ids[row] = ABSENT
        for key, value in node.metadata.labels.items():
            if key not in self._columns:
                self._columns[key] = LabelColumn(self._capacity)
            column = self._columns[key]
            column.ids[row] = column.values.id(value)

    def grow(self, capacity: int) -> None:
        """Grow to ``capacity`` rows."""
        self._capacity = capacity
        for column in (*self._columns.values(), self._nowhere):
            column.grow(capacity)

    def delete_row(self, row: int, count: int) -> None:
        """Delete ``row`` of ``count`` rows and shift the later ones up."""
        for column in self._columns.values():
            column.delete_row(row, count)


class Domains:
    """The topology domain of each node: nodes grouped by the value of one label, as dense ids for small arrays of sums.

    Compared by identity; a node change creates a new instance.
    ``ids`` intp[n] are below ``size``, 0 for a node without the label (or left out); ``empty`` is the id of "".
    """

    __slots__ = ("empty", "ids", "size")

    def __init__(self, ids: IntArray, size: int, empty: int | None) -> None:
        self.ids = ids
        self.size = size
        self.empty = empty

    @property
    def labelled(self) -> BoolArray:
        """The nodes that are in a domain, bool[n]."""
        labelled: BoolArray = self.ids != ABSENT
        return labelled

    def only(self, nodes: BoolArray) -> Domains:
        """Return the same domains restricted to ``nodes``."""
        return self if nodes.all() else Domains(np.where(nodes, self.ids, ABSENT), self.size, self.empty)

    def members(self) -> Int64Array:
        """Count nodes per domain, int64[size]; entry 0 is for nodes in no domain."""
        return np.bincount(self.ids, minlength=self.size)

    def sums(self, per_node: AnyArray) -> Int64Array:
        """Sum ``per_node`` by domain, int64[size]; entry 0 is for nodes in no domain."""
        return np.bincount(self.ids, weights=per_node, minlength=self.size).astype(np.int64)


def domains_of(column: LabelColumn, n: int) -> Domains:
    """Return the domains of the first ``n`` rows of a label column."""
    ids = column.ids[:n].astype(np.intp)
    values = column.values
    empty = values.get("")
    if len(values) <= 2 * n + 8:
        return Domains(ids, len(values), empty)
    # Unused values keep their ids. Renumber those in use, so that sums have one entry per domain.
    used, compact = np.unique(np.append(ids, ABSENT), return_inverse=True)
    at = used.tolist().index(empty) if empty is not None and empty in used else None
    return Domains(compact[:n].astype(np.intp), len(used), at)


class TaintColumn(InternedColumn[tuple[tuple[str | None, ...], ...]]):
    """Each node's taints by their fields. ``lists`` has their objects by id."""

    def __init__(self, capacity: int) -> None:
        super().__init__(capacity, ())
        self.lists: list[tuple[Taint, ...]] = [()]

    def set_node(self, row: int, node: Node, before: Node | None) -> None:
        taints = node.spec.taints
        fields = tuple((taint.key, taint.value, taint.effect, taint.time_added) for taint in taints)
        self.ids[row] = self.values.id(fields)
        if len(self.values) > len(self.lists):
            self.lists.append(tuple(taints))


class ImageState(NamedTuple):
    """An image's ``size`` in bytes, as first reported, and the nodes that have it."""

    size: int
    num_nodes: int


NO_IMAGE = ImageState(0, 0)


class ImageColumns(InternedColumn[frozenset[str]]):
    """Per node the interned set of image names, and per image its cluster-wide state (upstream: ImageStateSummary)."""

    def __init__(self, capacity: int) -> None:
        super().__init__(capacity, frozenset())
        self.states: dict[str, ImageState] = {}

    def set_node(self, row: int, node: Node, before: Node | None) -> None:
        if before is None:
            self._add(row, node)
        elif node.status.images != before.status.images:
            self._remove(row)
            self._add(row, node)

    def delete_row(self, row: int, count: int) -> None:
        self._remove(row)
        super().delete_row(row, count)

    def _add(self, row: int, node: Node) -> None:
        """Count the images ``node`` reports in its status."""
        sizes: dict[str, int] = {}
        for image in node.status.images:
            for name in image.names:
                sizes.setdefault(name, image.size_bytes or 0)
        for name, size in sizes.items():
            state = self.states.get(name)
            self.states[name] = ImageState(size, 1) if state is None else ImageState(state.size, state.num_nodes + 1)
        self.ids[row] = self.values.id(frozenset(sizes))

    def _remove(self, row: int) -> None:
        """Stop counting the images of ``row``."""
        for name in sorted(self.values.values[self.ids[row]]):
            state = self.states[name]
            if state.num_nodes == 1:
                del self.states[name]
            else:
                self.states[name] = ImageState(state.size, state.num_nodes - 1)
        self.ids[row] = 0


class FieldColumn(NodeTableColumn):
    """``values`` dtype[capacity]: a number or truth value that ``read`` takes from each Node."""

    def __init__(self, capacity: int, read: Callable[[Node], object], dtype: npt.DTypeLike) -> None:
        self._read = read
        self.values: AnyArray = np.zeros(capacity, dtype=dtype)

    def set_node(self, row: int, node: Node, before: Node | None) -> None:
        self.values[row] = self._read(node)

    def grow(self, capacity: int) -> None:
        self.values = grown(self.values, capacity)

    def delete_row(self, row: int, count: int) -> None:
        delete_row(self.values, row, count)
