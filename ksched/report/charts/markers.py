"""Markers that tell lines apart in greyscale, and legend symbols that show a line with its marker."""

from __future__ import annotations

import json
import math
from collections.abc import Sequence
from itertools import cycle

from ksched.report.charts.figure import Spec
from ksched.report.charts.spec import line_styles

Polygon = Sequence[tuple[float, float]]


def _regular(corners: int, turn_degrees: float, radii: Sequence[float] = (1.25,)) -> Polygon:
    """Return a regular polygon around the origin; with two radii, a star."""
    angles = [math.radians(turn_degrees + 360 * corner / corners) for corner in range(corners)]
    return [(radius * math.sin(a), -radius * math.cos(a)) for a, radius in zip(angles, cycle(radii))]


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
"""Their number shares no factor with that of the dashes, so that the combinations repeat late."""
_SYMBOL_RADIUS = 13
"""Half the length of a legend's line, in pixels."""
_MARKER_RADIUS = 3
_LINE_RADIUS = 0.65


def marked_line_styles(field: str, names: Sequence[str], baseline: str, present: Sequence[str]) -> Spec:
    """Add the channel ``shape`` to :func:`line_styles`, and its markers to their legend."""
    styles = line_styles(field, names, baseline, present)
    shown = styles["color"]["scale"]["domain"]
    others = [name for name in names if name != baseline]
    markers = [_CIRCLE if name == baseline else _MARKERS[others.index(name) % len(_MARKERS)] for name in shown]

    # Vega-Lite's own symbol is either a line or a marker.
    symbols = list(map(_symbol, markers, styles["strokeDash"]["scale"]["range"]))
    legend = {
        "symbolType": _lookup("datum.value", shown, symbols),
        "symbolFillColor": {"expr": "scale('color', datum.value)"},
        "symbolSize": (2 * _SYMBOL_RADIUS) ** 2,
        "symbolStrokeWidth": 0,
    }
    for channel in styles.values():
        channel["legend"] |= legend
    # A scale of shapes would replace the legend's symbols.
    return styles | {"shape": {"value": _lookup(f"datum.{field}", shown, list(map(_path, markers)))}}


def _lookup(name: str, names: Sequence[str], paths: Sequence[str]) -> Spec:
    """Return the Vega expression that selects the path of a name."""
    return {"expr": f"{json.dumps(paths)}[indexof({json.dumps(names)}, {name})]"}


def _symbol(marker: Polygon, dashes: Sequence[float]) -> str:
    """Draw a marker on a dashed line, as one filled path between -1 and 1."""
    path = _path(marker, _MARKER_RADIUS / _SYMBOL_RADIUS)
    left: float = -_SYMBOL_RADIUS
    for dash, gap in cycle(zip(dashes[::2], dashes[1::2], strict=True)):
        if left >= _SYMBOL_RADIUS:
            break
        right = min(left + dash, _SYMBOL_RADIUS)
        corners = [(left, -_LINE_RADIUS), (right, -_LINE_RADIUS), (right, _LINE_RADIUS), (left, _LINE_RADIUS)]
        path += _path(corners, 1 / _SYMBOL_RADIUS)
        left = right + gap
    return path


def _path(polygon: Polygon, factor: float = 1.0) -> str:
    return "M" + "L".join(f"{x * factor:.3f},{y * factor:.3f}" for x, y in polygon) + "Z"
