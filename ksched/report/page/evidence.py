"""State in sentences how well a difference is supported, what qualifies it, and what a trace could have shown."""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping
from typing import Any

import numpy as np

from ksched.common.significance import SIGNIFICANT
from ksched.question import MEAN_WAIT, PREFERENCES
from ksched.report.analysis.comparison import Comparison
from ksched.report.analysis.rules import BROKE_A_RULE, DIFFERENT_HANDOVERS, DIFFERENT_RULES
from ksched.report.page.headlines import answer_column, cell, headline_columns
from ksched.report.page.leaders import is_contradicted, whole_row
from ksched.report.page.numbers import Scale, change, has_typical, listed, row_scale, shared_scale
from ksched.report.page.terms import Significance, clause, is_resampled, row_name, significance
from ksched.report.statistics.trace_bootstrap import TraceChange

Row = Mapping[str, Any]
TRADE_OFF = "Trade-off:"
FURTHER_LOSS = "It also has"
_LARGE_SHARE = 0.1
_NOTICEABLE_SHARE = 0.01
_LARGE_PP = 5.0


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


def trade_off(comparison: Comparison, workload: str, policy: str, *, tested: bool = True) -> str:
    """Name the large losses in waits, JCT and preferences and, with ``tested``, the primary metrics that get worse."""
    answer = answer_column(comparison)
    rows = [cell(comparison, policy, workload, column) for column in headline_columns(comparison)]
    primary = [row for row in rows if tested and row is not None and row["family"] == "primary"]
    losses = {
        row["metric"]: row for row in large_losses(comparison, workload, policy) if row["metric"] != answer.metric
    }
    clauses = [f"{clause(row)} ({_both_values(row)})" for row in losses.values()]
    clauses += [
        clause(row) if significance(row) is Significance.SHOWN else f"possibly {clause(row)}"
        for row in filter(_for_the_worse, primary)
        if significance(row) not in (Significance.OPEN, Significance.CONTRADICTED)
        and not is_contradicted(comparison, row)
        and row["metric"] not in losses
    ]
    wholes = [whole_row(comparison, row) for row in primary if is_contradicted(comparison, row)]
    clauses += [f"{clause(row)} over all jobs" for row in wholes if _for_the_worse(row)]
    if not clauses:
        return ""
    main = cell(comparison, policy, workload, answer)
    has_no_gain = main is not None and _for_the_worse(main)
    return f" {FURTHER_LOSS if has_no_gain else TRADE_OFF} {listed(clauses)}."


def large_losses(comparison: Comparison, workload: str, policy: str) -> list[Row]:
    """List the rows of mean wait, mean JCT and preferences in which a policy is much worse than the baseline."""
    jct_s = comparison.mean(comparison.baseline, workload, "job_completion_mean")
    losses: list[Row] = []
    for metric in (MEAN_WAIT, "job_completion_mean", *PREFERENCES):
        row = comparison.row(policy, workload, metric)
        if row is None or not _for_the_worse(row):
            continue
        least = _LARGE_PP
        if row["unit"] == "s":
            # Any wait is a multiple of none, so it also has to matter beside the jobs' run times.
            least = np.fmax(_LARGE_SHARE * row["baseline"], _NOTICEABLE_SHARE * jct_s)
        if abs(row["diff"]) >= least:
            losses.append(row)
    return losses


def losses_over_workloads(comparison: Comparison, policy: str) -> str:
    """Name the metrics in which a policy has a large loss on some workloads."""
    answer = answer_column(comparison)
    rows = (row for workload in comparison.workloads for row in large_losses(comparison, workload, policy))
    counts = Counter(row_name(row) for row in rows if row["metric"] != answer.metric)
    clauses = [f"{name} on {count} of {len(comparison.workloads)} workloads" for name, count in counts.items()]
    return f" {TRADE_OFF} {policy} is much worse in {listed(clauses)}." if clauses else ""


def _both_values(row: Row) -> str:
    shown = shared_scale(row["unit"], [row["value"], row["baseline"]])
    return f"{shown.value(row['value'])} vs {shown.value(row['baseline'])}"


def _for_the_worse(row: Row) -> bool:
    return bool(row["better"] != "none" and row["diff"] != 0 and (row["diff"] > 0) != (row["better"] == "higher"))
