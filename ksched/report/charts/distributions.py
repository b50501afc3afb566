"""Cumulative curves of waiting and completion times, one per policy."""

from __future__ import annotations

import math
from typing import Any

import pandas as pd

from ksched.report.analysis.comparison import Comparison
from ksched.report.charts.figure import Figure, colour, csv_data


def waiting(comparison: Comparison, frame: pd.DataFrame) -> Figure:
    """Draw the share of pods bound within so many seconds; ``frame`` is that of distributions.waiting."""
    lowest = math.floor(min(90.0, float(frame["lo"].min())) / 10) * 10
    caption = (
        "Share of all pods that had a node within so many seconds; a curve that ends below 100 % has pods without."
    )
    spec = _curves(comparison, frame, "seconds from creation to a node", "share of pods, %", lowest)
    return Figure("pending", "Waiting time", caption, spec)


def completion(comparison: Comparison, frame: pd.DataFrame) -> Figure:
    """Draw the share of jobs done within so many seconds; ``frame`` is that of distributions.completion."""
    caption = (
        "Share of all jobs that were done within so many seconds of their submission; the curve to the left is faster."
    )
    spec = _curves(comparison, frame, "seconds from submission to end", "share of jobs, %", 0)
    return Figure("completion", "Completion time", caption, spec)


def _curves(comparison: Comparison, frame: pd.DataFrame, across: str, up: str, lowest: int) -> dict[str, Any]:
    """Draw the mean over seeds as a line and their range as a band."""
    import altair as alt

    base = alt.Chart()
    x = alt.X("seconds:Q", title=across, scale=alt.Scale(type="log", nice=False))
    x = x.axis(grid=False, format="~g", tickCount=8)
    shade = colour(comparison, list(dict.fromkeys(frame["policy"])))
    y_scale = alt.Scale(domain=[lowest, 100])
    tooltip = [
        alt.Tooltip("policy:N"),
        alt.Tooltip("seconds:Q", format=".3~g"),
        alt.Tooltip("share:Q", title="by then, %", format=".2f"),
    ]
    layers: list[Any] = [
        base.mark_area(opacity=0.16).encode(x=x, y=alt.Y("lo:Q", title=up, scale=y_scale), y2="hi:Q", color=shade),
        base.mark_line(strokeWidth=1.8).encode(x=x, y=alt.Y("share:Q"), color=shade),
        base.mark_circle(opacity=0, size=90).encode(x=x, y=alt.Y("share:Q"), color=shade, tooltip=tooltip),
    ]
    spec: dict[str, Any] = alt.layer(*layers, data=csv_data(frame)).properties(width=900, height=260).to_dict()
    return spec
