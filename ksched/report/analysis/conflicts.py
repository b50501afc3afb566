"""Find the inputs that policies lacked, and warn of the rules that were not the same for all."""

from __future__ import annotations

from collections.abc import Iterator

from ksched.report.analysis.comparison import Comparison
from ksched.report.analysis.judge import VOLUME_TOLERANCE
from ksched.report.analysis.rules import HANDOVER, MissingInput, lacked_inputs
from ksched.report.page.numbers import listed


def lacks_input(comparison: Comparison, policy: str, workload: str) -> bool:
    """Return whether a policy read an input that the replay did not have."""
    return bool(comparison._records.of(policy, workload).rules.lacked)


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
            lacked = comparison._records.of(policy, workload).rules.lacked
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


def rule_warnings(comparison: Comparison) -> list[str]:
    """Warn of the differences in rules that do not void a verdict."""
    warnings = (text for workload in comparison.workloads for text in _rule_warnings(comparison, workload))
    return list(dict.fromkeys(warnings))


def _rule_warnings(comparison: Comparison, workload: str) -> Iterator[str]:
    records = {policy: comparison._records.of(policy, workload) for policy in comparison.policies}
    records = {policy: record for policy, record in records.items() if record.by_seed}

    # Running without Kueue may be the question.
    exempt = [policy for policy, record in records.items() if record.rules.handover_s is None]
    longest_s = max((record.rules.handover_s or 0.0 for record in records.values()), default=0.0)
    if exempt and longest_s:
        yield (
            f"Under {listed(exempt)}, jobs also save the {longest_s:g} s that Kueue takes to pass on freed quota: "
            f"to compare without that delay, give Kueue `{HANDOVER}: 0`."
        )

    splits = {policy: record.rules.splits_gpu_shares for policy, record in records.items()}
    if {True, False} <= set(splits.values()):
        names = listed([policy for policy in splits if splits[policy]])
        yield f"Only under {names} can a pod's GPU share span several devices: enable GpuShare there too."

    served = {policy: record.work(tuple(record.by_seed)).never_ran for policy, record in records.items()}
    if behind := [policy for policy in served if served[policy] < max(served.values()) - VOLUME_TOLERANCE]:
        yield (
            f"Jobs that never ran in the trace got less capacity under {listed(behind)}, which left more for the "
            "others. They do not count as work; the table never_ran lists them."
        )
