"""The resources that each node offers, and those that its pods request."""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterable, Mapping
from typing import Any

import numpy as np

from ksched.objects import CPU, EPHEMERAL_STORAGE, MEMORY, PODS, Node, allocatable_amounts
from ksched.tables.arrays import Int64Array, delete_row, grown
from ksched.tables.column import NodeTableColumn
from ksched.tables.node_columns import Interner

_FIXED_RESOURCES = (PODS, CPU, MEMORY, EPHEMERAL_STORAGE)
"""First, and side by side, since nearly every pod requests them: a slice reads them without a copy."""
NONZERO_ROWS = 2
"""Rows of ``held`` before those of the resources."""
_FIELD_BITS = 64
_SIZE_MASK = (1 << _FIELD_BITS) - 1
_TOP_BIT = 1 << (_FIELD_BITS - 1)


class ResourceColumns(NodeTableColumn):
    """The writable arrays behind the table's ``allocatable`` and ``held``, and each node's resource state.

    A new resource or capacity replaces the arrays, which outdates all views of them.
    Every pod holds resources, so the table adds them itself, for many pods at once where it can.
    """

    def __init__(self, capacity: int) -> None:
        self.names: Interner[str] = Interner(_FIXED_RESOURCES)
        self.allocatable: Int64Array = np.zeros((len(self.names), capacity), dtype=np.int64)
        self.held: Int64Array = np.zeros((NONZERO_ROWS + len(self.names), capacity), dtype=np.int64)
        self.states = ResourceStates()

    def add_resource(self, resource: str) -> int:
        """Return the index of ``resource``, adding a row of zeros if it is new."""
        if resource not in self.names:
            zeros = np.zeros_like(self.allocatable[:1])
            self.allocatable = np.concatenate([self.allocatable, zeros])
            self.held = np.concatenate([self.held, zeros])
        return self.names.id(resource)

    def set_node(self, row: int, node: Node, before: Node | None) -> None:
        amounts = allocatable_amounts(node.status)
        self.allocatable[:, row] = 0
        for resource, amount in amounts.items():
            index = self.add_resource(resource)  # may replace the array
            self.allocatable[index, row] = amount
        self.states.set_allocatable(row, amounts, self.allocatable[:, row].tolist())

    def grow(self, capacity: int) -> None:
        self.allocatable = grown(self.allocatable, capacity)
        self.held = grown(self.held, capacity)

    def delete_row(self, row: int, count: int) -> None:
        delete_row(self.allocatable, row, count)
        delete_row(self.held, row, count)
        self.states.delete_row(row)


def packed(held: Iterable[Any]) -> Any:
    """Return what a pod adds to a state, given its contribution to the rows of ``NodeTable.held``.

    For several pods, pass an array of Python integers for each row.
    """
    state = 0
    shift = 0
    for amount in held:
        shift += _FIELD_BITS
        state += amount << shift
    return state


class ResourceStates:
    """One hashable number per node, ``by_row``, that identifies its allocatable and requested resources.

    Plugins that read only resources give equal results for nodes with equal states. A state packs the amounts into the
    fields of a Python integer, so it is exact, and placing a pod is one addition. The lowest field numbers the distinct
    allocatable amounts.
    """

    def __init__(self) -> None:
        self.by_row: list[int] = []
        self._allocatable: list[int] = []
        """By row, packed like the requested amounts."""
        self._sizes: Interner[frozenset[tuple[str, int]]] = Interner(())

    def set_allocatable(self, row: int, amounts: Mapping[str, int], by_index: Iterable[int]) -> None:
        """Update the state of ``row``, which may be the next new one, given its amounts by name and by index."""
        if row == len(self.by_row):
            self.by_row.append(0)
            self._allocatable.append(0)
        self.by_row[row] = self.by_row[row] & ~_SIZE_MASK | self._sizes.id(frozenset(amounts.items()))
        self._allocatable[row] = packed([0] * NONZERO_ROWS + [*by_index])

    def delete_row(self, row: int) -> None:
        del self.by_row[row]
        del self._allocatable[row]

    def shortage_function(self, required: Mapping[int, int]) -> Callable[[int], Hashable]:
        """Return a function from a row to a key for which ``required`` amounts it lacks, now and when it is empty.

        Amounts are given by the index of their resource. One subtraction compares them all: each field begins with
        its top bit set, which it keeps unless more is subtracted than was added.
        """
        indexes = range(-NONZERO_ROWS, max(required) + 1)
        margin = packed(_TOP_BIT - required.get(index, 0) for index in indexes) + _SIZE_MASK
        top_bits = packed(_TOP_BIT * (index in required) for index in indexes)
        allocatable = self._allocatable
        states = self.by_row

        def shortage(row: int) -> Hashable:
            spare = allocatable[row] + margin
            return spare & top_bits, (spare - states[row]) & top_bits

        return shortage
