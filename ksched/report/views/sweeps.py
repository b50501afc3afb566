"""Tabulate metrics against a numeric axis, as in a weight sweep."""

from __future__ import annotations

import math
from collections.abc import Mapping, Sequence

import pandas as pd

from ksched.report.analysis.comparison import Comparison
from ksched.report.analysis.grid import joined
from ksched.report.data.results import SEED_AXIS, is_number
from ksched.report.page.headlines import Column

COLUMNS = ["line", "x", "metric", "part", "y", "lo", "hi", "baseline", "own", "verdict", "less_work"]


def swept_axes(comparison: Comparison) -> list[str]:
    """Return the axes other than the seed that have several values, all of them numbers."""
    axes = comparison.results.axes
    return [
        name for name, values in axes.items() if name != SEED_AXIS and len(values) > 1 and all(map(is_number, values))
    ]


def sweep(comparison: Comparison, axis: str, columns: Sequence[Column]) -> pd.DataFrame:
    """Return one row for each cell of the grid and metric: ``line`` names the values of all other axes, ``x`` is the
    value of ``axis``, ``y`` the baseline's mean plus the mean paired difference, ``lo`` and ``hi`` its interval (equal
    to ``y`` where there is none), ``own`` the cell's own mean; ``baseline`` is 1 where the cell is the baseline itself,
    ``less_work`` where it did less work than another.

    The interval is that of the paired difference, so read it against the baseline it was paired with.
    """
    others = [a for a, values in comparison.results.axes.items() if len(values) > 1 and a not in (axis, SEED_AXIS)]
    rows = []
    for (policy, workload), cell in comparison.cells.items():
        if axis not in cell and axis not in comparison.variants:
            continue
        # A policy that does not use the axis has the same result at all its values.
        values = [cell[axis]] if axis in cell else comparison.results.axes[axis]
        named = [name for name in others if name in cell]
        line = joined(cell, named) if named else axis
        less_work = int(bool(comparison.shortfalls(policy, workload)))
        for column in columns:
            point = _point(comparison, policy, workload, column)
            if point is not None:
                rows += [(line, float(value), column.metric, column.part, *point, less_work) for value in values]
    frame = pd.DataFrame(rows, columns=COLUMNS)
    lines = list(dict.fromkeys(frame["line"]))
    order = frame["line"].map(lines.index) if len(frame) else frame["line"]
    return frame.assign(order=order).sort_values(["order", "metric", "part", "x"], kind="stable").drop(columns="order")


def _point(comparison: Comparison, policy: str, workload: str, column: Column) -> tuple[float | str, ...] | None:
    key = (workload, column.metric, column.part)
    base, own = comparison.mean(comparison.baseline, *key), comparison.mean(policy, *key)
    if policy == comparison.baseline:
        return None if math.isnan(base) else (base, base, base, 1, own, "baseline")
    row = comparison.row(policy, *key)
    if row is None or math.isnan(base):
        return None
    y = base + row["diff"]
    low, high = (y if math.isnan(row[side]) else base + row[side] for side in ("lo", "hi"))
    if min(row["value"], row["baseline"], y) >= 0:
        low = max(low, 0.0)
    return y, low, high, 0, own, str(row["verdict"])


def differing(frame: pd.DataFrame, columns: Sequence[Column]) -> list[Column]:
    """Return the columns in which the sweep is not flat."""
    spread: Mapping[tuple[str, str], float] = {
        (str(metric), str(part)): float(group["y"].max() - group["y"].min())
        for (metric, part), group in frame.groupby(["metric", "part"], sort=False)
    }
    return [column for column in columns if spread.get((column.metric, column.part), 0.0) > 0]
