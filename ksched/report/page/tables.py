"""Build the page's tables from metrics, and group them into sections."""

from __future__ import annotations

import itertools
import math
import re
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any

import pandas as pd

from ksched.report.analysis.comparison import Comparison, all_frame_rows, change_on_shared_scale
from ksched.report.analysis.difference import VERDICTS, Difference, MetricColumn
from ksched.report.answer.columns import columns_of
from ksched.report.answer.differences import from_baseline, is_marked_incomparable, is_of_subset
from ksched.report.answer.sentences import VERDICT_NAMES, caveat
from ksched.report.page.numbers import Scale, in_unit_of, listed, p_text, scale, separating, shared_scale
from ksched.report.page.values import Amount, Phrase, Value, delta, interval

if TYPE_CHECKING:
    from ksched.report.charts.figure import Figure

OTHER_PODS = "\N{DAGGER}"
OTHER_PODS_LEGEND = f"{OTHER_PODS} policy vs baseline over the pods, jobs and replicates with a value under both"
UNEQUAL_WORK = "\N{DOUBLE DAGGER}"
INTERVAL = "95% CI"
_MAX_REASONS = 4
_P_VALUES = {
    "p_typical": "unadjusted p",
    "p_holm": "Holm-adjusted p",
    "p_variants": "p adjusted for the choice among variants",
}
TEST_RESULTS = ("verdict", "better/tied/worse", "typical change", INTERVAL, *_P_VALUES.values(), "note")
"""The names of the results that a test can have, in their order."""


@dataclass(frozen=True)
class Cell:
    """One cell of a matrix, with its colour. Below its value is either a ``detail`` or its change from the baseline.

    ``test`` has the results of that change's test by their names, for the tooltip, the table of tests and the CSV file.
    """

    value: Value
    detail: Phrase | str = ""
    tone: str = ""
    test: Mapping[str, Value] = field(default_factory=dict)
    change: Value = ""
    is_no_win: bool = False
    """Whether the change favours a side that may not win."""

    @property
    def marked_change(self) -> Value:
        """Its change, with the mark of one that is no win."""
        if self.is_no_win:
            return Phrase("{}" + UNEQUAL_WORK, {"": self.change, "no win": "yes"})
        return self.change

    @property
    def whole(self) -> Phrase:
        """All that it holds, by name."""
        details = self.detail.parts if isinstance(self.detail, Phrase) else {"remark": self.detail}
        return Phrase("{}", {"": self.value, **details, "change": self.marked_change, **self.test})

    @property
    def text(self) -> str:
        """Its first line."""
        return str(self.value)

    @property
    def small(self) -> str:
        """Its second line."""
        return str(self.marked_change or self.detail)

    @property
    def interval(self) -> str:
        """The confidence interval of its change; "" without one."""
        return str(self.test.get(INTERVAL, ""))

    @property
    def verdict(self) -> str:
        """The verdict in words; "" unless the metric is tested."""
        return str(self.test.get("verdict", ""))

    @property
    def hint(self) -> str:
        """Its tooltip."""
        return "; ".join(f"{label}: {result}" for label, result in self.test.items())

    @property
    def is_significant(self) -> bool:
        """Whether its change has a verdict."""
        return self.tone in VERDICTS

    @property
    def marks(self) -> str:
        """The marks that follow its change."""
        return UNEQUAL_WORK * self.is_no_win + "*" * self.is_significant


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
    unit = comparison.metrics[column.metric].unit_of(column.part)
    value: Value = Amount(comparison.mean(policy, workload, column.metric, column.part), unit, shown.value)
    difference = from_baseline(comparison, policy, workload, column)
    row = comparison.row(policy, workload, column.metric, column.part)
    if difference is None or row is None:
        return Cell(value)
    if is_of_subset(comparison, row):
        own, other = (Amount(number, unit, shown.value) for number in (difference.value, difference.other_value))
        value = Phrase("{} vs {}" + OTHER_PODS, {"": own, "baseline": other, "common jobs only": "yes"})

    change: Value = delta(difference.readable_change, unit, shown)
    if difference.shown_verdict == "equal":
        return Cell(value, tone="equal", change=Phrase("equal", {"": change}))
    if difference.is_tie:
        change = Phrase("equal" if difference.is_zero else "tie", {"": change})
    test = _test_results(comparison, difference, row, shown)
    return Cell(value, "", difference.verdict, test, change, is_no_win=is_marked_incomparable(comparison, row))


def _test_results(
    comparison: Comparison, difference: Difference, row: Mapping[str, Any], shown: Scale
) -> dict[str, Value]:
    """Collect those results that a difference has. Only a primary metric has a verdict, or a reason for having none."""
    results: dict[str, Value] = {}
    if not math.isnan(difference.decision.p_holm):
        results["verdict"] = caveat(difference) or VERDICT_NAMES[difference.verdict]
    # Draws from a recorded trace are no evidence.
    if difference.found.n > 1 and not difference.is_resampled:
        results["better/tied/worse"] = _replicate_counts(difference)
    if difference.interval:
        typical = change_on_shared_scale(comparison, row)
        # The interval of a resampled trace belongs to its own change.
        if not difference.is_resampled:
            results["typical change"] = delta(typical, difference.unit, shown)
        results[INTERVAL] = interval(typical, difference.unit)
    results |= {label: Amount(row[key], "", p_text) for key, label in _P_VALUES.items() if not math.isnan(row[key])}
    if row["note"]:
        results["note"] = str(row["note"])
    return results


def _replicate_counts(difference: Difference) -> Phrase:
    """Count the replicates in which a policy is better, tied and worse: "7/0/1"."""
    wins, ties, losses = (Amount(count, "", str) for count in difference.counts)
    if difference.metric.better == "none":
        return Phrase("{} higher, {} lower", {"higher": wins, "lower": losses, "tied": ties})
    return Phrase("{}/{}/{}", {"better": wins, "tied": ties, "worse": losses})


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
        (policy, [Cell(Amount(values[i], "", shown.plain)) for values in counts.values()])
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
    rows = [(str(name), [Cell(Amount(value, unit, shown.value)) for value in row]) for name, *row in frame.itertuples()]
    return Matrix(title, [str(name) for name in frame.columns], rows, corner, "Means over the seeds.")
