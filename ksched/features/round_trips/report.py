"""The feature has no section of its own."""

from __future__ import annotations

from ksched.report.analysis.comparison import Comparison

METRICS = ()
GUARDRAILS = ()


def section(comparison: Comparison, workload: str) -> None:
    """Return no section."""
