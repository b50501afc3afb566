"""Find the policy with the best mean and those close to it; check its lead against all jobs."""

from __future__ import annotations

import math
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import Any

from ksched.common.significance import SIGNIFICANT
from ksched.report import statistics
from ksched.report.analysis.comparison import Comparison, change_between
from ksched.report.page.headlines import Column, cell, column_scale, gaps_beside
from ksched.report.page.terms import clause
from ksched.report.page.validity import rule_conflict
from ksched.report.statistics.samples import differences as paired_changes

FEWEST_WORKLOADS = 5
FEWEST_POLICIES = 3
Row = Mapping[str, Any]


@dataclass(frozen=True)
class Leaders:
    """The policy with the best mean; those equal to it in every pair; those whose difference to it is not significant
    (Holm over all policies compared with the leader). Policies that did less work than another never lead; ``excluded``
    are those of them whose mean is at least as good as the leader's."""

    best: str
    equal: tuple[str, ...]
    open: tuple[str, ...]
    excluded: tuple[str, ...] = ()
    untested: tuple[str, ...] = ()
    """Those of ``open`` whose difference from the leader could not be tested."""
    overtakers: tuple[str, ...] = ()
    """Those that catch up with the leader or pass it once the jobs that are not measured count."""
    after_holm: tuple[str, ...] = ()
    """Those of ``open`` whose difference from the leader is significant before the correction."""


def leaders(comparison: Comparison, workload: str, column: Column) -> Leaders | None:
    """Find the leaders of one workload by one metric.

    Policies are compared through their paired differences to the baseline, which rest on the same pods. Returns
    None for a metric without a better direction or without pairs, if every policy did less work than another, and if
    policies ran under different rules.
    """
    better = comparison.metrics[column.metric].better
    differences = {
        policy: known
        for policy in comparison.policies[1:]
        if (known := _defined(comparison.differences(policy, workload, column.metric, column.part)))
    }
    if better == "none" or not differences or rule_conflict(comparison, [workload]):
        return None
    seeds = {seed: 0.0 for known in differences.values() for seed in known}
    differences = {comparison.baseline: seeds, **differences}
    sign = -1 if better == "lower" else 1
    rows = {policy: comparison.row(policy, workload, column.metric, column.part) for policy in differences}
    gains = {policy: sign * row["diff"] if row else 0.0 for policy, row in rows.items()}
    eligible = [policy for policy in gains if not gaps_beside(comparison, policy, workload, column)]
    if not eligible:
        return None
    best = max(eligible, key=gains.__getitem__)
    excluded = tuple(policy for policy in gains if policy not in eligible and gains[policy] >= gains[best])
    others = [policy for policy in eligible if policy != best]
    if workload in comparison.continuous | comparison.separate:
        equal = tuple(p for p in others if gains[p] == gains[best])
    else:
        pairs = {p: statistics.matched(differences[best], differences[p]) for p in others}
        equal = tuple(p for p in others if gains[p] == gains[best] and not paired_changes(*pairs[p]).any())
    rest = [p for p in others if p not in equal]
    unadjusted = {p: _p_of_lead(comparison, workload, column, best, p) for p in rest}
    p_values = statistics.holm(list(unadjusted.values()))
    untold = tuple(p for p, p_holm in zip(rest, p_values, strict=True) if not p_holm < SIGNIFICANT)
    untested = tuple(p for p, p_holm in zip(rest, p_values, strict=True) if math.isnan(p_holm))
    overtaking = tuple(overtakers(comparison, workload, column, best, others))
    after_holm = tuple(p for p in untold if unadjusted[p] < SIGNIFICANT)
    return Leaders(best, equal, untold, excluded, untested, overtaking, after_holm)


def _p_of_lead(comparison: Comparison, workload: str, column: Column, leader: str, rival: str) -> float:
    """Test the typical change between two policies. It is 1 if that favours the rival, and NaN without a test."""
    metric = comparison.metrics[column.metric]
    found = change_between(comparison, workload, (column.metric, column.part), leader, rival)
    return found.p if math.isnan(found.p) or (found.estimate < 0) == (metric.better == "lower") else 1.0


def _defined(differences: dict[str, float]) -> dict[str, float]:
    return {seed: diff for seed, diff in differences.items() if not math.isnan(diff)}


def ranks(comparison: Comparison, column: Column) -> statistics.RankComparison | None:
    """Rank policies over the workloads where all have a value; None below FEWEST_WORKLOADS or FEWEST_POLICIES. Policies
    that did less work rank behind the others. Variants of one resampled trace share its luck, and are not ranked."""
    traces = [
        next(iter(comparison.runs[workload].values()))[0].trace["name"]
        for workload in [*comparison.resampled, *comparison.separate]
    ]
    if len(set(traces)) < len(traces):
        return None
    better = comparison.metrics[column.metric].better
    sign = 1 if better == "lower" else -1
    complete = []
    for workload in comparison.workloads:
        keys = [
            (
                len(gaps_beside(comparison, p, workload, column)),
                sign * comparison.mean(p, workload, column.metric, column.part),
            )
            for p in comparison.policies
        ]
        if not any(math.isnan(value) for _, value in keys) and not rule_conflict(comparison, [workload]):
            complete.append(list(map(sorted(keys).index, keys)))
    if better == "none" or len(complete) < FEWEST_WORKLOADS or len(comparison.policies) < FEWEST_POLICIES:
        return None
    return statistics.compare_ranks(complete, comparison.policies, better="lower")


def whole_row(comparison: Comparison, row: Row) -> Row:
    """Return a row with the values over all jobs; the row itself unless its metric leaves jobs out."""
    estimate = comparison.estimate(row["policy"], row["workload"], row["metric"], row["part"])
    return {**row, **estimate.whole_row()} if estimate and estimate.whole else row


def is_contradicted(comparison: Comparison, row: Row) -> bool:
    """Test whether the jobs that are not measured undo a row's difference."""
    estimate = comparison.estimate(row["policy"], row["workload"], row["metric"], row["part"])
    return bool(estimate and estimate.is_contradicted)


def overtakers(comparison: Comparison, workload: str, column: Column, leader: str, rivals: Iterable[str]) -> list[str]:
    """List the rivals that catch up with ``leader`` or pass it once the jobs that are not measured count."""
    sign = -1 if comparison.metrics[column.metric].better == "lower" else 1
    gains = {comparison.baseline: (0.0, 0.0)}
    for policy in comparison.policies[1:]:
        if row := cell(comparison, policy, workload, column):
            gains[policy] = sign * row["diff"], sign * whole_row(comparison, row)["diff"]
    if leader not in gains:
        return []
    measured, whole = gains[leader]
    differing = [p for p in rivals if gains.get(p, gains[leader]) != gains[leader]]
    found = [p for p in differing if gains[p][0] <= measured and gains[p][1] >= whole]
    row = cell(comparison, leader, workload, column)
    is_undone = row is not None and comparison.baseline in differing and is_contradicted(comparison, row)
    return list(dict.fromkeys([*found, comparison.baseline])) if is_undone else found


def whole_sentence(comparison: Comparison, row: Row, column: Column) -> str:
    """State a row's difference over all jobs and over the measured ones."""
    whole, shown = whole_row(comparison, row), column_scale(comparison, [column], [row["workload"]])
    place = f" of {row['workload']}" if len(comparison.workloads) > 1 else ""
    own, base = shown.value(whole["value"]), shown.value(whole["baseline"])
    estimate = comparison.estimate(row["policy"], row["workload"], row["metric"], row["part"])
    has_interval = bool(estimate and estimate.whole and estimate.whole.has_interval)
    others = "those of the warm-up or between windows" if has_interval else "services and unfinished jobs"
    return (
        f"Over all jobs{place}, with {others}, {row['policy']} has {clause(whole)} ({own} vs {base} under "
        f"{comparison.baseline}); over the measured ones, {clause(row)}."
    )
