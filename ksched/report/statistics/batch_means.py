"""The method of batch means, for the windows of one replay.

Adjacent windows share a queue, so they count as replicates only if each is longer than the queue's correlation
time. Shorter ones are merged. A growing queue has a correlation time of the order of the whole replay, and no interval.

References: Schmeiser, "Batch size effects in the analysis of simulation output", Operations Research 30 (1982).
Geyer, "Practical Markov chain Monte Carlo", Statistical Science 7 (1992).
"""

from __future__ import annotations

import math
from dataclasses import dataclass

import numpy as np

from ksched.report.statistics.samples import Floats

CORRELATION_TIMES = 2.0
"""The shortest distance between the starts of two batches, in correlation times.

A stricter limit lowers the coverage of the intervals that remain: it lets only unusually calm replays through.
"""
FEWEST_MERGED = 4
"""Windows are not merged into fewer batches."""
_TREND = 0.7
"""The correlation of the backlog with the number of arrivals from which it counts as growing."""


@dataclass(frozen=True)
class Batching:
    """How many independent batches the windows of a replay form (0: too few), and whether its backlog grows."""

    count: int
    growing: bool = False


def backlog(arrivals: Floats, stays: Floats) -> Floats:
    """Count, at each of the sorted ``arrivals``, the jobs that have arrived and whose stay is not over."""
    left = np.sort(arrivals + stays)
    present: Floats = np.searchsorted(arrivals, arrivals, "right") - np.searchsorted(left, arrivals, "right") + 0.0
    return present


def correlation_time(series: Floats) -> float:
    """Estimate how many consecutive values are worth one independent value.

    Autocorrelations are summed up to the first that is not positive.
    """
    if len(series) < 2 or np.ptp(series) == 0:
        return 1.0
    spectrum = np.fft.rfft(series - series.mean(), 2 * len(series))
    covariances = np.fft.irfft(np.abs(spectrum) ** 2)[: len(series)]
    return float(2 * covariances[: np.argmax(covariances <= 0)].sum() / covariances[0] - 1)


def batching(series: Floats, firsts: Floats) -> Batching:
    """Choose the number of batches.

    Args:
        series: The backlog at each arrival from the first window to the last.
        firsts: For each window in order of time, the position in ``series`` of its first arrival.
    """
    windows = len(firsts)
    if windows < 2 or len(series) < 2 or np.ptp(series) == 0:
        return Batching(windows)
    if np.corrcoef(series, np.arange(len(series)))[0, 1] > _TREND:
        return Batching(0, growing=True)
    spacing = max(float(np.median(np.diff(firsts))), 1.0)
    count = min(windows, math.floor(windows * spacing / (CORRELATION_TIMES * correlation_time(series))))
    if count < windows:
        count = windows // math.ceil(windows / count) if count else 0  # equal batches, as far as possible
    return Batching(count if count >= min(windows, FEWEST_MERGED) else 0)


def merged(contributions: Floats, count: int) -> Floats:
    """Merge adjacent values into ``count`` batches that have the same mean."""
    return np.array([part.sum() * count / len(contributions) for part in np.array_split(contributions, count)])


def fewer(one: Batching, other: Batching) -> Batching:
    """Return the batching that holds for both."""
    return Batching(min(one.count, other.count), one.growing or other.growing)
