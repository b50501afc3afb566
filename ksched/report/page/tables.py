"""Build the page's tables from metrics, and group them into sections."""

from __future__ import annotations

import itertools
import math
import re
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

import pandas as pd

from ksched.report.analysis.comparison import Comparison, all_frame_rows, change_on_shared_scale
from ksched.report.analysis.difference import VERDICTS, Difference, MetricColumn
from ksched.report.answer.columns import columns_of
from ksched.report.answer.differences import from_baseline, is_marked_incomparable, is_of_subset
from ksched.report.answer.sentences import VERDICT_NAMES, caveat
from ksched.report.page.numbers import (
    Change,
    Scale,
    change_text,
    in_unit_of,
    listed,
    p_text,
    range_text,
    scale,
    separating,
    shared_scale,
)

if TYPE_CHECKING:
    from ksched.report.charts.figure import Figure

OTHER_PODS = "\N{DAGGER}"
OTHER_PODS_LEGEND = f"{OTHER_PODS} policy vs baseline over the pods, jobs and replicates with a value under both"
UNEQUAL_WORK = "\N{DOUBLE DAGGER}"
_INTERVAL = "95% CI"
_MAX_REASONS = 4
_P_VALUES = {
    "p_typical": "unadjusted p",
    "p_holm": "Holm-adjusted p",
    "p_variants": "p adjusted for the choice among variants",
}


@dataclass(frozen=True)
class Cell:
    """One cell of a matrix: main text, a smaller second line, and its colour.

    Below a value, the second line is the change from the baseline's. ``test`` has the results of that change's test by
    their names, for the page's tooltip, the table of tests and the CSV file.
    """

    text: str
    small: str = ""
    tone: str = ""
    test: Mapping[str, str] = field(default_factory=dict)

    @property
    def interval(self) -> str:
        """The confidence interval of its change; "" without one."""
        return self.test.get(_INTERVAL, "")

    @property
    def verdict(self) -> str:
        """The verdict in words; "" unless the metric is tested."""
        return self.test.get("verdict", "")

    @property
    def hint(self) -> str:
        """Its tooltip."""
        return "; ".join(f"{label}: {text}" for label, text in self.test.items() if text)

    @property
    def is_significant(self) -> bool:
        """Whether its change has a verdict."""
        return self.tone in VERDICTS

    @property
    def change_text(self) -> str:
        """Its change from the baseline, with a star if that is significant; "" if its second line is no change."""
        if self.tone not in VERDICT_NAMES:
            return ""
        return f"{self.small}*" if self.is_significant else self.small

    @property
    def value_text(self) -> str:
        """Its texts other than a change, in one line."""
        return f"{self.text} ({self.small})" if self.small and not self.change_text else self.text


@dataclass(frozen=True)
class Matrix:
    """A table of cells with row and column headers. ``note`` appears below it, and ``metrics`` are what it shows."""

    title: str
    columns: Sequence[str]
    rows: Sequence[tuple[str, Sequence[Cell]]]
    corner: str = ""
    note: str = ""
    metrics: Collection[MetricColumn] = ()


def metric_table(comparison: Comparison, workload: str, metrics: Iterable[str]) -> list[Matrix]:
    """Tabulate policies against some metrics, which are ``name`` or ``name.part``, as a list of at most one table.

    A metric is left out if it is 0 or missing in all runs, or if the summary table has it.
    """
    columns = [one for one in metric_columns(comparison, metrics, workload) if one not in comparison.answer.columns]
    return [_policy_table(comparison, columns, workload)] if columns else []


def _policy_table(comparison: Comparison, columns: Sequence[MetricColumn], workload: str) -> Matrix:
    scales = {column: column_scale(comparison, [column], [workload]) for column in columns}
    rows = [
        (policy, [metric_cell(comparison, policy, workload, column, scales[column]) for column in columns])
        for policy in comparison.policies
    ]
    return Matrix("", [column.title for column in columns], rows, "policy", metrics=columns)


def column_scale(comparison: Comparison, columns: Sequence[MetricColumn], workloads: Sequence[str]) -> Scale:
    """Choose one scale for the values of all policies in ``columns``, which have the same unit.

    Only its decimals depend on the ``workloads``, so a metric has one unit in all tables and figures.
    """

    def means(of: Sequence[str]) -> list[float]:
        return [comparison.mean(p, w, c.metric, c.part) for c in columns for w in of for p in comparison.policies]

    unit = comparison.metrics[columns[0].metric].unit_of(columns[0].part)
    shown = shared_scale(unit, means(workloads))
    overall = shared_scale(unit, means(comparison.workloads))
    if shown.factor != overall.factor:
        shown = in_unit_of(overall, means(workloads))
    # A difference that the answer names must be visible, and so must one that has a verdict.
    for matchup in comparison.answer.matchups:
        differences = (matchup.result, *matchup.regressions)
        for named in (cell for difference in differences for cell in difference.cells or [difference]):
            if named.column in columns and named.workload in workloads and not named.is_tie:
                shown = separating(shown, named.value, named.other_value)
    for policy, workload, column in itertools.product(comparison.policies, workloads, columns):
        row = comparison.row(policy, workload, column.metric, column.part)
        if row and row["verdict"] in VERDICTS:
            shown = separating(shown, row["value"], row["baseline"])
    return shown


def metric_columns(comparison: Comparison, metrics: Iterable[str], workload: str | None = None) -> list[MetricColumn]:
    """Select the metrics that are nonzero in some run (of the workload); a name without a part selects all parts."""
    runs = comparison.per_run if workload is None else comparison.per_run[comparison.per_run["workload"] == workload]
    metrics = list(metrics)
    defined = runs[
        (runs["value"].fillna(0) != 0) & runs["metric"].isin([*metrics, *(m.partition(".")[0] for m in metrics)])
    ]
    present = list(dict.fromkeys(zip(defined["metric"], defined["part"], strict=True)))
    keys = [(metric, part) for name in metrics for metric, part in present if name in (metric, f"{metric}.{part}")]
    return columns_of(comparison, keys)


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
    titled = {columns[part]: head for part, head in heads.items() if part in columns}
    rows = [
        (head, [metric_cell(comparison, policy, workload, column, shown) for policy in comparison.policies])
        for column, head in titled.items()
    ]
    return [Matrix(title, comparison.policies, rows, note=note, metrics=titled)] if rows else []


def metric_cell(
    comparison: Comparison, policy: str, workload: str, column: MetricColumn, shown: Scale | None = None
) -> Cell:
    """Build a cell with a policy's mean, its difference from the baseline and, for a primary metric, the verdict."""
    shown = shown or column_scale(comparison, [column], [workload])
    own = shown.value(comparison.mean(policy, workload, column.metric, column.part))
    difference = from_baseline(comparison, policy, workload, column)
    row = comparison.row(policy, workload, column.metric, column.part)
    if difference is None or row is None:
        return Cell(own)
    if is_of_subset(comparison, row):
        own = f"{shown.value(difference.value)} vs {shown.value(difference.other_value)}{OTHER_PODS}"
    if difference.verdict == "equal":
        return Cell(own, "equal", "equal")

    change = change_text(difference.readable_change, shown)
    if difference.is_tie:
        change = "equal" if difference.is_zero else "tie"
    if is_marked_incomparable(comparison, row):
        change += UNEQUAL_WORK
    test = {"verdict": verdict_text(difference), "better/tied/worse": replicate_counts(difference)}
    typical = change_on_shared_scale(comparison, row) if difference.interval else None
    # The interval of a resampled trace belongs to its own change.
    if typical and not difference.is_resampled:
        test["typical change"] = change_text(Change(typical.size, is_relative=typical.is_relative), shown)
    test[_INTERVAL] = range_text(typical, difference.unit) if typical else ""
    test |= {label: "" if math.isnan(row[key]) else p_text(row[key]) for key, label in _P_VALUES.items()}
    test["note"] = str(row["note"])
    return Cell(own, change, difference.verdict, test)


def verdict_text(difference: Difference) -> str:
    """State the verdict on a primary metric, or why it has none."""
    if math.isnan(difference.decision.p_holm):
        return ""
    return caveat(difference) or VERDICT_NAMES[difference.verdict]


def replicate_counts(difference: Difference) -> str:
    """Format in how many replicates a policy is better, tied and worse: "7/0/1"; "" if that is no evidence."""
    if difference.found.n < 2 or difference.is_resampled:
        return ""
    wins, ties, losses = difference.counts
    return f"{wins} higher, {losses} lower" if difference.metric.better == "none" else f"{wins}/{ties}/{losses}"


def legends(comparison: Comparison, shown: Collection[tuple[str, MetricColumn]] | None = None) -> list[str]:
    """Explain the marks of all cells, or of those in the ``shown`` rows, which are workloads with a metric."""
    rows = [row for row in all_frame_rows(comparison) if row["metric"] != "unscheduled_by_reason"]
    if shown is not None:
        keys = {(workload, column.metric, column.part) for workload, column in shown}
        rows = [row for row in rows if (row["workload"], row["metric"], row["part"]) in keys]
    texts = []
    if any(is_of_subset(comparison, row) for row in rows):
        texts.append(OTHER_PODS_LEGEND)
    by_fault: dict[str, list[str]] = {}
    for reason in dict.fromkeys(row["why_incomparable"] for row in rows if is_marked_incomparable(comparison, row)):
        policy = max((name for name in comparison.policies if reason.startswith(f"{name} ")), key=len, default="")
        by_fault.setdefault(reason.removeprefix(policy), []).append(policy)
    reasons = [
        first + fault + (f" (also {listed(others)})" if others else "") for fault, (first, *others) in by_fault.items()
    ]
    if len(reasons) > _MAX_REASONS:
        reasons[_MAX_REASONS:] = ["comparison.csv has the reason for each"]
    if reasons:
        texts.append(f"{UNEQUAL_WORK}\N{NO-BREAK SPACE}no win: {'; '.join(reasons)}")
    return texts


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
    files: Mapping[str, str] = field(default_factory=dict)
    """Texts that the report writes beside the page, by their relative paths."""

    @property
    def has_content(self) -> bool:
        """Whether there is anything to show."""
        return bool(self.sentences or self.tables or self.figures)


def file_name(text: str) -> str:
    """Turn the name of a workload or policy into that of a file."""
    return re.sub(r"[^A-Za-z0-9._-]+", "-", text).strip("-.") or "workload"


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
    if is_mean:
        corner += f" per {comparison.replicate_name}"
    return Matrix("", heads, rows, corner)


def _total(comparison: Comparison, policy: str, metric: str) -> float:
    means = (comparison.mean(policy, workload, metric) for workload in comparison.workloads)
    return sum(mean for mean in means if not math.isnan(mean))


def means_table(title: str, frame: pd.DataFrame, corner: str, unit: str) -> Matrix:
    """Show a frame of means over the seeds, which share a unit."""
    shown = scale(unit, *frame.to_numpy(dtype=float).ravel().tolist())
    rows = [(str(name), [Cell(shown.value(float(value))) for value in row]) for name, *row in frame.itertuples()]
    return Matrix(title, [str(name) for name in frame.columns], rows, corner, "Means over the seeds.")
