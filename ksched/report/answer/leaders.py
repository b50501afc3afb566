"""Decide which policies may win, and order them on one workload and by their ranks over many."""

from __future__ import annotations

import math
from collections.abc import Iterable, Sequence

from ksched.report import statistics
from ksched.report.analysis.comparison import Comparison, gap_between
from ksched.report.analysis.judge import Gap, Shortfall
from ksched.report.analysis.limits import Limits
from ksched.report.analysis.rules import Conflict
from ksched.report.answer.record import MetricColumn

MIN_WORKLOADS = 5
MIN_POLICIES = 3


def focused_policies(comparison: Comparison) -> list[str]:
    """List the policies under study that are compared with the baseline, with their variants."""
    names = comparison.results.plan.get("focus", ())
    matching = {policy for (policy, _), axes in comparison.cells.items() if axes.get("policy") in names}
    compared = set(comparison.frame["policy"])
    return [policy for policy in comparison.policies if policy in matching and policy in compared]


def bar_of(comparison: Comparison, policy: str, workload: str, column: MetricColumn) -> Gap | None:
    """Return what would keep a policy's gain on the baseline in a metric from being a win."""
    return gap_between(comparison, policy, comparison.baseline, workload, comparison.metrics[column.metric])


def is_unfit(comparison: Comparison, policy: str, workload: str, column: MetricColumn) -> bool:
    """Return whether a policy's value cannot be compared with the baseline's, whatever the limits are."""
    metric = comparison.metrics[column.metric]
    limits = Limits(work=comparison._limits.work)
    return gap_between(comparison, policy, comparison.baseline, workload, metric, limits) is not None


def gains(comparison: Comparison, workload: str, column: MetricColumn) -> dict[str, float]:
    """Map each policy that has a value to how much better than the baseline it is, on the pods that both have."""
    sign = -1 if comparison.metrics[column.metric].better == "lower" else 1
    rows = {policy: comparison.row(policy, workload, column.metric, column.part) for policy in comparison.policies[1:]}
    return {policy: sign * row["diff"] for policy, row in rows.items() if row is not None}


def standings(comparison: Comparison, workload: str, column: MetricColumn) -> list[str]:
    """Order the policies other than the baseline, the best first. Those that are unfit come last.

    A metric without a direction ranks nothing, so its policies keep their order.
    """
    gain = gains(comparison, workload, column)
    if comparison.metrics[column.metric].better == "none":
        return list(gain)
    return sorted(gain, key=lambda policy: (is_unfit(comparison, policy, workload, column), -gain[policy]))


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


def mostly_did_less(comparison: Comparison, policy: str, others: Sequence[str]) -> bool:
    """Test whether a policy did less work than one of some others on more workloads than the reverse."""
    limits = Limits(work=comparison._limits.work)

    def count_behind(one: str, other: str) -> int:
        gaps = (gap_between(comparison, one, other, workload, None, limits) for workload in comparison.workloads)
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
        if any(isinstance(bar_of(comparison, policy, workload, column), Conflict) for policy in comparison.policies):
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
