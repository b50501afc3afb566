"""Choose the best of several policies or variants: by the primary metric, and among those that tie by costs."""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from ksched.report.analysis.comparison import Comparison
from ksched.report.analysis.difference import Difference, MetricColumn
from ksched.report.answer.differences import bar_of, between
from ksched.report.answer.guardrails import regressions, trade_off_metrics
from ksched.report.answer.leaders import best_first, gains, mostly_did_less
from ksched.report.data.results import POLICY_AXIS


def by_swept_policy(comparison: Comparison, policies: Iterable[str]) -> dict[str, list[str]]:
    """Group variants by the policy that they are made from. A policy without variants is a group of its own."""
    axes_of = {policy: axes for (policy, _), axes in comparison.cells.items()}
    groups: dict[str, list[str]] = {}
    for policy in policies:
        groups.setdefault(axes_of.get(policy, {}).get(POLICY_AXIS, policy), []).append(policy)
    return groups


def swept_values(comparison: Comparison, policy: str, workload: str) -> dict[str, str]:
    """Return the value of each axis that sets a variant apart from the others of its policy."""
    axes = comparison.cells.get((policy, workload), {})
    swept = (*comparison.compared, *comparison.variants)
    return {name: axes[name] for name in swept if name in axes and name != POLICY_AXIS}


def best_of(comparison: Comparison, policies: Sequence[str], column: MetricColumn, workloads: Sequence[str]) -> str:
    """Choose the best policy, or a cheaper one that ties with it.

    On one workload, a significant win comes before a better value. On several, the overall estimate decides.
    """
    if len(policies) == 1:
        return policies[0]
    barred = dict.fromkeys(policies, 0)
    for workload in workloads:
        gain = {comparison.baseline: 0.0, **gains(comparison, workload, column)}
        for policy in policies:
            barred[policy] += policy not in gain or bar_of(comparison, policy, workload, column) is not None

    order = best_first(comparison, policies, column, workloads, bar_of)
    results = (between(comparison, policy, comparison.baseline, "", column) for policy in policies)
    winners = {one.policy for one in results if one and one.verdict == "better" and len(workloads) == 1}

    standing = {policy: (mostly_did_less(comparison, policy, policies), policy not in winners) for policy in policies}
    leader, *others = sorted(order, key=standing.__getitem__)
    best = leader
    for policy in others:
        if standing[policy] != standing[leader] or barred[policy] > barred[leader]:
            continue
        differences = (between(comparison, policy, leader, workload, column) for workload in workloads)
        if not all(difference and difference.is_noise for difference in differences):
            continue
        if _is_cheaper(comparison, policy, best, column, workloads):
            best = policy
    return best


def _is_cheaper(
    comparison: Comparison, policy: str, other: str, column: MetricColumn, workloads: Sequence[str]
) -> bool:
    """Return whether a policy is better than another in some cost, and worse in none."""
    if not any(costs_against(comparison, other, policy, workload, column) for workload in workloads):
        return False
    return not any(costs_against(comparison, policy, other, workload, column) for workload in workloads)


def costs_against(
    comparison: Comparison, policy: str, other: str, workload: str, answer: MetricColumn
) -> list[Difference]:
    """List the notable regressions of a policy against another, the largest first."""
    return regressions(comparison, policy, other, workload, trade_off_metrics(comparison, answer))
