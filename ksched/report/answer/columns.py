"""Select the metric of the headline, and those that charts show at a glance."""

from __future__ import annotations

from collections.abc import Iterable

import pandas as pd

from ksched.question import OF_NODES_IN_USE, OF_NODES_PROVISIONED
from ksched.report.analysis.comparison import Comparison
from ksched.report.analysis.difference import MetricColumn
from ksched.report.analysis.primary import Key, keys_of
from ksched.report.answer.differences import from_baseline

PREFERENCES = ("preferences_met", "untolerated_taints")
_BEFORE_STATE = ("scheduled_pods", "job_completion_mean", "job_wait_p95")
_AFTER_STATE = ("job_wait_p50", "makespan", "nodes_used")
TIE_BREAKERS = (*_BEFORE_STATE, *_AFTER_STATE)
"""Besides the cluster's state, the metrics that can make the headline if all policies tie in the tested ones."""
HEADLINES = 6
"""The number of metrics that a chart shows at a glance."""


def columns_of(comparison: Comparison, keys: Iterable[Key]) -> list[MetricColumn]:
    """Return a column for each of some metrics that has a value. A mean that is no count gives way to its total."""
    shown = map(comparison._differences.tested_key, keys)
    defined = [key for key in dict.fromkeys(shown) if key in comparison.defined]
    return [MetricColumn(metric, part, comparison.metrics[metric].heading(part)) for metric, part in defined]


def headline_columns(comparison: Comparison) -> list[MetricColumn]:
    """List the most informative metrics that are defined, primary ones first."""
    statistic = "mean" if comparison.timed else "final"
    resources = comparison.resources
    wanted = [*comparison.primary, *keys_of(_BEFORE_STATE)]
    wanted += [(f"stranded_{statistic}", r) for r in resources[:1]]
    wanted += [(f"imbalance_{statistic}", r) for r in resources[:1]]
    wanted += keys_of(_AFTER_STATE)
    wanted += [(f"imbalance_{statistic}", r) for r in resources[1:]]
    wanted += [(f"stranded_{statistic}", r) for r in resources[1:]]

    # Primary metrics first; within each group, metrics equal under all policies last.
    def place(column: MetricColumn) -> tuple[bool, bool]:
        is_primary = (column.metric, column.part) in comparison.primary
        return not is_primary, column.metric != "scheduled_pods" and not differs(comparison, column)

    return sorted(columns_of(comparison, wanted), key=place)


def differs(comparison: Comparison, column: MetricColumn) -> bool:
    """Return whether some policy differs from the baseline in a metric."""
    rows = (comparison.row(policy, workload, column.metric, column.part) for policy, workload in cells_of(comparison))
    return any(row is not None and row["verdict"] != "equal" for row in rows)


def cells_of(comparison: Comparison) -> list[tuple[str, str]]:
    """List each (policy, workload) but the baseline's."""
    return [(policy, workload) for policy in comparison.policies[1:] for workload in comparison.workloads]


def answer_column(comparison: Comparison) -> MetricColumn:
    """Return the metric of the headline: that of the question or, if all policies tie in it, the next tested one.

    A policy under study is judged by the first metric that the experiment names, even in a tie. The Holm correction
    covers this selection.
    """
    if unanswered := _unanswered(comparison):
        return unanswered
    columns = headline_columns(comparison)
    candidates = columns_of(comparison, comparison.primary)
    if comparison.declared and comparison.results.plan.get("focus"):
        candidates = candidates[:1]
    elif not comparison.declared and comparison.question.metric in (*OF_NODES_IN_USE, *OF_NODES_PROVISIONED):
        # That nothing is saved is the result, unless the same nodes hold more pods.
        names = (comparison.question.metric, "scheduled_pods")
        candidates = [column for column in candidates if column.metric in names]
    elif not comparison.declared:
        candidates += [column for column in columns if column not in candidates]

    for column in candidates:
        if differs(comparison, column):
            return column
    # Policies that tie in the windows may differ in the jobs outside them.
    for column in candidates:
        differences = (from_baseline(comparison, *cell, column) for cell in cells_of(comparison))
        if any(difference and difference.overall for difference in differences):
            return column
    return (candidates or columns)[0]


def _unanswered(comparison: Comparison) -> MetricColumn | None:
    """Return the metric of the question if it cannot be compared. No other metric may take its place."""
    # The headline says that a policy placed no pod, and the report that a metric failed.
    if comparison.refusals or comparison.question.metric not in comparison.metrics:
        return None
    asked = keys_of(comparison.question.metrics)
    # A workload's own metrics are alternatives, such as energy with times and power without.
    if comparison.declared:
        asked = asked[:1]
    valued = [key for key in comparison.primary if key in asked or (key[0], "") in asked]
    if any(comparison.row(*cell, *key) for key in valued for cell in cells_of(comparison)):
        return None
    metric, part = (valued or asked)[0]
    return MetricColumn(metric, part, comparison.metrics[metric].heading(part))


def other_primary_columns(comparison: Comparison) -> list[MetricColumn]:
    """List the primary metrics that the summary table lacks."""
    return [column for column in columns_of(comparison, comparison.primary) if column not in comparison.answer.columns]


def heading(comparison: Comparison, column: MetricColumn, *, marked: bool = True) -> str:
    """Return a column's title, marked if its metric is not tested."""
    is_primary = (column.metric, column.part) in comparison.primary
    return column.title if is_primary or not marked else f"{column.title} (not tested)"


def column_name(comparison: Comparison, column: MetricColumn) -> str:
    """Name a column's metric in a sentence."""
    return comparison.metrics[column.metric].noun(column.part)


def rows_of(frame: pd.DataFrame, column: MetricColumn) -> pd.DataFrame:
    """Select the rows of a column's metric and part."""
    return frame[(frame["metric"] == column.metric) & (frame["part"] == column.part)]
