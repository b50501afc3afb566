"""Decide which policies may win, and order them on one workload and by their ranks over many."""

from __future__ import annotations

import math
from collections.abc import Callable, Iterable, Sequence
from statistics import fmean

from ksched.report import statistics
from ksched.report.analysis.comparison import Comparison, gap_between
from ksched.report.analysis.difference import MetricColumn
from ksched.report.analysis.judge import Shortfall
from ksched.report.analysis.reasons import OBJECTIONS
from ksched.report.answer.differences import bar_of, between

MIN_WORKLOADS = 5
MIN_POLICIES = 3
Check = Callable[[Comparison, str, str, MetricColumn], object]
"""Returns a true value if a policy is disqualified on a workload."""


def focused_policies(comparison: Comparison) -> list[str]:
    """List the policies under study that are compared with the baseline, with their variants."""
    names = comparison.results.plan.get("focus", ())
    matching = {policy for (policy, _), axes in comparison.cells.items() if axes.get("policy") in names}
    compared = set(comparison.frame["policy"])
    return [policy for policy in comparison.policies if policy in matching and policy in compared]


def is_unfit(comparison: Comparison, policy: str, workload: str, column: MetricColumn) -> bool:
    """Return whether a policy's value cannot be compared with the baseline's, whatever the limits are."""
    metric = comparison.metrics[column.metric]
    return gap_between(comparison, policy, comparison.baseline, workload, metric, with_limits=False) is not None


def gains(comparison: Comparison, workload: str, column: MetricColumn) -> dict[str, float]:
    """Map each policy that has a value to how much better than the baseline it is, on the pods that both have."""
    sign = -1 if comparison.metrics[column.metric].better == "lower" else 1
    rows = {policy: comparison.row(policy, workload, column.metric, column.part) for policy in comparison.policies[1:]}
    return {policy: sign * row["diff"] for policy, row in rows.items() if row is not None}


def best_first(
    comparison: Comparison,
    policies: Iterable[str],
    column: MetricColumn,
    workloads: Sequence[str],
    check: Check = is_unfit,
) -> list[str]:
    """Order some policies by their mean gain on the baseline. Those that fail a check on most workloads come last.

    Means over different workloads rank nothing, so a policy that lacks a value follows those that have all.
    A metric without a direction leaves the order as it is.
    """
    if comparison.metrics[column.metric].better == "none":
        return list(policies)
    by_workload = [{comparison.baseline: 0.0, **gains(comparison, workload, column)} for workload in workloads]

    def rank(policy: str) -> tuple[bool, int, float]:
        own = [gain[policy] for gain in by_workload if policy in gain]
        return mostly_fails(comparison, policy, column, workloads, check), -len(own), -fmean(own or [0.0])

    return sorted(policies, key=rank)


def mostly_fails(
    comparison: Comparison, policy: str, column: MetricColumn, workloads: Sequence[str], check: Check
) -> bool:
    """Return whether a policy fails a check on most of some workloads."""
    failed = [workload for workload in workloads if check(comparison, policy, workload, column)]
    return 2 * len(failed) > len(workloads)


def standings(comparison: Comparison, workload: str, column: MetricColumn) -> list[str]:
    """Order the policies that have a value on a workload, without the baseline."""
    return best_first(comparison, gains(comparison, workload, column), column, [workload])


def overtakers(
    comparison: Comparison, workload: str, column: MetricColumn, leader: str, rivals: Iterable[str]
) -> list[str]:
    """List the rivals on which the jobs that are not measured undo the lead of a policy."""
    differences = (between(comparison, leader, rival, workload, column) for rival in rivals)
    return [one.other for one in differences if one is not None and one.overall and not one.is_worse]


def leading(comparison: Comparison, column: MetricColumn) -> tuple[str, ...]:
    """List the best policy over all workloads, and those that are not significantly behind it; none if that is all."""
    workloads = comparison.workloads
    if len(comparison.policies) < MIN_POLICIES or comparison.metrics[column.metric].better == "none":
        return ()
    leader, *others = best_first(comparison, comparison.policies, column, workloads, bar_of)
    if mostly_fails(comparison, leader, column, workloads, bar_of) or mostly_did_less(comparison, leader, others):
        return ()
    pairs = [(leader, other) for other in others]
    results = list(filter(None, (between(comparison, *pair, "", column, pairs) for pair in pairs)))
    # A lead with an objection is no tie.
    if all(one.verdict != "better" for one in results) or any(one.decision.reason in OBJECTIONS for one in results):
        return ()
    level = [one.other for one in results if one.verdict != "better"]
    level = [other for other in level if not mostly_fails(comparison, other, column, workloads, bar_of)]
    return (leader, *(other for other in level if not mostly_did_less(comparison, other, comparison.policies)))


def mostly_did_less(comparison: Comparison, policy: str, others: Sequence[str]) -> bool:
    """Test whether a policy did less work than one of some others on more workloads than the reverse."""

    def count_behind(one: str, other: str) -> int:
        gaps = (gap_between(comparison, one, other, name, None, with_limits=False) for name in comparison.workloads)
        return sum(isinstance(gap, Shortfall) for gap in gaps)

    return any(count_behind(policy, other) > count_behind(other, policy) for other in others)


def ranks(comparison: Comparison, column: MetricColumn) -> statistics.RankComparison | None:
    """Rank policies over the workloads where all have a value; None below MIN_WORKLOADS or MIN_POLICIES. Policies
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
        bars = (bar_of(comparison, policy, workload, column) for policy in comparison.policies)
        if any(bar is not None and bar.is_mutual for bar in bars):
            continue
        keys = [
            (
                len(comparison.shortfalls(p, workload, metric=column.metric)),
                sign * comparison.mean(p, workload, column.metric, column.part),
            )
            for p in comparison.policies
        ]
        if not any(math.isnan(value) for _, value in keys):
            complete.append(list(map(sorted(keys).index, keys)))
    if better == "none" or len(complete) < MIN_WORKLOADS or len(comparison.policies) < MIN_POLICIES:
        return None
    return statistics.compare_ranks(complete, comparison.policies, better="lower")
