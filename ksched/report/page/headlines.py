"""Select and format the headline metrics, most informative first."""

from __future__ import annotations

import math
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from ksched.report.analysis.comparison import Comparison
from ksched.report.page.numbers import scale


@dataclass(frozen=True)
class Column:
    """A headline metric."""

    metric: str
    part: str
    title: str


OTHER_PODS = "\N{DAGGER}"
OTHER_PODS_LEGEND = f"{OTHER_PODS} policy vs baseline over the pods, jobs and seeds that have a value under both"
UNEQUAL_WORK = "\N{DOUBLE DAGGER}"
UNEQUAL_WORK_LEGEND = f"{UNEQUAL_WORK}\N{NO-BREAK SPACE}favours the side that did less work"
LEAST = 0.5
"""Smallest value written in a shared unit: 0.8 h beside 2.1 h, but 70 s beside 2.1 h."""
HEADLINES = 6
"""The number of headline metrics shown at a glance."""


def headline_columns(comparison: Comparison) -> list[Column]:
    """List the headline metrics that are defined, primary ones first."""
    timed = any(run.pending_time_meaningful for run in comparison.results.finished)
    statistic = "mean" if timed else "final"
    resources = resources_by_pressure(comparison)
    wanted = [*comparison.primary, ("scheduled_pods", ""), ("pending_p95", ""), ("completion_mean", "")]
    wanted += [(f"stranded_{statistic}", r) for r in resources[:1]]
    wanted += [(f"imbalance_{statistic}", r) for r in resources[:1]]
    wanted += [("pending_p50", ""), ("makespan", ""), ("nodes_used", "")]
    wanted += [(f"imbalance_{statistic}", r) for r in resources[1:]]
    wanted += [(f"stranded_{statistic}", r) for r in resources[1:]]
    present = comparison.defined
    columns = [Column(m, p, comparison.metrics[m].label(p)) for m, p in dict.fromkeys(wanted) if (m, p) in present]
    # Primary metrics first; within each group, metrics equal under all policies last.
    cells = [(policy, workload) for policy in comparison.policies[1:] for workload in comparison.workloads]
    differing = {
        key for key in wanted if any((row := comparison.row(*at, *key)) and row["verdict"] != "equal" for at in cells)
    }

    def place(column: Column) -> tuple[bool, bool]:
        key = (column.metric, column.part)
        return key not in comparison.primary, column.metric != "scheduled_pods" and key not in differing

    return sorted(columns, key=place)


def heading(comparison: Comparison, column: Column) -> str:
    """Return a headline column's title, marked if its metric is not tested."""
    is_primary = (column.metric, column.part) in comparison.primary
    return column.title if is_primary else f"{column.title} (not tested)"


def resources_by_pressure(comparison: Comparison) -> list[str]:
    """Return resources, the most contended first (highest peak allocation of the baseline)."""
    return comparison.resources


def cell(comparison: Comparison, policy: str, workload: str, column: Column) -> dict[str, Any] | None:
    """Return the comparison row of one cell of a matrix, or None (the baseline itself, or not defined)."""
    return comparison.row(policy, workload, column.metric, column.part)


def mean_text(comparison: Comparison, policy: str, workload: str, column: Column) -> str:
    """Format a policy's mean over seeds, in the unit of the other policies unless it is far smaller."""
    mean = comparison.mean(policy, workload, column.metric, column.part)
    unit = comparison.metrics[column.metric].unit
    common = scale(unit, *(comparison.mean(p, workload, column.metric, column.part) for p in comparison.policies))
    return (common if abs(mean) >= LEAST * common.factor or not mean else scale(unit, mean)).value(mean)


def value_text(comparison: Comparison, policy: str, workload: str, column: Column) -> str:
    """Format the value above a difference: the policy's mean, or both compared values if they are of a subset."""
    row = cell(comparison, policy, workload, column)
    if row is None or not _is_of_subset(comparison, row):
        return mean_text(comparison, policy, workload, column)
    value, baseline = (scale(row["unit"], row[side]).value(row[side]) for side in ("value", "baseline"))
    return f"{value} vs {baseline}{OTHER_PODS}"


def _is_of_subset(comparison: Comparison, row: Mapping[Any, Any]) -> bool:
    key = (row["workload"], row["metric"], row["part"])
    sides = ((row["policy"], row["value"]), (comparison.baseline, row["baseline"]))
    return not all(math.isclose(comparison.mean(policy, *key), value, abs_tol=1e-9) for policy, value in sides)


def work_mark(row: Mapping[str, Any]) -> str:
    """Return the mark of a difference that favours the side that did less work."""
    return "" if row["comparable"] else UNEQUAL_WORK


def legends(comparison: Comparison) -> list[str]:
    """Explain the marks that the comparison's cells carry."""
    rows = comparison.frame[comparison.frame["metric"] != "unscheduled_by_reason"]
    used = {
        OTHER_PODS_LEGEND: any(_is_of_subset(comparison, row) for row in rows.to_dict("records")),
        UNEQUAL_WORK_LEGEND: not rows["comparable"].all(),
    }
    return [legend for legend, is_used in used.items() if is_used]


def separating_column(comparison: Comparison) -> Column:
    """Return the first headline metric in which the policies differ at all."""
    columns = headline_columns(comparison)
    rows = comparison.frame
    for column in columns:
        selected = rows[(rows["metric"] == column.metric) & (rows["part"] == column.part)]
        if len(selected) and (selected["verdict"] != "equal").any():
            return column
    return columns[0]


def ordered(values: Sequence[str], known: Sequence[str]) -> list[str]:
    """Sort ``values`` in the order of ``known``."""
    return [k for k in known if k in set(values)]
