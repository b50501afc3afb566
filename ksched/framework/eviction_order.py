"""Preemption candidates per row, in reprieve order, with their requests as arrays.

A dry run over hundreds of rows then takes a few array operations per position instead of a visit to every pod.
"""

from __future__ import annotations

from collections.abc import Sequence

import numpy as np

from ksched.tables import NodeTable, PlacedPod
from ksched.tables.arrays import AnyArray, BoolArray, Int64Array, IntArray


class EvictionOrder:
    """Per row of ``table``: ``pods``, their number ``count`` int64[n], and whether only resources and devices matter
    (``plain`` bool[n]). Their requests are padded to the longest row, ``width``."""

    def __init__(self, table: NodeTable, n: int) -> None:
        self.pods: list[tuple[PlacedPod, ...]] = [()] * n
        self.count: Int64Array = np.zeros(n, dtype=np.int64)
        self.plain: BoolArray = np.ones(n, dtype=np.bool_)
        self.has_devices: BoolArray = np.zeros(n, dtype=np.bool_)
        self.held: Int64Array = np.zeros((n, 0, 0), dtype=np.int64)
        self._table = table

    @property
    def width(self) -> int:
        """The largest number of candidates on any row so far."""
        return int(self.held.shape[1])

    def set(self, row: int, pods: Sequence[PlacedPod]) -> None:
        """Set the candidates of ``row``, in reprieve order."""
        self.pods[row] = tuple(pods)
        self.count[row] = len(pods)
        held = [self._table.held_by(placed.pod) for placed in pods]
        self.held = padded(self.held, 1, len(pods))
        self.held = padded(self.held, 2, len(self._table.held))
        self.held[row] = 0
        for place, of_pod in enumerate(held):
            self.held[row, place, : len(of_pod)] = of_pod
        self.plain[row] = not any(placed.pod.host_ports for placed in pods)
        self.has_devices[row] = any(placed.devices for placed in pods)

    def hold(self, rows: IntArray, place: int, sign: int) -> None:
        """Restore (+1) or remove (-1) the candidate at position ``place`` on each of the distinct ``rows``."""
        self._table.shift(rows, sign * self.held[rows, place])
        for row in rows[self.has_devices[rows]].tolist():
            self._hold_devices(row, self.pods[row][place], sign)

    def evict_all(self, rows: IntArray) -> None:
        """Remove all candidates from the distinct ``rows``."""
        self._table.shift(rows, -self.held[rows].sum(axis=1))
        for row in rows[self.has_devices[rows]].tolist():
            for placed in self.pods[row]:
                self._hold_devices(row, placed, -1)

    def _hold_devices(self, row: int, placed: PlacedPod, sign: int) -> None:
        self._table.devices.hold(row, placed.pod.gpu, placed.devices, sign)


def padded(array: AnyArray, axis: int, size: int) -> AnyArray:
    """Pad ``array`` with zeros up to ``size`` along ``axis``."""
    missing = size - array.shape[axis]
    if missing <= 0:
        return array
    shape = list(array.shape)
    shape[axis] = missing
    return np.concatenate([array, np.zeros(shape, dtype=array.dtype)], axis=axis)
