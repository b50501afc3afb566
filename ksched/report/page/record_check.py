"""State in sentences how the baseline's replay compares with the schedule that the trace recorded."""

from __future__ import annotations

import math

from ksched.report.analysis.comparison import Comparison
from ksched.report.analysis.recorded import Figures, mismatches
from ksched.report.page.focus import focused_policies
from ksched.report.page.headlines import answer_column
from ksched.report.page.numbers import capitalised, listed, scale

MISMATCH = "The replay differs from the record"
_MOST_WORKLOADS = 2


def model_match(figures: Figures, policy: str) -> str:
    """State a policy's mean wait, restarts and completed jobs beside the recorded ones; "" without a record."""
    if not figures:
        return ""
    if figures["jobs"]:
        simulated = _formatted("s", figures["wait_mean_s"])
        recorded = _formatted("s", figures["recorded_wait_mean_s"])
        parts = [f"the mean wait is {simulated} simulated under {policy}, and {recorded} recorded"]
    else:
        parts = [f"no job started both under {policy} and in the record"]
    for key, name in (("restarts", "restarts"), ("completed_jobs", "completed jobs")):
        if not math.isnan(figures[f"recorded_{key}"]):
            simulated = _formatted("jobs", figures[key])
            recorded = _formatted("jobs", figures[f"recorded_{key}"])
            parts.append(f"{name} {simulated} vs {recorded}")
    for side in ("replay", "record"):
        if jobs := figures[f"started_only_in_{side}"]:
            parts.append(f"{_formatted('jobs', jobs)} started only in the {side}")
    return "; ".join(parts)


def _formatted(unit: str, value: float) -> str:
    return scale(unit, value).value(value)


def record_sentences(comparison: Comparison) -> list[str]:
    """Set the baseline against the record on the first workloads, beginning with those on which they differ."""
    baseline = comparison.baseline
    workloads = [workload for workload in comparison.workloads if comparison.against_record(baseline, workload)]
    workloads.sort(key=lambda workload: not _mismatches(comparison, workload))
    sentences = []
    for workload in workloads[:_MOST_WORKLOADS]:
        match = model_match(comparison.against_record(baseline, workload), baseline)
        sentences.append(f"On {workload}, {match}." if len(comparison.workloads) > 1 else f"{capitalised(match)}.")
    return sentences


def mismatch_sentence(comparison: Comparison) -> str:
    """Return the headline's warning that the baseline is further from the record than from its rival, or ""."""
    workloads = [workload for workload in comparison.workloads if _mismatches(comparison, workload)]
    if not workloads:
        return ""
    first = workloads[0]
    text = f"{MISMATCH} in {listed(_mismatches(comparison, first))}"
    if len(comparison.workloads) > 1:
        text += f" on {first}"
    if rival := _rival(comparison, first):
        text += f", by more than {rival} differs from {comparison.baseline}"
    if len(workloads) > 1:
        text += f"; it also differs on {len(workloads) - 1} more"
    return f"{text}."


def _mismatches(comparison: Comparison, workload: str) -> list[str]:
    baseline = comparison.against_record(comparison.baseline, workload)
    if baseline and (rival := _rival(comparison, workload)):
        return mismatches(baseline, comparison.against_record(rival, workload))
    return mismatches(baseline)


def _rival(comparison: Comparison, workload: str) -> str | None:
    """Choose the policy under study, or else the best other one. The largest difference would hide a poor replay."""
    others = [policy for policy in comparison.runs[workload] if policy != comparison.baseline]
    if not others or not len(comparison.frame):
        return None
    focused = focused_policies(comparison)
    column = answer_column(comparison)
    sign = -1 if comparison.metrics[column.metric].better == "higher" else 1

    def rank(policy: str) -> tuple[bool, bool, bool, float]:
        mean = comparison.mean(policy, workload, column.metric, column.part)
        return policy not in focused, math.isnan(mean), bool(comparison.shortfalls(policy, workload)), sign * mean

    return min(others, key=rank)
