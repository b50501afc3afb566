"""Draw a trace's workload statistics in six panels."""

from __future__ import annotations

from typing import Any

import numpy as np
import pandas as pd

from ksched.report.charts.figure import SLATE, Figure, Spec, csv_data
from ksched.report.charts.spec import mark, number
from ksched.traces.analysis.measures import WEEKDAYS, Jobs

WIDTH, HEIGHT = 230, 150
STEPS = 200
"""The number of points in a curve."""


def workload(name: str, jobs: Jobs) -> Figure:
    """Plot arrivals, run times, job sizes and the concentration of work by job and user."""
    hours = pd.DataFrame({"x": range(24), "y": jobs.hours()})
    days = pd.DataFrame({"x": WEEKDAYS, "y": jobs.weekdays()})
    of_day = "hour of the day" if jobs.clock is not None else "hour of the trace, modulo 24"
    day = "day of the week" if jobs.clock is not None else "day of the trace, modulo 7"
    users = pd.Series(jobs.user).dropna().value_counts().to_numpy()
    work = np.sort(jobs.work)[::-1]
    panels = [
        _bars(hours, {"type": "ordinal", "title": of_day, "axis": {"values": [0, 6, 12, 18], "labelAngle": 0}}),
        _bars(days, {"type": "nominal", "title": day, "sort": None, "axis": {"labelAngle": 0}}),
        _curve(_distribution(jobs.run[jobs.run > 0]), "run time (s)", "share of jobs"),
        _curve(_distribution(jobs.size[jobs.size > 0]), f"size ({jobs.unit} per job)", "share of jobs"),
        _curve(_held(work), "largest jobs (share)", f"share of {jobs.unit} time"),
        _curve(_held(users), "busiest users (share)", "share of jobs"),
    ]
    rows = [{"hconcat": panels[i : i + 3], "spacing": 24} for i in (0, 3)]
    caption = "Arrivals relative to the mean, distributions over jobs, and the share of the largest jobs and users."
    return Figure(name, name, caption, {"vconcat": rows, "spacing": 24})


def _bars(frame: pd.DataFrame, x: Spec) -> Spec:
    y = number("y", "jobs, relative to the mean", axis={"tickCount": 4})
    return _panel(frame, mark("bar", {"color": SLATE}, x={"field": "x", **x}, y=y))


def _curve(frame: pd.DataFrame, across: str, up: str) -> Spec:
    x = number("x", across, scale={"type": "log"}, axis={"tickCount": 5, "format": "~g"})
    y = number("y", up, scale={"domain": [0, 1]}, axis={"tickCount": 4, "format": "%"})
    return _panel(frame, mark("line", {"color": SLATE, "interpolate": "step-after"}, x=x, y=y))


def _panel(frame: pd.DataFrame, layer: Spec) -> Spec:
    return {"data": csv_data(frame), "width": WIDTH, "height": HEIGHT, **layer}


def _distribution(values: Any) -> pd.DataFrame:
    shares = np.linspace(0, 1, STEPS + 1)
    return pd.DataFrame({"x": np.quantile(values, shares) if len(values) else [], "y": shares if len(values) else []})


def _held(values: Any) -> pd.DataFrame:
    """Compute the cumulative share of ``values``, which are in descending order."""
    if not len(values) or not values.sum():
        return pd.DataFrame({"x": [], "y": []})
    count = np.unique(np.geomspace(1, len(values), STEPS).round().astype(int))
    return pd.DataFrame({"x": count / len(values), "y": np.cumsum(values)[count - 1] / values.sum()})
