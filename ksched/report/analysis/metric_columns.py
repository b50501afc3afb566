"""Find the own columns that a user's metrics read.

A metric gets data frames, which do not record what is read. So it is computed again without some columns: it reads one
of them if it then fails or has another value.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from ksched.errors import KschedError
from ksched.report.analysis.comparison import Comparison
from ksched.report.data.results import RunTables, TablesWithOwnColumns
from ksched.report.metrics.registry import Metric, has_shipped_code


def metrics_with_user_code(comparison: Comparison) -> list[Metric]:
    """List the metrics of a comparison that run a user's code, which installed ones do too."""
    return [metric for metric in comparison.metrics.values() if not has_shipped_code(metric)]


def columns_of_metrics(comparison: Comparison, headers: Sequence[str]) -> set[str]:
    """Select the ``headers`` that some metric reads, in the first run of some policy."""
    metrics = metrics_with_user_code(comparison)
    read: set[str] = set()
    if not metrics or not headers:
        return read
    for runs in comparison.runs[comparison.workloads[0]].values():
        if not runs:
            continue
        tables = comparison.tables(runs[0])
        for metric in metrics:
            unread = [header for header in headers if header not in read]
            read.update(_needed(metric, tables, unread, _values(metric, tables, ())))
    return read


def _needed(metric: Metric, run: RunTables, headers: Sequence[str], whole: Mapping[str, float] | None) -> list[str]:
    """Bisect for the ``headers`` without which a metric lacks its ``whole`` values."""
    if not headers or _values(metric, run, headers) == whole:
        return []
    if len(headers) == 1:
        return list(headers)
    half = len(headers) // 2
    return _needed(metric, run, headers[:half], whole) + _needed(metric, run, headers[half:], whole)


def _values(metric: Metric, run: RunTables, hidden: Sequence[str]) -> Mapping[str, float] | None:
    """Compute a metric without some columns; None if it fails."""
    try:
        return metric.defined(TablesWithOwnColumns(run, hidden))
    except KschedError:
        return None
