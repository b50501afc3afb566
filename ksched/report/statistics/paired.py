"""A complete paired comparison: means, difference, interval, effect sizes, tests, or why there are none.

The three tests make progressively weaker assumptions. The t test asks about the mean and leans on its near-normality.
The permutation test asks about the mean too, but only assumes that without an effect each difference could as well
have had the other sign. Wilcoxon's does the same on ranks, so that one wild pair does not decide.

References: Fisher, "The Design of Experiments" (1935), section 21. Wilcoxon, Biometrics Bulletin 1 (1945). Phipson and
Smyth, "Permutation p-values should never be zero", Stat. Appl. Genet. Mol. Biol. 9 (2010).
"""

from __future__ import annotations

import math
from collections.abc import Hashable, Mapping
from dataclasses import dataclass
from functools import cache, partial
from typing import TypeVar

import numpy as np
import numpy.typing as npt

from ksched.common.randomness import resampling_generator
from ksched.report.statistics.effect_sizes import hedges_g, rank_biserial
from ksched.report.statistics.intervals import CONFIDENCE, RESAMPLES, Method, mean_interval
from ksched.report.statistics.samples import Floats, differences, midranks, pairs, sample, standard_error

NO_PAIRS = "no pairs"
SINGLE = "n=1, no interval"
NO_REPLICATION = "no replication"
TIED = "equal in every pair"
CONSTANT = "the same difference in every pair"

Key = TypeVar("Key", bound=Hashable)


@dataclass(frozen=True)
class PairedDifference:
    """The estimate of ``value - baseline`` from n pairs.

    ``value`` and ``baseline`` are means over the same pairs, ``difference`` their difference; ``low`` and ``high``
    bound its confidence interval, found by ``method``. ``effect`` is Hedges' g of the differences, ``rank_biserial``
    its counterpart on ranks; ``p`` is the t test's, the other two check it with fewer assumptions. Fields that cannot
    be estimated are NaN, and ``note`` says why.
    """

    n: int
    value: float = math.nan
    baseline: float = math.nan
    difference: float = math.nan
    low: float = math.nan
    high: float = math.nan
    effect: float = math.nan
    rank_biserial: float = math.nan
    p: float = math.nan
    p_wilcoxon: float = math.nan
    p_permutation: float = math.nan
    method: str = ""
    note: str = ""


def matched(values: Mapping[Key, float], baseline: Mapping[Key, float]) -> tuple[Floats, Floats]:
    """Build the two samples of a paired design, in the order of ``baseline``. Keys on one side only are dropped.

    Args:
        values: The policy's value by pair key, such as the seed.
        baseline: The baseline's values.

    Returns:
        Two equally long arrays.

    Examples:
        >>> stats.matched({1: 5.0, 2: 6.0}, {2: 7.0, 3: 8.0})
        (array([6.]), array([7.]))
    """
    common = [key for key in baseline if key in values]
    x = np.array([values[key] for key in common], dtype=np.float64)
    return x, np.array([baseline[key] for key in common], dtype=np.float64)


def paired_difference(
    values: npt.ArrayLike,
    baseline: npt.ArrayLike,
    *,
    key: str = "",
    confidence: float = CONFIDENCE,
    resamples: int = RESAMPLES,
    interval: Method = "auto",
) -> PairedDifference:
    """Compare two samples pair by pair. Pairs with a NaN are dropped.

    Args:
        values: The policy's value in each pair.
        baseline: The baseline's values.
        key: The name of the comparison. It alone seeds the resampling.
        confidence: The confidence level.
        resamples: The number of bootstrap resamples.
        interval: A method of :func:`mean_interval`.

    Returns:
        The mean difference with its interval, effect sizes and p-values.

    Raises:
        ValueError: The lengths differ.

    Examples:
        >>> found = stats.paired_difference([90, 95, 85, 92], [100, 104, 98, 98])
        >>> round(found.low, 1), round(found.high, 1), round(found.p, 3)
        (-14.1, -4.9, 0.007)
    """
    x, y = pairs(values, baseline)
    n = len(x)
    if n == 0:
        return PairedDifference(n=0, note=NO_PAIRS)
    d = differences(x, y)
    mean = float(np.mean(d))
    known = partial(PairedDifference, n, float(np.mean(x)), float(np.mean(y)), mean)
    if n == 1:
        return known(note=SINGLE)
    if np.ptp(x) == 0.0 and np.ptp(y) == 0.0:
        return known(note=NO_REPLICATION)
    if np.ptp(d) == 0.0:
        # Replicates differ, their differences do not: there is no spread to build an interval or a t statistic
        # from, but the signs alone still carry a test.
        p = wilcoxon_p(d)
        note = TIED if mean == 0.0 else CONSTANT
        return known(rank_biserial=rank_biserial(d), p=p, p_wilcoxon=p, p_permutation=p, method="signs only", note=note)
    low, high, method = mean_interval(d, key=key, confidence=confidence, resamples=resamples, method=interval)
    return known(
        low=low,
        high=high,
        effect=hedges_g(d),
        rank_biserial=rank_biserial(d),
        p=t_test_p(d),
        p_wilcoxon=wilcoxon_p(d),
        p_permutation=permutation_p(d, key=key),
        method=method,
    )


MAX_EXACT = 13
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
    if len(d) <= MAX_EXACT:
        sums = 2 * (all_signs(len(d)) @ size) - size.sum()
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
    if len(d) > MAX_EXACT:
        from scipy import stats

        return float(stats.wilcoxon(d).pvalue)
    # Exact with ties too, by all 2**n assignments of signs; scipy's exact method is much slower.
    doubled = np.rint(2 * midranks(np.abs(d))).astype(np.int64)
    sums = all_signs(len(d)) @ doubled
    middle = doubled.sum()
    observed = abs(2 * doubled[d > 0].sum() - middle)
    return float(np.mean(np.abs(2 * sums - middle) >= observed))


@cache
def all_signs(n: int) -> npt.NDArray[np.int64]:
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
