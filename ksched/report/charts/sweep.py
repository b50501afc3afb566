"""Sweep plots: the headline metrics against an axis of numbers, with the intervals of the paired differences."""

from __future__ import annotations

from collections.abc import Sequence

import pandas as pd

from ksched.report.analysis.comparison import Comparison
from ksched.report.charts.figure import VERDICT_COLOURS, Figure, Spec
from ksched.report.charts.spec import (
    chart,
    line_styles,
    mark,
    number,
    tooltip,
)
from ksched.report.page.headlines import HEADLINES, heading, headline_columns, rows_of
from ksched.report.page.numbers import scale
from ksched.report.views.sweeps import differing, sweep, swept_axes

MOST_LINES = 12
"""Maximum number of lines per panel; larger grids are shown as a matrix."""
WIDE_RATIO = 20
"""Ratio of largest to smallest value from which the axis is logarithmic."""


def sweeps(comparison: Comparison) -> list[Figure]:
    """Draw a figure for each axis with several values that are all numeric."""
    if not len(comparison.frame):
        return []
    return [figure for axis in swept_axes(comparison) for figure in _figure(comparison, axis)]


def _figure(comparison: Comparison, axis: str) -> list[Figure]:
    frame = sweep(comparison, axis, headline_columns(comparison))
    shown = differing(frame, headline_columns(comparison))[:HEADLINES]
    lines = list(dict.fromkeys(frame["line"]))
    if not shown or len(lines) > MOST_LINES:
        return []
    panels = []
    for column in shown:
        selected = rows_of(frame, column)
        unit = comparison.metrics[column.metric].unit
        chosen = scale(unit, *selected["y"])
        title = heading(comparison, column, marked=False)
        suffix = chosen.suffix.strip() or unit
        panels.append(
            selected[["line", "x", "baseline", "verdict", "less_work"]]
            .assign(**{name: selected[name] / chosen.factor for name in ("y", "lo", "hi", "own")})
            .assign(panel=title if title.endswith(suffix) else f"{title} ({suffix})")
        )
    data = pd.concat(panels)
    points = sorted(set(data["x"]))
    ticks = {"values": points, "grid": False, "format": "~g", "labelOverlap": True}
    x = number("x", axis, scale=_scale(points), axis=ticks)
    y = number("y", scale={"zero": False, "padding": 8}, axis={"tickCount": 5})
    styles = line_styles("line", lines, comparison.baseline, lines)
    if len(lines) == 1:
        styles = {"color": styles["color"] | {"legend": None}}
    colour = styles["color"]
    details = tooltip("line", x=axis, y="baseline + difference", lo="95% CI, lower", hi="95% CI, upper", own="mean")
    diamond = {"shape": "diamond", "filled": True, "size": 150, "opacity": 1}
    layers = [
        mark("rule", {"strokeDash": [4, 3]}, where="datum.baseline", y=y, color=colour),
        mark("line", {"strokeWidth": 1.6}, x=x, y=y, **styles),
        mark("rule", {"strokeWidth": 2}, x=x, y=y | {"field": "lo"}, y2={"field": "hi"}, color=colour),
        mark("circle", {"size": 55, "opacity": 1}, x=x, y=y, color=colour, tooltip=details),
        mark("point", diamond, where="datum.baseline", x=x, y=y, color=colour),
    ]
    if axis not in comparison.compared:
        layers = layers[1:-1]  # the baseline is a line of its own
    ringed = bool(data["less_work"].any())
    if ringed:
        ring = {"size": 260, "color": VERDICT_COLOURS["incomparable"]}
        layers.append(mark("point", ring, where="datum.less_work", x=x, y=y))
    spec = chart(data, layers, 170, panels="panel", independent="y")
    spec["resolve"]["axis"] = {"x": "independent"}
    marked = f"Diamond and dashed line: the baseline, {comparison.baseline}."
    if axis not in comparison.compared:
        place = "" if axis in comparison.variants else f" at the same {axis}"
        marked = f"Every point is paired with {comparison.baseline}{place}."
    if ringed:
        marked += " A ringed point did less work than another and cannot be the best."
    caption = f"Baseline mean plus the mean paired difference, with its unadjusted 95% CI. {marked}"
    return [Figure(f"sweep-{axis}", f"Sweep of {axis}", caption, spec)]


def _scale(points: Sequence[float]) -> Spec:
    """Choose a logarithmic scale if the numbers span decades, linear around zero if they include it."""
    positive = [p for p in points if p > 0]
    if len(positive) < 2 or min(points) < 0 or max(positive) / min(positive) < WIDE_RATIO:
        return {"zero": False, "padding": 12}
    if min(points) > 0:
        return {"type": "log", "padding": 12, "nice": False}
    return {"type": "symlog", "constant": min(positive), "padding": 12, "nice": False}
