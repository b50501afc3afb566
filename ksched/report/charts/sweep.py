"""Sweep plots: the headline metrics against an axis of numbers or durations, with the intervals of the differences."""

from __future__ import annotations

import math
from collections.abc import Mapping, Sequence
from typing import Any

import pandas as pd

from ksched.report.analysis.axes import AxisScale, axis_scales, varied_axes
from ksched.report.analysis.comparison import Comparison
from ksched.report.analysis.grid import joined
from ksched.report.answer.columns import HEADLINES, columns_of, heading, rows_of
from ksched.report.answer.differences import is_resampled
from ksched.report.answer.record import MetricColumn
from ksched.report.charts.figure import VERDICT_COLOURS, Figure, Spec
from ksched.report.charts.spec import (
    change_name,
    chart,
    line_styles,
    mark,
    number,
    tooltip,
    with_unit,
)
from ksched.report.page.numbers import has_typical, rounds_away, scale

COLUMNS = [
    "line",
    "x",
    "metric",
    "part",
    "y",
    "lo",
    "hi",
    "baseline",
    "own",
    "verdict",
    "objection",
    "less_work",
    "swept",
]


def sweep(comparison: Comparison, axis: str, columns: Sequence[MetricColumn]) -> pd.DataFrame:
    """Return one row for each cell of the grid and metric: ``line`` names the values of all other axes, ``x`` is the
    value of ``axis``, ``y`` the baseline's mean plus the typical change, ``lo`` and ``hi`` its interval (equal
    to ``y`` where there is none), ``own`` the cell's own mean; ``baseline`` is 1 where the cell is the baseline itself,
    ``objection`` where one withholds its verdict, and ``less_work`` where it did less work than another. ``swept`` is 0
    for a policy that does not use the axis.

    The interval is that of the change in the tables, so read it against the baseline it was paired with.
    """
    others = [name for name in varied_axes(comparison.results) if name != axis]
    positions = axis_scales(comparison.results)[axis].positions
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
                rest = (column.metric, column.part, *point, less_work, int(axis in cell))
                rows += [(line, positions[value], *rest) for value in values]
    frame = pd.DataFrame(rows, columns=COLUMNS)
    lines = list(dict.fromkeys(frame["line"]))
    order = frame["line"].map(lines.index) if len(frame) else frame["line"]
    return frame.assign(order=order).sort_values(["order", "metric", "part", "x"], kind="stable").drop(columns="order")


def _point(comparison: Comparison, policy: str, workload: str, column: MetricColumn) -> tuple[float | str, ...] | None:
    key = (workload, column.metric, column.part)
    base, own = comparison.mean(comparison.baseline, *key), comparison.mean(policy, *key)
    if policy == comparison.baseline:
        return None if math.isnan(base) else (base, base, base, 1, own, "baseline", 0)
    row = comparison.row(policy, *key)
    estimate = comparison.estimate(policy, *key)
    if row is None or estimate is None or math.isnan(base):
        return None
    has_objection = estimate.objection is not None
    y = low = high = base + row["diff"]
    if has_typical(row) and not has_objection and not _mostly_ties(row):
        unit = row["baseline"] / 100 if row["typical_is_relative"] else 1
        y, low, high = (base + row[name] * unit for name in ("typical", "typical_lo", "typical_hi"))
    if min(row["value"], row["baseline"], y) >= 0:
        low = max(low, 0.0)
    if row["unit"] == "%" and max(row["value"], row["baseline"]) <= 100:
        y, low, high = (min(share, 100.0) for share in (y, low, high))
    return y, low, high, 0, own, str(row["verdict"]), int(has_objection)


def _mostly_ties(row: Mapping[str, Any]) -> bool:
    """Return whether the typical change, which drops ties, describes at most half of the replicates."""
    return not is_resampled(row) and bool(2 * row["n_tied"] >= row["n"])


def _panels(comparison: Comparison, axis: str) -> tuple[list[MetricColumn], pd.DataFrame]:
    """Choose the headline's metric, and the other rows of the summary table that the axis changes."""
    answer = comparison.answer
    columns = list(dict.fromkeys([*answer.columns, *columns_of(comparison, comparison.primary)]))
    frame = sweep(comparison, axis, columns)

    def is_flat(column: MetricColumn) -> bool:
        lines = rows_of(frame, column).groupby("line")["y"]
        return all(map(rounds_away, lines.min(), lines.max()))

    shown = [answer.column] if len(rows_of(frame, answer.column)) else []
    shown += [column for column in columns if column != answer.column and not is_flat(column)]
    return shown[:HEADLINES], frame


MOST_LINES = 12
"""Maximum number of lines per panel; larger grids are shown as a matrix."""
WIDE_RATIO = 20
"""Ratio of largest to smallest value from which the axis is logarithmic."""


def sweeps(comparison: Comparison) -> list[Figure]:
    """Draw a figure for each axis with several values that lie on a scale."""
    if not len(comparison.frame):
        return []
    figures = []
    for axis, axis_scale in axis_scales(comparison.results).items():
        figures += _crossing_figure(comparison, axis, axis_scale)
        figures += _figure(comparison, axis, axis_scale.unit)
    return figures


def _x_encoding(axis: str, unit: str, positions: Sequence[float]) -> tuple[Spec, float]:
    """Return the encoding of a swept axis, and the size of the unit in which it shows the positions."""
    shown = scale(unit, min(filter(None, positions), default=0.0))
    points = sorted({position / shown.factor for position in positions})
    ticks = {"values": points, "grid": False, "labelExpr": "format(datum.value, ',')", "labelOverlap": True}
    return number("x", with_unit(axis, shown.suffix.strip()), scale=_scale(points), axis=ticks), shown.factor


def _crossing_figure(comparison: Comparison, axis: str, axis_scale: AxisScale) -> list[Figure]:
    """Draw the primary metric against a decision time.

    Waits grow by orders of magnitude once the scheduler is saturated, which hides the crossing in the linear panels.
    """
    curves = [curve for curve in comparison.answer.curves if curve.axis == axis and curve.is_decision_time]
    if not curves:
        return []
    column = comparison.answer.column
    frame = sweep(comparison, axis, [column])
    lines = list(dict.fromkeys(frame["line"]))
    if len(lines) > MOST_LINES:
        return []
    unit = comparison.metrics[column.metric].unit_of(column.part)
    shown = scale(unit, *frame["own"][frame["baseline"] == 1])
    x, x_factor = _x_encoding(axis, axis_scale.unit, frame["x"].tolist())
    data = frame[["line", "swept"]].assign(x=frame["x"] / x_factor, y=frame["own"] / shown.factor)
    title = with_unit(heading(comparison, column, marked=False), shown.suffix.strip() or unit)
    y = number("y", title, scale=_scale(data["y"].tolist()), axis={"tickCount": 5, "grid": False})
    styles = line_styles("line", lines, comparison.baseline, lines)
    details = tooltip("line", x=x["title"], y=title)
    dot = {"size": 55, "opacity": 1}
    layers = [
        mark("line", {"strokeWidth": 1.6}, x=x, y=y, **styles),
        mark("circle", dot, where="datum.swept", x=x, y=y, color=styles["color"], tooltip=details),
    ]
    caption = f"Means; the sweep of {axis} has the intervals."
    positions = axis_scale.positions
    ends = {positions[before.value]: positions[after.value] for before, after in curves[0].crossings}
    if ends:
        data["until"] = frame["x"].drop_duplicates().map(ends) / x_factor
        shade = {"color": "gray", "opacity": 0.15}
        layers.insert(0, mark("rect", shade, where="datum.until > 0", x=x, x2={"field": "until"}))
        caption += f" In the shaded range, the mean of {curves[0].name} crosses that of {comparison.baseline}."
    return [Figure(f"crossing-{axis}", "Effect of the decision time", caption, chart(data, layers, 240))]


def _figure(comparison: Comparison, axis: str, axis_unit: str) -> list[Figure]:
    shown, frame = _panels(comparison, axis)
    lines = list(dict.fromkeys(frame["line"]))
    if not shown or len(lines) > MOST_LINES:
        return []
    panels = []
    for column in shown:
        selected = rows_of(frame, column)
        unit = comparison.metrics[column.metric].unit_of(column.part)
        chosen = scale(unit, *selected["y"])
        title = heading(comparison, column, marked=False)
        suffix = chosen.suffix.strip() or unit
        panels.append(
            selected[["line", "x", "baseline", "verdict", "objection", "less_work", "swept"]]
            .assign(**{name: selected[name] / chosen.factor for name in ("y", "lo", "hi", "own")})
            .assign(panel=with_unit(title, suffix))
        )
    data = pd.concat(panels)
    x, x_factor = _x_encoding(axis, axis_unit, data["x"].tolist())
    data["x"] /= x_factor
    y = number("y", scale={"zero": False, "padding": 8}, axis={"tickCount": 5})
    styles = line_styles("line", lines, comparison.baseline, lines)
    if len(lines) == 1:
        styles = {"color": styles["color"] | {"legend": None}}
    colour = styles["color"]
    details = tooltip("line", x=x["title"], y="baseline + change", lo="95% CI, lower", hi="95% CI, upper", own="mean")
    diamond = {"shape": "diamond", "filled": True, "size": 150, "opacity": 1}
    layers = [
        mark("rule", {"strokeDash": [4, 3]}, where="datum.baseline", y=y, color=colour),
        mark("line", {"strokeWidth": 1.6}, x=x, y=y, **styles),
        mark(
            "rule",
            {"strokeWidth": 2},
            where="datum.swept",
            x=x,
            y=y | {"field": "lo"},
            y2={"field": "hi"},
            color=colour,
        ),
        mark("circle", {"size": 55, "opacity": 1}, where="datum.swept", x=x, y=y, color=colour, tooltip=details),
        mark("point", diamond, where="datum.baseline", x=x, y=y, color=colour),
    ]
    if axis not in comparison.compared:
        layers = layers[1:-1]  # the baseline is a line of its own
    ringed = bool(data["less_work"].any())
    if ringed:
        ring = {"size": 260, "color": VERDICT_COLOURS["incomparable"]}
        layers.append(mark("point", ring, where="datum.less_work", x=x, y=y))
    boxed = bool(data["objection"].any())
    if boxed:
        box = {"shape": "square", "size": 260, "color": VERDICT_COLOURS["incomparable"]}
        layers.append(mark("point", box, where="datum.objection", x=x, y=y))
    spec = chart(data, layers, 170, panels="panel", independent="y")
    spec["resolve"]["axis"] = {"x": "independent"}
    marked = f"Diamond and dashed line: the baseline, {comparison.baseline}."
    if axis not in comparison.compared:
        place = "" if axis in comparison.variants else f" at the same {axis}"
        marked = f"Every point is paired with {comparison.baseline}{place}."
    if ringed:
        marked += " A ringed point did less work than another or exceeds a risk limit, and cannot be the best."
    if boxed:
        marked += " A boxed point has no verdict because its test is unreliable; the table of all metrics says why."
    caption = f"Baseline plus the {change_name(comparison)} with its unadjusted 95% CI; without one, the mean. {marked}"
    return [Figure(f"sweep-{axis}", f"Sweep of {axis}", caption, spec)]


def _scale(points: Sequence[float]) -> Spec:
    """Choose a logarithmic scale if the numbers span decades, linear around zero if they include it."""
    sizes = [abs(p) for p in points if p]
    if len(sizes) < 2 or max(sizes) / min(sizes) < WIDE_RATIO:
        return {"zero": False, "padding": 12}
    if min(points) > 0:
        return {"type": "log", "padding": 12, "nice": False}
    return {"type": "symlog", "constant": min(sizes), "padding": 12, "nice": False}
