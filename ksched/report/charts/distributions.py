"""Cumulative curves of waiting and completion times, one per policy."""

from __future__ import annotations

import math
from typing import Any

import pandas as pd

from ksched.report.analysis.comparison import Comparison
from ksched.report.charts.figure import Figure
from ksched.report.charts.spec import (
    chart,
    number,
    policy_lines,
)


def waiting(comparison: Comparison, frame: pd.DataFrame) -> Figure:
    """Draw the share of pods bound within so many seconds; ``frame`` is that of distributions.waiting."""
    lowest = math.floor(min(90.0, float(frame["lo"].min())) / 10) * 10
    caption = "The curve ends below 100% if some pods never started. Band: range over replicates."
    return Figure("pending", "CDF of wait per pod", caption, _curves(comparison, frame, "Wait (s)", "Pods (%)", lowest))


def completion(comparison: Comparison, frame: pd.DataFrame) -> Figure:
    """Draw the share of jobs done within so many seconds; ``frame`` is that of distributions.completion."""
    caption = "The curve ends below 100% if some jobs did not complete, as services never do."
    return Figure("completion", "CDF of JCT", caption, _curves(comparison, frame, "JCT (s)", "Jobs (%)", 0))


def _curves(comparison: Comparison, frame: pd.DataFrame, across: str, up: str, lowest: int) -> dict[str, Any]:
    """Draw the mean over seeds as a line and their range as a band."""
    first, last = (math.log10(frame["seconds"].agg(end)) for end in ("min", "max"))
    decades = [10.0**power for power in range(math.floor(first), math.ceil(last) + 1)]
    ticks = decades if last - first > 2.5 else [step * decade for decade in decades for step in (1, 2, 5)]
    axis = {"grid": False, "format": ",~r", "values": ticks, "labelFlush": False}
    x = number("seconds", across, scale={"type": "log", "nice": False}, axis=axis)
    return chart(frame, policy_lines(comparison, frame, x, number("share", up, scale={"domain": [lowest, 100]})), 230)
