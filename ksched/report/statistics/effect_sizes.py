"""Effect sizes: the magnitude of a difference.

References: Hedges, "Distribution theory for Glass's estimator of effect size", J. Educ. Stat. 6 (1981). Cohen,
"Statistical Power Analysis for the Behavioral Sciences" (1988). Kerby, "The simple difference formula", Comprehensive
Psychology 3 (2014). Cliff, "Dominance statistics", Psychological Bulletin 114 (1993). Fieller, "Some problems in
interval estimation", J. R. Stat. Soc. B 16 (1954).
"""

from __future__ import annotations

import math

import numpy as np
import numpy.typing as npt

from ksched.report.statistics.intervals import CONFIDENCE, t_quantile
from ksched.report.statistics.samples import differences as paired_differences
from ksched.report.statistics.samples import midranks, pairs, sample


def hedges_g(differences: npt.ArrayLike) -> float:
    """Compute Cohen's d_z with Hedges' exact correction, which makes it unbiased for normal differences.

    Args:
        differences: One difference per pair.

    Returns:
        The corrected ratio of mean to standard deviation; NaN below three pairs or without spread.

    Raises:
        ValueError: The sample is not finite.

    Examples:
        >>> round(stats.hedges_g([1, 2, 3, 4]), 2)
        1.4
    """
    from scipy.special import gammaln

    d = sample(differences, least=0)
    spread = float(np.std(d, ddof=1)) if len(d) > 1 else 0.0
    if len(d) < 3 or spread == 0.0:
        return math.nan
    df = len(d) - 1
    correction = math.exp(gammaln(df / 2) - gammaln((df - 1) / 2)) / math.sqrt(df / 2)
    return correction * float(np.mean(d)) / spread


def rank_biserial(differences: npt.ArrayLike) -> float:
    """Compute the matched-pairs rank-biserial correlation (Kerby 2014), the effect size of Wilcoxon's test.

    Args:
        differences: One difference per pair. Zeros are dropped.

    Returns:
        (ranks of the increases - ranks of the decreases) / all ranks; 0 if nothing changed.

    Raises:
        ValueError: The sample is not finite.

    Examples:
        >>> stats.rank_biserial([-1, 2, 3, 4])
        0.8
    """
    d = sample(differences, least=0)
    d = d[d != 0.0]
    if len(d) == 0:
        return 0.0
    ranks = midranks(np.abs(d))
    return float(np.sum(np.sign(d) * ranks) / np.sum(ranks))


def cliffs_delta(values: npt.ArrayLike, baseline: npt.ArrayLike) -> float:
    """Compute Cliff's delta of two unpaired samples, such as the waits of all pods under two policies.

    Args:
        values: The first sample.
        baseline: The second, of any length.

    Returns:
        P(value > baseline) - P(value < baseline), between -1 and 1.

    Raises:
        ValueError: A sample is empty or not finite.

    Examples:
        >>> stats.cliffs_delta([2, 4], [1, 3])
        0.5
    """
    x, y = sample(values), np.sort(sample(baseline))
    below = int(np.searchsorted(y, x, side="left").sum())
    above = int((len(y) - np.searchsorted(y, x, side="right")).sum())
    return (below - above) / (len(x) * len(y))


def relative_difference(
    values: npt.ArrayLike, baseline: npt.ArrayLike, *, confidence: float = CONFIDENCE
) -> tuple[float, float, float]:
    """Compute the difference of paired means in percent of the baseline's mean.

    The interval is Fieller's, because the baseline's mean is an estimate too. Pairs with a NaN are dropped.

    Args:
        values: The policy's value in each pair.
        baseline: The baseline's values.
        confidence: The confidence level.

    Returns:
        The difference and its bounds. Positive means higher, also for a negative baseline. Bounds are NaN below two
        pairs, without spread, or if the interval of the baseline's mean includes zero; all are NaN if that mean is 0.

    Raises:
        ValueError: The lengths differ.

    Examples:
        >>> np.round(stats.relative_difference([90, 95, 85, 92], [100, 104, 98, 98]), 1)
        array([ -9.5, -14.2,  -4.9])
    """
    x, y = pairs(values, baseline)
    base = float(np.mean(y)) if len(y) else 0.0
    if base == 0.0:
        return math.nan, math.nan, math.nan
    d = paired_differences(x, y)
    mean = float(np.mean(d))
    percent = 100 / abs(base)
    if len(d) < 2 or (np.ptp(d) == 0.0 and np.ptp(y) == 0.0):
        return mean * percent, math.nan, math.nan
    # The ratios r for which the mean of d - r * y is not significantly different from zero: a r**2 - 2 b r + c <= 0.
    margin = t_quantile(len(d) - 1, 0.5 + confidence / 2) ** 2 * np.cov(d, y) / len(d)
    a, b, c = base**2 - margin[1, 1], mean * base - margin[0, 1], mean**2 - margin[0, 0]
    if a <= 0:
        return mean * percent, math.nan, math.nan
    root = math.sqrt(max(0.0, b * b - a * c))
    bounds = sorted(math.copysign(100.0, base) * (b + sign * root) / a for sign in (-1, 1))
    return mean * percent, float(bounds[0]), float(bounds[1])
