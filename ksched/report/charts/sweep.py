"""Sweep plots: metrics against an axis of numbers or durations, with a line and a confidence band for each policy."""

from __future__ import annotations

import math
from collections.abc import Sequence
from dataclasses import replace

import pandas as pd

from ksched.report.analysis.axes import AxisScale, axis_scales
from ksched.report.analysis.comparison import Comparison
from ksched.report.analysis.difference import MetricColumn
from ksched.report.answer.columns import HEADLINES, heading, other_primary_columns, rows_of
from ksched.report.charts.figure import VERDICT_COLOURS, Figure, Spec
from ksched.report.charts.markers import marked_line_styles, marker_path
from ksched.report.charts.spec import (
    Quantity,
    chart,
    interval_name,
    mark,
    number,
    scaled,
    subset_note,
    tooltip,
    with_note,
)
from ksched.report.charts.styles import BASELINE, MAX_LINES, PolicyStyles
from ksched.report.page.numbers import rounds_away, scale, with_unit
from ksched.report.page.tables import column_scale
from ksched.report.views.sweep_points import changes_workload, sweep

GUARDRAILS = "guardrails"
"""The name of the figure with the other metrics of a grid."""
_MARKER = {"filled": True, "size": 55, "opacity": 1}
_WIDE_RATIO = 20
"""Ratio of largest to smallest value from which the x axis is logarithmic."""
_MIN_VISIBLE_GAP = 0.1
_MAX_SHARED_RATIO = 5
"""Panels share their y axis unless their largest values differ by more than this factor."""


def sweeps(comparison: Comparison) -> list[Figure]:
    """Draw the primary metric against each axis that has a scale, and a grid's other metrics against the first.

    The axis with the most values comes first.
    """
    primary = comparison.answer.column
    others = [column for column in comparison.answer.columns if column != primary]
    others += [column for column in other_primary_columns(comparison) if column != primary]
    scales = sorted(axis_scales(comparison.results).items(), key=lambda item: -len(item[1].positions))

    figures = []
    for position, (axis, axis_scale) in enumerate(scales):
        points = sweep(comparison, axis, [primary, *others])
        figures += _crossing_figure(comparison, axis, axis_scale)
        if len(comparison.workloads) == 1:
            changed = [column for column in others if not _is_flat(comparison, points, column)]
            figures += _by_metric(comparison, axis, points, [primary, *changed][:HEADLINES])
            continue
        figures += _by_setting(comparison, axis, points)
        if position == 0:
            figures += _guardrails(comparison, axis, points, others)
    return figures


def _is_flat(comparison: Comparison, points: pd.DataFrame, column: MetricColumn) -> bool:
    """Return whether no line changes along the axis, other than by measuring different jobs."""
    base = comparison.mean(comparison.baseline, comparison.workloads[0], column.metric, column.part)
    points = rows_of(points, column)
    lines = (base + points["diff"]).groupby(points["line"].to_numpy())
    return all(map(rounds_away, lines.min(), lines.max()))


def _by_metric(
    comparison: Comparison, axis: str, points: pd.DataFrame, columns: Sequence[MetricColumn]
) -> list[Figure]:
    """Draw the sweep of one workload, with a panel for each metric."""
    data = _metric_panels(comparison, points, columns)
    if not len(data):
        return []
    spec = _curves(comparison, axis, data, columns, 170)
    return [Figure(f"sweep-{axis}", f"Sweep of {axis}", _caption(comparison, axis, data), spec)]


def _by_setting(comparison: Comparison, axis: str, points: pd.DataFrame) -> list[Figure]:
    """Draw the primary metric, with a panel for each combination of the workload's other axes."""
    column = comparison.answer.column
    data, title = _in_table_unit(comparison, points, column)
    if not len(data):
        return []
    data["panel"] = data["setting"]
    largest = data["hi"].abs().groupby(data["panel"]).max()
    shares_y = bool(largest.max() <= _MAX_SHARED_RATIO * largest.min())
    caption = _caption(comparison, axis, data)
    if not shares_y:
        caption += " The panels have different scales."
    spec = _curves(comparison, axis, data, [column], 260, y_title=title, shares_y=shares_y)
    return [Figure(f"sweep-{axis}", f"{column.title} against {axis}", caption, spec)]


def _guardrails(
    comparison: Comparison, axis: str, points: pd.DataFrame, columns: Sequence[MetricColumn]
) -> list[Figure]:
    """Draw a small panel for each setting, and each metric in which the policies differ visibly."""
    columns = [column for column in columns if _has_visible_gap(rows_of(points, column))]
    data = _metric_panels(comparison, points, columns)
    if not len(data):
        return []
    spec = _curves(comparison, axis, data, columns, 95)
    if data["setting"].nunique() == 2:  # keep each metric in one row
        spec["columns"] = 2
        spec["spec"]["width"] = 400
    return [Figure(GUARDRAILS, f"Other metrics against {axis}", "Each panel has its own scale.", spec)]


def _has_visible_gap(points: pd.DataFrame) -> bool:
    """Return whether some panel has one line, or lines that are apart by a fair share of its height."""
    for _, panel in points.groupby("setting"):
        by_x = panel.groupby("x")["y"]
        gap = (by_x.max() - by_x.min()).max()
        if panel["line"].nunique() == 1 or gap > _MIN_VISIBLE_GAP * (panel["y"].max() - panel["y"].min()):
            return True
    return False


def _metric_panels(comparison: Comparison, points: pd.DataFrame, columns: Sequence[MetricColumn]) -> pd.DataFrame:
    """Select the points of some metrics, and name their panels by metric and setting."""
    panels = []
    for column in columns:
        data, title = _in_table_unit(comparison, points, column)
        names = [f"{title}, {setting}" if setting else title for setting in data["setting"]]
        if names:
            panels.append(data.assign(panel=names))
    return pd.concat(panels) if panels else pd.DataFrame()


def _in_table_unit(comparison: Comparison, points: pd.DataFrame, column: MetricColumn) -> tuple[pd.DataFrame, str]:
    """Return a metric's points in the unit of its tables, and its title with that unit."""
    data = rows_of(points, column).drop(columns=["part", "diff"]).assign(metric=column.title)
    shown = column_scale(comparison, [column], comparison.workloads)
    data[["y", "lo", "hi"]] /= shown.factor
    unit = shown.suffix.strip() or comparison.metrics[column.metric].unit_of(column.part)
    return data, with_unit(heading(comparison, column, marked=False), unit)


def _curves(
    comparison: Comparison,
    axis: str,
    data: pd.DataFrame,
    columns: Sequence[MetricColumn],
    height: int,
    *,
    y_title: str | None = None,
    shares_y: bool = False,
) -> Spec:
    """Draw points as lines with markers and bands, in the panels that their column ``panel`` names."""
    x, swept = _x_encoding(axis, axis_scales(comparison.results)[axis].unit, data["x"].tolist())
    y = number("y", y_title, scale={"zero": False, "padding": 8, "nice": False}, axis={"tickCount": 5})
    lines = list(dict.fromkeys(data["line"]))
    styles = _line_channels(comparison, axis, data)
    if len(lines) == 1:
        styles["color"]["legend"] = styles["strokeDash"]["legend"] = None
    colour = styles["color"]

    band_name = "95% CI"
    notes = [subset_note(comparison, comparison.workloads, columns)]
    if not changes_workload(comparison, axis) and (data["lo"] < data["hi"]).any():
        band_name = f"Baseline plus the {interval_name(comparison)}"
        bands = f"Bands: {comparison.baseline} plus the {interval_name(comparison)}."
        notes.insert(0, f"Points: the values in the tables. {bands}")
    details = tooltip(line="Policy") + tooltip(swept, "metric", text="Value", interval=band_name)
    interval: Spec = {"x": x, "y": y | {"field": "lo"}, "y2": {"field": "hi"}, "color": colour}
    # Overlapping bands add up, and must stay lighter than the lines in greyscale.
    band = {"opacity": min(0.14, 0.5 / len(lines))}
    layers = [
        mark("area", band, where="datum.has_interval", **interval),
        mark("line", {"strokeWidth": 1.8}, x=x, y=y, color=colour, strokeDash=styles["strokeDash"]),
        mark("point", _MARKER, where="datum.swept", x=x, y=y, color=colour, shape=styles["shape"], tooltip=details),
    ]
    if not data["has_interval"].all():  # a band would then hide which points have one, or lack a second point
        layers.insert(1, mark("rule", {"strokeWidth": 1.2, "opacity": 0.6}, where="datum.has_interval", **interval))
    if axis in comparison.compared:  # otherwise the baseline is a line of its own
        large = _MARKER | {"shape": marker_path(BASELINE), "color": BASELINE.colour, "size": 150}
        layers.append(mark("rule", {"color": BASELINE.colour}, where="datum.baseline", y=y))
        layers.append(mark("point", large, where="datum.baseline", x=x, y=y))
    for flag, shape in (("less_work", "circle"), ("objection", "square")):
        if data[flag].any():
            outline = {"shape": shape, "size": 260, "color": VERDICT_COLOURS["incomparable"]}
            layers.append(mark("point", outline, where=f"datum.{flag}", x=x, y=y))

    data = _divided(data.assign(x=data["x"] / swept.factor), comparison.baseline)
    data = data.drop(columns=["policy", "setting"])
    if not any(data["panel"]):
        return with_note(chart(data, layers, height) | {"width": 620}, *notes)
    spec = chart(data, layers, height, panels="panel", independent="" if shares_y else "y")
    spec["resolve"]["axis"] = {"x": "independent"}
    return with_note(spec, *notes)


def _line_channels(comparison: Comparison, axis: str, points: pd.DataFrame) -> Spec:
    """Return the channels that draw each line as its policy or, along variants, as their family."""
    assigned = PolicyStyles(comparison)
    first = points.drop_duplicates("line")
    styles = {row["line"]: assigned.of_family(row["policy"], [axis]) for row in first.to_dict("records")}
    return marked_line_styles("line", styles)


def _divided(data: pd.DataFrame, baseline: str) -> pd.DataFrame:
    """Divide panels that have too many lines into several, each of which has the baseline."""
    lines = [line for line in dict.fromkeys(data["line"]) if line != baseline]
    count = math.ceil(len(lines) / MAX_LINES)
    if count <= 1:
        return data
    size = math.ceil(len(lines) / count)
    parts = []
    for panel, points in data.groupby("panel", sort=False):
        for part in range(count):
            shown = [baseline, *lines[part * size : (part + 1) * size]]
            name = ", ".join(filter(None, [str(panel), f"part {part + 1} of {count}"]))
            parts.append(points[points["line"].isin(shown)].assign(panel=name))
    return pd.concat(parts)


def _caption(comparison: Comparison, axis: str, data: pd.DataFrame) -> str:
    if changes_workload(comparison, axis):
        sentences = _describe_bands(comparison, data)
    elif axis in comparison.compared:
        sentences = [f"Grey circle and line: the baseline, {comparison.baseline}."]
    else:
        sentences = [f"Every point is paired with {comparison.baseline}."]
    if data["less_work"].any():
        sentences.append("A ringed point did less work than another or exceeds a risk limit, and cannot be the best.")
    if data["objection"].any():
        sentences.append("A boxed point has no verdict because its test is unreliable; its cell in the table says why.")
    return " ".join(sentences)


def _describe_bands(comparison: Comparison, data: pd.DataFrame) -> list[str]:
    if not data["has_interval"].any():
        return ["There are no bands, since the replicates give no confidence interval."]
    sentences = [f"Bands are 95% confidence intervals over {comparison.replicate_name}s."]
    if not data["has_interval"].all():
        sentences.append("Only the points with a vertical bar have one.")
    if len(comparison.policies) > 1:
        sentences.append("Tests are paired, so policies can differ significantly where their bands overlap.")
    return sentences


def _x_encoding(axis: str, unit: str, positions: Sequence[float]) -> tuple[Spec, Quantity]:
    """Return the encoding of a swept axis, and its quantity."""
    shown = scale(unit, min(filter(None, positions), default=0.0))
    points = sorted({position / shown.factor for position in positions})
    ticks = {"values": points, "grid": False, "labelExpr": "format(datum.value, ',')", "labelOverlap": True}
    digits = max(len(f"{point:f}".rstrip("0").partition(".")[2]) for point in points)
    swept = scaled("x", axis, replace(shown, digits=digits))
    return swept.channel(scale=_scale(points), axis=ticks), swept


def _crossing_figure(comparison: Comparison, axis: str, axis_scale: AxisScale) -> list[Figure]:
    """Draw the primary metric against a decision time.

    Waits grow by orders of magnitude once the scheduler is saturated, which hides the crossing in the linear panels.
    """
    curves = [curve for curve in comparison.answer.curves if curve.axis == axis and curve.is_decision_time]
    if not curves:
        return []
    column = comparison.answer.column
    frame, title = _in_table_unit(comparison, sweep(comparison, axis, [column]), column)
    x, swept = _x_encoding(axis, axis_scale.unit, frame["x"].tolist())
    data = frame[["line", "setting", "swept", "text", "y"]].assign(x=frame["x"] / swept.factor)
    y = number("y", title, scale=_scale(data["y"].tolist()), axis={"tickCount": 5, "grid": False})
    styles = _line_channels(comparison, axis, frame)
    colour = styles["color"]
    details = tooltip(line="Policy") + tooltip(swept, text=column.title)
    layers = [
        mark("line", {"strokeWidth": 1.6}, x=x, y=y, color=colour, strokeDash=styles["strokeDash"]),
        mark("point", _MARKER, where="datum.swept", x=x, y=y, color=colour, shape=styles["shape"], tooltip=details),
    ]
    caption = f"Means; the sweep of {axis} has the intervals."
    positions = axis_scale.positions
    ends = {positions[before.value]: positions[after.value] for before, after in curves[0].crossings}
    if ends:
        data["until"] = frame["x"].drop_duplicates().map(ends) / swept.factor
        shade = {"color": "gray", "opacity": 0.15}
        layers.insert(0, mark("rect", shade, where="datum.until > 0", x=x, x2={"field": "until"}))
        caption += f" In the shaded range, the mean of {curves[0].name} crosses that of {comparison.baseline}."
    spec = chart(data, layers, 240, panels="setting" if any(data["setting"]) else "")
    spec = with_note(spec, subset_note(comparison, comparison.workloads, [column]))
    return [Figure(f"crossing-{axis}", "Effect of the decision time", caption, spec)]


def _scale(points: Sequence[float]) -> Spec:
    """Choose a logarithmic scale if the numbers span decades, linear around zero if they include it."""
    sizes = [abs(p) for p in points if p]
    if len(sizes) < 2 or max(sizes) / min(sizes) < _WIDE_RATIO:
        return {"zero": False, "padding": 12}
    if min(points) > 0:
        return {"type": "log", "padding": 12, "nice": False}
    return {"type": "symlog", "constant": min(sizes), "padding": 12, "nice": False}
