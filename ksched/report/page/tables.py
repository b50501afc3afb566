"""Build the page's tables from metrics, and group them into sections."""

from __future__ import annotations

import math
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

import pandas as pd

from ksched.report.analysis.comparison import UNDER_BOTH, Comparison
from ksched.report.charts.figure import Figure
from ksched.report.metrics.registry import RESOURCE_NAMES
from ksched.report.page.headlines import (
    Column,
    cell,
    column_scale,
    headline_columns,
    is_all_resampled,
    value_text,
    work_mark,
)
from ksched.report.page.numbers import Scale, change, has_typical, p_text, scale
from ksched.report.page.terms import VERDICT_NAMES, caveat, display_name, replicate_counts


@dataclass(frozen=True)
class Cell:
    """One cell of a matrix: main text, a smaller second line, its colour, a tooltip and the verdict in words.

    If the second line is the change in a typical separate period, ``whole`` is the change of the whole replay.
    """

    text: str
    small: str = ""
    tone: str = ""
    hint: str = ""
    verdict: str = ""
    whole: str = ""


@dataclass(frozen=True)
class Matrix:
    """A table of cells with row and column headers; ``note`` appears below the table."""

    title: str
    columns: Sequence[str]
    rows: Sequence[tuple[str, Sequence[Cell]]]
    corner: str = ""
    note: str = ""


def metric_table(comparison: Comparison, workload: str, metrics: Iterable[str]) -> list[Matrix]:
    """Tabulate policies against metrics, with differences from the baseline. Metrics (``name``, or one part of it,
    ``name.part``) that no run of the workload has, or that are 0 in all of them, are left out; a list with one table,
    or an empty one where nothing is left, so that it can be added to others."""
    columns = metric_columns(comparison, metrics, workload)
    return [policy_table(comparison, columns, [workload])] if columns else []


def policy_table(comparison: Comparison, columns: Sequence[Column], workloads: Sequence[str]) -> Matrix:
    """Tabulate one row per workload and policy, with one unit per column."""
    scales = {column: column_scale(comparison, [column], workloads) for column in columns}
    rows = [
        (f"{w}: {p}" if len(workloads) > 1 else p, [metric_cell(comparison, p, w, c, scales[c]) for c in columns])
        for w in workloads
        for p in comparison.policies
    ]
    return Matrix("", [c.title for c in columns], rows, "workload: policy" if len(workloads) > 1 else "policy")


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
    verdict = f"{verdict} ({counts})" if verdict and (counts := replicate_counts(row)) else verdict
    is_of_periods = workload in comparison.separate and has_typical(row)
    whole = change({**row, "typical_lo": math.nan}, shown) if is_of_periods else ""
    return Cell(own, change(row, shown) + work_mark(comparison, row), str(row["verdict"]), _hint(row), verdict, whole)


def _hint(row: Mapping[str, Any]) -> str:
    labels = {"p_typical": "unadjusted p", "p_holm": "Holm-adjusted p"}
    parts = [f"{label}: {p_text(row[key])}" for key, label in labels.items() if not math.isnan(row[key])]
    return "; ".join(filter(None, [*parts, str(row["note"])]))


@dataclass(frozen=True)
class Section:
    """A titled part of one workload's report.

    A section without sentences, tables and figures does not appear. ``data`` are frames that the report writes beside
    the page as ``tables/<name>.parquet`` and ``.csv``, with a first column ``workload``.
    """

    title: str
    sentences: Sequence[str] = ()
    tables: Sequence[Matrix] = ()
    figures: Sequence[Figure] = ()
    data: Mapping[str, pd.DataFrame] = field(default_factory=dict)
    is_open: bool = False
    """Whether the page shows it without a click."""

    @property
    def has_content(self) -> bool:
        """Whether there is anything to show."""
        return bool(self.sentences or self.tables or self.figures)


_ALWAYS = ("submitted", "completed", "lost", "never_started")
_UNLESS_ZERO = ("still_running", "deleted")


def job_counts(comparison: Comparison) -> Matrix:
    """Tabulate each policy's jobs by final state: the mean over seeds, summed over workloads."""
    counts = {
        state: [_total(comparison, policy, f"{state}_jobs") for policy in comparison.policies]
        for state in (*_ALWAYS, *_UNLESS_ZERO)
    }
    always = _ALWAYS if comparison.timed else ("submitted", "still_running", "never_started")  # no job ends
    counts = {state: values for state, values in counts.items() if state in always or any(values)}
    is_whole = all(math.isclose(value, round(value)) for values in counts.values() for value in values)
    # Enough decimals that one job in one seed does not round to zero.
    shown = Scale(1.0, 0 if is_whole else len(str(len(comparison.seeds) - 1)), "")
    names = {} if comparison.timed else {"still_running": "placed", "never_started": "not placed"}
    heads = [names.get(state, state.replace("_", " ")) for state in counts]
    rows = [
        (policy, [Cell(shown.plain(values[i])) for values in counts.values()])
        for i, policy in enumerate(comparison.policies)
    ]
    workloads = len(comparison.workloads)
    corner = "jobs" if workloads == 1 else f"jobs of {workloads} workloads"
    is_mean = len(comparison.seeds) > 1 and len(comparison.of_whole_replays) < workloads
    return Matrix("", heads, rows, corner=f"{corner} per {comparison.replicate_name}" if is_mean else corner)


def _total(comparison: Comparison, policy: str, metric: str) -> float:
    means = (comparison.mean(policy, workload, metric) for workload in comparison.workloads)
    return sum(mean for mean in means if not math.isnan(mean))


MOST_ROWS = 3000
"""A larger experiment has its statistics in tables/ only, and the headline metrics here."""
COLUMNS = (
    "policy", "value", "baseline", "difference", "relative (%)", "typical change [95% CI]", "better/tied/worse",
    "p", "p (Holm)", "verdict", "note",
)  # fmt: skip


@dataclass(frozen=True)
class MetricRows:
    """One metric: its title, description and one row per policy; a single row if all policies are equal."""

    title: str
    meaning: str
    rows: list[list[str]]


def metric_headers(comparison: Comparison) -> list[str]:
    """Return the headers of the table of all metrics. A recorded trace has its own change, and no count of wins."""
    if not is_all_resampled(comparison):
        return list(COLUMNS)
    return [name.removeprefix("typical ") for name in COLUMNS if name != "better/tied/worse"]


def whole(comparison: Comparison) -> bool:
    """Test whether all metrics fit on the page."""
    return len(comparison.frame) <= MOST_ROWS


def metric_rows(comparison: Comparison, workload: str) -> list[MetricRows]:
    """Tabulate every metric that has a value; reasons have a table of their own."""
    defined = comparison.per_run[comparison.per_run["workload"] == workload].dropna(subset=["value"])
    first = None if whole(comparison) else {(c.metric, c.part) for c in headline_columns(comparison)}
    found: list[MetricRows] = []
    before = ""
    sizes = defined.assign(value=defined["value"].abs()).groupby(["metric", "part"], sort=False)["value"].mean()
    for (metric, part), size in zip(sizes.index, sizes, strict=True):
        if metric == "unscheduled_by_reason" or (first is not None and (metric, part) not in first):
            continue
        definition = comparison.metrics[metric]
        shown = scale(definition.unit, size)
        if definition.unit == "s":  # all times in one unit
            shown = Scale(1.0, scale("", size).digits + (3 if 0 < size < 1 else 0), " s")
        # Do not repeat the metric name from the row above: label further parts by part name only.
        title = RESOURCE_NAMES.get(part, part) if metric == before else display_name(definition, part)
        unit = f" ({shown.suffix.strip()})" if shown.suffix else ""
        tested = ", primary" if (metric, part) in comparison.primary else ""
        before = metric
        rows = _rows(comparison, workload, (metric, part), shown)
        found.append(MetricRows(f"{title}{unit}{tested}", definition.meaning, rows))
    above = ""
    width = len(metric_headers(comparison))
    for row in (row for one in found for row in one.rows):
        note = row[-1] if len(row) == width else ""
        if note and note == above:
            row[-1] = "as above"
        above = note
    return found


def _rows(comparison: Comparison, workload: str, key: tuple[str, str], shown: Scale) -> list[list[str]]:
    others = [(policy, comparison.row(policy, workload, *key)) for policy in comparison.policies[1:]]
    base = shown.plain(comparison.mean(comparison.baseline, workload, *key))
    if all(row is not None and row["verdict"] == "equal" and UNDER_BOTH not in row["note"] for _, row in others):
        return [["all", base]]
    rows = []
    for policy, row in others:
        if row is None:
            rows.append([policy, shown.plain(comparison.mean(policy, workload, *key)), base])
        else:
            statistics = _statistics(row, shown, with_counts=not is_all_resampled(comparison))
            rows.append([policy, shown.plain(row["value"]), shown.plain(row["baseline"]), *statistics])
    return rows


def _statistics(row: Mapping[str, Any], shown: Scale, *, with_counts: bool) -> list[str]:
    counts = [replicate_counts(row)] if with_counts else []
    relative = Scale(1.0, 2 if abs(row["relative"]) < 1 else 1, "")
    return [
        shown.signed(row["diff"]),
        relative.signed(row["relative"]),
        change(row, shown) if has_typical(row) else "",
        *counts,
        *(p_text(row[p]) for p in ("p_typical", "p_holm")),
        "" if math.isnan(row["p_holm"]) else caveat(row) or VERDICT_NAMES[row["verdict"]],
        str(row["note"]),
    ]
