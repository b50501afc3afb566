"""Mark faults on time charts as labelled bands."""

from __future__ import annotations

from typing import Any

import pandas as pd

from ksched import features
from ksched.report.analysis.comparison import Comparison
from ksched.report.charts.spec import mark

_COLOUR = "#d64545"
"""Readable on a light page and a dark one."""
_NAME = {"field": "fault", "type": "nominal"}
MOST_LABELS = 6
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
        labels = [_labels(rows)] if len(rows) <= MOST_LABELS else []
        return {**spec, "layer": [*spec["layer"], _bands(rows, fillOpacity=0.1, strokeOpacity=0.6), *labels]}
    return {**spec, "layer": [*spec["layer"], _bands(rows, fillOpacity=0, stroke="white", strokeWidth=1.5)]}


def _bands(rows: list[dict[str, Any]], **look: Any) -> dict[str, Any]:
    x, style = {"field": "begin", "type": "quantitative"}, {"color": _COLOUR, "stroke": _COLOUR, **look}
    return {"data": {"values": rows}, **mark("rect", style, x=x, x2={"field": "end"}, tooltip=_NAME)}


def _labels(rows: list[dict[str, Any]]) -> dict[str, Any]:
    x = {"field": "label", "type": "quantitative"}
    style = {"angle": 90, "align": "left", "baseline": "bottom", "dx": 4, "dy": -2, "color": _COLOUR}
    return {"data": {"values": rows}, **mark("text", style, x=x, y={"value": 0}, text=_NAME)}
