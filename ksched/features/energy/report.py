"""The feature has no section; :mod:`ksched.report.metrics.energy` reads its tables."""

from __future__ import annotations

from ksched.report.analysis.comparison import Comparison

METRICS = ()
GUARDRAILS = ()


def section(comparison: Comparison, workload: str) -> None:
    """Return no section."""
