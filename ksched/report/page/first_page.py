"""Choose the figures that a report of one workload shows without a click."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from fnmatch import fnmatchcase

from ksched.report.analysis.comparison import Comparison
from ksched.report.analysis.difference import MetricColumn
from ksched.report.answer.columns import differs
from ksched.report.charts.figure import Figure

_PICTURES = {
    "usage_imbalance": ("{part}_by_node",),
    "imbalance_*": ("nodes",),
    "*_latency*": ("latency_cdf",),
    "pending_mean": ("wait_cdf",),
    "pending_p*": ("wait_cdf",),
    "job_wait_*": ("wait_tail",),
    "waiting_by_*": ("wait_tail",),
    "*completion_p9*": ("completion_tail",),
    "*completion_max": ("completion_tail",),
    "makespan": ("schedule", "jct_cdf"),
    "workflow_completion_*": ("schedule", "jct_cdf"),
    "*completion_*": ("jct_cdf",),
    "slowdown_*": ("jct_cdf",),
    "startup_*": ("startup",),
    "group_wait_*": ("groups",),
    "*energy*": ("intensity", "power"),
    "*carbon": ("intensity", "power"),
    "allocation_*": ("utilisation",),
    "stranded_*": ("fragmentation",),
}
"""The figures that show what a metric is made of. The first pattern counts, and the first figure that exists.

Any other metric has those of its topic.
"""


def first_figures(comparison: Comparison, figures: Sequence[Figure], *, has_sweep: bool) -> list[Figure]:
    """Select the change, the picture of the primary metric, what the change costs, and what else explains it."""
    answer = comparison.answer
    by_name = {figure.name: figure for figure in figures}
    pictures = []
    is_alone = len(comparison.policies) == 1
    # A sweep says more than the runs at one of its points.
    if not has_sweep and (is_alone or differs(comparison, answer.column)):
        pictures = [*_own_picture(answer.column, by_name), *comparison.question.topic.figures]
        pictures = [name for name in pictures if name in by_name]

    names = ["change", *pictures[:1]]
    has_regression = any(matchup.regressions for matchup in answer.matchups)
    if has_regression or any(finding.chosen_from > 1 for finding in answer.findings):
        names.append("trade_off")
    return [by_name[name] for name in dict.fromkeys([*names, *pictures]) if name in by_name]


def _own_picture(column: MetricColumn, drawn: Collection[str]) -> list[str]:
    for pattern, templates in _PICTURES.items():
        if fnmatchcase(column.metric, pattern):
            names = [template.format(part=column.part) for template in templates]
            return [name for name in names if name in drawn][:1]
    return []
