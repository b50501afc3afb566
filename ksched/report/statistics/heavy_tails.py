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
_UNEQUAL_WEIGHTS = 1.5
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
    # A few replicates carry most of a ratio of sums, so the bound next to zero needs a margin too.
    near = 1 + _UNEQUAL_WEIGHTS * variation / math.sqrt(n)
    low, high = _bounds(estimate, pseudo_values, variation * (_ONE_REPLAY / 2 if batches else 1), near, confidence)
    if not 0 < high - estimate < _UNBOUNDED:
        return math.nan, math.nan
    return 100 * math.expm1(low), 100 * math.expm1(high)


def _variation(x: Floats, y: Floats) -> float:
    """Return the largest coefficient of variation among the magnitudes of both samples and of their differences."""
    sizes = [np.abs(sample) for sample in (x, y, differences(x, y))]
    return max((float(size.std(ddof=1) / size.mean()) for size in sizes if size.any()), default=0.0)


def _bounds(estimate: float, sample: Floats, variation: float, near: float, confidence: float) -> tuple[float, float]:
    """Scale Student's margin: by ``near`` towards zero if the sign is established, otherwise for the unseen tail."""
    n = len(sample)
    margin = t_quantile(n - 1, 0.5 + confidence / 2) * standard_error(sample)
    far = max(near, 1 + _UNSEEN_TAIL * variation / max(n, CALIBRATED_FROM))
    return (
        estimate - margin * (near if estimate > margin else far),
        estimate + margin * (near if estimate < -margin else far),
    )
