"""Scores in a masked array: a masked node gets 0 points, and the others are normalised without it, to 1..100.

Among scores of any range, a masked node gets the lowest valid one.
"""

from __future__ import annotations

from typing import Any

import numpy as np

from ksched.framework.normalizers import MAX_NODE_SCORE, Normalizer, Raw
from ksched.framework.score_scale import ScoreScale

_MASKED = np.iinfo(np.int64).min
"""The raw score of a masked node, since caches hold plain arrays. Among floats, it is minus infinity."""


def marked(scores: Any) -> Raw:
    """Convert a masked array of raw scores to a plain one, from which :func:`remasked` restores it."""
    if scores.dtype.kind == "f":
        return np.asarray(scores.astype(np.float64).filled(-np.inf))
    return np.asarray(scores.astype(np.int64).filled(_MASKED))


def remasked(raw: Raw) -> Any:
    """Return raw scores as a masked array."""
    is_masked = (raw == _MASKED) | (raw == -np.inf)
    return np.ma.array(np.where(is_masked, 0, raw), mask=is_masked)


def normalized_without_masked(normalizer: Normalizer, raw: Raw, scale: ScoreScale) -> Raw:
    """Apply a normaliser to the nodes that are not masked, and return the scores of all."""
    scores = remasked(raw).astype(np.float64)
    is_scored = ~scores.mask
    if is_scored.any():
        given = raw[is_scored]
        scores[is_scored] = scale.normalize(normalizer, given, normalizer.inputs(given))
    return masked_points(scores, scale)


def masked_points(scores: Any, scale: ScoreScale) -> Raw:
    """Convert a masked array of final scores. Invalid ones stay as they are, to be reported."""
    if scale.has_any_range and scores.dtype.kind != "f":
        return marked(scores)  # floats would round large integers
    values: Raw = np.asarray(scores.astype(np.float64).filled(scale.lowest))
    if scale.has_any_range:
        return values
    is_valid = (values >= 0) & (values <= MAX_NODE_SCORE) & ~np.ma.getmaskarray(scores)
    # No other node may tie with a masked one.
    if scale.is_integer:
        raised = np.rint(1 + np.trunc(values) * (MAX_NODE_SCORE - 1) / MAX_NODE_SCORE)
    else:
        raised = 1 + values * (MAX_NODE_SCORE - 1) / MAX_NODE_SCORE
    return np.where(is_valid, raised, values)
