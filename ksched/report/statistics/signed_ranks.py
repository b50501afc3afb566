"""The typical change between two policies over independent replicates, with its interval and test.

The estimate is that of Hodges and Lehmann: the median of the Walsh averages, which are the means of all pairs of
changes. Its interval inverts Wilcoxon's signed-rank test, so it excludes zero exactly if the test rejects.

Reference: Hollander, Wolfe and Chicken, "Nonparametric Statistical Methods" (2014), sections 3.1 to 3.3.
"""

from __future__ import annotations

import math
from dataclasses import dataclass
from functools import lru_cache

import numpy as np
import numpy.typing as npt

from ksched.common.significance import fewest_replicates
from ksched.report.statistics.intervals import CONFIDENCE
from ksched.report.statistics.samples import Floats, differences, pairs

_MAX_EXACT = 1000
"""With more replicates, the normal approximation is used, and Walsh averages are counted without being listed."""
_MAX_ZERO_BASELINES = 1 - math.sqrt(0.5)
"""Beyond this share, most Walsh averages have a ratio to zero in them, so their median would measure the offset."""


@dataclass(frozen=True)
class TypicalChange:
    """The change from the baseline in a typical replicate.

    ``estimate``, ``low`` and ``high`` are in percent if ``is_relative``, and otherwise in the metric's unit. The bounds
    and ``p`` are NaN with too few replicates for the level. ``smallest_p`` is the lowest p-value that is possible with
    these ties. ``lower``, ``tied`` and ``higher`` count the replicates.
    """

    estimate: float = math.nan
    low: float = math.nan
    high: float = math.nan
    is_relative: bool = False
    p: float = math.nan
    smallest_p: float = math.nan
    lower: int = 0
    tied: int = 0
    higher: int = 0


def typical_change(
    values: npt.ArrayLike,
    baseline: npt.ArrayLike,
    *,
    relative: bool = True,
    offset: float = 0.0,
    confidence: float = CONFIDENCE,
) -> TypicalChange:
    """Estimate the typical change from paired log ratios, or from differences. Pairs with a NaN are dropped.

    Ties are dropped, as Wilcoxon did, so the change is that of the replicates in which the policies differ.

    Args:
        values: The policy's value in each replicate.
        baseline: The baseline's values.
        relative: Whether to use ratios. Differences are used anyway unless all values are positive.
        offset: What is added to both values of a pair that has a zero, up to 1% of the other value. If the
            baseline is often zero, differences are used instead.
        confidence: The confidence level.
    """
    x, y = pairs(values, baseline)
    changes, relative = paired_changes(x, y, relative=relative, offset=offset)
    differs = changes != 0
    n = int(differs.sum())
    tied = len(x) - n
    if not n:
        return TypicalChange(tied=tied)
    changes = np.sort(changes[differs])
    total = n * (n + 1) // 2
    outside = _outside(n, confidence)
    first, second, low, high = _walsh(changes, [(total - 1) // 2, total // 2, outside, total - 1 - outside])
    against = min(_at_most(changes, 0.0), _at_most(-changes[::-1], 0.0))
    p = min(1.0, 2 * _null_cdf(n, against))
    if outside < 0:
        low = high = math.nan
    if len(x) < fewest_replicates(alpha=1 - confidence):
        p = math.nan
    estimate, low, high = (100 * math.expm1(one) if relative else one for one in ((first + second) / 2, low, high))
    lower = int((changes < 0).sum())
    return TypicalChange(estimate, low, high, relative, p, 2 * _null_cdf(n, 0), lower, tied, n - lower)


def paired_changes(x: Floats, y: Floats, *, relative: bool, offset: float) -> tuple[Floats, bool]:
    """Return the change in each pair as :func:`typical_change` tests it, and whether these are log ratios."""
    changes = differences(x, y)
    differs = changes != 0
    if not relative or not differs.any():
        return changes, False
    log_ratios = _log_ratios(x[differs], y[differs], offset)
    if log_ratios is None:
        return changes, False
    changes[differs] = log_ratios
    return changes, True


def _log_ratios(x: Floats, y: Floats, offset: float) -> Floats | None:
    """Return the log ratios of unequal pairs, or None if one is undefined or the baseline is often zero."""
    if np.mean(y == 0) > _MAX_ZERO_BASELINES:
        return None
    smaller = np.minimum(x, y)
    # The limit keeps a drop to zero a large change, however small the values are.
    offsets = np.where(smaller == 0, np.minimum(offset, np.maximum(x, y) / 100), 0.0)
    if (smaller + offsets).min() <= 0:
        return None
    return np.asarray(np.log((x + offsets) / (y + offsets)))


def _at_most(changes: Floats, bound: float) -> int:
    """Count the Walsh averages of sorted changes that do not exceed a bound."""
    partners = np.searchsorted(changes, 2 * bound - changes, side="right")
    return int(np.maximum(partners - np.arange(len(changes)), 0).sum())


def _walsh(changes: Floats, ranks: list[int]) -> list[float]:
    """Return the Walsh averages of sorted changes at these ranks, counted from 0."""
    if len(changes) <= _MAX_EXACT:
        first, second = _index_pairs(len(changes))
        averages = np.sort(changes[first] + changes[second]) / 2
        return [float(averages[min(rank, len(averages) - 1)]) for rank in ranks]
    found = []
    for rank in ranks:
        low, high = float(changes[0]) - 1, float(changes[-1])
        middle = 0.0 if low < 0 < high else (low + high) / 2  # zero is the one average that has to be hit exactly
        for _ in range(80):
            low, high = (low, middle) if _at_most(changes, middle) > rank else (middle, high)
            middle = (low + high) / 2
        found.append(high)
    return found


@lru_cache(maxsize=8)
def _index_pairs(n: int) -> tuple[npt.NDArray[np.intp], ...]:
    return np.triu_indices(n)


def _outside(n: int, confidence: float) -> int:
    """Return how many Walsh averages lie beyond each bound of the interval; -1 if no interval has this level."""
    tail = (1 - confidence) / 2
    if n <= _MAX_EXACT:
        return int(np.searchsorted(_exact_cdf(n), tail)) - 1
    from scipy import special

    return math.floor(n * (n + 1) / 4 + float(special.ndtri(tail)) * _deviation(n) - 0.5)


def _null_cdf(n: int, rank_sum: int) -> float:
    if n <= _MAX_EXACT:
        return float(_exact_cdf(n)[rank_sum])
    return math.erfc((n * (n + 1) / 4 - rank_sum - 0.5) / _deviation(n) / math.sqrt(2)) / 2


def _deviation(n: int) -> float:
    return math.sqrt(n * (n + 1) * (2 * n + 1) / 24)


@lru_cache(maxsize=64)
def _exact_cdf(n: int) -> Floats:
    """Return the distribution of the sum of the ranks 1 to n, each of which counts with probability one half."""
    mass = np.ones(1)
    for rank in range(1, n + 1):
        mass = (np.pad(mass, (0, rank)) + np.pad(mass, (rank, 0))) / 2
    return np.cumsum(mass)
