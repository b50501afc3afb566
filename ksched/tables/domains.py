"""Topology domains: nodes grouped by the value of one label, as dense ids, so that sums per domain are small arrays."""

from __future__ import annotations

import numpy as np

from ksched.tables.arrays import AnyArray, BoolArray, Int64Array, IntArray
from ksched.tables.label_columns import ABSENT, LabelColumn


class Domains:
    """The domain of each node. Compared by identity; a node change creates a new instance.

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
