"""A forecast of free node resources from expected run times."""

from __future__ import annotations

import math
from collections.abc import Iterable, Sequence
from typing import NamedTuple

import numpy as np

from ksched.tables.arrays import BoolArray, Int64Array, IntArray
from ksched_plugins.capacity import count_fitting


class Release(NamedTuple):
    """After ``time`` seconds ``amounts`` int64[resources] are free on the node in ``row``."""

    time: float
    row: int
    amounts: Int64Array


class Start(NamedTuple):
    """A planned start after ``time`` seconds, with each pod's node in ``rows``."""

    time: float
    rows: list[int]


class Forecast:
    """Free resources int64[resources, nodes] in steps: ``_free[k]`` holds from ``_times[k]`` seconds on until the next.

    Steps are computed lazily, only as far ahead as a query needs.
    """

    def __init__(self, free: Int64Array, releases: Iterable[Release]) -> None:
        self._times = [0.0]
        self._free = [free]
        self._ahead = sorted(releases, key=lambda release: (-release.time, release.row))
        """Releases that are in no step yet, the last first."""

    def now(self, wanted: Sequence[Int64Array], allowed: Sequence[BoolArray], length: float) -> Start | None:
        """Find rows on which pods with these requests can start now and run for ``length`` seconds.

        Each on a node that is ``allowed`` it, bool[nodes]. None if they do not fit.
        """
        if packed(wanted, allowed, self._free[0]) is None:
            return None
        rows = packed(wanted, allowed, self._free_during(0, length))
        return None if rows is None else Start(0, rows)

    def later(self, wanted: Sequence[Int64Array], allowed: Sequence[BoolArray], length: float) -> Start | None:
        """Return the earliest future start, or None if the forecast has none."""
        step = 1
        while step < len(self._times) or self._next_step():
            if packed(wanted, allowed, self._free[step]) is not None:
                rows = packed(wanted, allowed, self._free_during(step, length))
                if rows is not None:
                    return Start(self._times[step], rows)
            step += 1
        return None

    def _free_during(self, first: int, length: float) -> Int64Array:
        """Return the minimum free resources over ``length`` seconds from step ``first``."""
        end, capacity = self._times[first] + length, self._free[first]
        self._extend_to(end)
        for time, free in zip(self._times[first + 1 :], self._free[first + 1 :], strict=True):
            if time >= end:
                break
            capacity = np.minimum(capacity, free)
        return capacity

    def take(self, start: Start, wanted: Sequence[Int64Array], length: float) -> None:
        """Reserve the pods' resources from their planned start."""
        end = start.time + length
        first = self._step_at(start.time)
        if math.isinf(end):
            self._extend_to(end)
            last = len(self._times)
        else:
            last = self._step_at(end)
        totals = np.zeros_like(self._free[0])
        for row, amounts in zip(start.rows, wanted, strict=True):
            totals[:, row] += amounts
        for step in range(first, last):
            self._free[step] = self._free[step] - totals

    def _step_at(self, time: float) -> int:
        """Return the step that begins at ``time``, inserting it if needed."""
        self._extend_to(time)
        step = int(np.searchsorted(self._times, time))
        if step == len(self._times) or self._times[step] != time:
            self._times.insert(step, time)
            self._free.insert(step, self._free[step - 1])
        return step

    def _extend_to(self, time: float) -> None:
        while self._ahead and self._ahead[-1].time <= time and self._next_step():
            pass

    def _next_step(self) -> bool:
        """Append the next step; return False if no release remains."""
        if not self._ahead or math.isinf(self._ahead[-1].time):
            return False
        time = self._ahead[-1].time
        free = self._free[-1].copy()
        while self._ahead and self._ahead[-1].time == time:
            release = self._ahead.pop()
            free[:, release.row] += release.amounts
        self._times.append(time)
        self._free.append(free)
        return True


def packed(wanted: Sequence[Int64Array], allowed: Sequence[BoolArray], capacity: Int64Array) -> list[int] | None:
    """Assign rows to pods that start together, tightest nodes first; None if they do not all fit."""
    if (np.sum(wanted, axis=0) > capacity.clip(0).sum(axis=1)).any():
        return None
    rows = [0] * len(wanted)
    grouped: dict[tuple[bytes, bytes], list[int]] = {}
    for i, (amounts, nodes) in enumerate(zip(wanted, allowed, strict=True)):
        grouped.setdefault((amounts.tobytes(), nodes.tobytes()), []).append(i)
    left = capacity
    for pods in sorted(grouped.values(), key=lambda pods: -int(wanted[pods[0]].max())):
        amounts, nodes = wanted[pods[0]], allowed[pods[0]]
        number = np.where(nodes, count_fitting(left, amounts), 0)
        if number.sum() < len(pods):
            return None
        order = np.flatnonzero(number)
        order = order[np.argsort(number[order], kind="stable")]
        taken: IntArray = np.repeat(order, number[order])[: len(pods)]
        for i, row in zip(pods, taken.tolist(), strict=True):
            rows[i] = row
        if len(grouped) > 1:
            left = left.copy()
            np.subtract.at(left.T, taken, amounts)
    return rows
