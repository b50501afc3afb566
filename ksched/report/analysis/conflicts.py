"""Find the rules that were not the same for all policies of a comparison."""

from __future__ import annotations

from collections.abc import Sequence

from ksched.report.analysis.comparison import Comparison
from ksched.report.analysis.rules import (
    EVICTION_KEY,
    HANDOVER,
    KEY,
    MissingInput,
    Rules,
    lacked_inputs,
    move_differently,
    preempt_differently,
)
from ksched.report.analysis.work import TOLERANCE, rules_by_seed
from ksched.report.page.numbers import listed

_FATES = {("resume",): "kept their work", ("restart",): "lost work", ("restart", "resume"): "did either"}


def rule_conflict(comparison: Comparison, workloads: Sequence[str] = ()) -> str:
    """Say how the policies' rules differ on these workloads (default: any), and what to do; empty if they do not."""
    if conflict := _preemption_conflict(comparison, workloads):
        return f"{conflict}. Set {KEY}."
    return _move_conflict(comparison, workloads) or _handover_conflict(comparison, workloads)


def lacks_input(comparison: Comparison, policy: str, workload: str) -> bool:
    """Return whether a policy read an input that the replay did not have."""
    return bool(rules_by_seed(comparison.work.get((policy, workload), {})).lacked)


def has_nothing_to_judge(comparison: Comparison, workload: str) -> bool:
    """Return whether the baseline lacked an input, or every policy that the summary could be about."""
    if lacks_input(comparison, comparison.baseline, workload):
        return True
    focus = comparison.results.plan.get("focus", ())
    others = [policy for policy in comparison.policies if policy != comparison.baseline]
    studied = [policy for policy in others if comparison.cells.get((policy, workload), {}).get("policy") in focus]
    return bool(others) and all(lacks_input(comparison, policy, workload) for policy in studied or others)


def missing_inputs(comparison: Comparison) -> list[MissingInput]:
    """List the inputs that leave policies without a verdict, in the order of the policies and of their reads."""
    readers: dict[tuple[str, str], list[tuple[str, str]]] = {}
    for policy in comparison.policies:
        for workload in comparison.workloads:
            lacked = rules_by_seed(comparison.work.get((policy, workload), {})).lacked
            remedies: dict[str, str] = {}
            for run in comparison.runs[workload].get(policy, ()):
                remedies = lacked_inputs(run) | remedies
            for name, remedy in remedies.items():
                if name in lacked:
                    readers.setdefault((name, remedy), []).append((policy, workload))
    inputs = []
    for (name, remedy), cells in readers.items():
        policies = tuple(dict.fromkeys(policy for policy, _ in cells))
        workloads = tuple(dict.fromkeys(workload for _, workload in cells))
        inputs.append(MissingInput(name, remedy, policies, workloads))
    return inputs


def _move_conflict(comparison: Comparison, workloads: Sequence[str] = ()) -> str:
    for workload in workloads or comparison.workloads:
        rules = _rules(comparison, workload)
        fates: dict[str, list[str]] = {}
        for policy, own in rules.items():
            if any(move_differently(own, other) for other in rules.values()):
                fates.setdefault(_FATES[tuple(sorted(own.moves.fates))], []).append(policy)
        if fates:
            outcomes = ", but ".join(f"{fate} under {listed(names)}" for fate, names in fates.items())
            return f"moved jobs {outcomes}. Give autoscaling.{EVICTION_KEY} and {KEY} the same value."
    return ""


def _handover_conflict(comparison: Comparison, workloads: Sequence[str] = ()) -> str:
    for workload in workloads or comparison.workloads:
        policies: dict[float, list[str]] = {}
        for policy, rules in _rules(comparison, workload).items():
            if rules.handover_s is not None:
                policies.setdefault(rules.handover_s, []).append(policy)
        if len(policies) > 1:
            delays = ", but ".join(f"{delay_s:g} s under {listed(names)}" for delay_s, names in policies.items())
            return f"freed quota reaches a waiting job after {delays}. Give all policies the same {HANDOVER}."
    return ""


def _handover_exemption(comparison: Comparison, workload: str) -> str:
    """Name the policies that avoid the others' handover by running without Kueue, which may be the question."""
    delays = {policy: rules.handover_s for policy, rules in _rules(comparison, workload).items()}
    exempt = [policy for policy in delays if delays[policy] is None and comparison.work.get((policy, workload))]
    longest_s = max(delay_s or 0.0 for delay_s in delays.values())
    if not (exempt and longest_s):
        return ""
    return (
        f"Under {listed(exempt)}, jobs also save the {longest_s:g} s that Kueue takes to pass on freed quota: "
        f"to compare without that delay, give Kueue `{HANDOVER}: 0`."
    )


def _preemption_conflict(comparison: Comparison, workloads: Sequence[str] = ()) -> str:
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
    if conflict := _preemption_conflict(comparison):
        found.append(f"The rules differ: {conflict}. Set `{KEY}: resume` or `{KEY}: restart` in the experiment.")
    if conflict := _move_conflict(comparison):
        found.append(f"The rules differ: {conflict}")
    if conflict := _handover_conflict(comparison):
        found.append(f"The rules differ: {conflict}")
    for workload in comparison.workloads:
        if exemption := _handover_exemption(comparison, workload):
            found.append(exemption)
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
