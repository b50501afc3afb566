"""Lay out a chart for a paper. One unit of its specification is then one point."""

from __future__ import annotations

import json
import math
import re
import textwrap
from collections.abc import Callable
from dataclasses import dataclass, replace
from typing import Any

from ksched.errors import InputError

COLUMN_WIDTH = 3.33
"""Inches of one column of a two-column paper."""
PAGE_WIDTH = 7.0
PAGE_HEIGHT = 7.5
"""Inches of both columns, and of the text of LaTeX's class ``article``, which has the smallest usual page."""
FONT_SIZE = 8
_MIN_FONT_SIZE = 7.2
_WIDTHS = (2.5, 20.0)
_PANEL = 160
_NARROW_PANEL = 110
"""Points of a panel with its labels: usually, and at least."""
_NARROW_PLOT = 60
_PRINT_HEIGHT = 0.55
"""A panel's height in print, as a share of that on the screen."""
_LOW_PANEL = 45
_MAX_RENDERS = 5
_MAX_WORD = 26
_CHARACTER = 4.4
"""Mean width of a character in points."""
_ROOT_SIZE = re.compile(r'width="([\d.]+)" height="([\d.]+)" viewBox="[^"]*"')
_BACKGROUND = re.compile(r'<rect width="[\d.]+"')


def check_width(inches: float) -> None:
    """Raise InputError unless figures can be laid out at this width."""
    if not _WIDTHS[0] <= inches <= _WIDTHS[1]:
        raise InputError(
            f"a figure cannot be {inches:g} inches wide",
            where="figure width",
            hint=f"give {_WIDTHS[0]:g} to {_WIDTHS[1]:g}: {COLUMN_WIDTH} for one column, {PAGE_WIDTH:g} for two",
        )


@dataclass(frozen=True)
class _Layout:
    """The width of a printed figure and of each panel's plot, in points. Panels are lower than on the screen."""

    width: float
    columns: int
    panel_width: float
    height_factor: float

    @property
    def widest(self) -> float:
        """The width from which text gets too small when the figure is scaled down."""
        return self.width * FONT_SIZE / _MIN_FONT_SIZE


def render_for_print(spec: dict[str, Any], inches: float, render: Callable[[dict[str, Any]], str]) -> str:
    """Render an SVG of the given width, and at most a page's height.

    A chart that cannot fit becomes wider, so its text stays above 7 pt. Only one that fits no page is scaled further.
    """
    check_width(inches)
    layout = _layout(spec, 72 * inches, int(72 * inches // _PANEL))
    is_narrowed = False
    for attempt in range(_MAX_RENDERS):  # the size of the labels is known only after rendering
        svg = render({**_resized(spec, layout), "config": _config(layout, _label_width(spec, layout.width))})
        size = _ROOT_SIZE.search(svg)
        assert size is not None
        drawn = max(float(size[1]), layout.width)
        height = float(size[2])
        scale = layout.width / min(drawn, layout.widest)
        if attempt + 1 == _MAX_RENDERS:
            break
        if drawn > layout.widest and not is_narrowed:
            layout = replace(layout, panel_width=max(40, layout.panel_width - (drawn - layout.width) / layout.columns))
            is_narrowed = True
        elif height * scale > 72 * PAGE_HEIGHT and (lower := _lower(spec, layout, height)) != layout:
            is_narrowed = lower.panel_width == layout.panel_width
            layout = lower
        else:
            break
    scale = min(scale, 72 * PAGE_HEIGHT / height)
    root = f'width="{drawn * scale:.2f}pt" height="{height * scale:.2f}pt" viewBox="0 0 {drawn:g} {height:g}"'
    svg = _BACKGROUND.sub(f'<rect width="{drawn:g}"', svg, count=1)
    return _ROOT_SIZE.sub(root, svg, count=1)


def _panels(spec: dict[str, Any]) -> list[dict[str, Any]]:
    """List the view of each panel."""
    if "sort" in spec.get("facet", {}):
        return [spec["spec"]] * len(spec["facet"]["sort"])
    return list(spec.get("concat") or [spec])


def _layout(spec: dict[str, Any], width: float, columns: int) -> _Layout:
    """Lay out a chart in at most so many columns, with panels of the usual height."""
    columns = max(1, min(len(_panels(spec)), columns))
    panel_width = max(40, (width - _label_width(spec, width)) / columns - 20)
    return _Layout(width, columns, panel_width, _PRINT_HEIGHT)


def _lower(spec: dict[str, Any], layout: _Layout, height: float) -> _Layout:
    """Fit a chart of some ``height`` on a page: by lower panels, then by more columns, and then by the page's width."""
    panels = _panels(spec)
    view = panels[0].get("height", 0)
    if not view:
        return layout
    lowest = min(_PRINT_HEIGHT, max(_LOW_PANEL, (FONT_SIZE + 1) * _named_rows(panels[0])) / view)
    margin = height / math.ceil(len(panels) / layout.columns) - view * layout.height_factor
    candidates = [layout]
    for width in dict.fromkeys([layout.width, max(layout.width, 72 * PAGE_WIDTH)]):
        narrowest = max(_NARROW_PANEL, _label_width(spec, width) + _NARROW_PLOT)
        candidates += [_layout(spec, width, count) for count in range(layout.columns + 1, int(width // narrowest) + 1)]
    for candidate in candidates:
        # Half a point per row is lost to rounding.
        fitting = (72 * PAGE_HEIGHT / math.ceil(len(panels) / candidate.columns) - margin - 0.5) / view
        if fitting >= lowest:
            return replace(candidate, height_factor=min(fitting, _PRINT_HEIGHT))
    return replace(candidates[-1], height_factor=lowest)


def _named_rows(view: dict[str, Any]) -> int:
    """Count the categories of the y axis, each of which needs a line for its label."""
    return max(len(layer.get("encoding", {}).get("y", {}).get("sort", ())) for layer in view.get("layer", [view]))


def _label_width(spec: dict[str, Any], width: float) -> float:
    return min(_row_label_width(spec), width / 2)


def _row_label_width(spec: dict[str, Any]) -> float:
    """Estimate the width of the y axis."""
    y = spec.get("encoding", {}).get("y", {})
    characters = 10 if "labelExpr" in y.get("axis", {}) else max(map(len, y.get("sort", ())), default=5)
    parts = [*spec.get("layer", ()), *spec.get("concat", ()), *([spec["spec"]] if "spec" in spec else [])]
    return max([_CHARACTER * characters, *map(_row_label_width, parts)])


def _resized(spec: dict[str, Any], layout: _Layout) -> dict[str, Any]:
    spec = dict(spec)
    if "width" in spec:
        spec |= {"width": round(layout.panel_width), "height": round(layout.height_factor * spec["height"])}
    if "columns" in spec:
        spec["columns"] = layout.columns
    if isinstance(title := spec.get("title"), dict) and isinstance(title["text"], list):  # a note
        spec["title"] = title | {"text": textwrap.wrap(" ".join(title["text"]), int(layout.width / _CHARACTER))}
    if "sort" in spec.get("facet", {}):
        lines = {name: _header_lines(name, layout.panel_width) for name in spec["facet"]["sort"]}
        position = f"indexof({json.dumps(list(lines))}, datum.value)"
        spec["facet"] = spec["facet"] | {"header": {"labelExpr": f"{json.dumps(list(lines.values()))}[{position}]"}}
    if "spec" in spec:
        spec["spec"] = _resized(spec["spec"], layout)
    for key in {"layer", "concat"} & spec.keys():
        spec[key] = [_resized(part, layout) for part in spec[key]]
    if isinstance(style := spec.get("mark"), dict):
        factors = {"strokeWidth": 0.7, "size": 0.45}
        spec["mark"] = style | {key: style[key] * factor for key, factor in factors.items() if key in style}
    if "encoding" in spec:
        channels = spec["encoding"].items()
        spec["encoding"] = {name: _wrap_legend(one, layout.width) for name, one in channels if name != "tooltip"}
    return spec


def _header_lines(name: str, panel: float) -> list[str]:
    """Wrap the title of a panel. A word of usual length stays whole, even if it is wider."""
    longest = max(map(len, name.split()), default=0)
    return textwrap.wrap(name, max(int(panel / _CHARACTER) + 4, min(longest, _MAX_WORD)))


def _wrap_legend(channel: dict[str, Any], width: float) -> dict[str, Any]:
    if "columns" not in (channel.get("legend") or {}):
        return channel
    symbol = max(21, math.sqrt(channel["legend"].get("symbolSize", 0)))
    entry = symbol + 7 + _CHARACTER * max(map(len, channel["scale"]["domain"]))
    return channel | {"legend": channel["legend"] | {"columns": max(1, int(width // entry)), "clipHeight": FONT_SIZE}}


def _config(layout: _Layout, label_width: float) -> dict[str, Any]:
    width = layout.width
    columns = layout.columns
    text = {"labelFontSize": FONT_SIZE, "titleFontSize": FONT_SIZE, "titleFontWeight": "normal"}
    lines = {"gridColor": "#e0e0e0", "gridWidth": 0.4, "domainWidth": 0.5, "tickWidth": 0.5, "tickSize": 3}
    return {
        "background": "white",
        "font": "Helvetica, Arial, 'Liberation Sans', sans-serif",
        "aria": False,
        # A viewer without Helvetica or Arial substitutes a wider font, in which row labels extend further left.
        "padding": {"left": 3 + round(label_width / 6), "top": 3, "right": 4, "bottom": 3},
        "view": {"stroke": None},
        "axis": text | lines | {"labelLimit": width / 2, "labelSeparation": 6},
        "legend": text | {"labelLimit": width - 40, "offset": 5, "columnPadding": 10, "symbolSize": 40,
                          "gradientThickness": 6, "layout": {"top": {"anchor": "middle"}}},
        "header": text | {"labelFontWeight": "bold", "labelPadding": 3, "labelLimit": width / columns},
        "title": {"fontSize": FONT_SIZE, "limit": width / columns},
        "text": {"fontSize": FONT_SIZE},
        "facet": {"spacing": 8},
        "concat": {"spacing": 8},
    }  # fmt: skip
