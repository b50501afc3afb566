"""The log of changed rows that drives incremental evaluation.

A reader remembers the log's ``position`` when it computed something and later asks for the rows touched ``since``
then. One change costs one append; a reader pays for what changed, never for the size of the table.
"""

from __future__ import annotations

from array import array

import numpy as np

from ksched.tables.arrays import BoolArray, IntArray

NodeRows = list[int] | IntArray
"""Row numbers: a list if there are few, since loops are then faster than NumPy calls."""

_KEEP = 1 << 15
"""Entries kept; a reader older than that recomputes everything, which is cheaper by then."""
_FEW = 24
"""Up to this many rows are returned as a list, which is cheaper than an array."""


def rows_where(mask: BoolArray) -> NodeRows:
    """Return the rows in which ``mask`` is true."""
    rows: IntArray = mask.nonzero()[0]
    return rows if len(rows) > _FEW else rows.tolist()


class ChangeLog:
    """An append-only list of touched rows with a bounded memory.

    ``position`` is where the log ends now; hand it to :meth:`touched` or :meth:`since` later.
    """

    __slots__ = ("_end", "_rows", "_start", "position")

    def __init__(self) -> None:
        self._rows = array("q")
        self._start = 0
        self._end = 2 * _KEEP
        """The position at which the older half is dropped."""
        self.position = 0

    def touch(self, row: int) -> None:
        """Record that ``row`` changed."""
        self._rows.append(row)
        self.position += 1
        if self.position > self._end:
            self._trim()

    def touch_many(self, rows: list[int]) -> None:
        """Record that some ``rows`` changed."""
        self._rows.fromlist(rows)
        self.position += len(rows)
        while self.position > self._end:
            self._trim()

    def _trim(self) -> None:
        del self._rows[:_KEEP]
        self._start += _KEEP
        self._end += _KEEP

    def touch_all(self) -> None:
        """Mark all rows as changed, invalidating older positions."""
        self.position += 1
        self._start, self._end = self.position, self.position + 2 * _KEEP
        del self._rows[:]

    def touched(self, position: int) -> NodeRows | None:
        """Return the distinct rows changed after ``position``, unordered: a list if few, otherwise intp[k].

        None means all rows.
        """
        if position < self._start:
            return None
        if position + 1 == self.position:
            return [self._rows[-1]]
        tail = self._rows[position - self._start :]
        if len(tail) <= 3 * _FEW:
            rows = list(dict.fromkeys(tail))
            return rows if len(rows) <= _FEW else np.array(rows, dtype=np.intp)
        return rows_where(np.bincount(np.frombuffer(tail, dtype=np.int64)) > 0)

    def since(self, position: int) -> IntArray | None:
        """Return :meth:`touched` as an array, intp[k]."""
        rows = self.touched(position)
        return None if rows is None else np.asarray(rows, dtype=np.intp)
