"""Unscheduled pods by reason, as bars."""

from __future__ import annotations

import pandas as pd

from ksched.report.analysis.comparison import Comparison
from ksched.report.charts.figure import NEUTRAL, Figure
from ksched.report.charts.spec import (
    category,
    chart,
    mark,
    number,
    policy_colour,
    tooltip,
)
from ksched.report.page.headlines import ordered


def failures(comparison: Comparison, frame: pd.DataFrame) -> Figure:
    """Draw bars by reason and policy; ``frame`` is that of series.failures."""
    present = ordered(list(frame["policy"]), comparison.policies)
    reasons = list(dict.fromkeys(frame["reason"][frame["pods"] > 0]))[:12]
    frame = frame[frame["reason"].isin(reasons)]
    x, y = number("pods", "Unscheduled pods", axis={"tickCount": 4}), category("policy", present)
    details = tooltip("policy", "reason", pods="mean", lo="minimum", hi="maximum")
    layers = [
        mark("bar", x=x, y=y, color=policy_colour(comparison, present) | {"legend": None}, tooltip=details),
        mark("rule", {"color": NEUTRAL}, x=x | {"field": "lo"}, x2={"field": "hi"}, y=y),
    ]
    spec = chart(frame, layers, 20 * len(present), panels="reason")
    caption = "Pods that were never scheduled, by last reason. Bar: mean; line: range over replicates."
    return Figure("unscheduled", "Unscheduled pods by reason", caption, spec)
