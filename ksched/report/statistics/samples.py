"""Validate samples and compute their basic statistics."""

from __future__ import annotations

import math
import statistics

import numpy as np
import numpy.typing as npt

Floats = npt.NDArray[np.float64]


def sample(values: npt.ArrayLike, least: int = 1) -> Floats:
    """Convert to a float array; raise ValueError if it is not flat, not finite or shorter than ``least``."""
    array = np.asarray(values, dtype=np.float64)
    if array.ndim != 1:
        raise ValueError(f"a sample is a flat list of numbers, not an array of shape {array.shape}")
    if len(array) < least:
        raise ValueError(f"needs at least {least} values, not {len(array)}")
    if not np.isfinite(array).all():
        raise ValueError("a sample has only finite numbers: leave out replicates where the metric is not defined")
    return array


def pairs(values: npt.ArrayLike, baseline: npt.ArrayLike) -> tuple[Floats, Floats]:
    """Return both samples as float arrays, without the pairs that lack a finite number on either side.

    ValueError unless both are flat and of one length.
    """
    x, y = np.asarray(values, dtype=np.float64), np.asarray(baseline, dtype=np.float64)
    if x.shape != y.shape or x.ndim != 1:
        raise ValueError(f"pairs need two equally long samples, not {x.shape} and {y.shape}")
    kept = np.isfinite(x) & np.isfinite(y)
    return x[kept], y[kept]


def differences(x: Floats, y: Floats) -> Floats:
    """Compute x - y, with differences that are pure rounding error (0.1 + 0.2 - 0.3) taken as equal to their median."""
    d = x - y
    if not d.any():
        return d
    noise = 1e-12 * float(np.abs(np.concatenate([x, y])).max())
    middle = statistics.median(d.tolist())  # NumPy's has a fixed cost that a comparison pays thousands of times
    middle = 0.0 if abs(middle) <= noise else middle
    return np.where(np.abs(d - middle) <= noise, middle, d)


def skewness(d: Floats) -> float:
    """Compute the adjusted Fisher-Pearson skewness (Joanes and Gill, The Statistician 47, 1998).

    Args:
        d: The sample.

    Returns:
        The coefficient; 0 below three values or without spread.

    Examples:
        >>> round(stats.skewness(np.array([1, 2, 9])), 2)
        1.63
    """
    n = len(d)
    spread = float(np.std(d)) if n > 2 else 0.0
    if spread == 0.0:
        return 0.0
    return math.sqrt(n * (n - 1)) / (n - 2) * float(np.mean(((d - np.mean(d)) / spread) ** 3))


def standard_error(d: Floats) -> float:
    """Compute the standard error of the mean; NaN below two values."""
    return float(np.std(d, ddof=1)) / math.sqrt(len(d)) if len(d) > 1 else math.nan


def midranks(values: Floats) -> Floats:
    """Rank from 1, giving ties their mean rank. Avoids scipy.stats, which is slow to import."""
    ordered = np.sort(values)
    return (ordered.searchsorted(values, "left") + ordered.searchsorted(values, "right") + 1) / 2
