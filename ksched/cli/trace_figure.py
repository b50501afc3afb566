"""Draw a trace's workload statistics in six panels."""

from __future__ import annotations

from typing import Any

import numpy as np
import pandas as pd

from ksched.report.charts.figure import PALETTE, Figure, csv_data
from ksched.traces.measures import WEEKDAYS, Jobs

WIDTH, HEIGHT = 230, 150
STEPS = 200
"""Points of a curve."""


def workload(name: str, jobs: Jobs) -> Figure:
    """Plot arrivals, run times, job sizes and the concentration of work by job and user."""
    import altair as alt

    hours = pd.DataFrame({"x": range(24), "y": jobs.hours()})
    days = pd.DataFrame({"x": WEEKDAYS, "y": jobs.weekdays()})
    of_day = "hour of the day" if jobs.clock is not None else "hour of the trace, modulo 24"
    day = "day of the week" if jobs.clock is not None else "day of the trace, modulo 7"
    users = pd.Series(jobs.user).dropna().value_counts().to_numpy()
    work = np.sort(jobs.work)[::-1]
    panels = [
        _bars(hours, alt.X("x:O", title=of_day, axis=alt.Axis(values=[0, 6, 12, 18], labelAngle=0))),
        _bars(days, alt.X("x:N", title=day, sort=None, axis=alt.Axis(labelAngle=0))),
        _curve(_distribution(jobs.run[jobs.run > 0]), "run time (s)", "share of jobs"),
        _curve(_distribution(jobs.size[jobs.size > 0]), f"size ({jobs.unit} per job)", "share of jobs"),
        _curve(_held(work), "largest jobs (share)", f"share of {jobs.unit} time"),
        _curve(_held(users), "busiest users (share)", "share of jobs"),
    ]
    rows = [alt.hconcat(*panels[i : i + 3], spacing=24) for i in (0, 3)]
    caption = "Arrivals relative to the mean, distributions over jobs, and the share of the largest jobs and users."
    return Figure(name, name, caption, alt.vconcat(*rows, spacing=24).to_dict())


def _bars(frame: pd.DataFrame, x: Any) -> Any:
    import altair as alt

    y = alt.Y("y:Q", title="jobs, relative to the mean", axis=alt.Axis(tickCount=4))
    return alt.Chart(csv_data(frame), width=WIDTH, height=HEIGHT).mark_bar(color=PALETTE[0]).encode(x=x, y=y)


def _curve(frame: pd.DataFrame, x: str, y: str) -> Any:
    import altair as alt

    return (
        alt.Chart(csv_data(frame), width=WIDTH, height=HEIGHT)
        .mark_line(color=PALETTE[0], interpolate="step-after")
        .encode(
            x=alt.X("x:Q", title=x, scale=alt.Scale(type="log"), axis=alt.Axis(tickCount=5, format="~g")),
            y=alt.Y("y:Q", title=y, scale=alt.Scale(domain=[0, 1]), axis=alt.Axis(tickCount=4, format="%")),
        )
    )


def _distribution(values: Any) -> pd.DataFrame:
    shares = np.linspace(0, 1, STEPS + 1)
    return pd.DataFrame({"x": np.quantile(values, shares) if len(values) else [], "y": shares if len(values) else []})


def _held(values: Any) -> pd.DataFrame:
    """Compute the cumulative share of ``values``, which are in descending order."""
    if not len(values) or not values.sum():
        return pd.DataFrame({"x": [], "y": []})
    number = np.unique(np.geomspace(1, len(values), STEPS).round().astype(int))
    return pd.DataFrame({"x": number / len(values), "y": np.cumsum(values)[number - 1] / values.sum()})
