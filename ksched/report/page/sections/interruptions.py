"""The section on interrupted pods and the work they lost."""

from __future__ import annotations

from ksched.report.analysis.comparison import Comparison
from ksched.report.metrics.registry import RESOURCE_NAMES
from ksched.report.page.numbers import listed, scale
from ksched.report.page.tables import Section, metric_table


def section(comparison: Comparison, workload: str) -> Section:
    """Compare interruptions, whatever their cause."""
    tables = metric_table(comparison, workload, ("lost_pods", "wasted_work"))
    return Section("Interruptions", _sentences(comparison, workload), tables)


def _sentences(comparison: Comparison, workload: str) -> list[str]:
    texts = []
    for policy in comparison.policies:
        pods = comparison.mean(policy, workload, "lost_pods")
        hours = {part: comparison.mean(policy, workload, "wasted_work", part) for part in ("cpu", "gpu")}
        if pods > 0:
            work = [f"{value:,.1f} {RESOURCE_NAMES[part]}-hours" for part, value in hours.items() if value > 0]
            wasted = f" ({listed(work)} wasted)" if work else ""
            texts.append(f"{scale('pods', pods).plain(pods)} under {policy}{wasted}")
    return [f"Interrupted pods per run: {listed(texts)}."] if texts else []
