"""Lay out a chart for a paper. One unit of its specification is then one point.

The layout rests on estimates of the texts' sizes, and on no trial rendering, so the page can save the same figure as
a file has. A slightly wider result is scaled down.
"""

from __future__ import annotations

import json
import math
import re
import textwrap
from dataclasses import dataclass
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
_MAX_WORD = 26
_CHARACTER = 4.4
"""Mean width of a character in points."""
_LINE = 11
_X_AXIS = 14
_GAP = 8
"""Heights in points: of a line of text, of an axis without its title, and between the parts of a figure."""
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


def for_print(spec: dict[str, Any], inches: float) -> dict[str, Any]:
    """Lay out a chart for a width, and at most a page's height. Its ``usermeta`` holds the limits for :func:`sized`."""
    check_width(inches)
    layout = _fitting_layout(spec, 72 * inches)
    limits = {"width": layout.width, "height": 72 * PAGE_HEIGHT, "min_scale": _MIN_FONT_SIZE / FONT_SIZE}
    return _resized(spec, layout) | {"config": _config(layout, _label_width(spec, layout.width)), "usermeta": limits}


def sized(svg: str, width: float, height: float, min_scale: float) -> str:
    """Give a rendered chart its size in points, as ``paperSize`` in report.js does.

    A chart that cannot fit becomes wider, so its text stays above 7 pt. Only one that fits no page is scaled further.
    """
    size = _ROOT_SIZE.search(svg)
    assert size is not None
    drawn_width = max(float(size[1]), width)
    drawn_height = float(size[2])
    scale = min(max(width / drawn_width, min_scale), height / drawn_height)
    root = f'width="{drawn_width * scale:.2f}pt" height="{drawn_height * scale:.2f}pt"'
    svg = _BACKGROUND.sub(f'<rect width="{drawn_width:g}"', svg, count=1)
    return _ROOT_SIZE.sub(f'{root} viewBox="0 0 {drawn_width:g} {drawn_height:g}"', svg, count=1)


def _panels(spec: dict[str, Any]) -> list[dict[str, Any]]:
    """List the view of each panel."""
    if "sort" in spec.get("facet", {}):
        return [spec["spec"]] * len(spec["facet"]["sort"])
    return list(spec.get("concat") or [spec])


def _fitting_layout(spec: dict[str, Any], width: float) -> _Layout:
    """Fit a chart on a page: by lower panels, then by more columns, and then by the page's width."""
    panels = _panels(spec)
    usual = max(1, min(len(panels), int(width // _PANEL)))
    height = panels[0].get("height")
    if not height:
        return _Layout(width, usual, _plot_width(spec, width, usual), _PRINT_HEIGHT)
    candidates = [(width, usual)]
    for total in dict.fromkeys([width, max(width, 72 * PAGE_WIDTH)]):
        narrowest = max(_NARROW_PANEL, _label_width(spec, total) + _NARROW_PLOT)
        most = min(len(panels), int(total // narrowest))
        candidates += [(total, columns) for columns in range(usual + 1, most + 1)]
    lowest = min(_PRINT_HEIGHT, max(_LOW_PANEL, (FONT_SIZE + 1) * _named_rows(panels[0])) / height)
    for total, columns in candidates:
        fitting = _free_height(spec, total, columns) / height
        if fitting >= lowest:
            break
    return _Layout(total, columns, _plot_width(spec, total, columns), min(max(fitting, lowest), _PRINT_HEIGHT))


def _has_own_axis(spec: dict[str, Any], channel: str) -> bool:
    """Return whether each panel, or else each layer, draws an axis of its own."""
    return "concat" in spec or any(channel in resolved for resolved in spec.get("resolve", {}).values())


def _plot_width(spec: dict[str, Any], width: float, columns: int) -> float:
    axes = 1
    if _has_own_axis(spec, "y"):
        axes = len(spec["layer"]) if "layer" in spec else columns
    least = _CHARACTER * spec.get("usermeta", {}).get("characters", 0)
    return max(40, least, (width - axes * _label_width(spec, width)) / columns - 20)


def _free_height(spec: dict[str, Any], width: float, columns: int) -> float:
    """Estimate the height that a page leaves for each plot, after all titles, axes, legends and notes."""
    panels = _panels(spec)
    rows = math.ceil(len(panels) / columns)
    names = spec.get("facet", {}).get("sort", ())
    plot_width = _plot_width(spec, width, columns)
    title_lines = max((len(_header_lines(name, plot_width)) for name in names), default=1)
    axis_height = _X_AXIS
    if any(x.get("title") for x in _channels(panels[0], "x")):
        axis_height += _LINE
    axes = rows if _has_own_axis(spec, "x") else 1
    other_lines = len(_note_lines(spec, width)) + _legend_lines(panels[0], width)
    used = rows * (title_lines * _LINE + _GAP) + axes * axis_height + other_lines * _LINE + 2 * _GAP
    return (72 * PAGE_HEIGHT - used) / rows


def _channels(view: dict[str, Any], name: str) -> list[dict[str, Any]]:
    """List one channel of each layer."""
    return [layer.get("encoding", {}).get(name, {}) for layer in view.get("layer", [view])]


def _legend_lines(view: dict[str, Any], width: float) -> int:
    for colour in _channels(view, "color"):
        if legend := _wrap_legend(colour, width).get("legend"):
            is_list = "columns" in legend  # and otherwise a colour bar, with its title and labels
            return math.ceil(len(colour["scale"]["domain"]) / legend["columns"]) if is_list else 3
    return 0


def _note_lines(spec: dict[str, Any], width: float) -> list[str]:
    """Wrap the note below a chart. Any other title is a string."""
    title = spec.get("title")
    if not isinstance(title, dict) or not isinstance(title["text"], list):
        return []
    return textwrap.wrap(" ".join(title["text"]), int(width / _CHARACTER))


def _named_rows(view: dict[str, Any]) -> int:
    """Count the categories of the y axis, each of which needs a line for its label."""
    return max(len(y.get("sort", ())) for y in _channels(view, "y"))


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
    if note := _note_lines(spec, layout.width):
        spec["title"] = spec["title"] | {"text": note}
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
