"""What pods wait for until they run, and how busy the control plane is."""

from __future__ import annotations

from typing import Any

import pandas as pd

from ksched.features.control_plane.report import PHASE_NAMES
from ksched.report.analysis.comparison import Comparison
from ksched.report.charts.curves import time_unit
from ksched.report.charts.fault_marks import with_faults
from ksched.report.charts.figure import NEUTRAL, Figure, colour, csv_data
from ksched.report.page.headlines import ordered

_SEEDS = "Line: mean over seeds, band: lowest to highest seed."
_COLOURS = dict(zip(PHASE_NAMES, (NEUTRAL, "#8a63d2", "#2aa5b8", "#e07b1a", "#2f6fde"), strict=True))


def start_up(comparison: Comparison, frame: pd.DataFrame) -> Figure:
    """Stacked bars by phase, a bar a policy; ``frame`` is that of control_plane_series.start_up."""
    import altair as alt

    drawn, panels = [], []
    for panel, part in frame.groupby("panel", sort=False):
        longest = float(part.groupby("policy")["seconds"].sum().max())
        factor, unit = time_unit(longest) if longest >= 1 else (0.001, "ms")
        panels.append(f"{panel}, {unit}")
        drawn.append(part.assign(time=part["seconds"] / factor, panel=panels[-1]))
    bars = pd.concat(drawn)
    shown = [phase for phase in PHASE_NAMES if bars.loc[bars["phase"] == phase, "time"].any()]
    bars["order"] = [list(PHASE_NAMES).index(phase) for phase in bars["phase"]]
    bars["phase"] = [PHASE_NAMES[phase] for phase in bars["phase"]]
    shades = alt.Scale(domain=[PHASE_NAMES[phase] for phase in shown], range=[_COLOURS[phase] for phase in shown])
    present = ordered(list(frame["policy"]), comparison.policies)
    legend = alt.Legend(orient="top", title=None, columns=5, symbolType="square")
    spec = (
        alt.Chart(csv_data(bars.drop(columns="seconds")))
        .mark_bar()
        .encode(
            x=alt.X("time:Q", title=None, axis=alt.Axis(tickCount=5)),
            y=alt.Y("policy:N", title=None, sort=present),
            color=alt.Color("phase:N", scale=shades, legend=legend),
            order="order:Q",
            tooltip=[alt.Tooltip("policy:N"), alt.Tooltip("phase:N"), alt.Tooltip("time:Q", format=".3~g")],
        )
        .properties(width=270, height=max(40, 24 * len(present)))
        .facet(column=alt.Column("panel:N", title=None, sort=panels))
        .resolve_scale(x="independent")
    )
    caption = "Mean time from a pod's creation until it runs, by what it waits for."
    return Figure("startup", "What pods wait for until they run", caption, spec.to_dict())


def load(comparison: Comparison, frame: pd.DataFrame, faults: pd.DataFrame) -> Figure:
    """Requests, writes and the queue; ``frame`` is that of control_plane_series.control_plane."""
    caption = f"{_SEEDS} Renewals of leases are not among the requests."
    return Figure("control-plane", "Load of the control plane", caption, _over_time(comparison, frame, faults))


def traffic(comparison: Comparison, frame: pd.DataFrame, faults: pd.DataFrame) -> Figure:
    """Requests between workloads; ``frame`` is that of control_plane_series.traffic."""
    return Figure("traffic", "Requests between workloads", _SEEDS, _over_time(comparison, frame, faults))


def usage(comparison: Comparison, frame: pd.DataFrame, faults: pd.DataFrame) -> Figure:
    """What pods really use; ``frame`` is that of control_plane_series.usage."""
    return Figure("usage", "What pods really use", _SEEDS, _over_time(comparison, frame, faults))


def _over_time(comparison: Comparison, frame: pd.DataFrame, faults: pd.DataFrame) -> dict[str, Any]:
    """A panel a measure, a line a policy."""
    import altair as alt

    factor, unit = time_unit(float(frame["x"].max()))
    frame = frame.assign(x=frame["x"] / factor)
    shade = colour(comparison, list(dict.fromkeys(frame["policy"])))
    x = alt.X("x:Q", title=f"time, {unit}", axis=alt.Axis(grid=False, tickCount=6, labelFlush=False))
    base, title = alt.Chart(), None
    tooltip = [
        alt.Tooltip("policy:N"),
        alt.Tooltip("x:Q", title=f"time, {unit}", format=".4~g"),
        alt.Tooltip("value:Q", title="mean", format=".3~g"),
    ]
    layers: list[Any] = [
        base.mark_area(opacity=0.16).encode(x=x, y=alt.Y("lo:Q", title=title), y2="hi:Q", color=shade),
        base.mark_line(strokeWidth=1.8).encode(x=x, y=alt.Y("value:Q", title=title), color=shade),
        base.mark_circle(opacity=0, size=90).encode(x=x, y=alt.Y("value:Q"), color=shade, tooltip=tooltip),
    ]
    spec = (
        alt.layer(*layers, data=csv_data(frame))
        .properties(width=290, height=170)
        .facet(column=alt.Column("panel:N", title=None, sort=list(dict.fromkeys(frame["panel"]))))
        .resolve_scale(y="independent")
    )
    return with_faults(spec.to_dict(), faults, float(frame["x"].max()), factor)
