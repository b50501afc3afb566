"""Decide which offerings are cheap enough to replace some nodes.

Upstream: ``computeConsolidation``, ``WorstLaunchPrice`` and ``filterOutSameInstanceType``.
"""

from __future__ import annotations

from collections.abc import Callable

import numpy as np

from ksched.features.autoscaling.karpenter.pool_offerings import PoolOfferings
from ksched.tables.arrays import BoolArray

Fits = Callable[[BoolArray], bool]
"""Tells whether the replacement's pods fit on any of some offerings."""


def cheaper_offerings(offerings: PoolOfferings, replaced: list[int]) -> BoolArray:
    """Mark what may replace machines of the rows ``replaced``, whatever their pods need."""
    cheaper: BoolArray = offerings.is_offered & (offerings.prices < _total_price(offerings, replaced))
    if offerings.is_spot[replaced].all():  # the feature gate SpotToSpotConsolidation is off by default
        cheaper &= ~offerings.is_spot
    return cheaper


def launchable_offerings(offerings: PoolOfferings, replaced: list[int], possible: BoolArray, fits: Fits) -> BoolArray:
    """Narrow a replacement's ``possible`` offerings to those that save money in whichever zone it is launched."""
    market = _first_capacity_type(offerings, possible, fits)
    allowed = _types_below(offerings, market, _total_price(offerings, replaced), fits)
    allowed &= cheaper_offerings(offerings, replaced)
    if len(replaced) == 1:
        return allowed
    # If the type of one of several nodes would do, a replacement must cost less than keeping that node.
    for row in sorted(set(replaced), key=lambda row: float(offerings.prices[row])):
        if fits(allowed & (offerings.types == offerings.types[row])):
            return _types_below(offerings, allowed, offerings.prices[row], fits)
    return allowed


def _total_price(offerings: PoolOfferings, rows: list[int]) -> float:
    return float(offerings.prices[rows].sum())


def _first_capacity_type(offerings: PoolOfferings, possible: BoolArray, fits: Fits) -> BoolArray:
    """Keep the reserved offerings if one fits, or else those for spot. A replacement never falls back to on-demand."""
    for preferred in (offerings.is_reserved, offerings.is_spot):
        if fits(possible & preferred):
            return possible & preferred
    return possible


def _types_below(offerings: PoolOfferings, possible: BoolArray, limit: float, fits: Fits) -> BoolArray:
    """Keep the instance types whose dearest fitting offering costs less than ``limit``."""
    cheap: BoolArray = possible & (offerings.prices < limit)
    dear = possible & ~cheap & np.isin(offerings.types, offerings.types[cheap])
    for instance_type in np.unique(offerings.types[dear]):
        of_type = offerings.types == instance_type
        if fits(dear & of_type):
            cheap &= ~of_type
    return cheap
