"""Assign each policy its colour, dash and marker. Charts look them up, and have no palette to choose from."""

from __future__ import annotations

import math
from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass
from itertools import cycle

from ksched.report.analysis.comparison import Comparison
from ksched.report.charts.figure import CATEGORY_COLOURS, NEUTRAL
from ksched.report.data.results import POLICY_AXIS

Polygon = tuple[tuple[float, float], ...]
_Series = tuple[str, ...]
"""The policies that a line passes through: one, or a family of variants."""


def _regular(corners: int, turn_degrees: float, radii: Sequence[float] = (1.25,)) -> Polygon:
    """Return a regular polygon around the origin; with two radii, a star."""
    angles = [math.radians(turn_degrees + 360 * corner / corners) for corner in range(corners)]
    return tuple((radius * math.sin(a), -radius * math.cos(a)) for a, radius in zip(angles, cycle(radii)))


_COLOURS = (
    "#2f6fde", "#e07b1a", "#1f9d74", "#c2408f", "#8a63d2", "#c9a227", "#2aa5b8", "#7a8b2a", "#a0653a",
    "#5b8ff0", "#f0a860", "#5cc4a0", "#e07fb8", "#b399ea", "#e0c766", "#6fcbd8", "#adbd5c", "#c99a76",
)  # fmt: skip
"""Only policies have these. There is no red, which marks faults in the same charts."""
_SOLID = (10_000, 0)
_DASHES = ((6, 2.5), (1.5, 2), (7, 2, 1.5, 2), (3, 3), (12, 3), (6, 2, 1.5, 2, 1.5, 2), (1.5, 5), (10, 2, 4, 2))
MAX_LINES = len(_DASHES)
"""The lines besides the baseline's that their dashes tell apart in greyscale."""
_CIRCLE = _regular(16, 0, [1.0])
_MARKERS = (
    _regular(4, 45),
    _regular(3, 0, [1.4]),
    _regular(4, 0),
    _regular(3, 180, [1.4]),
    _regular(10, 0, [1.5, 0.65]),
    _regular(3, 90, [1.4]),
    _regular(3, 270, [1.4]),
)
"""Their number shares no factor with those of the colours and dashes, so that the combinations repeat late."""


@dataclass(frozen=True)
class Style:
    """The look of a series. ``dash`` has the lengths of its dashes and gaps, in turn."""

    colour: str
    dash: tuple[float, ...]
    marker: Polygon = _CIRCLE


BASELINE = Style(NEUTRAL, _SOLID)


def _style_at(position: int) -> Style:
    """Return the style of a series besides the baseline. A colour that is used again gets another dash each time."""
    # Without this shift, a colour would only ever meet every second dash.
    shift = position // math.lcm(len(_COLOURS), len(_DASHES))
    colour = _COLOURS[position % len(_COLOURS)]
    dash = _DASHES[(position + shift) % len(_DASHES)]
    return Style(colour, dash, _MARKERS[position % len(_MARKERS)])


def assign_styles(names: Iterable[str], baseline: str | None = None) -> dict[str, Style]:
    """Style policies in their order, for a figure that belongs to no comparison."""
    names = list(dict.fromkeys(names))
    others = [name for name in names if name != baseline]
    return {name: BASELINE if name == baseline else _style_at(others.index(name)) for name in names}


def category_styles(names: Iterable[str]) -> dict[str, Style]:
    """Style series that are no policies, such as nodes or users, in muted colours that no policy has."""
    return dict(zip(names, map(Style, cycle(CATEGORY_COLOURS), cycle([_SOLID, *_DASHES])), strict=False))


class PolicyStyles:
    """The styles of a comparison. They depend on all its policies, and never on those that a chart shows.

    A family is the line through a policy's variants along some axes. It has a style that none of them has.
    """

    def __init__(self, comparison: Comparison) -> None:
        self._policies = comparison.policies
        axes = [*comparison.compared, *comparison.variants]
        cells = {policy: cell for (policy, _), cell in comparison.cells.items()}
        self._values = {policy: {axis: cells[policy].get(axis) for axis in axes} for policy in self._policies}

        swept = [axis for axis in axes if axis != POLICY_AXIS]
        families: dict[_Series, None] = {}
        for along in [*([axis] for axis in swept), swept]:
            families |= dict.fromkeys(series for series in self._series_along(along) if len(series) > 1)
        variants = {policy for family in families for policy in family}
        others = [policy for policy in self._policies if policy != comparison.baseline]
        # Neighbours have different dashes. Rivals are drawn beside either families or variants, so they go between.
        order = [*families, *((policy,) for policy in sorted(others, key=variants.__contains__))]
        self._styles = {series: _style_at(position) for position, series in enumerate(order)}
        self._styles[(comparison.baseline,)] = BASELINE

    def _series_along(self, axes: Collection[str]) -> list[_Series]:
        """Group the policies that differ only in ``axes``."""
        groups: dict[tuple[str | None, ...], list[str]] = {}
        for policy, values in self._values.items():
            fixed = tuple(value for axis, value in values.items() if axis not in axes)
            groups.setdefault(fixed, []).append(policy)
        return list(map(tuple, groups.values()))

    def of_policies(self, present: Iterable[str]) -> dict[str, Style]:
        """Look up some policies, in the order of the comparison."""
        shown = set(present)
        return {policy: self._styles[(policy,)] for policy in self._policies if policy in shown}

    def of_family(self, policy: str, axes: Collection[str]) -> Style:
        """Look up the line through a policy along one axis, or all swept ones. Without variants, it is its own."""
        return next(self._styles[series] for series in self._series_along(axes) if policy in series)
