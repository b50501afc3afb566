"""The section on the distributions of waiting and completion times."""

from __future__ import annotations

import math
from typing import Any

import pandas as pd

from ksched.report.analysis.comparison import Comparison
from ksched.report.charts.figure import Figure
from ksched.report.charts.spec import chart, number, policy_lines
from ksched.report.page.section import Section
from ksched.report.views import distributions


def section(comparison: Comparison, workload: str) -> Section:
    """Compare the distributions of waiting and completion times in timed replays."""
    return Section("Distributions of wait and JCT", figures=figures(comparison, workload))


def figures(comparison: Comparison, workload: str) -> list[Figure]:
    """Draw the cumulative curves that have data."""
    drawn = []
    if len(waits := distributions.waiting(comparison, workload)):
        lowest = math.floor(min(90.0, float(waits["lo"].min())) / 10) * 10
        caption = "The curve ends below 100% if some pods never started. Band: range over replicates."
        spec = _curves(comparison, waits, "Wait (s)", "Pods (%)", lowest)
        drawn.append(Figure("pending", "CDF of wait per pod", caption, spec))
    if len(done := distributions.completion(comparison, workload)):
        caption = "The curve ends below 100% if some jobs did not complete, as services never do."
        drawn.append(Figure("completion", "CDF of JCT", caption, _curves(comparison, done, "JCT (s)", "Jobs (%)", 0)))
    return drawn


def _curves(comparison: Comparison, frame: pd.DataFrame, across: str, up: str, lowest: int) -> dict[str, Any]:
    """Draw the mean over seeds as a line and their range as a band."""
    first, last = (math.log10(frame["seconds"].agg(end)) for end in ("min", "max"))
    decades = [10.0**power for power in range(math.floor(first), math.ceil(last) + 1)]
    ticks = decades if last - first > 2.5 else [step * decade for decade in decades for step in (1, 2, 5)]
    axis = {"grid": False, "format": ",~r", "values": ticks, "labelFlush": False}
    x = number("seconds", across, scale={"type": "log", "nice": False}, axis=axis)
    return chart(frame, policy_lines(comparison, frame, x, number("share", up, scale={"domain": [lowest, 100]})), 230)
