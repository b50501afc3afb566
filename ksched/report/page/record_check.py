"""State in sentences how the baseline's replay compares with the schedule that the trace recorded."""

from __future__ import annotations

import math

from ksched.report.analysis.comparison import Comparison
from ksched.report.analysis.recorded import Figures
from ksched.report.page.numbers import capitalised, scale

_MAX_WORKLOADS = 2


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
    if any(not math.isnan(finding.recorded) for finding in comparison.answer.findings):
        return []  # the answer has the record in its own metric
    workloads = [workload for workload in comparison.workloads if comparison.against_record(baseline, workload)]
    differing = {mismatch.workload for mismatch in comparison.answer.assumptions.mismatches}
    workloads.sort(key=lambda workload: workload not in differing)
    sentences = []
    for workload in workloads[:_MAX_WORKLOADS]:
        match = model_match(comparison.against_record(baseline, workload), baseline)
        sentences.append(f"On {workload}, {match}." if len(comparison.workloads) > 1 else f"{capitalised(match)}.")
    return sentences
