"""Plots of a workload's runs by policy, showing the spread between policies and between seeds."""

from __future__ import annotations

import pandas as pd

from ksched.report.analysis.comparison import Comparison
from ksched.report.charts.figure import NEUTRAL, Figure, Spec
from ksched.report.charts.spec import (
    category,
    chart,
    mark,
    number,
    policy_colour,
    tooltip,
)
from ksched.report.page.headlines import Column, column_name, headline_columns, ordered, rows_of, separating_column
from ksched.report.page.numbers import capitalised, listed, scale

MOST_PANELS = 3
_BETTER = {"lower": "lower is better", "higher": "higher is better"}


def by_seed(comparison: Comparison, workload: str) -> list[Figure]:
    """Draw a panel for each of the first headline metrics in which policies differ."""
    rows = comparison.per_run[comparison.per_run["workload"] == workload].dropna(subset=["value"])
    # Metrics are meaningless if a policy placed no pod.
    rows = rows[[(policy, workload) not in comparison.refusals for policy in rows["policy"]]]
    panels: list[Spec] = []
    for column in _ordered_columns(comparison, workload):
        selected = rows_of(rows, column)
        if selected["value"].nunique() > 1 and len(panels) < MOST_PANELS:
            name = column_name(comparison, column)
            panels.append(_panel(comparison, workload, selected, name, column))
    if not panels:
        return []
    caption = "Dot: one run; bar: the mean."
    if workload in comparison.continuous:
        caption = "Dot: one window; bar: all windows measured together, as in the tables."
    if behind := [policy for policy in comparison.policies if comparison.shortfalls(policy, workload)]:
        caption += f" {listed(behind)} did less work."
    return [Figure("seeds", "Individual runs", caption, {"concat": panels, "columns": MOST_PANELS})]


def _ordered_columns(comparison: Comparison, workload: str) -> list[Column]:
    """Order the headline metrics so that the first one that got worse comes second."""
    columns = headline_columns(comparison)
    selected = comparison.frame[(comparison.frame["workload"] == workload) & (comparison.frame["verdict"] == "worse")]
    worse = set(zip(selected["metric"], selected["part"], strict=True))
    lead = separating_column(comparison)
    price = next((c for c in columns if (c.metric, c.part) in worse and c != lead), None)
    first = [lead] if price is None else [lead, price]
    return [*first, *(c for c in columns if c not in first)]


def _panel(comparison: Comparison, workload: str, rows: pd.DataFrame, name: str, column: Column) -> Spec:
    definition = comparison.metrics[column.metric]
    shown = scale(definition.unit, float(rows["value"].abs().max()))
    frame = rows[["policy", "seed", "value"]].assign(value=rows["value"] / shown.factor)
    frame["mean"] = [comparison.mean(p, workload, column.metric, column.part) / shown.factor for p in frame["policy"]]
    present = ordered(list(frame["policy"]), comparison.policies)
    shade = policy_colour(comparison, present) | {"legend": None}
    y = category("policy", present, axis={"ticks": False, "domain": False})
    title = ", ".join(part for part in (shown.suffix.strip(), _BETTER.get(definition.better, "")) if part)
    x, details = number("value", title, axis={"tickCount": 4}), tooltip("policy", "seed", value="value")
    layers = [
        mark("tick", {"thickness": 2, "size": 20}, x=x | {"field": "mean"}, y=y, color=shade),
        mark("circle", {"size": 70, "opacity": 0.55}, x=x, y=y, color=shade, tooltip=details),
    ]
    return chart(frame, layers, max(48, 26 * len(present))) | {"width": 240, "title": capitalised(name)}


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
