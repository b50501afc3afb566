"""Decide whether two values of a metric differ by more than rounding."""

from __future__ import annotations

import math

from ksched.report.metrics.registry import Metric

_RESOLUTION = 1e-6
"""The clock counts microseconds. Rounding to them changes a sum of durations of a second or more by a smaller share."""


def is_tie(metric: Metric, value: float, other: float) -> bool:
    """Return whether two values are equal, or are times that the clock cannot tell apart."""
    if metric.unit == "s":
        return math.isclose(value, other, rel_tol=_RESOLUTION, abs_tol=_RESOLUTION)
    return math.isclose(value, other, rel_tol=1e-12)
