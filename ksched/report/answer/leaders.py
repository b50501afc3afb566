"""Decide which policies may win, and order them on one workload and by their ranks over many."""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Iterable

from ksched.question import IDLE
from ksched.report import statistics
from ksched.report.analysis.comparison import Comparison
from ksched.report.analysis.conflicts import lacks_input, rule_conflict
from ksched.report.analysis.rules import Violation
from ksched.report.analysis.work import Gap
from ksched.report.answer.record import MetricColumn

MIN_WORKLOADS = 5
MIN_POLICIES = 3


def focused_policies(comparison: Comparison) -> list[str]:
    """List the policies under study that are compared with the baseline, with their variants."""
    names = comparison.results.plan.get("focus", ())
    matching = {policy for (policy, _), axes in comparison.cells.items() if axes.get("policy") in names}
    compared = set(comparison.frame["policy"])
    return [policy for policy in comparison.policies if policy in matching and policy in compared]


def gaps_beside(comparison: Comparison, policy: str, workload: str, column: MetricColumn) -> dict[str, Gap]:
    """Return what bars a policy from winning a metric. Idle capacity is itself work not done, so that is no bar."""
    gaps = comparison.idling(policy, workload, column.metric, column.part)
    gaps |= comparison.shortfalls(policy, workload, metric=column.metric)
    scarce = {work.resource for work in comparison.work.get((policy, workload), {}).values()}
    if column.metric == IDLE and scarce == {column.part}:
        return {other: gap for other, gap in gaps.items() if isinstance(gap, Violation)}
    return gaps


def gains(comparison: Comparison, workload: str, column: MetricColumn) -> dict[str, float]:
    """Map each policy that has a value to how much better than the baseline it is, on the pods that both have."""
    sign = -1 if comparison.metrics[column.metric].better == "lower" else 1
    rows = {policy: comparison.row(policy, workload, column.metric, column.part) for policy in comparison.policies[1:]}
    return {policy: sign * row["diff"] for policy, row in rows.items() if row is not None}


def standings(comparison: Comparison, workload: str, column: MetricColumn) -> list[str]:
    """Order the policies other than the baseline, the best first. Those that may not win come last.

    A metric without a direction ranks nothing, so its policies keep their order.
    """
    gain = gains(comparison, workload, column)
    if comparison.metrics[column.metric].better == "none":
        return list(gain)
    return sorted(gain, key=lambda policy: (bool(gaps_beside(comparison, policy, workload, column)), -gain[policy]))


def overtakers(
    comparison: Comparison, workload: str, column: MetricColumn, leader: str, rivals: Iterable[str]
) -> list[str]:
    """List the rivals that catch up with ``leader`` or pass it once the jobs that are not measured count."""
    sign = -1 if comparison.metrics[column.metric].better == "lower" else 1
    measured = {comparison.baseline: 0.0, **gains(comparison, workload, column)}
    overall = dict(measured)
    for policy in measured:
        estimate = comparison.estimate(policy, workload, column.metric, column.part)
        if estimate and estimate.whole:
            overall[policy] = sign * (estimate.whole.value - estimate.whole.baseline)
    if leader not in measured:
        return []

    def overtakes(rival: str) -> bool:
        if (measured[rival], overall[rival]) == (measured[leader], overall[leader]):
            return False
        return measured[rival] <= measured[leader] and overall[rival] >= overall[leader]

    return [rival for rival in rivals if rival in measured and overtakes(rival)]


def mostly_did_less(comparison: Comparison, policy: str) -> bool:
    """Test whether a policy did less work than some other on more workloads than the reverse."""
    behind = Counter(other for w in comparison.workloads for other in comparison.shortfalls(policy, w))
    return any(
        count > sum(policy in comparison.shortfalls(other, w) for w in comparison.workloads)
        for other, count in behind.items()
    )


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
        if any(lacks_input(comparison, policy, workload) for policy in comparison.policies):
            continue
        keys = [
            (
                len(gaps_beside(comparison, p, workload, column)),
                sign * comparison.mean(p, workload, column.metric, column.part),
            )
            for p in comparison.policies
        ]
        if not any(math.isnan(value) for _, value in keys) and not rule_conflict(comparison, [workload]):
            complete.append(list(map(sorted(keys).index, keys)))
    if better == "none" or len(complete) < MIN_WORKLOADS or len(comparison.policies) < MIN_POLICIES:
        return None
    return statistics.compare_ranks(complete, comparison.policies, better="lower")
