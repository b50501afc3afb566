"""How many seeds a comparison needs: the power of the paired t test, and sequential stopping.

Under normal differences with mean ``difference`` and standard deviation ``sd`` the t statistic of n pairs has a
noncentral t distribution with n - 1 degrees of freedom and noncentrality sqrt(n) * difference / sd.

Sequential stopping runs seeds until the interval of the mean is narrow enough. It is the rule of Chow and Robbins
(Annals of Mathematical Statistics 36, 1965) with Student's quantile: stop at the first n, not below a minimum, at which
the t interval is no wider than asked. As the width goes to zero its coverage goes to the nominal one (Glynn and Whitt,
Annals of Applied Probability 2, 1992, for simulation output).

The caveat: it stops early exactly when the spread looks small by luck, so for the few seeds of practice the interval at
the stop covers less often than it says (Starr, Annals of Mathematical Statistics 37, 1966). A minimum of ten seeds, and
asking after batches rather than after every seed, keep the loss small; ``python -m ksched.report.statistics.coverage``
measures it. Stopping on p < 0.05 instead would be wrong: that rule always ends in "significant".

References: Cohen, "Statistical Power Analysis for the Behavioral Sciences" (1988), chapter 2. Browne, "On the use of a
pilot sample for sample size determination", Statistics in Medicine 14 (1995), for the cautious figure.
"""

from __future__ import annotations

import math
from dataclasses import dataclass
from functools import cache

import numpy as np
import numpy.typing as npt

from ksched.report.statistics.intervals import CONFIDENCE, t_quantile
from ksched.report.statistics.paired import NO_PAIRS, NO_REPLICATION, SINGLE
from ksched.report.statistics.samples import Floats, differences, pairs, standard_error

ALPHA = 0.05
POWER = 0.8
CAUTION = 0.8
"""Level of the upper limit of the standard deviation from which the cautious figure is computed (Browne 1995)."""
MANY = 100_000


def power(difference: float, sd: float, n: int, *, alpha: float = ALPHA) -> float:
    """Compute the power of the two-sided paired t test.

    Args:
        difference: The true mean difference.
        sd: The standard deviation of the paired differences, in the same unit.
        n: The number of pairs.
        alpha: The significance level.

    Returns:
        The probability of a significant result.

    Raises:
        ValueError: ``sd`` is not positive, or ``n`` is below 2.

    Examples:
        >>> round(stats.power(1, sd=1, n=10), 2)
        0.8
    """
    from scipy import special

    if not (sd > 0 and n >= 2):
        raise ValueError(f"power needs a spread above zero and two pairs or more, not sd={sd}, n={n}")
    df = n - 1
    critical, shift = t_quantile(df, 1 - alpha / 2), math.sqrt(n) * abs(difference) / sd
    scale = math.log(2) + df / 2 * math.log(df / 2) - math.lgamma(df / 2)

    # The probability if the sample's sd is s times the true one, over the distribution of s. scipy's noncentral t would
    # need only one call, but is NaN for some large noncentralities.
    low, high = (math.sqrt(float(special.chdtri(df, upper)) / df) for upper in (1 - 1e-12, 1e-12))
    # The integrand is steep within eight standard deviations of the shift, so that range gets its own nodes.
    edges = np.clip([low, (shift - 8) / critical, shift / critical, (shift + 8) / critical, high], low, high)
    nodes, weights = _gauss_legendre()
    half = np.diff(edges)[:, None] / 2
    s = edges[:-1, None] + half * (nodes + 1)
    density = np.exp(scale + (df - 1) * np.log(s) - df * s * s / 2)
    detected = special.ndtr(shift - critical * s) + special.ndtr(-shift - critical * s)
    return min(1.0, float((density * detected * weights * half).sum()))


@cache
def _gauss_legendre() -> tuple[Floats, Floats]:
    return np.polynomial.legendre.leggauss(48)


def pairs_needed(difference: float, sd: float, *, target: float = POWER, alpha: float = ALPHA) -> int:
    """Find the sample size at which the paired t test reaches a given power.

    Args:
        difference: The true mean difference.
        sd: The standard deviation of the paired differences.
        target: The power.
        alpha: The significance level.

    Returns:
        The fewest pairs. From 100,000 on it is the normal approximation, which is about two too low.

    Raises:
        ValueError: The difference is zero, or ``sd`` is not positive.

    Examples:
        >>> stats.pairs_needed(1, sd=1)
        10
    """
    from scipy import special

    if difference == 0.0 or not sd > 0:
        raise ValueError(f"needs a difference and a spread other than zero, not difference={difference}, sd={sd}")
    quantiles = float(special.ndtri(1 - alpha / 2) + special.ndtri(target))
    n = max(2, math.ceil((quantiles * sd / difference) ** 2))
    if n >= MANY:
        return n
    while power(difference, sd, n, alpha=alpha) < target:
        n += 1
    while n > 2 and power(difference, sd, n - 1, alpha=alpha) >= target:
        n -= 1
    return n


def detectable_difference(sd: float, n: int, *, target: float = POWER, alpha: float = ALPHA) -> float:
    """Compute the smallest difference that the paired t test detects with a given power.

    Args:
        sd: The standard deviation of the paired differences.
        n: The number of pairs.
        target: The power.
        alpha: The significance level.

    Returns:
        The difference, in the unit of ``sd``.

    Raises:
        ValueError: ``n`` is below 2.

    Examples:
        >>> round(stats.detectable_difference(sd=5, n=10), 2)
        4.98
    """
    low, high = 0.0, 1.0
    while power(high, 1.0, n, alpha=alpha) < target:
        high *= 2
    while high - low > 1e-10 * max(high, 1.0):
        middle = (low + high) / 2
        low, high = (middle, high) if power(middle, 1.0, n, alpha=alpha) < target else (low, middle)
    return sd * high


@dataclass(frozen=True)
class PowerNote:
    """A power analysis based on the observed spread.

    ``needed`` pairs detect a difference of ``percent`` % of the baseline's mean, taking the observed ``sd`` for the
    true one; ``needed_cautious`` does so for the upper limit of an 80 % one-sided interval of the sd, because a few
    pairs often understate it. ``detectable`` (in the metric's unit) and ``detectable_percent`` are what the present n
    pairs can detect. Unavailable values are None or NaN, and ``note`` says why. ``str()`` gives one sentence.
    """

    n: int
    percent: float
    target: float
    sd: float = math.nan
    needed: int | None = None
    needed_cautious: int | None = None
    detectable: float = math.nan
    detectable_percent: float = math.nan
    note: str = ""

    def __str__(self) -> str:
        if self.note:
            return f"No power statement: {self.note}."
        probability = f"{100 * self.target:.0f} %"
        now = f"{self.n} pairs show a difference of {self.detectable:.3g}"
        if self.needed is None:
            return f"{now} with a chance of {probability}."
        cautious = "" if self.needed_cautious == self.needed else f" (cautiously {self.needed_cautious:,})"
        return (
            f"{now} ({self.detectable_percent:.2g} %) with a chance of {probability}; "
            f"a difference of {self.percent:g} % needs {self.needed:,}{cautious}."
        )


def power_note(
    values: npt.ArrayLike,
    baseline: npt.ArrayLike,
    *,
    percent: float = 1.0,
    target: float = POWER,
    alpha: float = ALPHA,
) -> PowerNote:
    """Analyse the power of a paired comparison from its observed spread. Pairs with a NaN are dropped.

    Args:
        values: The policy's value in each pair.
        baseline: The baseline's values.
        percent: The difference to detect, in percent of the baseline's mean.
        target: The power.
        alpha: The significance level; ``alpha / m`` for m tests with Holm's correction.

    Returns:
        The pairs needed, and the difference that the present pairs can detect.

    Raises:
        ValueError: The lengths differ, or ``percent`` is not positive.

    Examples:
        >>> stats.power_note([9, 18, 27, 39], [10, 20, 30, 40], percent=2).needed
        31
    """
    if not percent > 0:
        raise ValueError(f"percent must be above zero, not {percent}")
    x, y = pairs(values, baseline)
    d, n = differences(x, y), len(x)
    if n < 2:
        return PowerNote(n, percent, target, note=SINGLE if n else NO_PAIRS)
    if np.ptp(d) == 0.0:
        unmoved = np.ptp(x) == 0.0 and np.ptp(y) == 0.0
        return PowerNote(n, percent, target, sd=0.0, note=NO_REPLICATION if unmoved else "no spread between pairs")
    sd, base = float(np.std(d, ddof=1)), abs(float(np.mean(y)))
    detectable = detectable_difference(sd, n, target=target, alpha=alpha)
    if base == 0.0:
        return PowerNote(n, percent, target, sd, detectable=detectable)
    wanted = base * percent / 100
    return PowerNote(
        n,
        percent,
        target,
        sd,
        needed=pairs_needed(wanted, sd, target=target, alpha=alpha),
        needed_cautious=pairs_needed(wanted, upper_sd(sd, n), target=target, alpha=alpha),
        detectable=detectable,
        detectable_percent=100 * detectable / base,
    )


def upper_sd(sd: float, n: int) -> float:
    """Compute the upper limit of the one-sided interval of a normal standard deviation, from the ``sd`` of n values."""
    from scipy import special

    return sd * math.sqrt((n - 1) / float(special.chdtri(n - 1, CAUTION)))


LEAST = 10
"""Replicates before the rule may stop."""


@dataclass(frozen=True)
class Precision:
    """The precision reached by a sequence of replicates. True in an ``if`` when it may stop.

    ``n`` counts the replicates with a value, ``width`` is that of the present interval (NaN below two), ``needed``
    estimates from the present spread how many replicates the target takes in all. ``note`` is set if more replicates
    cannot help.
    """

    enough: bool
    n: int
    width: float
    target: float
    needed: int
    note: str = ""

    def __bool__(self) -> bool:
        return self.enough


def enough(
    values: npt.ArrayLike, width: float, *, confidence: float = CONFIDENCE, least: int = LEAST, most: int | None = None
) -> Precision:
    """Test whether the confidence interval of the mean is narrow enough to stop adding replicates.

    Args:
        values: One metric's replicates, or paired differences, in the order of their seeds. NaNs are not counted.
        width: The largest acceptable distance between the bounds, in the unit of the values.
        confidence: The confidence level.
        least: The fewest replicates at which to stop.
        most: The number of replicates at which to stop with any width.

    Returns:
        The precision, which is true if sampling may stop. That includes ``least`` or more replicates that are all
        equal, since more add no information.

    Raises:
        ValueError: ``width`` is not positive, or ``least`` is below 2.

    Examples:
        >>> precision = stats.enough(range(10), width=2)
        >>> bool(precision), precision.needed
        (False, 38)
    """
    if not width > 0 or least < 2:
        raise ValueError(f"needs a width above zero and at least two replicates, not width={width}, least={least}")
    d = np.asarray(values, dtype=np.float64)
    d = d[np.isfinite(d)]
    n, error = len(d), standard_error(d)
    if n >= least and np.ptp(d) == 0.0:
        return Precision(True, n, 0.0, width, n, NO_REPLICATION)
    reached = 2 * t_quantile(n - 1, 0.5 + confidence / 2) * error if n >= 2 else math.nan
    needed = max(least, _needed(error * math.sqrt(n), width, confidence)) if n >= 2 else least
    if n >= least and reached <= width:
        return Precision(True, n, reached, width, n)
    if most is not None and len(np.atleast_1d(values)) >= most:
        return Precision(True, n, reached, width, needed, f"stopped at {most} replicates, before the width was reached")
    return Precision(False, n, reached, width, needed)


def _needed(sd: float, width: float, confidence: float) -> int:
    """Find the smallest n at which an interval of values with this ``sd`` is at most ``width`` wide."""
    from scipy import special

    probability = 0.5 + confidence / 2
    n = max(2, math.ceil((2 * float(special.ndtri(probability)) * sd / width) ** 2))
    # Student's quantile is larger than the normal one: a few more.
    while 2 * t_quantile(n - 1, probability) * sd / math.sqrt(n) > width:
        n += 1
    return n
