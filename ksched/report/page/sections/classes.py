"""Results by class of job: GPU and CPU jobs, small and large ones, short and long ones."""

from __future__ import annotations

from ksched.report.analysis.comparison import Comparison
from ksched.report.data.job_classes import CLASSES
from ksched.report.page.numbers import listed
from ksched.report.page.tables import Section, part_table
from ksched.report.page.terms import Significance, significance

WAITING, SLOWDOWN = "waiting_by_class_mean", "slowdown_by_class_mean"


def section(comparison: Comparison, workload: str) -> Section:
    """Compare waiting times by job class."""
    heads = {name: f"{name} jobs" for name in CLASSES}
    limits = f"Small: {CLASSES['small'].removesuffix(', over all pods of the job')}. Short: {CLASSES['short']}."
    return Section(
        "Results by job class",
        sentences=losers(comparison, workload),
        tables=[
            *part_table(comparison, workload, WAITING, "Mean wait", heads),
            *part_table(
                comparison,
                workload,
                SLOWDOWN,
                "Mean slowdown (JCT over nominal run time)",
                heads,
                limits,
            ),
        ],
    )


def losers(comparison: Comparison, workload: str) -> list[str]:
    """Describe, per policy, the classes that wait longer while others wait less."""
    texts = []
    for policy in comparison.policies[1:]:
        rows = {name: comparison.row(policy, workload, WAITING, name) for name in CLASSES}
        seen = {
            n: row["diff"]
            for n, row in rows.items()
            if row and significance(row) in (Significance.SHOWN, Significance.LIKELY)
        }
        longer, shorter = [n for n, diff in seen.items() if diff > 0], [n for n, diff in seen.items() if diff < 0]
        if longer and shorter:
            texts.append(f"Under {policy} {listed(shorter)} jobs wait less, {listed(longer)} jobs longer.")
    return texts
