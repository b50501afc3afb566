"""Three significance tests of paired differences, with progressively weaker assumptions. The t test asks about the mean
and leans on its near-normality. The permutation test asks about the mean too, but only assumes that without an effect
each difference could as well have had the other sign. Wilcoxon's does the same on ranks, so that one wild pair does not
decide.

References: Fisher, "The Design of Experiments" (1935), section 21. Wilcoxon, Biometrics Bulletin 1 (1945). Phipson and
Smyth, "Permutation p-values should never be zero", Stat. Appl. Genet. Mol. Biol. 9 (2010).
"""

from __future__ import annotations

import math
from functools import cache

import numpy as np
import numpy.typing as npt

from ksched.common.randomness import resampling_generator
from ksched.report.statistics.samples import Floats, midranks, sample, standard_error

MOST_EXACT = 13
"""Up to so many nonzero differences all assignments of signs are enumerated."""
SIGNINGS = 9999
"""Assignments of signs drawn where there are too many to enumerate: p is then known to about 0.002 at 0.05."""

_BATCH = 500_000


def t_test_p(differences: npt.ArrayLike) -> float:
    """Test whether the mean paired difference is zero with the t test.

    Args:
        differences: One difference per pair.

    Returns:
        The two-sided p-value; NaN without spread.

    Raises:
        ValueError: The sample is empty or not finite.

    Examples:
        >>> round(stats.t_test_p([1, 2, 3, 4]), 3)
        0.03
    """
    from scipy import special

    d = sample(differences)
    if len(d) < 2 or np.ptp(d) == 0.0:
        return math.nan
    return float(2.0 * special.stdtr(len(d) - 1, -abs(float(np.mean(d))) / standard_error(d)))


def permutation_p(differences: npt.ArrayLike, *, key: str = "", signings: int = SIGNINGS) -> float:
    """Test whether the mean paired difference is zero by flipping signs. Exact up to 13 nonzero differences.

    Args:
        differences: One difference per pair.
        key: The name that seeds the random signs.
        signings: The number of random assignments of signs beyond 13 differences. Then p is (1 + as extreme) / (1 +
            drawn), which is never zero (Phipson and Smyth 2010).

    Returns:
        The two-sided p-value; 1 if every difference is zero.

    Raises:
        ValueError: The sample is not finite.

    Examples:
        >>> stats.permutation_p([1, 2, 3, 4])
        0.125
    """
    d = sample(differences, least=0)
    d = d[d != 0.0]  # the sign of zero changes no sum
    if len(d) == 0:
        return 1.0
    size = np.abs(d)
    # Sums that are equal but for the order of addition count as equally extreme.
    extreme = abs(float(d.sum())) - 1e-12 * float(size.sum())
    if len(d) <= MOST_EXACT:
        sums = 2 * (_all_signs(len(d)) @ size) - size.sum()
        return float(np.mean(np.abs(sums) >= extreme))
    rng = resampling_generator(f"{key}\0signs")
    rows = max(1, _BATCH // len(d))
    hits = 0
    for start in range(0, signings, rows):
        up = rng.integers(0, 2, (min(rows, signings - start), len(d)), dtype=np.int8)
        hits += int(np.count_nonzero(np.abs(2 * (up @ size) - size.sum()) >= extreme))
    return (1 + hits) / (1 + signings)


def wilcoxon_p(differences: npt.ArrayLike) -> float:
    """Run Wilcoxon's signed-rank test.

    Args:
        differences: One difference per pair. Zeros are dropped.

    Returns:
        The two-sided p-value; 1 if every difference is zero.

    Raises:
        ValueError: The sample is not finite.

    Examples:
        >>> stats.wilcoxon_p([-1, 2, 3, 4])
        0.25
    """
    d = sample(differences, least=0)
    d = d[d != 0.0]
    if len(d) == 0:
        return 1.0
    if len(d) > MOST_EXACT:
        from scipy import stats

        return float(stats.wilcoxon(d).pvalue)
    # Exact with ties too, by all 2**n assignments of signs; scipy's exact method is much slower.
    doubled = np.rint(2 * midranks(np.abs(d))).astype(np.int64)
    sums = _all_signs(len(d)) @ doubled
    middle = doubled.sum()
    observed = abs(2 * doubled[d > 0].sum() - middle)
    return float(np.mean(np.abs(2 * sums - middle) >= observed))


@cache
def _all_signs(n: int) -> npt.NDArray[np.int64]:
    """Enumerate all 2**n rows of n zeros and ones."""
    return (np.arange(2**n)[:, None] >> np.arange(n)) & 1


def holm(p_values: npt.ArrayLike) -> Floats:
    """Adjust p-values for multiple testing (Holm, Scandinavian Journal of Statistics 6, 1979).

    Args:
        p_values: The p-values of one family. NaNs are not counted.

    Returns:
        The adjusted values, in the same order.

    Examples:
        >>> stats.holm([0.01, 0.04, 0.03])
        array([0.03, 0.06, 0.06])
    """
    p = np.asarray(p_values, dtype=np.float64)
    adjusted = np.full(p.shape, math.nan)
    tested = np.flatnonzero(np.isfinite(p))
    order = tested[np.argsort(p[tested], kind="stable")]
    factors = len(order) - np.arange(len(order))
    adjusted[order] = np.minimum(1.0, np.maximum.accumulate(p[order] * factors))
    return adjusted
