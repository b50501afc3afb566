"""What nodes do to pods: slowdown by neighbours and slower machines, and what pods use beside what they request."""

from __future__ import annotations

import math

from ksched.report.analysis.comparison import Comparison
from ksched.report.charts import control_plane
from ksched.report.page.numbers import listed
from ksched.report.page.section import Section
from ksched.report.page.tables import metric_table
from ksched.report.views import control_plane_series as series

METRICS = (
    "interference_mean", "interference_p99", "run_time_factor",
    "used", "allocation_mean.cpu", "allocation_mean.memory", "overloaded_time",
)  # fmt: skip


def section(comparison: Comparison, workload: str) -> Section | None:
    """None for runs without the keys ``run_time`` and ``usage``."""
    said = sentences(comparison, workload)
    if not said:
        return None
    used = series.usage(comparison, workload)
    faults = series.faults(comparison, workload)
    return Section(
        "How fast pods run, and what they use",
        sentences=said,
        tables=metric_table(comparison, workload, METRICS),
        figures=[control_plane.usage(comparison, used, faults)] if len(used) else [],
    )


def sentences(comparison: Comparison, workload: str) -> list[str]:
    """How much longer pods run than alone, and how much of the cpu that they request they use."""
    slower, used = [], []
    for policy in comparison.policies:
        times = comparison.mean(policy, workload, "interference_mean")
        cpu = comparison.mean(policy, workload, "used", "cpu")
        requested = comparison.mean(policy, workload, "allocation_mean", "cpu")
        if not math.isnan(times):
            slower.append(f"{times:.2f} times as long under {policy}")
        if not math.isnan(cpu):
            used.append(f"{requested:.0f} % and {cpu:.0f} % under {policy}")
    return [
        *([f"Neighbours make pods take {listed(slower)}."] if slower else []),
        *([f"Of the cluster's CPU pods request and use {listed(used)}."] if used else []),
    ]
