"""Published load curves beside ours."""

from __future__ import annotations

from ksched.report.analysis.comparison import Comparison
from ksched.report.charts.figure import Figure
from ksched.report.charts.spec import (
    chart,
    mark,
    number,
    policy_styles,
    tooltip,
)
from ksched.report.export.load_curves import FILES
from ksched.report.export.published import Published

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
    x = number("percent", "Arrived demand (% of GPUs)", axis={"grid": False, "tickCount": 6})
    details = tooltip("policy", percent="arrived (%)", ours="simulated", published="published")
    styles = policy_styles(comparison, frame)
    wide = {"strokeWidth": 5, "opacity": 0.3}
    layers = [
        mark("line", wide, x=x, y=number("published"), color=styles["color"]),
        mark("line", {"strokeWidth": 1.4}, x=x, y=number("ours"), **styles),
        mark("circle", {"opacity": 0, "size": 90}, x=x, y=number("ours"), tooltip=details),
    ]
    caption = f"Thin lines: simulated means; wide lines: published means. {published.sentence(workload)}"
    spec = chart(frame, layers, 210, panels="panel", independent="y")
    return [Figure("published", "Simulated and published results", caption, spec)]
