"""Curves over time or over arrived demand."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

import pandas as pd

from ksched.report.analysis.comparison import Comparison
from ksched.report.charts.fault_marks import collect_marks, with_faults
from ksched.report.charts.figure import Figure, colour, csv_data
from ksched.report.metrics.registry import RESOURCE_NAMES
from ksched.report.page.numbers import capitalised
from ksched.report.views import series

_MEASURE_TITLES = {
    "allocated": ("Capacity in use", "requested share, %"),
    "imbalance": ("Uneven use", "std. deviation over nodes, %"),
    "stranded": ("Free but unusable capacity", "share of capacity, %"),
}


def progress(
    comparison: Comparison, curves: pd.DataFrame, measure: str, timed: bool, faults: pd.DataFrame | None = None
) -> Figure:
    """Draw one of series.MEASURES with a panel per resource, marking ``faults``."""
    import altair as alt

    title, axis = _MEASURE_TITLES[measure]
    lo, hi = f"{measure}_lo", f"{measure}_hi"
    frame = curves[["policy", "resource", "x", measure, lo, hi]].copy()
    factor, unit = time_unit(float(frame["x"].max())) if timed else (1.0, "")
    frame["x"] /= factor
    frame["resource"] = [capitalised(RESOURCE_NAMES.get(r, r)) for r in frame["resource"]]
    resources = list(dict.fromkeys(frame["resource"]))
    trimmed = measure == "allocated" and not timed
    if trimmed:
        frame = pd.concat([_after_divergence(frame[frame["resource"] == r], measure) for r in resources])
    base = alt.Chart()
    axis_x = alt.Axis(grid=False, tickCount=6, labelFlush=False, labelOverlap="greedy", labelSeparation=4)
    scale = alt.Scale(zero=not trimmed, nice=not trimmed)
    x = alt.X("x:Q", title=f"time, {unit}" if timed else "arrived demand, % of capacity", axis=axis_x, scale=scale)
    y = alt.Y(f"{measure}:Q", title=axis, axis=alt.Axis(tickCount=5), scale=scale)
    shade = colour(comparison, list(dict.fromkeys(frame["policy"])))
    tooltip = [
        alt.Tooltip("policy:N"),
        alt.Tooltip("x:Q", title=f"time, {unit}" if timed else "arrived, %", format=".4~g"),
        alt.Tooltip(f"{measure}:Q", title="mean, %", format=".2f"),
        alt.Tooltip(f"{lo}:Q", title="lowest seed, %", format=".2f"),
        alt.Tooltip(f"{hi}:Q", title="highest seed, %", format=".2f"),
    ]
    layers: list[Any] = [
        base.mark_area(opacity=0.16).encode(
            x=x, y=alt.Y(f"{lo}:Q", title=axis, scale=scale), y2=f"{hi}:Q", color=shade
        ),
        base.mark_line(strokeWidth=1.8).encode(x=x, y=y, color=shade),
        base.mark_circle(opacity=0, size=90).encode(x=x, y=y, color=shade, tooltip=tooltip),
    ]
    spec = (
        alt.layer(*layers, data=csv_data(frame))
        .properties(width=_facet_width(len(resources)), height=210)
        .facet(column=alt.Column("resource:N", title=None, sort=resources))
        .resolve_scale(x="shared" if timed else "independent", y="independent" if trimmed else "shared")
    )
    over = "over time" if timed else "as demand arrives"
    caption = {
        "allocated": "What pods request, in percent of capacity. Line: mean; band: all seeds."
        + (" Panels begin where the curves part." if trimmed else ""),
        "imbalance": "Standard deviation over nodes of their requested share.",
        "stranded": "Free capacity on nodes where pods of this trace do not fit, estimated from samples.",
    }[measure]
    drawn = spec.to_dict()
    if timed and faults is not None:
        drawn = with_faults(drawn, faults, float(frame["x"].max()), factor)
    return Figure(measure, f"{title} {over}", caption, drawn)


def _after_divergence(frame: pd.DataFrame, measure: str) -> pd.DataFrame:
    """Crop the curves to just before policies diverge for good by 0.3% of capacity, unless that is early or never."""
    by_x = frame.groupby("x")[measure]
    close = by_x.max() - by_x.min() <= 0.3
    if close.iloc[-1] or not close.any():
        return frame
    end = float(frame["x"].max())
    start = float(close[close].index[-1]) - 0.1 * end
    return frame[frame["x"] >= start] if start > 0.3 * end else frame


def _facet_width(facets: int) -> int:
    return {1: 900, 2: 450}.get(facets, 290)


def time_unit(longest_s: float) -> tuple[float, str]:
    """Choose the unit of a time axis; return its length in seconds and its name."""
    for least, factor, name in ((172_800, 86_400, "days"), (7_200, 3_600, "hours"), (300, 60, "minutes")):
        if longest_s >= least:
            return float(factor), name
    return 1.0, "seconds"


def load(comparison: Comparison, curves: Mapping[str, pd.DataFrame]) -> list[Figure]:
    """Draw the gain over the baseline against load, over all workloads; nothing for timed replays."""
    import altair as alt

    frame = series.gain_by_load(comparison, curves)
    if not len(frame):
        return []
    frame["resource"] = [capitalised(RESOURCE_NAMES.get(r, r)) for r in frame["resource"]]
    resources = list(dict.fromkeys(frame["resource"]))
    shade = colour(comparison, list(dict.fromkeys(frame["policy"])))
    base = alt.Chart()
    title = f"allocated beyond {comparison.baseline}, points"
    x = alt.X("x:Q", title="arrived demand, % of capacity", axis=alt.Axis(grid=False, tickCount=6))
    tooltip = [
        alt.Tooltip("policy:N"),
        alt.Tooltip("x:Q", title="arrived, %", format=".4~g"),
        alt.Tooltip("gain:Q", title="mean, points", format="+.2f"),
        alt.Tooltip("lo:Q", title="lowest workload", format="+.2f"),
        alt.Tooltip("hi:Q", title="highest workload", format="+.2f"),
    ]
    layers: list[Any] = [
        base.mark_area(opacity=0.12).encode(x=x, y=alt.Y("lo:Q", title=title), y2="hi:Q", color=shade),
        base.mark_line(strokeWidth=1.8).encode(x=x, y=alt.Y("gain:Q", title=title), color=shade),
        base.mark_circle(opacity=0, size=90).encode(x=x, y="gain:Q", color=shade, tooltip=tooltip),
    ]
    spec = (
        alt.layer(*layers, data=csv_data(frame))
        .properties(width=_facet_width(len(resources)), height=210)
        .facet(column=alt.Column("resource:N", title=None, sort=resources))
        .resolve_scale(y="independent")
    )
    caption = (
        f"Allocated share of capacity minus that under {comparison.baseline}, at the same arrived demand; line: mean "
        "over workloads (each a mean over seeds), band: lowest to highest workload."
    )
    return [Figure("load", "Advantage by load", caption, spec.to_dict())]


def time_figures(
    comparison: Comparison, workload: str, frame: pd.DataFrame, name: str, title: str, note: str = ""
) -> list[Figure]:
    """Draw a frame from ``series.over_time`` as one figure, or as none if it is empty."""
    if not len(frame):
        return []
    import altair as alt

    factor, unit = time_unit(float(frame["x"].max()))
    frame = frame.assign(x=frame["x"] / factor)
    shade = colour(comparison, list(dict.fromkeys(frame["policy"])))
    x = alt.X("x:Q", title=f"time, {unit}", axis=alt.Axis(grid=False, tickCount=6, labelFlush=False))
    base = alt.Chart()
    tooltip = [
        alt.Tooltip("policy:N"),
        alt.Tooltip("x:Q", title=f"time, {unit}", format=".4~g"),
        alt.Tooltip("value:Q", title="mean", format=".3~g"),
    ]
    layers: list[Any] = [
        base.mark_area(opacity=0.16).encode(x=x, y=alt.Y("lo:Q", title=None), y2="hi:Q", color=shade),
        base.mark_line(strokeWidth=1.8).encode(x=x, y=alt.Y("value:Q", title=None), color=shade),
        base.mark_circle(opacity=0, size=90).encode(x=x, y=alt.Y("value:Q"), color=shade, tooltip=tooltip),
    ]
    spec = (
        alt.layer(*layers, data=csv_data(frame))
        .properties(width=290, height=170)
        .facet(column=alt.Column("panel:N", title=None, sort=list(dict.fromkeys(frame["panel"]))))
        .resolve_scale(y="independent")
    )
    marked = with_faults(spec.to_dict(), collect_marks(comparison, workload), float(frame["x"].max()), factor)
    return [Figure(name, title, f"Line: mean over seeds, band: lowest to highest seed. {note}".strip(), marked)]
