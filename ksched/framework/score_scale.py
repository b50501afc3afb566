"""How a plugin's normalised scores become the points that are added up.

Built-in scores are integers from 0 to 100, as in kube-scheduler. A user's scores are floats, and have any range if
there is no other score to be weighed against.
Points may be rounded, and ``decide/best_nodes.py`` keeps that from making ties.
"""

from __future__ import annotations

import math
import sys
from dataclasses import dataclass
from typing import Any

import numpy as np

from ksched.framework.normalizers import (
    MAX_NODE_SCORE,
    BestOnlyNormalizer,
    DefaultNormalizer,
    MinMaxNormalizer,
    Normalizer,
)
from ksched.tables.arrays import AnyArray

_DIVIDING = (DefaultNormalizer, MinMaxNormalizer)
"""These divide integers as Go does."""
MAX_EXACT = 2**53
"""Up to this magnitude, every integer is a float."""
_MAX_SAFE = MAX_EXACT // 8
"""Up to this one, neighbouring integers still differ after a rounded multiplication."""


@dataclass(frozen=True, slots=True)
class ScoreScale:
    """The range and the precision of one plugin's points.

    Attributes:
        is_integer: Whether they are truncated.
        lowest: The lowest valid score.
        highest: The highest valid score.
        total_bound: A power of two above any total of several scores, or 0 if there is nothing to round.
    """

    is_integer: bool = False
    lowest: float = 0
    highest: float = MAX_NODE_SCORE
    total_bound: float = 0.0

    @classmethod
    def among_others(cls, total_weight: int) -> ScoreScale:
        """Return the scale of floats that are added to other scores. ``total_weight`` is the weight of them all."""
        return cls(total_bound=2.0 ** (MAX_NODE_SCORE * total_weight).bit_length())

    @classmethod
    def of_any_range(cls, weight: int) -> ScoreScale:
        """Return the scale of an only score: all floats that stay finite when multiplied by its weight."""
        highest = sys.float_info.max / 2 ** (weight - 1).bit_length()
        return cls(lowest=-highest, highest=highest)

    @property
    def has_any_range(self) -> bool:
        """Whether scores may lie outside 0..100."""
        return self.lowest < 0

    def contains(self, scores: AnyArray) -> bool:
        """Return whether all of some scores are valid. There must be at least one."""
        # argmin and argmax are faster than min and max. Both find a NaN.
        is_valid: bool = scores.item(scores.argmin()) >= self.lowest and scores.item(scores.argmax()) <= self.highest
        return is_valid

    def normalize(self, normalizer: Normalizer, raw: AnyArray, inputs: Any) -> AnyArray:
        """Apply a declared normaliser, in a type that it does not truncate unless the scale does."""
        if self.is_integer or not isinstance(normalizer, _DIVIDING):
            return normalizer.apply(raw, inputs)
        if type(normalizer) is MinMaxNormalizer and (inputs[0] < -MAX_EXACT or inputs[1] > MAX_EXACT):
            raw, inputs = _near_zero(raw, *inputs)
        return normalizer.apply(raw if raw.dtype.kind == "f" else raw.astype(np.float64), inputs)

    def may_round(self, normalizer: Normalizer | None) -> bool:
        """Return whether scores that are meant to differ can get the same weighted points."""
        return not self.is_integer and type(normalizer) is not BestOnlyNormalizer

    def keeps_apart(self, low: int, high: int) -> bool:
        """Return whether all integers in a range get different weighted points, also if stretched to 0..100."""
        return (high - low) * (self.total_bound or MAX_NODE_SCORE) < MAX_EXACT and -_MAX_SAFE < low < _MAX_SAFE

    def points(self, scores: AnyArray) -> AnyArray:
        """Convert valid scores to points: int64 or float64."""
        if self.is_integer:
            return scores.astype(np.int64, copy=False)
        points = scores.astype(np.float64, copy=False)
        if not self.total_bound or scores.dtype.kind != "f":
            return points
        # Round to the last bit that the largest total can hold. Every sum of weighted points is then exact, so ties do
        # not depend on the order of the additions, which differs between the caches.
        return (points + self.total_bound) - self.total_bound

    def point(self, score: float) -> float:
        """Return :meth:`points` for one score."""
        if self.is_integer:
            return int(score)
        return (float(score) + self.total_bound) - self.total_bound


def _near_zero(raw: AnyArray, low: float, high: float) -> tuple[AnyArray, tuple[float, float]]:
    """Move large scores and their bounds to where floats can hold their differences."""
    if raw.dtype.kind != "f":
        # The difference of two int64 may wrap around, and is then right as uint64.
        return (raw - low).view(np.uint64), (0, high - low)
    if math.isinf(high - low):
        return raw / 2, (low / 2, high / 2)
    return raw, (low, high)


def exact_order(normalizer: Normalizer | None, raw: AnyArray) -> AnyArray | None:
    """Return numbers in the order that a normaliser gives to raw scores; None if only its results can tell."""
    if type(normalizer) is MinMaxNormalizer:
        return raw
    if type(normalizer) is not DefaultNormalizer:
        return None
    if not normalizer.reverse:
        return raw
    return -raw if raw.dtype.kind == "f" else ~raw  # negating an integer may overflow


INTEGER_SCALE = ScoreScale(is_integer=True)
"""The scale of kube-scheduler."""
