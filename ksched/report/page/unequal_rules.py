"""Sentences about policies that ran under different rules."""

from __future__ import annotations

from collections.abc import Sequence

from ksched.report.analysis.comparison import Comparison
from ksched.report.analysis.rules import KEY, Rules, preempt_differently
from ksched.report.analysis.work import TOLERANCE, rules_by_seed
from ksched.report.page.numbers import listed

_FATES = {("resume",): "kept their work", ("restart",): "lost work", ("restart", "resume"): "did either"}


def preemption_conflict(comparison: Comparison, workloads: Sequence[str] = ()) -> str:
    """Say which policies preempted under different rules on these workloads (default: any); empty if none did."""
    for workload in workloads or comparison.workloads:
        rules = _rules(comparison, workload)
        fates: dict[str, list[str]] = {}
        for policy, own in rules.items():
            if any(preempt_differently(own, other) for other in rules.values()):
                fates.setdefault(_FATES[tuple(sorted(own.victims))], []).append(policy)
        if fates:
            return "preempted jobs " + ", but ".join(f"{fate} under {listed(names)}" for fate, names in fates.items())
    return ""


def rule_warnings(comparison: Comparison) -> list[str]:
    """Warn of every rule that was not the same for all policies."""
    found = []
    if conflict := preemption_conflict(comparison):
        found.append(f"The rules differ: {conflict}. Set `{KEY}: resume` or `{KEY}: restart` in the experiment.")
    for workload in comparison.workloads:
        splits = {policy: rules.splits_gpu_shares for policy, rules in _rules(comparison, workload).items()}
        if {True, False} <= set(splits.values()):
            names = listed([policy for policy in splits if splits[policy]])
            found.append(f"Only under {names} can a pod's GPU share span several devices: enable GpuShare there too.")
        served = {
            policy: sum(run.never_ran for run in work.values()) / len(work)
            for policy in comparison.policies
            if (work := comparison.work.get((policy, workload)))
        }
        if behind := [policy for policy in served if served[policy] < max(served.values()) - TOLERANCE]:
            found.append(
                f"Jobs that never ran in the trace got less capacity under {listed(behind)}, which left more for the "
                "others. They do not count as work; the table never_ran lists them."
            )
    return list(dict.fromkeys(found))


def _rules(comparison: Comparison, workload: str) -> dict[str, Rules]:
    return {policy: rules_by_seed(comparison.work.get((policy, workload), {})) for policy in comparison.policies}
