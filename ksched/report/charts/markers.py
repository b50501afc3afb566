"""Markers that tell lines apart in greyscale, and legend symbols that show a line with its marker."""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from itertools import cycle

from ksched.report.charts.figure import Spec
from ksched.report.charts.spec import colour_channel, line_styles, mapped
from ksched.report.charts.styles import Polygon, Style

_SYMBOL_RADIUS = 13
"""Half the length of a legend's line, in pixels."""
_MARKER_RADIUS = 3
_LINE_RADIUS = 0.65


def point_styles(field: str, styles: Mapping[str, Style]) -> Spec:
    """Return the channels ``color`` and ``shape``, which share a legend."""
    shapes = {name: marker_path(style) for name, style in styles.items()}
    return {"color": colour_channel(field, styles, "circle"), "shape": mapped(field, shapes, "circle")}


def dash_channel(field: str, styles: Mapping[str, Style]) -> Spec:
    """Define ``strokeDash`` for lines between such points. A scale would dash the outlines in their legend too."""
    return {"value": _lookup(f"datum.{field}", list(styles), [style.dash for style in styles.values()])}


def marked_line_styles(field: str, styles: Mapping[str, Style]) -> Spec:
    """Add the channel ``shape`` to :func:`line_styles`, and its markers to their legend."""
    channels = line_styles(field, styles)
    shown = list(styles)

    # Vega-Lite's own symbol is either a line or a marker.
    symbols = [_symbol(style.marker, style.dash) for style in styles.values()]
    legend = {
        "symbolType": _lookup("datum.value", shown, symbols),
        "symbolFillColor": {"expr": "scale('color', datum.value)"},
        "symbolSize": (2 * _SYMBOL_RADIUS) ** 2,
        "symbolStrokeWidth": 0,
    }
    for channel in channels.values():
        channel["legend"] |= legend
    # A scale of shapes would replace the legend's symbols.
    return channels | {"shape": {"value": _lookup(f"datum.{field}", shown, list(map(marker_path, styles.values())))}}


def marker_path(style: Style) -> str:
    """Return a style's marker as the shape of a point."""
    return _path(style.marker)


def _lookup(name: str, names: Sequence[str], values: Sequence[object]) -> Spec:
    """Return the Vega expression that selects the value of a name."""
    return {"expr": f"{json.dumps(values)}[indexof({json.dumps(names)}, {name})]"}


def _symbol(marker: Polygon, dashes: Sequence[float]) -> str:
    """Draw a marker on a dashed line, as one filled path between -1 and 1."""
    path = _path(marker, _MARKER_RADIUS / _SYMBOL_RADIUS)
    left: float = -_SYMBOL_RADIUS
    for dash, gap in cycle(zip(dashes[::2], dashes[1::2], strict=True)):
        if left >= _SYMBOL_RADIUS:
            break
        right = min(left + dash, _SYMBOL_RADIUS)
        corners = ((left, -_LINE_RADIUS), (right, -_LINE_RADIUS), (right, _LINE_RADIUS), (left, _LINE_RADIUS))
        path += _path(corners, 1 / _SYMBOL_RADIUS)
        left = right + gap
    return path


def _path(polygon: Polygon, factor: float = 1.0) -> str:
    return "M" + "L".join(f"{x * factor:.3f},{y * factor:.3f}" for x, y in polygon) + "Z"
