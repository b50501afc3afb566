"""The section on the distributions of waiting and completion times."""

from __future__ import annotations

from ksched.report.analysis.comparison import Comparison
from ksched.report.charts import distributions as charts
from ksched.report.charts.figure import Figure
from ksched.report.page.section import Section
from ksched.report.views import distributions


def section(comparison: Comparison, workload: str) -> Section:
    """Compare the distributions of waiting and completion times in timed replays."""
    return Section("Distributions of wait and JCT", figures=figures(comparison, workload))


def figures(comparison: Comparison, workload: str) -> list[Figure]:
    """Draw the cumulative curves that have data."""
    drawn = []
    done, waits = distributions.completion(comparison, workload), distributions.waiting(comparison, workload)
    if len(waits):
        drawn.append(charts.waiting(comparison, waits))
    if len(done):
        drawn.append(charts.completion(comparison, done))
    return drawn
