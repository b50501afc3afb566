"""Find the lowest level that meets a target, where a higher level usually helps but need not.

The search brackets the boundary with growing steps, bisects it, and then checks the levels on both sides.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Literal

import numpy as np

from ksched.sizing.targets import Point

Probe = Callable[[int], Point]
LOAD_STEP = 1.01
_LOAD_LEVELS = round(math.log(100) / math.log(LOAD_STEP))
_PATIENCE = 4
"""Noise extends the check on each side of the answer up to this many times."""
_MIN_NOISE = 1.25
"""A miss is clear if it exceeds the target by this factor, times the noise that was observed."""


@dataclass(frozen=True)
class Scale:
    """Whole levels of a quantity, of which higher ones leave more capacity for each job.

    For nodes the level is their count. For load it is the number of 1% steps below the trace's own. Below
    ``enough``, a level may be too low for the largest job to start at all.
    """

    quantity: Literal["nodes", "load"]
    start: int
    lowest: int
    highest: int
    enough: int

    @classmethod
    def of_load(cls) -> Scale:
        """Return the loads from a hundredth to a hundred times the trace's."""
        return cls("load", 0, -_LOAD_LEVELS, _LOAD_LEVELS, -_LOAD_LEVELS)

    def value(self, level: int) -> float:
        """Return the node count or the load of a level."""
        return level if self.quantity == "nodes" else float(f"{LOAD_STEP**-level:.4g}")

    def stride(self, level: int) -> int:
        """Return the steps that remove about a third of the capacity. Deep overloads are slow to simulate."""
        return max(level // 3, 1) if self.quantity == "nodes" else 40


def boundary(
    probe: Probe, scale: Scale, start: int, step: int, meets: Callable[[Point], bool] = lambda point: point.meets
) -> int | None:
    """Return a level that meets the target while the next lower one does not; None if more capacity does not help."""
    missed, met, stalls = start, start, 0
    while not meets(point := probe(met)):
        if met > missed and met >= scale.enough:
            stalls = 0 if _is_better(point, probe(missed)) else stalls + 1
        if met == scale.highest or stalls == 3:
            return None
        missed, met, step = met, min(met + step, scale.highest), 2 * step
    while missed == met > scale.lowest:
        missed = max(met - min(step, scale.stride(met)), scale.lowest)
        met, step = missed if meets(probe(missed)) else met, 2 * step
    while met - missed > 1:
        middle = (met + missed) // 2
        missed, met = (missed, middle) if meets(probe(middle)) else (middle, met)
    return met


def _is_better(point: Point, before: Point) -> bool:
    """Return whether more capacity shortened the queue, whatever the target's own metric did."""
    if 0 < point.overall.unserved == before.overall.unserved:  # jobs that fit no node, however soon the others start
        return False
    return point.overall.unserved < before.overall.unserved or point.overall.wait < 0.99 * before.overall.wait


def check_around(probe: Probe, points: Mapping[int, Point], scale: Scale, around: int) -> int:
    """Probe both sides of the boundary, and return the lowest level that meets the target.

    Args:
        probe: Measures a level, and adds it to ``points``.
        points: What has been measured, of which something meets the target.
        scale: The levels.
        around: How many levels in a row must meet the target above, and how many must clearly miss it below.
    """
    met = level = min(level for level, point in points.items() if point.meets)
    _check_above(probe, scale, met, around)
    while level > max(scale.lowest, met - _PATIENCE * around):
        margin = _MIN_NOISE * _noise(points)
        if sum(points[below].excess > margin for below in range(level, met)) >= around:
            break
        level -= 1
        met = level if probe(level).meets else met
    _check_above(probe, scale, met, around)
    return met


def _noise(points: Mapping[int, Point]) -> float:
    """Return the largest factor by which more capacity made a result worse, among those that are near the target."""
    excess = np.clip([points[level].excess for level in sorted(points)], 0.5, 10)
    return float((excess / np.minimum.accumulate(excess)).max())


def _check_above(probe: Probe, scale: Scale, met: int, around: int) -> None:
    in_a_row = 0
    for level in range(met + 1, min(met + _PATIENCE * around, scale.highest) + 1):
        in_a_row = in_a_row + 1 if probe(level).meets else 0
        if in_a_row == around:
            return
