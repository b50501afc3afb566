"""Plots with a row per policy: paired differences, mean ranks, individual runs and unscheduled pods."""

from __future__ import annotations

import math
from collections.abc import Mapping
from dataclasses import replace
from typing import Any

import numpy as np
import pandas as pd

from ksched.report.analysis.comparison import Comparison, change_on_shared_scale
from ksched.report.analysis.estimates import changes_of
from ksched.report.answer.columns import HEADLINES, column_name, headline_columns, rows_of
from ksched.report.answer.leaders import gaps_beside, ranks
from ksched.report.answer.record import MetricColumn
from ksched.report.answer.sentences import VERDICT_NAMES
from ksched.report.charts.figure import NEUTRAL, VERDICT_COLOURS, Figure, Spec
from ksched.report.charts.spec import (
    category,
    change_name,
    chart,
    mapped,
    mark,
    number,
    ordered,
    policy_colour,
    tooltip,
    with_unit,
)
from ksched.report.metrics.registry import COUNTED
from ksched.report.page.numbers import MIN_P, capitalised, p_text, scale

_SHAPES = {
    "better": "triangle-up",
    "worse": "triangle-down",
    "higher": "square",
    "lower": "square",
    "exploratory": "diamond",
    "equal": "triangle-right",
    "incomparable": "cross",
}
MAX_PANELS = 36
"""Maximum number of panels; the matrix covers more workloads."""
_AHEAD = "#2f6fde"


def over_workloads(comparison: Comparison) -> list[Figure]:
    """Draw the metric that separates the policies, with a panel per workload."""
    if len(comparison.workloads) > MAX_PANELS:
        return []
    column = comparison.answer.column
    rows = rows_of(comparison.frame, column)
    return _forest(comparison, rows, "workload", f"{column.title}: difference from {comparison.baseline}")


def over_metrics(comparison: Comparison, workload: str) -> list[Figure]:
    """Draw one workload's headline metrics, with a panel per metric."""
    wanted = [(c.metric, c.part) for c in headline_columns(comparison)[:HEADLINES]]
    rows = comparison.frame[comparison.frame["workload"] == workload]
    keys = pd.Series(list(zip(rows["metric"], rows["part"], strict=True)), index=rows.index, dtype="object")
    rows = rows[keys.isin(wanted)]
    rows = rows.assign(order=[wanted.index(k) for k in keys[rows.index]]).sort_values("order", kind="stable")
    titles = [comparison.metrics[name].heading(part) for name, part in zip(rows["metric"], rows["part"], strict=True)]
    rows = rows.assign(title=titles)
    return _forest(comparison, rows, "title", f"Differences from {comparison.baseline}")


def change(comparison: Comparison, workload: str) -> list[Figure]:
    """Draw each policy's change in the metric of the answer, with its interval and a dot for each replicate."""
    column = comparison.answer.column
    rows = rows_of(comparison.frame[comparison.frame["workload"] == workload], column)
    title = f"Change from {comparison.baseline}"
    panel = f"Change in {column_name(comparison, column)}"
    figures = _forest(comparison, rows.assign(title=panel), "title", title, has_dots=True)
    return [replace(figure, name="change") for figure in figures]


def _dots(comparison: Comparison, row: Mapping[Any, Any], is_relative: bool) -> list[float]:
    """Return the change in each replicate of a row, in percent or else in the metric's unit."""
    pairs = comparison.paired_values(row["policy"], row["workload"], row["metric"], row["part"]).dropna()
    differences = pairs["value"] - pairs["baseline"]
    if not is_relative:
        return list(differences)
    changes, is_log_ratio = changes_of(comparison.metrics[row["metric"]], pairs)
    if is_log_ratio:
        return list(100 * np.expm1(changes))
    percent = (100 * differences / pairs["baseline"].abs()).mask(differences == 0, 0.0)
    return list(percent[np.isfinite(percent)])


def _forest(
    comparison: Comparison, rows: pd.DataFrame, facet: str, title: str, *, has_dots: bool = False
) -> list[Figure]:
    """Draw points with intervals, with a panel and axis per metric or workload; nothing without rows."""
    some = rows.groupby(facet, sort=False)["verdict"].transform(lambda verdicts: (verdicts != "equal").any())
    rows = rows[some.astype(bool)]
    if not len(rows):
        return []
    frame = rows[["policy", facet, "unit", "verdict"]].copy()
    changes = [change_on_shared_scale(comparison, row) for row in rows.to_dict("records")]
    frame = frame.join(pd.DataFrame(changes, frame.index, ["diff", "lo", "hi", "is_relative"]))
    frame["unit"] = frame["unit"].replace("%", "pp").mask(frame["is_relative"].astype(bool), "%")
    frame["interval"] = [
        "none" if math.isnan(lo) else f"[{lo:+.4g}, {hi:+.4g}]" for lo, hi in zip(frame["lo"], frame["hi"], strict=True)
    ]
    # Without an interval the rule shrinks to the point, so that every panel has an extent.
    frame["lo"], frame["hi"] = frame["lo"].fillna(frame["diff"]), frame["hi"].fillna(frame["diff"])
    frame["panel"] = [with_unit(str(panel), str(unit)) for panel, unit in zip(frame[facet], frame["unit"], strict=True)]
    present = ordered(list(frame["policy"]), comparison.policies)
    frame = frame[["policy", "panel", "verdict", "diff", "lo", "hi", "interval"]]
    shown = [v for v in VERDICT_COLOURS if v in set(frame["verdict"])]
    names = VERDICT_NAMES | {"undecided": "no verdict"}  # not significant, or with an objection
    frame = frame.assign(result=[names[verdict] for verdict in frame["verdict"]])
    colour = mapped("result", {names[v]: VERDICT_COLOURS[v] for v in shown}, "circle")
    shape = mapped("result", {names[v]: _SHAPES.get(v, "circle") for v in shown}, "circle")
    x = number("diff", axis={"tickCount": 4}, scale={"padding": 8})
    y, details = category("policy", present), tooltip("policy", "result", "interval", diff="difference")
    layers = [
        mark("rule", {"color": NEUTRAL, "strokeDash": [3, 3]}, x={"datum": 0}),
        mark("rule", {"strokeWidth": 2, "color": NEUTRAL}, x=x | {"field": "lo"}, x2={"field": "hi"}, y=y),
        mark("point", {"filled": True, "size": 90, "opacity": 1}, x=x, y=y, color=colour, shape=shape, tooltip=details),
    ]
    caption = f"{capitalised(change_name(comparison))} with its unadjusted 95% CI; without one, that of the mean."
    if not has_dots:
        spec = chart(frame, layers, max(40, 22 * len(present)), panels="panel", independent="x")
        return [Figure("differences", title, caption, spec)]

    dots = [_dots(comparison, row, one.is_relative) for row, one in zip(rows.to_dict("records"), changes, strict=True)]
    replicates = frame.loc[frame.index.repeat(list(map(len, dots))), ["policy", "panel"]]
    replicates = replicates.assign(dot=np.concatenate(dots))
    layers = [layer | {"transform": [{"filter": "datum.verdict"}]} for layer in layers]
    style = {"size": 36, "opacity": 0.55, "color": NEUTRAL, "yOffset": -6}
    layers.insert(1, mark("circle", style, where="!datum.verdict", x=x | {"field": "dot"}, y=y))
    spec = chart(pd.concat([frame, replicates]), layers, max(48, 32 * len(present)), panels="panel", independent="x")
    caption += f" Dot: one {comparison.replicate_kinds.get(rows['workload'].iloc[0], 'seed')}."
    return [Figure("differences", title, caption, spec)]


def rank_plot(comparison: Comparison) -> list[Figure]:
    """Draw mean ranks with half a critical difference on either side, so that disjoint bars differ significantly.
    Nothing when there are too few workloads or policies to rank."""
    column = comparison.answer.column
    found = ranks(comparison, column)
    if found is None:
        return []
    half = found.critical_difference / 2
    first = found.ranks[0]
    frame = pd.DataFrame({"policy": found.policies, "rank": found.ranks})
    frame["lo"], frame["hi"] = frame["rank"] - half, frame["rank"] + half
    frame["standing"] = [
        "not significantly worse" if rank - first <= found.critical_difference else "significantly worse"
        for rank in found.ranks
    ]
    shade = mapped("standing", {"not significantly worse": _AHEAD, "significantly worse": NEUTRAL}, "circle")
    x = number("rank", "Mean rank (1 is best)", scale={"zero": False, "padding": 8})
    y, details = category("policy", found.policies), tooltip("policy", rank="mean rank")
    layers = [
        mark("rule", {"strokeWidth": 2}, x=x | {"field": "lo"}, x2={"field": "hi"}, y=y, color=shade),
        mark("circle", {"size": 70, "opacity": 1}, x=x, y=y, color=shade, tooltip=details),
    ]
    spec = chart(frame, layers, max(60, 26 * len(frame)))
    caption = (
        f"Each of {found.workloads} workloads ranks the policies by their mean over seeds; those that did less "
        "work come last. Bars reach half of "
        f"Nemenyi's critical difference ({found.critical_difference:.2f}) to either side: where two do not overlap, "
        "the policies differ at the 5% level. Friedman's test, Iman and Davenport's F: p "
        f"{_p(found.p_f)} (Demšar 2006)."
    )
    return [Figure("ranks", f"{column.title}: ranks over all workloads", caption, spec)]


def _p(p: float) -> str:
    return p_text(p) if p < MIN_P else f"= {p_text(p)}"


MAX_RUN_PANELS = 3
_BETTER = {"lower": "lower is better", "higher": "higher is better"}


def by_seed(comparison: Comparison, workload: str) -> list[Figure]:
    """Draw a panel for each of the first headline metrics in which policies differ."""
    rows = comparison.per_run[comparison.per_run["workload"] == workload].dropna(subset=["value"])
    # Metrics are meaningless if a policy placed no pod.
    rows = rows[[(policy, workload) not in comparison.refusals for policy in rows["policy"]]]
    panels: list[Spec] = []
    for column in _ordered_columns(comparison, workload):
        selected = rows_of(rows, column)
        # A count over all windows is no summary of the counts in each.
        is_total = workload in comparison.continuous | comparison.separate and _is_count(comparison, column)
        if not is_total and selected["value"].nunique() > 1 and len(panels) < MAX_RUN_PANELS:
            name = column_name(comparison, column)
            panels.append(_runs_panel(comparison, workload, selected, name, column))
    if not panels:
        return []
    caption = "Dot: one run; bar: the mean."
    if workload in comparison.continuous:
        kind = comparison.replicate_kinds[workload]
        caption = f"Dot: one {kind}; bar: all {kind}s measured together, as in the tables."
    elif workload in comparison.of_whole_replays:
        caption = f"Dot: one {comparison.replicate_kinds[workload]}; bar: the trace itself."
    for policy in comparison.policies:
        gaps = gaps_beside(comparison, policy, workload, comparison.answer.column)
        caption += "".join(f" {policy} {gap.against(other)}." for other, gap in list(gaps.items())[:1])
    return [Figure("seeds", "Individual runs", caption, {"concat": panels, "columns": MAX_RUN_PANELS})]


def _is_count(comparison: Comparison, column: MetricColumn) -> bool:
    metric = comparison.metrics[column.metric]
    return metric.unit in COUNTED and metric.covers == "jobs"


def _ordered_columns(comparison: Comparison, workload: str) -> list[MetricColumn]:
    """Order the headline metrics so that the first one that got worse comes second."""
    columns = headline_columns(comparison)
    selected = comparison.frame[(comparison.frame["workload"] == workload) & (comparison.frame["verdict"] == "worse")]
    worse = set(zip(selected["metric"], selected["part"], strict=True))
    lead = comparison.answer.column
    price = next((c for c in columns if (c.metric, c.part) in worse and c != lead), None)
    first = [lead] if price is None else [lead, price]
    return [*first, *(c for c in columns if c not in first)]


def _runs_panel(comparison: Comparison, workload: str, rows: pd.DataFrame, name: str, column: MetricColumn) -> Spec:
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
