"""Intervals over draws or windows of a workload, whose means are dominated by rare congested replicates.

A few replicates usually lack those, so they understate both the effect and its spread, and their skewness does not
show it. Student's interval is therefore lengthened by a factor that grows with the coefficient of variation. The
constants are calibrated on simulated queues; ``python -m ksched.report.statistics.coverage`` measures the result.
"""

from __future__ import annotations

import math

import numpy as np
import numpy.typing as npt

from ksched.report.statistics.intervals import CONFIDENCE, t_quantile
from ksched.report.statistics.samples import Floats, differences, pairs, standard_error

WIDENED = "widened t"
"""The method's name in tables."""
CALIBRATED_FROM = 8
"""The fewest replicates for which coverage is claimed."""
_UNSEEN_TAIL = 32.0
_ONE_REPLAY = 4.0
"""Further widening for batches: the test of their independence favours calm replays. A ratio needs half of it."""
_UNEQUAL_WEIGHTS = 3.0
_UNBOUNDED = math.log(100)


def widened_interval(
    values: npt.ArrayLike, baseline: npt.ArrayLike, *, confidence: float = CONFIDENCE, batches: bool = False
) -> tuple[float, float]:
    """Compute the interval of the mean paired difference. It excludes zero exactly if Student's does.

    Args:
        values: The policy's value in each of at least two replicates.
        baseline: The baseline's values in the same replicates.
        confidence: The nominal coverage.
        batches: Whether the replicates are batches of one replay.

    Returns:
        The lower and upper bound.
    """
    x, y = pairs(values, baseline)
    d = differences(x, y)
    return _bounds(float(d.mean()), d, _variation(x, y) * (_ONE_REPLAY if batches else 1), 1.0, confidence)


def widened_relative_interval(
    values: npt.ArrayLike, baseline: npt.ArrayLike, *, confidence: float = CONFIDENCE, batches: bool = False
) -> tuple[float, float]:
    """Compute the interval of the difference in percent of the baseline's mean, by a jackknife of the log ratio.

    Args:
        values: The policy's value in each replicate.
        baseline: The baseline's values in the same replicates.
        confidence: The nominal coverage.
        batches: Whether the replicates are batches of one replay.

    Returns:
        The lower and upper bound. They are NaN unless both sides are non-negative and positive in two replicates, and
        if the upper bound is over a hundred times the estimated ratio.
    """
    x, y = pairs(values, baseline)
    if any((side < 0).any() or (side.sum() - side <= 0).any() or len(side) < 2 for side in (x, y)):
        return math.nan, math.nan
    n, estimate, variation = len(x), math.log(x.sum() / y.sum()), _variation(x, y)
    pseudo_values = (n - 1) * (estimate - np.log((x.sum() - x) / (y.sum() - y)))
    d = differences(x, y)
    is_established = abs(d.mean()) > _margin(d, confidence)
    # A few replicates carry most of a ratio of sums, so the bound next to zero needs a margin too.
    near = 1 + _UNEQUAL_WEIGHTS * variation / math.sqrt(n) if is_established else None
    low, high = _bounds(estimate, pseudo_values, variation * (_ONE_REPLAY / 2 if batches else 1), near, confidence)
    if not 0 < high - estimate < _UNBOUNDED:
        return math.nan, math.nan
    return 100 * math.expm1(low), 100 * math.expm1(high)


def _variation(x: Floats, y: Floats) -> float:
    """Return the largest coefficient of variation among the magnitudes of both samples and of their differences."""
    sizes = [np.abs(sample) for sample in (x, y, differences(x, y))]
    return max((float(size.std(ddof=1) / size.mean()) for size in sizes if size.any()), default=0.0)


def _margin(sample: Floats, confidence: float) -> float:
    return t_quantile(len(sample) - 1, 0.5 + confidence / 2) * standard_error(sample)


def _bounds(
    estimate: float, sample: Floats, variation: float, near: float | None, confidence: float
) -> tuple[float, float]:
    """Scale Student's margin: by ``near`` towards zero if the sign is established, otherwise for the unseen tail."""
    margin = _margin(sample, confidence)
    far = margin * max(near or 1, 1 + _UNSEEN_TAIL * variation / max(len(sample), CALIBRATED_FROM))
    size = abs(estimate)
    if near is None or size <= margin:
        return estimate - far, estimate + far
    nearest = max(size - margin * near, (size - margin) / near)  # never across zero
    return (nearest, estimate + far) if estimate > 0 else (estimate - far, -nearest)
