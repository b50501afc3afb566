"""Select and format the headline metrics, most informative first."""

from __future__ import annotations

import math
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

import pandas as pd

from ksched.question import FILL, IDLE, PREFERENCES
from ksched.report.analysis.comparison import Comparison
from ksched.report.analysis.primary import leading_metrics
from ksched.report.analysis.rules import Violation
from ksched.report.analysis.work import Gap
from ksched.report.page.numbers import Scale, shared_scale
from ksched.report.page.terms import display_name, name_of


@dataclass(frozen=True)
class Column:
    """A headline metric."""

    metric: str
    part: str
    title: str


OTHER_PODS = "\N{DAGGER}"
OTHER_PODS_LEGEND = f"{OTHER_PODS} policy vs baseline over the pods, jobs and replicates with a value under both"
UNEQUAL_WORK = "\N{DOUBLE DAGGER}"
UNEQUAL_WORK_LEGEND = (
    f"{UNEQUAL_WORK}\N{NO-BREAK SPACE}favours the side that did less work, or did not keep the same rules"
)
_MOST_DECLARED = 4
HEADLINES = 6
"""The number of headline metrics shown at a glance."""


def headline_columns(comparison: Comparison) -> list[Column]:
    """List the headline metrics that are defined, primary ones first."""
    statistic = "mean" if comparison.timed else "final"
    resources = comparison.resources
    wanted = [*comparison.primary, ("scheduled_pods", ""), ("job_completion_mean", ""), ("job_wait_p95", "")]
    wanted += [(f"stranded_{statistic}", r) for r in resources[:1]]
    wanted += [(f"imbalance_{statistic}", r) for r in resources[:1]]
    wanted += [("job_wait_p50", ""), ("makespan", ""), ("nodes_used", "")]
    wanted += [(f"imbalance_{statistic}", r) for r in resources[1:]]
    wanted += [(f"stranded_{statistic}", r) for r in resources[1:]]
    present = comparison.defined
    columns = [
        Column(m, p, display_name(comparison.metrics[m], p)) for m, p in dict.fromkeys(wanted) if (m, p) in present
    ]
    # Primary metrics first; within each group, metrics equal under all policies last.
    cells = [(policy, workload) for policy in comparison.policies[1:] for workload in comparison.workloads]
    differing = {
        key for key in wanted if any((row := comparison.row(*at, *key)) and row["verdict"] != "equal" for at in cells)
    }

    def place(column: Column) -> tuple[bool, bool]:
        key = (column.metric, column.part)
        return key not in comparison.primary, column.metric != "scheduled_pods" and key not in differing

    return sorted(columns, key=place)


def main_columns(comparison: Comparison) -> list[Column]:
    """List the metrics of the main table: that of the answer, the other declared ones, and those of the topic."""
    answer = answer_column(comparison)
    keys = [(answer.metric, answer.part), *(comparison.primary[:_MOST_DECLARED] if comparison.declared else ())]
    keys += leading_metrics(comparison.defined) or _topic_keys(comparison, answer)
    # Policies that serve preferences unequally do not play by the same rules.
    keys += [(name, "") for name in PREFERENCES]
    return [
        Column(metric, part, display_name(comparison.metrics[metric], part))
        for metric, part in dict.fromkeys(keys)
        if (metric, part) in comparison.defined or metric == "makespan"
    ]


def _topic_keys(comparison: Comparison, answer: Column) -> list[tuple[str, str]]:
    texts = comparison.question.topic.columns
    if not comparison.timed and comparison.question.topic is not FILL:
        texts = ("scheduled_pods", "allocation_final.{resource}", "stranded_final.{resource}")
    tested = {name.rpartition("_")[0] for name, _ in comparison.primary}
    if "pending" in tested and "job_wait" not in tested:
        texts = tuple(text.replace("job_wait", "pending") for text in texts)
    resource = answer.part if answer.metric == IDLE else next(iter(comparison.resources), "")
    return [(name, part) for name, _, part in (text.format(resource=resource).partition(".") for text in texts)]


def other_primary_columns(comparison: Comparison) -> list[Column]:
    """List the primary metrics that the main table lacks."""
    main = main_columns(comparison)
    return [c for c in headline_columns(comparison) if (c.metric, c.part) in comparison.primary and c not in main]


def heading(comparison: Comparison, column: Column, *, marked: bool = True) -> str:
    """Return a headline column's title, marked if its metric is not tested."""
    is_primary = (column.metric, column.part) in comparison.primary
    return column.title if is_primary or not marked else f"{column.title} (not tested)"


def is_all_resampled(comparison: Comparison) -> bool:
    """Return whether every workload is a recorded trace with draws."""
    return set(comparison.resampled) == set(comparison.workloads)


def change_name(comparison: Comparison) -> str:
    """Name the change that has an interval: a recorded trace has its own, and replicates have a typical one."""
    return "change" if is_all_resampled(comparison) else "typical change"


def column_name(comparison: Comparison, column: Column) -> str:
    """Name a column's metric in a sentence."""
    return name_of(column.metric, comparison.metrics[column.metric].label(column.part), column.part)


def rows_of(frame: pd.DataFrame, column: Column) -> pd.DataFrame:
    """Select the rows of a column's metric and part."""
    return frame[(frame["metric"] == column.metric) & (frame["part"] == column.part)]


def cell(comparison: Comparison, policy: str, workload: str, column: Column) -> dict[str, Any] | None:
    """Return the comparison row of one cell of a matrix, or None (the baseline itself, or not defined)."""
    return comparison.row(policy, workload, column.metric, column.part)


def column_scale(comparison: Comparison, columns: Sequence[Column], workloads: Sequence[str]) -> Scale:
    """Choose one scale for the values of all policies in ``columns``, which have the same unit."""
    means = [comparison.mean(p, w, c.metric, c.part) for c in columns for w in workloads for p in comparison.policies]
    return shared_scale(comparison.metrics[columns[0].metric].unit, means)


def mean_text(comparison: Comparison, policy: str, workload: str, column: Column) -> str:
    """Format a policy's mean over replicates, in the unit of the other policies."""
    shown = column_scale(comparison, [column], [workload])
    return shown.value(comparison.mean(policy, workload, column.metric, column.part))


def value_text(comparison: Comparison, policy: str, workload: str, column: Column, shown: Scale) -> str:
    """Format the value above a difference: the policy's mean, or both compared values if they are of a subset."""
    row = cell(comparison, policy, workload, column)
    if row is None or not _is_of_subset(comparison, row):
        return shown.value(comparison.mean(policy, workload, column.metric, column.part))
    return f"{shown.value(row['value'])} vs {shown.value(row['baseline'])}{OTHER_PODS}"


def _is_of_subset(comparison: Comparison, row: Mapping[Any, Any]) -> bool:
    key = (row["workload"], row["metric"], row["part"])
    sides = ((row["policy"], row["value"]), (comparison.baseline, row["baseline"]))
    return not all(math.isclose(comparison.mean(policy, *key), value, abs_tol=1e-9) for policy, value in sides)


def gaps_beside(comparison: Comparison, policy: str, workload: str, column: Column) -> dict[str, Gap]:
    """Return what bars a policy from winning a metric. Idle capacity is itself work not done, so that is no bar."""
    gaps = comparison.idling(policy, workload, column.metric, column.part) | comparison.shortfalls(policy, workload)
    scarce = {work.resource for work in comparison.work.get((policy, workload), {}).values()}
    if column.metric == IDLE and scarce == {column.part}:
        return {other: gap for other, gap in gaps.items() if isinstance(gap, Violation)}
    return gaps


def work_mark(comparison: Comparison, row: Mapping[Any, Any]) -> str:
    """Return the mark of a difference that favours the side that did less work.

    Where idle capacity is the question, it is the work, and the headline has already weighed it.
    """
    if row["comparable"]:
        return ""
    is_about_idling = comparison.question.topic is FILL and row["family"] != "primary" and "less work" in row["note"]
    return "" if is_about_idling else UNEQUAL_WORK


def legends(comparison: Comparison) -> list[str]:
    """Explain the marks that the comparison's cells carry."""
    rows = comparison.frame[comparison.frame["metric"] != "unscheduled_by_reason"]
    used = {
        OTHER_PODS_LEGEND: any(_is_of_subset(comparison, row) for row in rows.to_dict("records")),
        UNEQUAL_WORK_LEGEND: any(work_mark(comparison, row) for row in rows.to_dict("records")),
    }
    return [legend for legend, is_used in used.items() if is_used]


def answer_column(comparison: Comparison) -> Column:
    """Return the metric of the headline: that of the question or, if all policies tie in it, the next tested one.

    A policy under study is judged by the first metric that the experiment names, even in a tie. The Holm correction
    covers this selection.
    """
    columns = headline_columns(comparison)
    tested = {(column.metric, column.part): column for column in columns}
    candidates = [tested[key] for key in comparison.primary]
    if comparison.declared and comparison.results.plan.get("focus"):
        candidates = candidates[:1]
    elif not comparison.declared:
        candidates += [column for column in columns if column not in candidates]

    for column in candidates:
        if set(rows_of(comparison.frame, column)["verdict"]) - {"equal"}:
            return column
    # Policies that tie in the windows may differ in the jobs outside them.
    for column in candidates:
        estimates = (comparison.estimate(*at, column.metric, column.part) for at in comparison.cells)
        if any(estimate and estimate.is_contradicted for estimate in estimates):
            return column
    return (candidates or columns)[0]


def ordered(values: Sequence[str], known: Sequence[str]) -> list[str]:
    """Sort ``values`` in the order of ``known``."""
    return [k for k in known if k in set(values)]
