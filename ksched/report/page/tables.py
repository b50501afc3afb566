"""Build the page's tables from metrics."""

from __future__ import annotations

import math
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from ksched.report.analysis.comparison import Comparison
from ksched.report.page.headlines import Column, cell, column_scale, value_text, work_mark
from ksched.report.page.numbers import Scale, change, p_text
from ksched.report.page.significance import VERDICT_NAMES, caveat
from ksched.report.page.terms import display_name


@dataclass(frozen=True)
class Cell:
    """One cell of a matrix: main text, a smaller second line, its colour, a tooltip and the verdict in words."""

    text: str
    small: str = ""
    tone: str = ""
    hint: str = ""
    verdict: str = ""


@dataclass(frozen=True)
class Matrix:
    """A table of cells with row and column headers; ``note`` appears below the table."""

    title: str
    columns: Sequence[str]
    rows: Sequence[tuple[str, Sequence[Cell]]]
    corner: str = ""
    note: str = ""


def metric_table(comparison: Comparison, workload: str, metrics: Iterable[str], title: str = "") -> list[Matrix]:
    """Tabulate policies against metrics, with differences from the baseline. Metrics (``name``, or one part of it,
    ``name.part``) that no run of the workload has, or that are 0 in all of them, are left out; a list with one table,
    or an empty one where nothing is left, so that it can be added to others."""
    columns = metric_columns(comparison, metrics, workload)
    return [policy_table(comparison, columns, [workload], title)] if columns else []


def policy_table(
    comparison: Comparison, columns: Sequence[Column], workloads: Sequence[str], title: str = ""
) -> Matrix:
    """Tabulate one row per workload and policy, with one unit per column."""
    scales = {column: column_scale(comparison, [column], workloads) for column in columns}
    rows = [
        (f"{w}: {p}" if len(workloads) > 1 else p, [metric_cell(comparison, p, w, c, scales[c]) for c in columns])
        for w in workloads
        for p in comparison.policies
    ]
    return Matrix(title, [c.title for c in columns], rows, "workload: policy" if len(workloads) > 1 else "policy")


def workload_table(comparison: Comparison, column: Column) -> Matrix:
    """Tabulate one metric by workload and policy, in one unit."""
    policies, workloads = comparison.policies, comparison.workloads
    shown = column_scale(comparison, [column], workloads)
    rows = [(w, [metric_cell(comparison, p, w, column, shown) for p in policies]) for w in workloads]
    return Matrix(column.title, policies, rows, "workload")


def metric_columns(comparison: Comparison, metrics: Iterable[str], workload: str | None = None) -> list[Column]:
    """Select the metrics that are nonzero in some run (of the workload); a name without a part selects all parts."""
    runs = comparison.per_run if workload is None else comparison.per_run[comparison.per_run["workload"] == workload]
    metrics = list(metrics)
    defined = runs[
        (runs["value"].fillna(0) != 0) & runs["metric"].isin([*metrics, *(m.partition(".")[0] for m in metrics)])
    ]
    present = list(dict.fromkeys(zip(defined["metric"], defined["part"], strict=True)))
    return [
        Column(metric, part, display_name(comparison.metrics[metric], part))
        for name in metrics
        for metric, part in present
        if name in (metric, f"{metric}.{part}")
    ]


def part_table(
    comparison: Comparison,
    workload: str,
    metric: str,
    title: str,
    heads: Mapping[str, str] | None = None,
    note: str = "",
) -> list[Matrix]:
    """Tabulate a metric's parts (classes, users, queues) against policies, as a list of at most one table. ``heads``:
    part -> row header."""
    columns = {c.part: c for c in metric_columns(comparison, [metric], workload)}
    if not columns:
        return []
    shown = column_scale(comparison, list(columns.values()), [workload])
    heads = heads or {part: part for part in columns}
    rows = [
        (head, [metric_cell(comparison, policy, workload, columns[part], shown) for policy in comparison.policies])
        for part, head in heads.items()
        if part in columns
    ]
    return [Matrix(title, comparison.policies, rows, note=note)] if rows else []


def metric_cell(comparison: Comparison, policy: str, workload: str, column: Column, shown: Scale | None = None) -> Cell:
    """Build a cell with a policy's mean, its difference from the baseline and, for a primary metric, the verdict."""
    shown = shown or column_scale(comparison, [column], [workload])
    own = value_text(comparison, policy, workload, column, shown)
    row = cell(comparison, policy, workload, column)
    if row is None:
        return Cell(own)
    if row["verdict"] == "equal":
        return Cell(own, "equal", "equal")
    verdict = "" if math.isnan(row["p_holm"]) else caveat(row) or VERDICT_NAMES[row["verdict"]]
    return Cell(own, change(row, shown) + work_mark(row), str(row["verdict"]), _hint(row), verdict)


def _hint(row: Mapping[str, Any]) -> str:
    labels = {"p": "unadjusted p", "p_holm": "Holm-adjusted p"}
    parts = [f"{label}: {p_text(row[key])}" for key, label in labels.items() if not math.isnan(row[key])]
    return "; ".join(filter(None, [*parts, str(row["note"])]))
