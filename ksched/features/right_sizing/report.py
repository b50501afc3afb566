"""The feature has no section: the table of plugins says what it did."""

from __future__ import annotations

from ksched.report.analysis.comparison import Comparison

METRICS = ()


def section(comparison: Comparison, workload: str) -> None:
    """Return no section."""
