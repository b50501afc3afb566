"""Curves over time or over arrived demand. On a time axis, faults are marked as labelled bands."""

from __future__ import annotations

from collections.abc import Iterable
from itertools import chain
from typing import Any

import pandas as pd

from ksched.common import features
from ksched.report.analysis.comparison import Comparison
from ksched.report.charts.figure import TAUPE, Figure
from ksched.report.charts.spec import (
    Quantity,
    band_note,
    chart,
    mark,
    number,
    policy_lines,
    policy_styles,
    time_axis,
    tooltip,
    with_note,
)
from ksched.report.data.results import Run
from ksched.report.export.load_curves import FILES
from ksched.report.export.published import Published
from ksched.report.metrics.registry import RESOURCE_NAMES
from ksched.report.page.numbers import capitalised, scale
from ksched.report.views import series

_MEASURES = {
    "allocated": ("utilisation", "Utilisation"),
    "imbalance": ("imbalance", "Load imbalance"),
    "stranded": ("fragmentation", "Fragmentation"),
}
"""The name and the title of each measure's figure."""
DEMAND = Quantity("x", "Arrived demand", "%", axis_unit="% of capacity")
_NEARLY_ALL = 0.95
"""A curve's last point is the middle of a bin, so even a whole curve ends a little before its run."""


def early_end(runs: Iterable[Run], end_s: float) -> str:
    """Return a sentence to append to a caption if a time axis ends before some run does; otherwise ""."""
    longest_s = max(run.t_end_us for run in runs) / 1e6
    if end_s > _NEARLY_ALL * longest_s:
        return ""
    return f" The longest run continues until {scale('s', longest_s).value(longest_s)}."


def _all_runs(comparison: Comparison, workload: str) -> Iterable[Run]:
    return chain.from_iterable(comparison.runs[workload].values())


def progress(comparison: Comparison, workload: str, curves: pd.DataFrame, measure: str, faults: pd.DataFrame) -> Figure:
    """Draw one of series.MEASURES with a panel per resource, marking ``faults``."""
    timed = any(run.pending_time_meaningful for run in _all_runs(comparison, workload))
    name, title = _MEASURES[measure]
    frame = curves[["policy", "resource", "x", measure]].assign(lo=curves[f"{measure}_lo"], hi=curves[f"{measure}_hi"])
    x = time_axis(float(frame["x"].max())) if timed else DEMAND
    y = Quantity(measure, title, "%")
    frame["x"] /= x.factor
    frame["resource"] = [capitalised(RESOURCE_NAMES.get(r, r)) for r in frame["resource"]]
    resources = list(dict.fromkeys(frame["resource"]))
    trimmed = measure == "allocated" and not timed
    if trimmed:
        frame = pd.concat([_after_divergence(frame[frame["resource"] == r], measure) for r in resources])
    extent = {"scale": {"zero": not trimmed, "nice": not trimmed}}
    layers = policy_lines(comparison, frame, x, y, panel="resource", x_options=extent, y_options=extent)
    caption = {
        "allocated": f"Requests as a share of capacity.{band_note(frame)}"
        + (" Panels begin where the curves diverge." if trimmed else ""),
        "imbalance": "Standard deviation of utilisation over nodes.",
        "stranded": "Free capacity on nodes that cannot fit a pod drawn from the workload, estimated from samples.",
    }[measure]
    if measure == "stranded" and curves["empty"].max() > 0:
        caption += " It is above zero in the empty cluster, since some pods never fit some nodes."
        frame["empty"] = curves["empty"]
        level = number("empty", y.title, aggregate="mean")
        label = {"text": "empty cluster", "color": TAUPE, "align": "right", "baseline": "bottom", "dy": -5}
        layers.append(mark("rule", {"color": TAUPE, "strokeWidth": 0.8}, where="datum.empty > 0", y=level))
        layers.append(mark("text", label, where="datum.empty > 0", x={"value": "width"}, y=level))
    spec = chart(frame, layers, 180, panels="resource", independent="" if timed else "xy" if trimmed else "x")
    if timed:
        spec = with_faults(spec, faults, float(frame["x"].max()), x.factor)
        caption += early_end(_all_runs(comparison, workload), float(curves["x"].max()))
    return Figure(name, f"{title} {'over time' if timed else 'by arrived demand'}", caption, spec)


def _after_divergence(frame: pd.DataFrame, measure: str) -> pd.DataFrame:
    """Crop the curves to just before policies diverge for good by 0.3% of capacity, unless that is early or never."""
    by_x = frame.groupby("x")[measure]
    close = by_x.max() - by_x.min() <= 0.3
    if close.iloc[-1] or not close.any():
        return frame
    end = float(frame["x"].max())
    start = float(close[close].index[-1]) - 0.1 * end
    return frame[frame["x"] >= start] if start > 0.3 * end else frame


def load(comparison: Comparison) -> list[Figure]:
    """Draw the gain over the baseline against load, over all workloads; nothing for timed replays."""
    if comparison.timed:
        return []
    curves = {workload: series.progress(comparison, workload) for workload in comparison.workloads}
    frame = series.gain_by_load(comparison, curves)
    if not len(frame):
        return []
    frame["resource"] = [capitalised(RESOURCE_NAMES.get(r, r)) for r in frame["resource"]]
    layers = policy_lines(comparison, frame, DEMAND, Quantity("gain", "Utilisation gain", "pp"), panel="resource")
    note = f"Utilisation minus that of {comparison.baseline}. Line: mean; band: range over workloads."
    spec = chart(frame, layers, 180, panels="resource", independent="y")
    return [Figure("load", "Utilisation gain by load", "", with_note(spec, note))]


def time_figures(
    comparison: Comparison,
    workload: str,
    frame: pd.DataFrame,
    name: str,
    title: str,
    note: str = "",
    marks: pd.DataFrame | None = None,
) -> list[Figure]:
    """Draw a frame from ``series.over_time`` as one figure, or as none if it is empty.

    ``marks`` replace those of all runs, from :func:`collect_marks`.
    """
    if not len(frame):
        return []
    x = time_axis(float(frame["x"].max()))
    frame = frame.assign(x=frame["x"] / x.factor)
    if frame["panel"].nunique() == 1:
        y = Quantity("value", frame["quantity"].iloc[0], frame["unit"].iloc[0])
        spec = chart(frame.drop(columns=["quantity", "unit"]), policy_lines(comparison, frame, x, y), 180)
    else:
        y = Quantity("value", "Mean", None)
        layers = policy_lines(comparison, frame, x, y, panel="quantity", y_options={"title": None})
        spec = chart(frame, layers, 180, panels="panel", independent="y")
    if marks is None:
        marks = collect_marks(comparison, workload)
    marked = with_faults(spec, marks, float(frame["x"].max()), x.factor)
    ending = early_end(_all_runs(comparison, workload), float(frame["x"].max()) * x.factor)
    caption = f"{band_note(frame)} {note}".strip() + ending
    if len(marks):
        caption += " Red marks a fault."
    return [Figure(name, title, caption.strip(), marked)]


_COLOUR = "#d64545"
"""Readable on a light page and a dark one."""
_NAME = {"field": "fault", "type": "nominal"}
MAX_LABELS = 6
"""With more faults than this, labels appear only as tooltips."""
_APART = 0.045
"""Minimum distance between the vertical labels, as a share of the axis."""


def collect_marks(comparison: Comparison, workload: str) -> pd.DataFrame:
    """Collect the intervals that features mark on time axes, in order: columns begin_s, end_s, fault."""
    modules = [module for module in features.modules("report") if hasattr(module, "time_marks")]
    rows = sorted(row for module in modules for row in module.time_marks(comparison, workload))
    return pd.DataFrame(rows, columns=["begin_s", "end_s", "fault"])


def with_faults(spec: dict[str, Any], faults: pd.DataFrame, last: float, factor: float) -> dict[str, Any]:
    """Overlay a time chart's spec with the intervals from :func:`collect_marks`.

    Its x axis ends at ``last``, in a unit of ``factor`` seconds. A heat map keeps its colours: there a fault is an
    outline.
    """
    rows: list[dict[str, Any]] = []
    for begin_s, end_s, text in faults[["begin_s", "end_s", "fault"]].itertuples(index=False):
        begin, end = begin_s / factor, min(end_s / factor, last)
        label = end if end - begin < _APART * last else begin  # beside a band that is too narrow for it
        if rows:
            label = max(label, rows[-1]["label"] + _APART * last)
        if begin < last:
            rows.append({"begin": begin, "end": end, "fault": text, "label": label})
    if not rows:
        return spec
    if "spec" in spec:  # all panels share one spec
        return {**spec, "spec": with_faults(spec["spec"], faults, last, factor)}
    if spec["layer"][0]["mark"]["type"] != "rect":
        labels = [_labels(rows)] if len(rows) <= MAX_LABELS else []
        return {**spec, "layer": [*spec["layer"], _bands(rows, fillOpacity=0.1, strokeOpacity=0.6), *labels]}
    return {**spec, "layer": [*spec["layer"], _bands(rows, fillOpacity=0, strokeWidth=1.5)]}


def _bands(rows: list[dict[str, Any]], **look: Any) -> dict[str, Any]:
    x, style = {"field": "begin", "type": "quantitative"}, {"color": _COLOUR, "stroke": _COLOUR, **look}
    return {"data": {"values": rows}, **mark("rect", style, x=x, x2={"field": "end"}, tooltip=tooltip("fault"))}


def _labels(rows: list[dict[str, Any]]) -> dict[str, Any]:
    x = {"field": "label", "type": "quantitative"}
    style = {"angle": 90, "align": "left", "baseline": "bottom", "dx": 4, "dy": -2, "color": _COLOUR}
    return {"data": {"values": rows}, **mark("text", style, x=x, y={"value": 0}, text=_NAME)}


_PANELS = dict(
    zip(FILES, ("Allocated, % of all GPUs", "Fragments, % of all GPUs", "Fragments, % of idle GPUs"), strict=True)
)
_STEP = 2
"""Distance between points in percent; finer detail is invisible."""


def published_curves(comparison: Comparison, published: Published, workload: str) -> list[Figure]:
    """Draw a panel per curve and a colour per policy; nothing if the workload has no published run."""
    means = published.means
    frame = means[(means["workload"] == workload) & (means["percent"] % _STEP == 0)].dropna()
    if not len(frame):
        return []
    frame = frame.assign(panel=[_PANELS[file] for file in frame["file"]])
    frame = frame[["policy", "panel", "percent", "ours", "published"]]
    demand = Quantity("percent", "Arrived demand", "%", axis_unit="% of GPUs")
    x = demand.channel(axis={"grid": False, "tickCount": 6})
    shares = (Quantity("ours", "Simulated", "%"), Quantity("published", "Published", "%"))
    details = tooltip("policy", "panel", demand, *shares)
    styles = policy_styles(comparison, frame)
    wide = {"strokeWidth": 5, "opacity": 0.3}
    layers = [
        mark("line", wide, x=x, y=number("published"), color=styles["color"]),
        mark("line", {"strokeWidth": 1.4}, x=x, y=number("ours"), tooltip=details, **styles),
    ]
    caption = f"Thin lines: simulated means; wide lines: published means. {published.sentence(workload)}"
    spec = chart(frame, layers, 210, panels="panel", independent="y")
    return [Figure("published", "Simulated and published results", caption, spec)]
