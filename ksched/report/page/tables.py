"""Build the page's tables from metrics."""

from __future__ import annotations

import math
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from ksched.report.analysis.comparison import Comparison
from ksched.report.page.headlines import Column, cell, value_text, work_mark
from ksched.report.page.numbers import capitalised, change, p_text
from ksched.report.page.phrases import brief, name_of


@dataclass(frozen=True)
class Cell:
    """One cell of a matrix: main text, a smaller second line, and its tone (a verdict)."""

    text: str
    small: str = ""
    tone: str = ""
    hint: str = ""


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
    rows = [(p, [metric_cell(comparison, p, workload, c) for c in columns]) for p in comparison.policies]
    return [Matrix(title, [c.title for c in columns], rows, corner="policy")] if columns else []


def metric_columns(comparison: Comparison, metrics: Iterable[str], workload: str | None = None) -> list[Column]:
    """Select the metrics that are nonzero in some run (of the workload); a name without a part selects all parts."""
    runs = comparison.per_run if workload is None else comparison.per_run[comparison.per_run["workload"] == workload]
    metrics = list(metrics)
    defined = runs[
        (runs["value"].fillna(0) != 0) & runs["metric"].isin([*metrics, *(m.partition(".")[0] for m in metrics)])
    ]
    present = list(dict.fromkeys(zip(defined["metric"], defined["part"], strict=True)))
    return [
        Column(metric, part, comparison.metrics[metric].label(part))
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
    heads = heads or {part: part for part in columns}
    rows = [
        (head, [brief_cell(comparison, policy, workload, columns[part]) for policy in comparison.policies])
        for part, head in heads.items()
        if part in columns
    ]
    return [Matrix(title, comparison.policies, rows, note=note)] if rows else []


def metric_cell(comparison: Comparison, policy: str, workload: str, column: Column) -> Cell:
    """Build a cell with a policy's mean above its difference from the baseline, coloured if significant."""
    own = value_text(comparison, policy, workload, column)
    row = cell(comparison, policy, workload, column)
    if policy == comparison.baseline:
        return Cell(own, "baseline")
    if row is None:
        return Cell(own)
    if row["verdict"] == "equal":
        return Cell(own, "equal", "equal")
    return Cell(own, change(row) + work_mark(row), str(row["verdict"]), _hint(row))


def table_head(comparison: Comparison, column: Column, *, marked: bool = True) -> str:
    """Format a metric as a column header; ``marked`` flags it if it is not tested."""
    name = name_of(column.metric, column.title, column.part)
    tested = (column.metric, column.part) in comparison.primary
    return f"{capitalised(name)}{' (not tested)' if marked and not tested else ''}"


def brief_cell(comparison: Comparison, policy: str, workload: str, column: Column) -> Cell:
    """Build a summary cell with the policy's mean above the difference in words."""
    own = value_text(comparison, policy, workload, column)
    row = cell(comparison, policy, workload, column)
    if policy == comparison.baseline or row is None:
        return Cell(own)
    return Cell(own, f"{brief(row)}{work_mark(row)}", str(row["verdict"]), f"{change(row)}; {_hint(row)}".strip("; "))


def _hint(row: Mapping[str, Any]) -> str:
    p_label = f"p = {p_text(row['p_holm'])}" if not math.isnan(row["p_holm"]) else ""
    if row["verdict"] == "exploratory":
        p_label = f"not tested; p alone would be {p_text(row['p'])}"
    parts = [p_label, str(row["note"])]
    return "; ".join(part for part in parts if part)
