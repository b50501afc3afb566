"""Columns of pods that follow changes: each value is computed once, when a plugin first reads it for that pod."""

from __future__ import annotations

from array import array
from bisect import bisect_left, bisect_right
from collections.abc import Callable, Sequence
from itertools import repeat

import numpy as np
import numpy.typing as npt

from ksched.tables.arrays import AnyArray, IntArray
from ksched.tables.node_table import NodeTable
from ksched.tables.pod_view import PodView

_SPARE = 256
"""How many pods that have left a store may hold beyond as many as it has current ones."""
_NO_SLOTS: IntArray = np.zeros(0, dtype=np.intp)


class PodSlots:
    """Pods in numbered slots. A slot is never reused, so a view of some slots stays true for as long as it is kept."""

    def __init__(self) -> None:
        self.pods: list[PodView] = []
        self._columns: dict[str, tuple[AnyArray, int]] = {}
        """By name: an array with room to grow, and the number of slots that it has values for."""

    def column(self, name: str, of_pod: Callable[[PodView], object], dtype: npt.DTypeLike) -> AnyArray:
        """Return a column by slot, after computing it for the pods that were added since it was last read."""
        values, filled = self._columns.get(name) or (np.zeros(0, dtype), 0)
        count = len(self.pods)
        if filled < count:
            added = np.array([of_pod(pod) for pod in self.pods[filled:]], dtype=dtype)
            if count > len(values) or added.itemsize > values.itemsize:  # a text may be longer than all before it
                grown = np.zeros(2 * count, np.promote_types(values.dtype, added.dtype))
                grown[:filled] = values[:filled]
                values = grown
            values[filled:count] = added
            self._columns[name] = (values, count)
        return values

    def is_sparse(self, current: int) -> bool:
        """Return whether most of its pods have left, given how many have not."""
        return len(self.pods) > 2 * current + _SPARE

    def only(self, slots: IntArray) -> PodSlots:
        """Return a new store of some slots, which have to be ascending."""
        store = PodSlots()
        store.pods = list(map(self.pods.__getitem__, slots.tolist()))
        for name, (values, filled) in self._columns.items():
            known = slots[slots < filled]
            store._columns[name] = (values[known], len(known))
        return store


class ListedPods:
    """Gives the pods of a changing list their slots. A pod that is replaced by another view gets a new one."""

    def __init__(self) -> None:
        self.store = PodSlots()
        self._slots: dict[PodView, int] = {}

    def slots(self, pods: Sequence[PodView]) -> IntArray:
        """Return the slots of pods, and add those that are new to the store."""
        slots = np.fromiter(map(self._slots.get, pods, repeat(-1)), np.intp, len(pods))
        for position in (slots < 0).nonzero()[0].tolist():
            slots[position] = self._slots[pods[position]] = len(self.store.pods)
            self.store.pods.append(pods[position])
        return slots


class PlacedPods:
    """Follows the pods of a node table, in the order of its rows. It visits only the nodes that have changed.

    Attributes:
        slots: The slot of each pod in ``store``. A change replaces this array and ``rows``, and never writes to them.
        rows: The row of each pod's node.
    """

    def __init__(self, table: NodeTable) -> None:
        self.store = PodSlots()
        self.slots = _NO_SLOTS
        self.rows = _NO_SLOTS
        self._slots = array("q")
        self._rows = array("q")
        """These two are edited in place, and copied for plugins."""
        self._table = table
        self._version: tuple[int, ...] | None = None
        self._known: dict[str, dict[PodView, tuple[object, int]]] = {}
        """By node and pod: the version of the pod that the store has, and its slot."""

    def refresh(self) -> bool:
        """Catch up with the table, and return whether anything has changed."""
        version = self._table.pods_version
        if version is not None and version == self._version:
            return False
        changed = self._table.rows_with_other_pods(self._version)
        self._version = version
        known = self._known
        if changed is None:
            changed = list(range(self._table.n))
            self._known = {}
            del self._slots[:], self._rows[:]
        for row in map(int, changed):
            slots = self._slots_on(row, known.get(self._table.node_names[row], {}))
            part = slice(bisect_left(self._rows, row), bisect_right(self._rows, row))
            self._slots[part] = array("q", slots)
            self._rows[part] = array("q", [row]) * len(slots)
        if self.store.is_sparse(len(self._slots)):
            self._compact()
        self.slots = np.frombuffer(self._slots.tobytes(), np.int64)
        self.rows = np.frombuffer(self._rows.tobytes(), np.int64)
        return True

    def _slots_on(self, row: int, known: dict[PodView, tuple[object, int]]) -> list[int]:
        name = self._table.node_names[row]
        pods = self.store.pods
        on_node = self._known[name] = {}
        slots = []
        for pod, _ in self._table.pods_on(name):
            entry = known.get(pod)
            version = pod.version
            if entry is None or entry[0] is not version:
                entry = (version, len(pods))
                # The view of an assumed pod changes when it is bound or loses its node, before the table does.
                pods.append(pod.showing(pod.pod) if pod.is_assumed else pod.on_node(name))
            on_node[pod] = entry
            slots.append(entry[1])
        return slots

    def _compact(self) -> None:
        kept = np.sort(self._slots)
        self.store = self.store.only(kept)
        self._slots = array("q", kept.searchsorted(self._slots).tolist())
        new_slots = iter(self._slots)
        for name in self._table.node_names:
            on_node = self._known[name]
            self._known[name] = {pod: (version, next(new_slots)) for pod, (version, _) in on_node.items()}
