"""Dot plots of a workload's runs, showing the spread between policies and between seeds."""

from __future__ import annotations

from typing import Any

import pandas as pd

from ksched.report.analysis.comparison import Comparison
from ksched.report.charts.figure import Figure, colour, csv_data
from ksched.report.page.headlines import Column, headline_columns, ordered, separating_column
from ksched.report.page.numbers import capitalised, listed, scale
from ksched.report.page.phrases import name_of

MOST_PANELS = 3
_BETTER = {"lower": "\N{LEFTWARDS ARROW} better", "higher": "better \N{RIGHTWARDS ARROW}"}


def by_seed(comparison: Comparison, workload: str) -> list[Figure]:
    """Draw a panel for each of the first headline metrics in which policies differ."""
    import altair as alt

    rows = comparison.per_run[comparison.per_run["workload"] == workload].dropna(subset=["value"])
    # Metrics are meaningless if a policy placed no pod.
    rows = rows[[(policy, workload) not in comparison.refusals for policy in rows["policy"]]]
    panels: list[alt.LayerChart] = []
    for column in _ordered_columns(comparison, workload):
        selected = rows[(rows["metric"] == column.metric) & (rows["part"] == column.part)]
        if selected["value"].nunique() > 1 and len(panels) < MOST_PANELS:
            name = name_of(column.metric, column.title, column.part)
            panels.append(_panel(comparison, selected, name, column.metric, first=not panels))
    if not panels:
        return []
    caption = "A dot is a run with one seed, a bar the mean of a policy."
    if behind := [policy for policy in comparison.policies if comparison.shortfalls(policy, workload)]:
        caption += f" Less work was done by {listed(behind)}."
    return [Figure("seeds", "Every run", caption, alt.concat(*panels, columns=MOST_PANELS).to_dict())]


def _ordered_columns(comparison: Comparison, workload: str) -> list[Column]:
    """Order the headline metrics so that the first one that got worse comes second."""
    columns = headline_columns(comparison)
    selected = comparison.frame[(comparison.frame["workload"] == workload) & (comparison.frame["verdict"] == "worse")]
    worse = set(zip(selected["metric"], selected["part"], strict=True))
    lead = separating_column(comparison)
    price = next((c for c in columns if (c.metric, c.part) in worse and c != lead), None)
    first = [lead] if price is None else [lead, price]
    return [*first, *(c for c in columns if c not in first)]


def _panel(comparison: Comparison, rows: pd.DataFrame, name: str, metric: str, *, first: bool) -> Any:
    import altair as alt

    definition = comparison.metrics[metric]
    shown = scale(definition.unit, float(rows["value"].abs().max()))
    frame = rows[["policy", "seed", "value"]].assign(value=rows["value"] / shown.factor)
    frame["mean"] = frame.groupby("policy")["value"].transform("mean")
    present = ordered(list(frame["policy"]), comparison.policies)
    shade = colour(comparison, present).legend(None)
    y = alt.Y("policy:N", title=None, sort=present, axis=alt.Axis(labels=first, ticks=False, domain=False))
    title = ", ".join(part for part in (shown.suffix.strip(), _BETTER.get(definition.better, "")) if part)
    x = alt.X("value:Q", title=title, axis=alt.Axis(tickCount=4), scale=alt.Scale(zero=True))
    tooltip = [alt.Tooltip("policy:N"), alt.Tooltip("seed:N"), alt.Tooltip("value:Q", format=".4~g")]
    base = alt.Chart()
    return alt.layer(
        base.mark_tick(thickness=3, size=20).encode(x=alt.X("mean:Q", title=title), y=y, color=shade),
        base.mark_circle(size=70, opacity=0.55).encode(x=x, y=y, color=shade, tooltip=tooltip),
        data=csv_data(frame),
    ).properties(
        width=270,
        height=max(48, 26 * len(present)),
        title=alt.TitleParams(capitalised(name), fontSize=12, anchor="start"),
    )
