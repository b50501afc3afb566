"""The figures (Vega-Lite). Each carries its data, is named, and is byte-for-byte reproducible."""

from __future__ import annotations

from collections.abc import Sequence

from ksched.common import features
from ksched.report.analysis.comparison import Comparison
from ksched.report.charts import answers, by_policy, curves, heat_maps
from ksched.report.charts.curves import published_curves
from ksched.report.charts.figure import Figure, pdf, theme
from ksched.report.charts.sweep import sweeps
from ksched.report.charts.trade_off import trade_off
from ksched.report.views import series
from ksched.report.views.sweep_points import is_grid

__all__ = ["Figure", "all_figures", "overview_figures", "pdf", "published_curves", "theme", "workload_figures"]


def all_figures(comparison: Comparison, workloads: Sequence[str] | None = None) -> dict[str, list[Figure]]:
    """Draw the figures of all workloads, or of some; the key "" holds the overview."""
    if workloads is None:
        workloads = comparison.workloads
    # The ranks take the workloads as independent, which the cells of a grid are not.
    with_ranks = len(workloads) == len(comparison.workloads) or not is_grid(comparison)
    drawn = {workload: workload_figures(comparison, workload) for workload in workloads}
    return {"": overview_figures(comparison, with_ranks=with_ranks), **drawn}


def overview_figures(comparison: Comparison, *, with_ranks: bool = True) -> list[Figure]:
    """Draw the figures over all workloads."""
    if len(comparison.policies) < 2 or len(comparison.workloads) < 2 or not len(comparison.frame):
        return sweeps(comparison)
    return [
        *sweeps(comparison),
        *heat_maps.matrix(comparison),
        *(by_policy.rank_plot(comparison) if with_ranks else ()),
        *by_policy.over_workloads(comparison),
        *curves.load(comparison),
    ]


def workload_figures(comparison: Comparison, workload: str) -> list[Figure]:
    """Draw the figures of one workload that have data, most informative first."""
    figures = by_policy.by_seed(comparison, workload)
    if len(comparison.policies) > 1:
        figures = [*by_policy.change(comparison, workload), *trade_off(comparison, workload), *figures]
        figures += by_policy.over_metrics(comparison, workload)
    lines = series.progress(comparison, workload)
    faults = curves.collect_marks(comparison, workload)
    pending = series.queue_length(comparison, workload)
    figures += curves.time_figures(comparison, workload, pending, "queue_length", "Queue length over time")
    for measure in series.MEASURES:
        if len(lines) and lines[measure].max() > 0:
            figures.append(curves.progress(comparison, workload, lines, measure, faults))
    if "nodes_in_use" in comparison.question.topic.figures:
        figures += answers.in_use(comparison, workload)
    figures += answers.node_count(comparison, workload)
    figures += answers.idle(comparison, lines)
    figures += heat_maps.nodes(comparison, workload)
    for module in features.modules("report"):
        if hasattr(module, "figures"):
            figures += module.figures(comparison, workload)
    missed = series.failures(comparison, workload)
    if len(missed) and missed["pods"].sum() > 0:
        figures.append(by_policy.failures(comparison, missed))
    return figures
