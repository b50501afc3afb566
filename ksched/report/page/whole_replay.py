"""Check a finding from windows that leave jobs out against the whole replay, which a policy may lose."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any

from ksched.report.analysis.comparison import Comparison
from ksched.report.page.headlines import Column, cell, column_scale
from ksched.report.page.terms import clause

Row = Mapping[str, Any]


def whole_row(comparison: Comparison, row: Row) -> Row:
    """Return a row with the values of the whole replay; the row itself unless its windows leave jobs out."""
    estimate = comparison.estimate(row["policy"], row["workload"], row["metric"], row["part"])
    return {**row, **estimate.whole.as_row()} if estimate and estimate.whole else row


def is_contradicted(comparison: Comparison, row: Row) -> bool:
    """Test whether the whole replay's difference has another sign than a row's."""
    estimate = comparison.estimate(row["policy"], row["workload"], row["metric"], row["part"])
    return bool(estimate and estimate.is_contradicted)


def overtakers(comparison: Comparison, workload: str, column: Column, leader: str, rivals: Iterable[str]) -> list[str]:
    """List the rivals that catch up with ``leader`` or pass it once the jobs outside the windows count."""
    sign = -1 if comparison.metrics[column.metric].better == "lower" else 1
    gains = {comparison.baseline: (0.0, 0.0)}
    for policy in comparison.policies[1:]:
        if row := cell(comparison, policy, workload, column):
            gains[policy] = sign * row["diff"], sign * whole_row(comparison, row)["diff"]
    if leader not in gains:
        return []
    measured, whole = gains[leader]
    differing = [p for p in rivals if gains.get(p, gains[leader]) != gains[leader]]
    return [p for p in differing if gains[p][0] <= measured and gains[p][1] >= whole]


def whole_sentence(comparison: Comparison, row: Row, column: Column) -> str:
    """State a row's difference on the whole replay and in the windows."""
    whole, shown = whole_row(comparison, row), column_scale(comparison, [column], [row["workload"]])
    place = f" of {row['workload']}" if len(comparison.workloads) > 1 else ""
    own, base = shown.value(whole["value"]), shown.value(whole["baseline"])
    return (
        f"On the whole replay{place}, {row['policy']} has {clause(whole)} ({own} vs {base} under "
        f"{comparison.baseline}); in the windows, {clause(row)}."
    )
