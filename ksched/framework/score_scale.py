"""How a plugin's normalised scores become the points that are added up.

Built-in scores are integers from 0 to 100, as in kube-scheduler. A user's scores are floats, and have any range if
there is no other score to be weighed against.
"""

from __future__ import annotations

import sys
from dataclasses import dataclass

import numpy as np

from ksched.framework.normalizers import MAX_NODE_SCORE, DefaultNormalizer, MinMaxNormalizer, Normalizer
from ksched.tables.arrays import AnyArray

_DIVIDING = (DefaultNormalizer, MinMaxNormalizer)
"""These divide integers as Go does."""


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

    def normalizer_input(self, normalizer: Normalizer, raw: AnyArray) -> AnyArray:
        """Return raw scores in a type that a declared normaliser does not truncate, unless the scale does."""
        if self.is_integer or not isinstance(normalizer, _DIVIDING):
            return raw
        return raw.astype(np.float64, copy=False)

    def points(self, scores: AnyArray) -> AnyArray:
        """Convert valid scores to points: int64 or float64."""
        if self.is_integer:
            return scores.astype(np.int64, copy=False)
        if not self.total_bound or scores.dtype.kind != "f":
            return scores.astype(np.float64, copy=False)
        # Round to the last bit that the largest total can hold. Every sum of weighted points is then exact, so ties do
        # not depend on the order of the additions, which differs between the caches.
        return (scores + self.total_bound) - self.total_bound

    def point(self, score: float) -> float:
        """Return :meth:`points` for one score."""
        if self.is_integer:
            return int(score)
        return (score + self.total_bound) - self.total_bound


INTEGER_SCALE = ScoreScale(is_integer=True)
"""The scale of kube-scheduler."""
