"""Choose the speed that counts as 1 where the tables name none: for lengths in instructions, and for a matrix.

It is the mean over the nodes, so that a job's nominal run time is a typical one. ``weights`` counts the nodes of each
entry. The trace stores nominal run times in whole microseconds, with speeds that give back the exact times.
"""

from __future__ import annotations

import numpy as np

from ksched.traces.build import US_PER_S
from ksched.traces.rows import Array

_MAX_DECIMALS = 6


def reference_mips(mips: Array, weights: Array, lengths: Array) -> float:
    """Return MIPS near the nodes' mean at which all ``lengths`` take whole microseconds.

    Only lengths with too many decimals for that are rounded.
    """
    us_per_million = US_PER_S / float(np.average(mips, weights=weights))
    known = lengths[~np.isnan(lengths)]
    for decimals in range(_MAX_DECIMALS + 1):
        step = 10**decimals
        steps = round(us_per_million / step)
        if steps and (np.round(known, decimals) == known).all():
            return float(US_PER_S / (steps * step))
    return US_PER_S / us_per_million


def mean_seconds(seconds: Array, weights: Array) -> Array:
    """Return the mean of each row of a matrix, in whole microseconds. Empty cells do not count."""
    # A row that fits only nodes without weight still needs a run time.
    has_weight = ~np.isnan(seconds) @ weights > 0
    counted = np.where(has_weight[:, None], weights, 1) * ~np.isnan(seconds)
    mean = (np.nan_to_num(seconds) * counted).sum(1) / np.maximum(counted.sum(1), 1)
    return np.asarray(np.maximum(np.rint(mean * US_PER_S), 1) / US_PER_S)
