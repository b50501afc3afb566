"""Curves over time or over arrived demand."""

from __future__ import annotations

from collections.abc import Mapping

import pandas as pd

from ksched.report.analysis.comparison import Comparison
from ksched.report.charts.fault_marks import collect_marks, with_faults
from ksched.report.charts.figure import NEUTRAL, Figure
from ksched.report.charts.spec import (
    chart,
    mark,
    number,
    policy_lines,
)
from ksched.report.metrics.registry import RESOURCE_NAMES
from ksched.report.page.numbers import capitalised
from ksched.report.views import series

_MEASURE_TITLES = {
    "allocated": ("Utilisation", "Utilisation (%)"),
    "imbalance": ("Load imbalance", "Load imbalance (%)"),
    "stranded": ("Fragmentation", "Fragmentation (%)"),
}
DEMAND = "Arrived demand (% of capacity)"
_BAND = "Line: mean; band: range over replicates."


def progress(
    comparison: Comparison, curves: pd.DataFrame, measure: str, timed: bool, faults: pd.DataFrame | None = None
) -> Figure:
    """Draw one of series.MEASURES with a panel per resource, marking ``faults``."""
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
    scale = {"zero": not trimmed, "nice": not trimmed}
    x = number("x", f"Time ({unit})" if timed else DEMAND, scale=scale)
    layers = policy_lines(comparison, frame, x, number(measure, axis, scale=scale), lo, hi)
    caption = {
        "allocated": f"Requests as a share of capacity. {_BAND}"
        + (" Panels begin where the curves diverge." if trimmed else ""),
        "imbalance": "Standard deviation of utilisation over nodes.",
        "stranded": "Free capacity on nodes that cannot fit a pod drawn from the workload, estimated from samples. "
        "It is above zero in an empty cluster if some pods never fit some nodes, such as GPU pods on CPU nodes.",
    }[measure]
    if measure == "stranded" and curves["empty"].max() > 0:
        frame["empty"] = curves["empty"]
        level = number("empty", axis, aggregate="mean")
        label = {"text": "empty cluster", "color": NEUTRAL, "align": "right", "baseline": "bottom", "dy": -5}
        layers.append(mark("rule", {"color": NEUTRAL, "strokeWidth": 0.8}, where="datum.empty > 0", y=level))
        layers.append(mark("text", label, where="datum.empty > 0", x={"value": "width"}, y=level))
    spec = chart(frame, layers, 180, panels="resource", independent="" if timed else "xy" if trimmed else "x")
    if timed and faults is not None:
        spec = with_faults(spec, faults, float(frame["x"].max()), factor)
    return Figure(measure, f"{title} {'over time' if timed else 'by arrived demand'}", caption, spec)


def queue_length(comparison: Comparison, workload: str) -> list[Figure]:
    """Draw the number of pending pods over time; nothing for a replay without times."""
    frame = series.queue_length(comparison, workload)
    return time_figures(comparison, workload, frame, "queue_length", "Queue length over time")


def _after_divergence(frame: pd.DataFrame, measure: str) -> pd.DataFrame:
    """Crop the curves to just before policies diverge for good by 0.3% of capacity, unless that is early or never."""
    by_x = frame.groupby("x")[measure]
    close = by_x.max() - by_x.min() <= 0.3
    if close.iloc[-1] or not close.any():
        return frame
    end = float(frame["x"].max())
    start = float(close[close].index[-1]) - 0.1 * end
    return frame[frame["x"] >= start] if start > 0.3 * end else frame


def time_unit(longest_s: float) -> tuple[float, str]:
    """Choose the unit of a time axis; return its length in seconds and its name."""
    for least, factor, name in ((172_800, 86_400, "days"), (7_200, 3_600, "hours"), (300, 60, "minutes")):
        if longest_s >= least:
            return float(factor), name
    return 1.0, "seconds"


def load(comparison: Comparison, curves: Mapping[str, pd.DataFrame]) -> list[Figure]:
    """Draw the gain over the baseline against load, over all workloads; nothing for timed replays."""
    frame = series.gain_by_load(comparison, curves)
    if not len(frame):
        return []
    frame["resource"] = [capitalised(RESOURCE_NAMES.get(r, r)) for r in frame["resource"]]
    layers = policy_lines(comparison, frame, number("x", DEMAND), number("gain", "Utilisation gain (pp)"))
    caption = f"Utilisation minus that of {comparison.baseline}. Line: mean; band: range over workloads."
    spec = chart(frame, layers, 180, panels="resource", independent="y")
    return [Figure("load", "Utilisation gain by load", caption, spec)]


def time_figures(
    comparison: Comparison, workload: str, frame: pd.DataFrame, name: str, title: str, note: str = ""
) -> list[Figure]:
    """Draw a frame from ``series.over_time`` as one figure, or as none if it is empty."""
    if not len(frame):
        return []
    factor, unit = time_unit(float(frame["x"].max()))
    frame = frame.assign(x=frame["x"] / factor)
    single = frame["panel"].nunique() == 1
    y = number("value", frame["panel"].iloc[0] if single else None)
    layers = policy_lines(comparison, frame, number("x", f"Time ({unit})"), y)
    spec = chart(frame, layers, 180, panels="" if single else "panel", independent="y")
    marked = with_faults(spec, collect_marks(comparison, workload), float(frame["x"].max()), factor)
    return [Figure(name, title, f"{_BAND} {note}".strip(), marked)]
