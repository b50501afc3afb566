"""Power of the paired t test: required numbers of seeds and detectable differences.

Under normal differences with mean ``difference`` and standard deviation ``sd`` the t statistic of n pairs has a
noncentral t distribution with n - 1 degrees of freedom and noncentrality sqrt(n) * difference / sd.

References: Cohen, "Statistical Power Analysis for the Behavioral Sciences" (1988), chapter 2. Browne, "On the use of a
pilot sample for sample size determination", Statistics in Medicine 14 (1995), for the cautious figure.
"""

from __future__ import annotations

import math
from dataclasses import dataclass
from functools import cache

import numpy as np
import numpy.typing as npt

from ksched.report.statistics.intervals import t_quantile
from ksched.report.statistics.paired import NO_PAIRS, NO_REPLICATION, SINGLE
from ksched.report.statistics.samples import Floats, differences, pairs

ALPHA = 0.05
POWER = 0.8
CAUTION = 0.8
"""Level of the upper limit of the standard deviation from which the cautious figure is computed (Browne 1995)."""
MANY = 100_000


def power(difference: float, sd: float, n: int, *, alpha: float = ALPHA) -> float:
    """Compute the probability that the two-sided paired t test at level ``alpha`` finds ``difference`` with n pairs.

    ``sd`` is the standard deviation of the differences within pairs, in the same unit. ValueError unless it is above
    zero and n at least 2.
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
    """Find the fewest pairs with which ``difference`` is found with probability ``target``.

    From a hundred thousand pairs on it is the figure for a known spread, which is two or so too low. ValueError if the
    difference is zero or there is no spread.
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
    """Compute the smallest difference that n pairs show with probability ``target``; same unit as ``sd``."""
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
    """Analyse the power of two paired samples, dropping pairs with a NaN.

    For a family of m tests with Holm's correction pass ``alpha / m``: the level of the strictest step.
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


def upper_sd(sd: float, n: int, confidence: float = CAUTION) -> float:
    """Compute the upper limit of the one-sided interval of a normal standard deviation, from the ``sd`` of n values."""
    from scipy import special

    return sd * math.sqrt((n - 1) / float(special.chdtri(n - 1, confidence)))
