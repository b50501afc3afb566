"""Report the final states of jobs and the policies that did less work."""

from __future__ import annotations

import math

from ksched.report.analysis.comparison import Comparison
from ksched.report.page.numbers import Scale, listed
from ksched.report.page.tables import Cell, Matrix

_ALWAYS = ("submitted", "completed", "lost", "never_started")
_UNLESS_ZERO = ("still_running", "deleted")
_MOST_EXPLAINED = 3
_MOST_LISTED = 6


def job_counts(comparison: Comparison) -> Matrix:
    """Tabulate each policy's jobs by final state: the mean over seeds, summed over workloads."""
    counts = {
        state: [_total(comparison, policy, f"{state}_jobs") for policy in comparison.policies]
        for state in (*_ALWAYS, *_UNLESS_ZERO)
    }
    counts = {state: values for state, values in counts.items() if state in _ALWAYS or any(values)}
    is_whole = all(math.isclose(value, round(value)) for values in counts.values() for value in values)
    # Enough decimals that one job in one seed does not round to zero.
    shown = Scale(1.0, 0 if is_whole else len(str(len(comparison.seeds) - 1)), "")
    heads = [
        "placed" if state == "still_running" and not comparison.timed else state.replace("_", " ") for state in counts
    ]
    rows = [
        (policy, [Cell(shown.plain(values[i])) for values in counts.values()])
        for i, policy in enumerate(comparison.policies)
    ]
    workloads = len(comparison.workloads)
    corner = "jobs" if workloads == 1 else f"jobs of {workloads} workloads"
    is_mean = len(comparison.seeds) > 1 and len(comparison.continuous) < workloads
    return Matrix("", heads, rows, corner=f"{corner} per {comparison.replicate_name}" if is_mean else corner)


def _total(comparison: Comparison, policy: str, metric: str) -> float:
    means = (comparison.mean(policy, workload, metric) for workload in comparison.workloads)
    return sum(mean for mean in means if not math.isnan(mean))


def less_work_sentences(comparison: Comparison) -> list[str]:
    """Report which policies did less work than another, and by how much."""
    sentences = {}
    for policy in comparison.policies:
        # A policy that placed no pod has a sentence of its own.
        workloads = [
            w
            for w in comparison.workloads
            if comparison.shortfalls(policy, w) and (policy, w) not in comparison.refusals
        ]
        if not workloads:
            continue
        other, gap = next(iter(comparison.shortfalls(policy, workloads[0]).items()))
        scope = f" on {workloads[0]}" if len(comparison.workloads) > 1 else ""
        more = f", and less than another policy on {len(workloads) - 1} more" if len(workloads) > 1 else ""
        sentences[policy] = f"{policy} did less work than {other}{scope} ({gap}){more}."
    if len(sentences) <= _MOST_EXPLAINED:
        return list(sentences.values())
    first, *rest = sentences
    names = listed(rest) if len(rest) <= _MOST_LISTED else f"{len(rest)} more policies"
    return [sentences[first], f"{names} also did less work than another policy."]
