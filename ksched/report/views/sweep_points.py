"""The points of a sweep's curves: each cell's value and interval, by line, setting and position on an axis."""

from __future__ import annotations

import math
from collections.abc import Sequence
from functools import cache
from typing import Any, NamedTuple

import numpy as np
import pandas as pd

from ksched.report.analysis.axes import axis_scales, varied_axes
from ksched.report.analysis.comparison import KEYS, Comparison
from ksched.report.analysis.difference import Difference, MetricColumn
from ksched.report.analysis.grid import joined, labelled
from ksched.report.analysis.own_intervals import own_interval
from ksched.report.analysis.reasons import OBJECTIONS
from ksched.report.answer.differences import from_baseline
from ksched.report.data.results import POLICY_AXIS
from ksched.report.page.numbers import has_typical
from ksched.report.page.tables import column_scale
from ksched.report.statistics.samples import Floats


class _Point(NamedTuple):
    y: float
    lo: float
    hi: float
    baseline: int = 0
    objection: int = 0
    has_interval: int = 1
    diff: float = 0.0


_COLUMNS = [
    "policy", "line", "setting", "x", "metric", "part", *_Point._fields, "less_work", "swept", "text", "interval",
]  # fmt: skip


def changes_workload(comparison: Comparison, axis: str) -> bool:
    """Return whether the values of an axis are workloads, and not policies or their variants."""
    return axis not in (*comparison.compared, *comparison.variants)


def is_grid(comparison: Comparison) -> bool:
    """Return whether the workloads differ along an axis of numbers or durations."""
    return any(changes_workload(comparison, axis) for axis in axis_scales(comparison.results))


def sweep(comparison: Comparison, axis: str, columns: Sequence[MetricColumn]) -> pd.DataFrame:
    """Return one row for each cell of the grid and metric, with these columns:

    - ``line`` names the ``policy`` or, along variants, its family.
    - ``setting`` names the values of the workload's other axes, and ``x`` is that of ``axis``.
    - ``y`` is the cell's value in the tables, and ``lo`` and ``hi`` its band, or equal to it without ``has_interval``.
      Along workloads, the band is the value's 95% CI. Along variants, it is that of the test, added to the baseline.
    - ``diff`` is a variant's difference from the baseline, over the jobs that both have.
    - ``text`` and ``interval`` are the value and the band in the format of the tables.
    - ``baseline`` is 1 for the baseline itself, ``objection`` where one withholds the verdict on a change,
      ``less_work`` where the cell did less work than another, and ``swept`` where its policy uses the axis.
    """
    policy_axes = dict.fromkeys([*comparison.compared, *comparison.variants, POLICY_AXIS])
    varied = [name for name in varied_axes(comparison.results) if name != axis]
    line_axes = [name for name in policy_axes if name in varied]
    setting_axes = [name for name in varied if name not in policy_axes]
    positions = axis_scales(comparison.results)[axis].positions
    replicates = _replicates(comparison, columns)
    scale_of = cache(lambda column, workload: column_scale(comparison, [column], [workload]))

    rows = []
    for (policy, workload), cell in comparison.cells.items():
        if axis not in cell and axis not in comparison.variants:
            continue
        # A policy that does not use the axis has the same result at all its values.
        values = [cell[axis]] if axis in cell else comparison.results.axes[axis]
        line = joined(cell, [name for name in line_axes if name in cell])
        if not line:  # there is only one
            line = policy if changes_workload(comparison, axis) else cell.get(POLICY_AXIS, f"by {axis}")
        setting = ", ".join(labelled(name, cell[name]) for name in setting_axes)
        less_work = int(bool(comparison.shortfalls(policy, workload)))
        for column in columns:
            if changes_workload(comparison, axis):
                sample = replicates.get((policy, workload, column.metric, column.part), np.zeros(0))
                point = _own_point(comparison, policy, workload, column, sample)
            else:
                point = _paired_point(comparison, policy, workload, column)
            if point is not None:
                shown = scale_of(column, workload)
                band = f"{shown.plain(point.lo)} to {shown.value(point.hi)}" if point.has_interval else "none"
                rest = (column.metric, column.part, *point, less_work, int(axis in cell), shown.value(point.y), band)
                rows += [(policy, line, setting, positions[value], *rest) for value in values]

    frame = pd.DataFrame(rows, columns=_COLUMNS)
    order = frame.groupby("line", sort=False).ngroup()
    return frame.assign(order=order).sort_values(["order", "metric", "part", "x"], kind="stable").drop(columns="order")


def _replicates(comparison: Comparison, columns: Sequence[MetricColumn]) -> dict[Any, Floats]:
    """Map each (policy, workload, metric, part) to its value in each replicate."""
    runs = comparison.per_run
    runs = runs[runs["metric"].isin([column.metric for column in columns])]
    values = runs["value"].to_numpy(dtype=np.float64)
    return {key: values[rows] for key, rows in runs.groupby(KEYS, sort=False).indices.items()}


def _own_point(
    comparison: Comparison, policy: str, workload: str, column: MetricColumn, replicates: Floats
) -> _Point | None:
    own = comparison.mean(policy, workload, column.metric, column.part)
    if math.isnan(own):
        return None
    low, high = own_interval(comparison, policy, workload, (column.metric, column.part), replicates)
    point = _Point(own, low, high, baseline=int(policy == comparison.baseline))
    if math.isnan(low):
        return point._replace(lo=own, hi=own, has_interval=0)
    unit = comparison.metrics[column.metric].unit_of(column.part)
    return _within_range(point, unit, [own, *replicates[np.isfinite(replicates)]])


def _paired_point(comparison: Comparison, policy: str, workload: str, column: MetricColumn) -> _Point | None:
    key = (workload, column.metric, column.part)
    base = comparison.mean(comparison.baseline, *key)
    own = comparison.mean(policy, *key)
    if math.isnan(own):
        return None
    point = _Point(own, own, own, baseline=int(policy == comparison.baseline))
    if point.baseline:
        return point
    row = comparison.row(policy, *key)
    difference = from_baseline(comparison, policy, workload, column)
    if row is None or difference is None:
        return None
    has_objection = difference.decision.reason in OBJECTIONS
    point = point._replace(diff=row["diff"])
    if has_objection or not has_typical(row) or _mostly_ties(difference):
        return point._replace(objection=int(has_objection), has_interval=0)
    unit = row["baseline"] / 100 if row["typical_is_relative"] else 1
    low, high = (base + row[name] * unit for name in ("typical_lo", "typical_hi"))
    return _within_range(point._replace(lo=low, hi=high), row["unit"], [row["value"], row["baseline"]])


def _mostly_ties(difference: Difference) -> bool:
    """Return whether the typical change, which drops ties, describes at most half of the replicates."""
    return not difference.is_resampled and 2 * difference.typical.tied >= difference.found.n


def _within_range(point: _Point, unit: str, measured: Sequence[float]) -> _Point:
    """Cut an interval at zero, and a share at 100%, unless something beyond them was measured."""
    if min(*measured, point.y) >= 0:
        point = point._replace(lo=max(point.lo, 0.0))
    if unit == "%" and max(measured) <= 100:
        point = point._replace(lo=min(point.lo, 100.0), hi=min(point.hi, 100.0))
    return point
