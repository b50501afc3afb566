"""Declared normalisers, which keep the cached totals of unchanged rows valid while their inputs are unchanged."""

from __future__ import annotations

import math
from collections.abc import Hashable
from typing import Any, Protocol

import numpy as np
import numpy.typing as npt

MAX_NODE_SCORE = 100

Raw = npt.NDArray[Any]


_ALL = np.array(MAX_NODE_SCORE)
"""As an array, since numpy takes longer to convert a number than to multiply by it."""


class Normalizer(Protocol):
    """A normalisation split into the reduction over feasible nodes and the map of each row."""

    def inputs(self, raw: Raw) -> Hashable:
        """Reduce the raw scores of the feasible nodes (at least one) to the inputs of :meth:`apply`."""

    def apply(self, raw: Raw, inputs: Any) -> Raw:
        """Normalise raw scores, given :meth:`inputs`."""


class DefaultNormalizer:
    """Scale by the maximum to 0..100, optionally reversed (upstream: helper.DefaultNormalizeScore).

    Integer arithmetic truncates as Go's does, so the scheduler passes a user's scores as floats. If the maximum is 0
    all rows get 0, or 100 when reversed. Negative scores are refused.
    """

    def __init__(self, *, reverse: bool = False) -> None:
        self.reverse = reverse

    def inputs(self, raw: Raw) -> Hashable:
        """Return the maximum, at least 0: upstream's search for it starts there."""
        highest = raw.item(raw.argmax())  # faster than max
        return 0 if highest <= 0 else highest  # NaN stays NaN: it is reported with the node it came from

    def apply(self, raw: Raw, inputs: Any) -> Raw:
        """Return ``100 * raw // max`` (``/`` for floats) or 100 minus that."""
        scaled = raw if inputs == 0 else _scaled(raw, inputs)
        return MAX_NODE_SCORE - scaled if self.reverse else scaled


class MinMaxNormalizer:
    """Stretch min..max of the feasible nodes to 0..100, 0 for all when they are equal."""

    def inputs(self, raw: Raw) -> Hashable:
        """Return (min, max) of the feasible nodes."""
        return raw.item(raw.argmin()), raw.item(raw.argmax())  # any NaN is both minimum and maximum

    def apply(self, raw: Raw, inputs: Any) -> Raw:
        """Return ``100 * (raw - min) / (max - min)``, integer division for integers."""
        low, high = inputs
        if low == high:
            return np.zeros_like(raw)
        return _scaled(raw - low, high - low)


class BestOnlyNormalizer:
    """Give 100 to the feasible nodes with the highest raw score and 0 to all others.

    Raw scores are compared as they are, so the smallest difference decides. They may be infinite, but not NaN.
    """

    integers_are_bounded = True
    """Integers from :meth:`apply` are within 0..100, and need no check. A subclass does not inherit this."""

    def inputs(self, raw: Raw) -> Hashable:
        """Return the maximum of the feasible nodes."""
        highest: float = raw.item(raw.argmax())  # NaN if any score is
        return highest

    def apply(self, raw: Raw, inputs: Any) -> Raw:
        """Return 100 where ``raw`` is the maximum, else 0."""
        if math.isnan(inputs):
            return np.where(np.isnan(raw), raw, 0)  # to be reported with the node it came from
        points: Raw = _ALL * (raw == inputs)
        return points


def _scaled(raw: Raw, highest: Any) -> Raw:
    """Scale ``raw`` so that ``highest`` becomes 100; non-finite values are reported later."""
    scaled: Raw = _ALL * (raw / highest) if raw.dtype.kind == "f" else _ALL * raw // highest
    return scaled  # floats in this order: the highest is exactly 100
