"""Plots with a row per policy: paired differences, mean ranks, individual runs and unscheduled pods."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

import numpy as np
import pandas as pd

from ksched.report.analysis.comparison import Comparison, change_on_shared_scale
from ksched.report.analysis.difference import INCOMPARABLE, TRADE_OFF, MetricColumn
from ksched.report.analysis.estimates import changes_of
from ksched.report.answer.columns import HEADLINES, column_name, headline_columns, rows_of
from ksched.report.answer.differences import from_baseline, is_marked_incomparable
from ksched.report.answer.leaders import ranks
from ksched.report.answer.sentences import VERDICT_NAMES
from ksched.report.charts.figure import NEUTRAL, SLATE, VERDICT_COLOURS, Figure, Spec
from ksched.report.charts.spec import (
    Quantity,
    category,
    change_name,
    chart,
    interval_name,
    mapped,
    mark,
    metric_quantity,
    number,
    ordered,
    policy_colour,
    subset_note,
    tooltip,
    with_note,
)
from ksched.report.metrics.registry import COUNTED
from ksched.report.page.numbers import MIN_P, capitalised, p_text, with_unit
from ksched.report.page.tables import metric_cell

_SHAPES = {
    "better": "triangle-up",
    "worse": "triangle-down",
    "higher": "triangle-right",
    "lower": "triangle-left",
    "undecided": "circle",
    "untested": "M-.3,-1.2H.3V1.2H-.3Z",  # an upright bar
    "exploratory": "diamond",
    "equal": "square",
    "incomparable": "cross",
    "trade-off": "M-1,-1H1L-1,1H1Z",  # an hourglass
}
_RESULTS = VERDICT_NAMES | {"undecided": "no verdict"}  # not significant, or with an objection
MAX_PANELS = 36
"""Maximum number of panels; the matrix covers more workloads."""


def over_workloads(comparison: Comparison) -> list[Figure]:
    """Draw the metric that separates the policies, with a panel per workload."""
    if len(comparison.workloads) > MAX_PANELS:
        return []
    column = comparison.answer.column
    panels = {title: (workload, column) for workload, title in comparison.answer.workloads.items()}
    return _forest(comparison, panels, "differences", f"{column.title}: difference from {comparison.baseline}")


def over_metrics(comparison: Comparison, workload: str) -> list[Figure]:
    """Draw one workload's headline metrics, with a panel per metric."""
    columns = headline_columns(comparison)[:HEADLINES]
    panels = {comparison.metrics[column.metric].heading(column.part): (workload, column) for column in columns}
    return _forest(comparison, panels, "differences", f"Differences from {comparison.baseline}")


def change(comparison: Comparison, workload: str) -> list[Figure]:
    """Draw each policy's change in the metric of the answer, with its interval and a dot for each replicate."""
    column = comparison.answer.column
    panels = {f"Change in {column_name(comparison, column)}": (workload, column)}
    return _forest(comparison, panels, "change", f"Change from {comparison.baseline}", has_dots=True)


def _dots(comparison: Comparison, row: Mapping[Any, Any], value: Quantity) -> list[float]:
    """Return the change in each replicate of a row, in percent or else in the unit of its ``value``."""
    pairs = comparison.paired_values(row["policy"], row["workload"], row["metric"], row["part"]).dropna()
    differences = pairs["value"] - pairs["baseline"]
    if not change_on_shared_scale(comparison, row).is_relative:
        return list(differences / value.factor)
    changes, is_log_ratio = changes_of(
        comparison.metrics[row["metric"]], {seed: tuple(own) for seed, *own in pairs.itertuples()}
    )
    if is_log_ratio:
        return list(100 * np.expm1(changes))
    percent = (100 * differences / pairs["baseline"].abs()).mask(differences == 0, 0.0)
    return list(percent[np.isfinite(percent)])


def _shown_verdict(comparison: Comparison, row: Mapping[Any, Any]) -> str:
    column = MetricColumn(row["metric"], row["part"], "")
    difference = from_baseline(comparison, row["policy"], row["workload"], column)
    return str(row["verdict"]) if difference is None else difference.shown_verdict


def _change_point(comparison: Comparison, row: Mapping[Any, Any], value: Quantity, panel: str) -> dict[str, Any]:
    """Describe the change that the tables show for a row, and the interval of its test."""
    tested = change_on_shared_scale(comparison, row)
    column = MetricColumn(row["metric"], row["part"], value.name)
    cell = metric_cell(comparison, row["policy"], row["workload"], column)
    if tested.is_relative:
        size = row["relative"]
        factor = 1.0
        unit = "%"
    else:
        size = row["diff"]
        factor = value.factor
        unit = "pp" if row["unit"] == "%" else value.axis_unit or row["unit"]
    verdict = _shown_verdict(comparison, row)
    return {
        "policy": row["policy"],
        "panel": with_unit(panel, unit),
        "metric": column.title,
        "verdict": verdict,
        # Without a test there is no verdict, but a saved figure must still show that a lead is no win.
        "result": _RESULTS[
            INCOMPARABLE if is_marked_incomparable(comparison, row) and verdict != TRADE_OFF else verdict
        ],
        "diff": size / factor,
        # Without an interval the rule shrinks to the point, so that every panel has an extent.
        "lo": (tested.low if cell.interval else size) / factor,
        "hi": (tested.high if cell.interval else size) / factor,
        "change": cell.small,
        "interval": cell.interval or "none",
    }


def _forest(
    comparison: Comparison,
    panels: Mapping[str, tuple[str, MetricColumn]],
    name: str,
    title: str,
    *,
    has_dots: bool = False,
) -> list[Figure]:
    """Draw changes with intervals. Each panel has a workload and a metric, and is left out if nothing changes."""
    points = []
    dots = []
    for panel, (workload, column) in panels.items():
        found = (comparison.row(policy, workload, column.metric, column.part) for policy in comparison.policies)
        rows = [row for row in found if row]
        if all(_shown_verdict(comparison, row) == "equal" for row in rows):
            continue
        value = metric_quantity(comparison, column, "diff")
        for row in rows:
            points.append(_change_point(comparison, row, value, panel))
            if has_dots:
                place = {"policy": row["policy"], "panel": points[-1]["panel"]}
                dots += [place | {"dot": dot} for dot in _dots(comparison, row, value)]
    if not points:
        return []

    frame = pd.DataFrame(points)
    present = ordered(list(frame["policy"]), comparison.policies)
    shown = [verdict for verdict in VERDICT_COLOURS if verdict in set(frame["verdict"])]
    colour = mapped("result", {_RESULTS[verdict]: VERDICT_COLOURS[verdict] for verdict in shown}, "circle")
    shape = mapped("result", {_RESULTS[verdict]: _SHAPES.get(verdict, "circle") for verdict in shown}, "circle")
    x = number("diff", axis={"tickCount": 4}, scale={"padding": 8})
    y = category("policy", present)
    interval = interval_name(comparison)
    details = tooltip("policy", "metric", "result", change=f"Change from {comparison.baseline}", interval=interval)
    marker = {"filled": True, "size": 90, "opacity": 1}
    line = {"strokeWidth": 2, "color": NEUTRAL}
    layers = [
        mark("rule", {"color": NEUTRAL, "strokeDash": [3, 3]}, where="datum.verdict", x={"datum": 0}),
        mark("rule", line, where="datum.verdict", x=x | {"field": "lo"}, x2={"field": "hi"}, y=y),
        mark("point", marker, where="datum.verdict", x=x, y=y, color=colour, shape=shape, tooltip=details),
    ]
    first, *others = {column for _, column in panels.values()}
    subject = f"change from {comparison.baseline}" if others else change_name(comparison, first)
    notes = [f"Marker: the {subject}."]
    if (frame["interval"] != "none").any():
        notes.append(f"Line: {interval}, unadjusted.")
    row_height = 22
    if dots:
        style = {"size": 36, "opacity": 0.55, "color": NEUTRAL, "yOffset": -6}
        layers.insert(1, mark("circle", style, where="!datum.verdict", x=x | {"field": "dot"}, y=y))
        notes.append(f"Dot: one {comparison.replicate_name}.")
        row_height = 32
    height = max(48, row_height * len(present))
    spec = chart(pd.DataFrame([*points, *dots]), layers, height, panels="panel", independent="x")
    return [Figure(name, title, "", with_note(spec, *notes))]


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
    shade = mapped("standing", {"not significantly worse": SLATE, "significantly worse": NEUTRAL}, "circle")
    x = number(
        "rank", f"Mean rank in {column_name(comparison, column)} (1 is best)", scale={"zero": False, "padding": 8}
    )
    y, details = category("policy", found.policies), tooltip("policy", Quantity("rank", "Mean rank"))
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
    panels: dict[MetricColumn, Spec] = {}
    for column in _ordered_columns(comparison, workload):
        selected = rows_of(rows, column)
        # A count over all windows is no summary of the counts in each.
        is_total = workload in comparison.continuous | comparison.separate and _is_count(comparison, column)
        if not is_total and selected["value"].nunique() > 1 and len(panels) < MAX_RUN_PANELS:
            panels[column] = _runs_panel(comparison, workload, selected, column, f"panel{len(panels)}")
    if not panels:
        return []
    caption = "Dot: one run; bar: the mean."
    if workload in comparison.continuous:
        kind = comparison.replicate_kinds[workload]
        caption = f"Dot: one {kind}; bar: all {kind}s measured together, as in the tables."
    elif workload in comparison.of_whole_replays:
        caption = f"Dot: one {comparison.replicate_kinds[workload]}; bar: the trace itself."
    for bar in comparison.answer.bars:
        if workload in bar.workloads:
            caption += f" {bar.gap.fault(bar.policy, bar.other)}."
    spec = {"concat": list(panels.values()), "columns": MAX_RUN_PANELS}
    note = subset_note(comparison, [workload], list(panels))
    return [Figure("seeds", "Individual runs", caption, with_note(spec, note))]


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


def _runs_panel(comparison: Comparison, workload: str, rows: pd.DataFrame, column: MetricColumn, name: str) -> Spec:
    definition = comparison.metrics[column.metric]
    value = metric_quantity(comparison, column, "value")
    frame = rows[["policy", "seed", "value"]].assign(value=rows["value"] / value.factor)
    frame["mean"] = [comparison.mean(p, workload, column.metric, column.part) / value.factor for p in frame["policy"]]
    present = ordered(list(frame["policy"]), comparison.policies)
    shade = policy_colour(comparison, present)
    y = category("policy", present, axis={"ticks": False, "domain": False})
    title = ", ".join(part for part in (value.axis_unit, _BETTER.get(definition.better, "")) if part)
    x = number("value", title, axis={"tickCount": 4}, scale={"padding": 8})
    details = tooltip("policy", "seed", value, value.of("mean", "In the tables"))
    layers = [
        mark("tick", {"thickness": 2, "size": 20}, x=x | {"field": "mean"}, y=y, color=shade),
        mark("circle", {"size": 70, "opacity": 0.55}, x=x, y=y, color=shade, tooltip=details),
    ]
    heading = capitalised(column_name(comparison, column))
    return chart(frame, layers, max(48, 26 * len(present)), name=name) | {"width": 240, "title": heading}


def failures(comparison: Comparison, frame: pd.DataFrame) -> Figure:
    """Draw bars by reason and policy; ``frame`` is that of series.failures."""
    present = ordered(list(frame["policy"]), comparison.policies)
    reasons = list(dict.fromkeys(frame["reason"][frame["pods"] > 0]))[:12]
    frame = frame[frame["reason"].isin(reasons)]
    pods = Quantity("pods", "Unscheduled pods", "pods")
    x = pods.channel(axis={"tickCount": 4})
    y = category("policy", present)
    details = tooltip("policy", "reason", pods, pods.of("lo", "Minimum"), pods.of("hi", "Maximum"))
    layers = [
        mark("bar", x=x, y=y, color=policy_colour(comparison, present), tooltip=details),
        mark("rule", {"color": NEUTRAL}, x=x | {"field": "lo"}, x2={"field": "hi"}, y=y),
    ]
    spec = chart(frame, layers, 20 * len(present), panels="reason")
    caption = "Pods that were never scheduled, by last reason."
    if (frame["lo"] < frame["hi"]).any():
        caption += " Bar: mean; line: range over replicates."
    return Figure("unscheduled", "Unscheduled pods by reason", caption, spec)
