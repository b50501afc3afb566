"""Confidence intervals of a mean: Student's t, and the studentised and the BCa bootstrap.

Their coverage by sample size is measured by ``python -m ksched.report.statistics.coverage``.
With few replicates bootstrap intervals of the percentile kind (BCa among them) are too short, so t is the default
there. The studentised bootstrap is the remedy for few and skewed values; its price are long intervals.

References: Efron, "Better bootstrap confidence intervals", JASA 82 (1987). Davison and Hinkley, "Bootstrap Methods and
their Application" (1997), chapter 5. Hesterberg, "What teachers should know about the bootstrap", The American
Statistician 69 (2015).
"""

from __future__ import annotations

import math
import warnings
from collections.abc import Iterator
from functools import cache, partial
from typing import Literal

import numpy as np
import numpy.typing as npt

from ksched.common.randomness import resampling_generator
from ksched.report.statistics.samples import Floats, sample, skewness, standard_error

CONFIDENCE = 0.95
BOOTSTRAP_FROM = 30
"""From this many values on the interval is bootstrapped; below it Student's t is the safer choice."""
RESAMPLES = 4999
"""With a number that ends in 999 the usual quantiles are order statistics: no interpolation."""

Method = Literal["auto", "t", "studentised", "BCa", "skew-adjusted"]

_BATCH = 500_000
"""Resampled numbers held at once: bounds the memory of a bootstrap to a few megabytes."""


def mean_interval(
    values: npt.ArrayLike,
    *,
    key: str = "",
    confidence: float = CONFIDENCE,
    resamples: int = RESAMPLES,
    method: Method = "auto",
) -> tuple[float, float, str]:
    """Compute a confidence interval of the mean.

    Args:
        values: At least two finite values that are not all equal.
        key: The name that seeds the resampling.
        confidence: The confidence level.
        resamples: The number of bootstrap resamples.
        method: "t", "studentised", "BCa", "skew-adjusted", or "auto" for t below 30 values and otherwise BCa.

    Returns:
        The lower bound, the upper bound and the method's name.

    Raises:
        ValueError: The sample or the method is invalid.

    Examples:
        >>> low, high, method = stats.mean_interval([1, 2, 3, 4])
        >>> round(low, 2), round(high, 2), method
        (0.45, 4.55, 't')
    """
    if method == "auto":
        method = "t" if np.size(values) < BOOTSTRAP_FROM else "BCa"
    if method == "t":
        return (*t_interval(values, confidence=confidence), "t")
    if method == "skew-adjusted":
        return (*skew_adjusted_interval(values, confidence=confidence), "skew-adjusted t")
    if method == "studentised":
        bounds = studentised_interval(values, key=key, confidence=confidence, resamples=resamples)
        return (*bounds, "studentised bootstrap")
    if method == "BCa":
        return (*bca_interval(values, key=key, confidence=confidence, resamples=resamples), "BCa bootstrap")
    raise ValueError(f"no interval {method!r}: there are auto, t, studentised, BCa, skew-adjusted")


def t_interval(values: npt.ArrayLike, *, confidence: float = CONFIDENCE) -> tuple[float, float]:
    """Compute Student's interval of the mean, which is exact for normal values and good for symmetric ones.

    Args:
        values: At least two finite values.
        confidence: The confidence level.

    Returns:
        The lower and the upper bound.

    Raises:
        ValueError: The sample is invalid.

    Examples:
        >>> np.round(stats.t_interval([1, 2, 3, 4]), 2)
        array([0.45, 4.55])
    """
    d = sample(values, least=2)
    half = t_quantile(len(d) - 1, 0.5 + confidence / 2) * standard_error(d)
    mean = float(np.mean(d))
    return mean - half, mean + half


def skew_adjusted_interval(values: npt.ArrayLike, *, confidence: float = CONFIDENCE) -> tuple[float, float]:
    """Compute Student's interval, extended on the side of the long tail by Hall's cubic transformation of t.

    A few values estimate the skewness poorly, so that side at most doubles and the other is not shortened.
    """
    d = sample(values, least=2)
    below = above = quantile = t_quantile(len(d) - 1, 0.5 + confidence / 2)
    a = skewness(d) / (6 * math.sqrt(len(d)))
    if abs(a) > 1e-9:
        upper, lower = ((math.cbrt(1 + 6 * a * (q - a)) - 1) / (2 * a) for q in (quantile, -quantile))
        below, above = (min(max(bound, quantile), 2 * quantile) for bound in (upper, -lower))
    mean, error = float(np.mean(d)), standard_error(d)
    return mean - below * error, mean + above * error


@cache
def t_quantile(df: int, probability: float) -> float:
    """Return a quantile of Student's distribution with ``df`` degrees of freedom."""
    from scipy import special

    return float(special.stdtrit(df, probability))


def studentised_interval(
    values: npt.ArrayLike, *, key: str = "", confidence: float = CONFIDENCE, resamples: int = RESAMPLES
) -> tuple[float, float]:
    """Compute the bootstrap-t interval of the mean (Davison and Hinkley 1997, section 5.2.1).

    Args:
        values: At least two finite values.
        key: The name that seeds the resampling.
        confidence: The confidence level.
        resamples: The number of resamples.

    Returns:
        The lower and the upper bound. A resample without spread has an infinite t, so a bound is infinite with fewer
        than four values or nearly all values equal.

    Raises:
        ValueError: The sample is invalid, or there are too few resamples for the level.

    Examples:
        >>> np.round(stats.studentised_interval([1, 2, 3, 4, 6, 14]), 1)
        array([ 1.9, 17.8])
    """
    d = sample(values, least=2)
    tail = math.floor((1 - confidence) / 2 * (resamples + 1) + 1e-9)
    if tail < 1:
        raise ValueError(f"{resamples} resamples have no {(1 - confidence) / 2:.3g} quantile: draw more")
    mean, error = float(np.mean(d)), standard_error(d)
    t = np.sort(
        np.concatenate([_t_statistics(drawn, mean) for drawn in _resamples(d, resampling_generator(key), resamples)])
    )
    return mean - float(t[resamples - tail]) * error, mean - float(t[tail - 1]) * error


def _resamples(d: Floats, rng: np.random.Generator, count: int) -> Iterator[Floats]:
    """Draw ``count`` resamples with replacement, some rows at a time."""
    n = len(d)
    rows = max(1, _BATCH // n)
    for start in range(0, count, rows):
        yield d[rng.integers(0, n, (min(rows, count - start), n))]


def _t_statistics(rows: Floats, mean: float) -> Floats:
    n = rows.shape[1]
    shift = rows.mean(axis=1) - mean
    spread = rows.std(axis=1, ddof=1)
    one_value = (rows == rows[:, :1]).all(axis=1)
    with np.errstate(divide="ignore", invalid="ignore"):
        t: Floats = shift / (spread / math.sqrt(n))
    # Rounding makes the spread of equal numbers a tiny one, hence by comparison and not by the division.
    t[one_value] = np.copysign(np.inf, shift[one_value])
    return t


def bca_interval(
    values: npt.ArrayLike, *, key: str = "", confidence: float = CONFIDENCE, resamples: int = RESAMPLES
) -> tuple[float, float]:
    """Compute the bias-corrected accelerated bootstrap interval of the mean (Efron 1987) with SciPy.

    Args:
        values: At least two finite values. If nearly all are equal, plain percentiles are used.
        key: The name that seeds the resampling.
        confidence: The confidence level.
        resamples: The number of resamples.

    Returns:
        The lower and the upper bound.

    Raises:
        ValueError: The sample is invalid.

    Examples:
        >>> np.round(stats.bca_interval(np.arange(30) / 3))
        array([4., 6.])
    """
    from scipy import stats

    d = sample(values, least=2)
    bootstrap = partial(
        stats.bootstrap,
        (d,),
        np.mean,
        n_resamples=resamples,
        confidence_level=confidence,
        batch=_BATCH // len(d) + 1,
    )
    with warnings.catch_warnings():
        warnings.simplefilter("ignore", stats.DegenerateDataWarning)
        found = bootstrap(method="BCa", rng=resampling_generator(key)).confidence_interval
        if not (math.isfinite(found.low) and math.isfinite(found.high)):
            found = bootstrap(method="percentile", rng=resampling_generator(key)).confidence_interval
    return float(found.low), float(found.high)
