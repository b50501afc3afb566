"""State in sentences how well a difference is supported, what qualifies it, and what a trace could have shown."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from ksched.common.significance import SIGNIFICANT
from ksched.report.analysis.comparison import Comparison
from ksched.report.analysis.rules import BROKE_A_RULE, DIFFERENT_HANDOVERS, DIFFERENT_RULES
from ksched.report.page.headlines import cell, headline_columns
from ksched.report.page.leaders import is_contradicted, whole_row
from ksched.report.page.numbers import Scale, change, has_typical, listed, row_scale
from ksched.report.page.terms import Significance, clause, is_resampled, significance
from ksched.report.statistics.trace_bootstrap import TraceChange

Row = Mapping[str, Any]


def evidence(comparison: Comparison, row: Row) -> str:
    """State a change with its interval, and count the independent replicates that a policy wins."""
    if row["n"] < 2 or significance(row) is Significance.ONE_RUN:
        return ""
    if is_resampled(row):
        return f" The change is {change(row)}.{resolution(comparison, row)}" if has_typical(row) else ""
    wins = f" It is better in {row['n_better']} of {row['n']} {comparison.replicate_name}s"
    if row["n_tied"]:
        wins += f" and tied in {row['n_tied']}"
    if not has_typical(row):
        return f"{wins}."
    return f"{wins}; {'where they differ, ' if row['n_tied'] else ''}the typical change is {change(row)}."


def resolution(comparison: Comparison, row: Row) -> str:
    """Say which change a recorded trace could have shown, if a row's own is not significant; otherwise ""."""
    estimate = comparison.estimate(row["policy"], row["workload"], row["metric"], row["part"])
    if estimate is None or not isinstance(estimate.typical, TraceChange) or not row["p_holm"] >= SIGNIFICANT:
        return ""
    tests = max(comparison.test_count(row["policy"], row["workload"]), 1)
    decrease, increase = estimate.typical.smallest_significant(SIGNIFICANT / tests)
    if estimate.typical.is_relative:
        percent = Scale(1.0, 0 if 10 <= -decrease < 99 else 2, "")
        bounds = f"{percent.signed(decrease)}% or {percent.signed(increase)}%"
    else:
        bounds = f"{row_scale(row).difference(decrease)} or {row_scale(row).difference(increase)}"
    return f" This trace could only have shown a change beyond {bounds}."


def qualified(comparison: Comparison, row: Row) -> str:
    """State a difference with what qualifies it: the whole replay, unequal rules or unequal work."""
    text = clause(row) + whole_note(comparison, row)
    if row["comparable"]:
        return text
    for note in (DIFFERENT_RULES, DIFFERENT_HANDOVERS):
        if note in row["note"]:
            return f"{text} ({note})"
    fault = BROKE_A_RULE if BROKE_A_RULE in row["note"] else "did less work"
    return f"{text} ({'the baseline' if _for_the_worse(row) else 'but it'} {fault})"


def whole_note(comparison: Comparison, row: Row) -> str:
    """State the change over all jobs, if it contradicts the measured one."""
    return f" (over all jobs: {change(whole_row(comparison, row))})" if is_contradicted(comparison, row) else ""


def trade_off(comparison: Comparison, workload: str, policy: str) -> str:
    """Name the other tested metrics that get worse."""
    rows = [cell(comparison, policy, workload, column) for column in headline_columns(comparison)]
    primary = [row for row in rows if row is not None and row["family"] == "primary"]
    clauses = [
        clause(row) if significance(row) is Significance.SHOWN else f"possibly {clause(row)}"
        for row in filter(_for_the_worse, primary)
        if significance(row) not in (Significance.OPEN, Significance.CONTRADICTED)
        and not is_contradicted(comparison, row)
    ]
    wholes = [whole_row(comparison, row) for row in primary if is_contradicted(comparison, row)]
    clauses += [f"{clause(row)} over all jobs" for row in wholes if _for_the_worse(row)]
    return f" Trade-off: {listed(clauses)}." if clauses else ""


def _for_the_worse(row: Row) -> bool:
    return bool(row["better"] != "none" and row["diff"] != 0 and (row["diff"] > 0) != (row["better"] == "higher"))
