"""Time series of demand as arrays, and their sums by node.

A series is a step function. A *stay* is a stretch of one series on one node, so a node's load at any time, past or
future, follows from its stays. Nothing here runs for each sample.
"""

from __future__ import annotations

from collections.abc import Sequence
from math import ceil
from typing import Final, NamedTuple

import numpy as np

from ksched.tables.arrays import FloatArray, Int64Array, grown

NEVER: Final = 1 << 62
_NS_PER_US: Final = 1000
_UNEVEN: Final = -1


class Series(NamedTuple):
    """The ``first`` and ``last`` window of a series in its table, and its highest value."""

    first: int
    last: int
    peak: int


class SeriesTable:
    """The windows of many series, one series after the other.

    ``keys`` ascend through the whole table, so that one search finds the windows of many series. Within a series, they
    differ as the starts of its windows do (us). The first value also holds before these, and the last one for ever.
    The given arrays are never written, so runs may share them.
    """

    def __init__(self, keys: Int64Array | None = None, values: Int64Array | None = None) -> None:
        self.keys = np.empty(0, np.int64) if keys is None else keys
        self.values = np.empty(0, np.int64) if values is None else values
        self._size = len(self.keys)
        self._constants: dict[int, Series] = {}
        lengths = np.diff(self.keys)
        self._breaks = np.append(np.flatnonzero(lengths[1:] != lengths[:-1]) + 1, NEVER)
        """The given windows whose length differs from that of the previous one."""

    def add(self, values: Sequence[int], step_ns: int) -> Series:
        """Append a series of equally long windows."""
        first = self._size
        self._size += len(values)
        if self._size > len(self.keys):
            capacity = self._size + self._size // 4 + 64
            self.keys = grown(self.keys, capacity, NEVER)
            self.values = grown(self.values, capacity)
        base = self.keys.item(first - 1) + 1 if first else 0
        self.keys[first : self._size] = base + np.arange(len(values)) * max(step_ns // _NS_PER_US, 1)
        self.values[first : self._size] = values
        return Series(first, self._size - 1, max(values))

    def constant(self, value: int) -> Series:
        """Return a series that never changes."""
        if value not in self._constants:
            self._constants[value] = self.add([value], 0)
        return self._constants[value]

    def step_of(self, series: Series) -> int:
        """Return the length that all windows of a series have (ns), or ``_UNEVEN``."""
        if series.first == series.last:
            return _NS_PER_US
        length: int = self.keys.item(series.first + 1) - self.keys.item(series.first)
        next_break = self._breaks.item(self._breaks.searchsorted(series.first, "right"))
        return length * _NS_PER_US if length and next_break >= series.last else _UNEVEN


class Steps(NamedTuple):
    """The sums of some groups of stays: a row for each change, sorted by group and time."""

    group: Int64Array
    time: Int64Array
    level: Int64Array


class Stays:
    """A log of the stays of one resource, which are numbered from 0.

    A stay begins at a *position* in its series (ns from the first window), and advances by its *pace* in each ns.
    """

    def __init__(self, table: SeriesTable) -> None:
        self.table = table
        self.count = 0
        self._has_paces = False
        self._has_uneven = False
        self._allocate(np.zeros((7, 64), np.int64), np.zeros(64))

    def _allocate(self, columns: Int64Array, pace: FloatArray) -> None:
        self._columns = columns
        self._first, self._last, self._step, self._position, self.node, self.begin, self.end = columns
        self._pace = pace

    def add(self, series: Series, position: int, node: int, begin: int, end: int = NEVER, pace: float = 1.0) -> int:
        """Log a stay, and return its number. To close it, set its ``end``."""
        row = self.count
        if row == len(self._pace):
            self._allocate(grown(self._columns, 2 * row), grown(self._pace, 2 * row))
        step = self.table.step_of(series)
        self._has_uneven |= step == _UNEVEN
        self._columns[:, row] = (series.first, series.last, step, position, node, begin, end)
        self._pace[row] = pace
        self._has_paces |= pace != 1
        self.count += 1
        return row

    def pace_of(self, row: int) -> float:
        """Return the pace of a stay."""
        return float(self._pace[row])

    # Only the deviation from pace 1 is a float, which keeps the usual case exact. Both directions round up, so a
    # window has begun at the time that is computed for it.

    def position_at(self, row: int, time: int) -> int:
        """Return a stay's position in its series."""
        elapsed: int = time - self.begin.item(row)
        return int(self._position.item(row) + elapsed + ceil(elapsed * (self._pace.item(row) - 1)))

    def windows_at(self, rows: Int64Array, times: Int64Array | int) -> Int64Array:
        """Return the window that each stay is in, at its own time or a shared one."""
        elapsed = times - self.begin[rows]
        positions = self._position[rows] + elapsed
        if self._has_paces:
            positions += np.ceil(elapsed * (self._pace[rows] - 1)).astype(np.int64)
        np.maximum(positions, 0, out=positions)
        first = self._first[rows]
        steps = self._step[rows]
        windows = first + positions // steps
        # A search of millions of keys waits for the memory at each probe, so only the stays that need it get one.
        if self._has_uneven:
            keys = self.table.keys
            uneven = (steps == _UNEVEN).nonzero()[0]
            windows[uneven] = keys.searchsorted(keys[first[uneven]] + positions[uneven] // _NS_PER_US, "right") - 1
        return np.asarray(np.minimum(windows, self._last[rows]))

    def starts_of(self, rows: Int64Array, windows: Int64Array) -> Int64Array:
        """Return when each stay reaches a window of its series; NEVER for one beyond the last."""
        last = self._last[rows]
        times = self._starts(rows, np.minimum(windows, last))
        return np.where(windows > last, NEVER, times)

    def _starts(self, rows: Int64Array, windows: Int64Array) -> Int64Array:
        first = self._first[rows]
        if self._has_uneven:
            ahead = (self.table.keys[windows] - self.table.keys[first]) * _NS_PER_US
        else:
            ahead = (windows - first) * self._step[rows]
        ahead -= self._position[rows]
        if self._has_paces:
            delay = ahead * (1 / np.maximum(self._pace[rows], 1 / NEVER) - 1)
            ahead += np.ceil(delay.clip(-NEVER / 2, NEVER / 2)).astype(np.int64)
        return np.asarray(ahead + self.begin[rows])

    def values_at(self, rows: Int64Array, times: Int64Array | int) -> Int64Array:
        """Return the value of each stay, as if it had not ended."""
        return self.table.values[self.windows_at(rows, times)]

    def pieces(self, rows: Int64Array, begin: int, end: int) -> tuple[Int64Array, Int64Array, Int64Array, Int64Array]:
        """Cut stays into their windows between two times: each one's place in ``rows``, begin, end and window."""
        begins = np.maximum(self.begin[rows], begin)
        ends = np.minimum(self.end[rows], end)
        places = (begins < ends).nonzero()[0]
        rows = rows[places]
        begins = begins[places]
        ends = ends[places]
        first = self.windows_at(rows, begins)
        counts = self.windows_at(rows, ends - 1) - first + 1
        if counts.sum() == len(rows):
            return places, begins, ends, first

        closing = counts.cumsum() - 1
        opening = closing - counts + 1
        windows = np.arange(closing[-1] + 1) + (first - opening).repeat(counts)
        starts = self._starts(rows.repeat(counts), windows)
        starts[opening] = begins
        stops = np.append(starts[1:], 0)
        stops[closing] = ends
        kept = starts < stops
        return places.repeat(counts)[kept], starts[kept], stops[kept], windows[kept]

    def sums(self, rows: Int64Array, begin: int, end: int, groups: Int64Array | None = None) -> Steps:
        """Add up some stays from ``begin`` to ``end``, together or by group. Each sum is 0 outside that interval."""
        begins = np.maximum(self.begin[rows], begin)
        ends = np.minimum(self.end[rows], end)
        overlaps = begins < ends
        rows = rows[overlaps]
        if not len(rows):
            return Steps(rows, rows, rows)
        begins = begins[overlaps]
        ends = ends[overlaps]

        # Each stay gives a change for every window, and one more for its end.
        first = self.windows_at(rows, begins)
        last = self.windows_at(rows, ends - 1)
        counts = last - first + 2
        closing = counts.cumsum() - 1
        opening = closing - counts + 1
        windows = np.arange(closing[-1] + 1) + (first - opening).repeat(counts)
        windows[closing] = last
        times = self._starts(rows.repeat(counts), windows)
        times[closing - 1] = np.minimum(times[closing - 1], ends)
        times[opening] = begins
        times[closing] = ends
        changes = self.table.values[windows]
        changes[closing] = 0
        changes[1:] -= changes[:-1]

        if groups is None:
            group = np.zeros(len(times), np.int64)
            order = times.argsort(kind="stable")
        else:
            group = groups[overlaps].repeat(counts)
            order = np.lexsort((times, group))
            group = group[order]
        times = times[order]
        is_settled = np.ones(len(times), np.bool_)
        is_settled[:-1] = (times[1:] != times[:-1]) | (group[1:] != group[:-1])
        kept = is_settled.nonzero()[0]
        return Steps(group[kept], times[kept], changes[order].cumsum()[kept])
