"""Scores in a masked array: a masked node gets 0 points, and the others are normalised without it, to 1..100."""

from __future__ import annotations

from typing import Any

import numpy as np

from ksched.framework.normalizers import MAX_NODE_SCORE, Normalizer, Raw

_MASKED = np.iinfo(np.int64).min
"""The raw score of a masked node, since caches hold plain arrays. Among floats, it is minus infinity."""


def marked(scores: Any) -> Raw:
    """Convert a masked array of raw scores to a plain one, from which :func:`remasked` restores it."""
    if scores.dtype.kind == "f":
        return np.asarray(scores.astype(np.float64).filled(-np.inf))
    return np.asarray(scores.astype(np.int64).filled(_MASKED))


def remasked(raw: Raw) -> Any:
    """Return raw scores as a masked array."""
    is_masked = raw <= _MASKED
    return np.ma.array(np.where(is_masked, 0, raw), mask=is_masked)


def normalized_without_masked(normalizer: Normalizer, raw: Raw) -> Raw:
    """Apply a normaliser to the nodes that are not masked, and return the points of all."""
    scores = remasked(raw).astype(np.float64)
    is_scored = ~scores.mask
    if is_scored.any():
        scores[is_scored] = normalizer.apply(raw[is_scored], normalizer.inputs(raw[is_scored]))
    return masked_points(scores)


def masked_points(scores: Any) -> Raw:
    """Convert a masked array of final scores. Invalid ones stay as they are, to be reported."""
    values = scores.astype(np.float64).filled(0)
    is_valid = (values >= 0) & (values <= MAX_NODE_SCORE) & ~np.ma.getmaskarray(scores)
    # No other node may tie with a masked one.
    raised = np.rint(1 + np.trunc(values) * (MAX_NODE_SCORE - 1) / MAX_NODE_SCORE)
    return np.asarray(np.where(is_valid, raised, values))
