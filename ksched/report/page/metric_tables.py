"""The page's tables beyond the summary: the metrics that it lacks, and the tests of the primary metrics."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import replace
from itertools import product

from ksched.report.analysis.comparison import Comparison
from ksched.report.analysis.difference import MetricColumn
from ksched.report.answer.columns import columns_of
from ksched.report.metrics.registry import has_shipped_code
from ksched.report.page.summary_table import summary_table
from ksched.report.page.tables import TEST_RESULTS, Cell, Matrix, Section, column_scale, metric_cell, metric_columns

MAX_CELLS = 3000
"""A larger study has its other metrics in comparison.csv only."""
_DIGITS = 9


def other_metrics_table(comparison: Comparison, workload: str, sections: Iterable[Section]) -> Matrix:
    """Tabulate the metrics that no other table has, unless they are equal under all policies or repeat a row."""
    shown = [*comparison.answer.columns]
    shown += [column for section in sections for table in section.tables for column in table.metrics]
    seen = {_values(comparison, workload, column) for column in shown}
    # A job of one pod has the times of that pod, and its metrics have the usual names.
    names = sorted(comparison.metrics, key=lambda name: not name.startswith("job_"))
    rows = []
    for column in metric_columns(comparison, names if len(comparison.frame) <= MAX_CELLS else (), workload):
        values = _values(comparison, workload, column)
        is_equal = len(comparison.policies) > 1 and len(set(values[1:])) == 1
        is_repeated = values in seen and (column in shown or has_shipped_code(comparison.metrics[column.metric]))
        if is_equal or is_repeated or column.metric == "unscheduled_by_reason":  # reasons have their own table
            continue
        seen.add(values)
        rows.append((workload, column))
    return replace(summary_table(comparison, rows), title="Other metrics")


def _values(comparison: Comparison, workload: str, column: MetricColumn) -> tuple[str, ...]:
    """Return a row's unit and each policy's value. As text, missing values are equal too."""
    means = (comparison.mean(policy, workload, column.metric, column.part) for policy in comparison.policies)
    return comparison.metrics[column.metric].unit_of(column.part), *(f"{mean:.{_DIGITS}g}" for mean in means)


def tests_table(comparison: Comparison, wanted: Sequence[str] = ("change", *TEST_RESULTS)) -> Matrix:
    """Tabulate the test of each primary metric, for each workload and policy that has one, in all or some columns."""
    tests = {}
    for column in columns_of(comparison, comparison.primary):
        shown = column_scale(comparison, [column], comparison.workloads)
        for workload, policy in product(comparison.workloads, comparison.policies[1:]):
            cell = metric_cell(comparison, policy, workload, column, shown)
            place = f", {comparison.answer.workloads[workload]}" if len(comparison.workloads) > 1 else ""
            if cell.verdict or cell.interval:
                tests[f"{column.title}{place}: {policy}"] = {"change": cell.marked_change, **cell.test}
    headings = [heading for heading in wanted if any(heading in test for test in tests.values())]
    rows = [(name, [Cell(test.get(heading, "")) for heading in headings]) for name, test in tests.items()]
    return Matrix("Intervals and p-values", headings, rows)
