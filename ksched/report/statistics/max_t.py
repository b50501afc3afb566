"""Correct the tests of several variants against one baseline for their number, with the step-down max-T method.

If no variant differs from the baseline, each replicate's changes could as well have had the opposite signs. Flipping a
replicate for all variants at once keeps their correlation, so similar variants cost less than unrelated ones.

Reference: Westfall and Young, "Resampling-Based Multiple Testing" (1993).
"""

from __future__ import annotations

import numpy as np

from ksched.common.randomness import resampling_generator
from ksched.report.statistics.paired import MAX_EXACT, SIGNINGS, all_signs
from ksched.report.statistics.samples import Floats

_ROUNDING = 1e-9


def max_t(changes: Floats) -> Floats:
    """Return each variant's corrected two-sided p-value.

    Args:
        changes: A row for each replicate and a column for each variant. A tie or a missing pair is 0.
    """
    changes = changes[changes.any(axis=1)]
    # A flip keeps the sum of squares, so the sum of a column of length 1 orders the flips as Student's t does.
    lengths = np.linalg.norm(changes, axis=0)
    scaled = changes / np.where(lengths > 0, lengths, 1.0)
    observed = np.abs(scaled.sum(axis=0))
    weakest_first = np.argsort(observed, kind="stable")

    # Each variant is set against the largest statistic of itself and all weaker ones.
    flipped = np.abs(_signs(len(changes)) @ scaled[:, weakest_first])
    largest = np.maximum.accumulate(flipped, axis=1)
    shares = (largest >= observed[weakest_first] - _ROUNDING).mean(axis=0)

    # No variant is more significant than a stronger one.
    p_values = np.empty(len(observed))
    p_values[weakest_first[::-1]] = np.maximum.accumulate(shares[::-1])
    return p_values


def _signs(replicates: int) -> Floats:
    """Return all assignments of signs or, if they are too many, the observed one and a fixed sample."""
    if replicates <= MAX_EXACT:
        return 2.0 * all_signs(replicates) - 1.0
    signs = resampling_generator("max-T").choice([-1.0, 1.0], (1 + SIGNINGS, replicates))
    signs[0] = 1.0
    return signs
