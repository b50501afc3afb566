"""Lay a chart out for a column of a paper. One unit of the specification is one point."""

from __future__ import annotations

import json
import re
import textwrap
from collections.abc import Callable
from typing import Any

from ksched.errors import InputError

COLUMN_WIDTH = 3.33
"""Inches of one column of a two-column paper."""
FONT_SIZE = 8
_LEAST_FONT_SIZE = 7.2
_WIDTHS = (2.5, 20.0)
_PANEL = 160
_CHARACTER = 4.4
"""Mean width of a character in points."""
_ROOT_SIZE = re.compile(r'width="([\d.]+)" height="([\d.]+)" viewBox="[^"]*"')


def check_width(inches: float) -> None:
    """Raise InputError unless figures can be laid out at this width."""
    if not _WIDTHS[0] <= inches <= _WIDTHS[1]:
        raise InputError(
            f"a figure cannot be {inches:g} inches wide",
            where="figure width",
            hint=f"give {_WIDTHS[0]:g} to {_WIDTHS[1]:g}: {COLUMN_WIDTH} for one column, 7 for two",
        )


def render_for_print(spec: dict[str, Any], inches: float, render: Callable[[dict[str, Any]], str]) -> str:
    """Render an SVG of the given width. A chart that cannot fit becomes wider, so its text stays above 7 pt."""
    check_width(inches)
    width = 72 * inches
    widest = width * FONT_SIZE / _LEAST_FONT_SIZE
    panels = len(spec.get("concat") or spec.get("facet", {}).get("sort") or [spec])
    columns = max(1, min(panels, int(width // _PANEL)))
    labels = min(_row_label_width(spec), width / 2)
    # A viewer without Helvetica or Arial substitutes a wider font, in which row labels extend further left.
    config = _config(width, columns) | {"padding": {"left": 3 + round(labels / 6), "top": 3, "right": 4, "bottom": 3}}
    panel = max(40, (width - labels) / columns - 20)
    for _ in range(2):  # the size of the labels is known only after rendering
        svg = render({**_resized(spec, width, panel, columns), "config": config})
        size = _ROOT_SIZE.search(svg)
        assert size is not None
        drawn, height = max(float(size[1]), width), float(size[2])
        if drawn <= widest:
            break
        panel = max(40, panel - (drawn - width) / columns)
    scale = width / min(drawn, widest)
    root = f'width="{drawn * scale:.2f}pt" height="{height * scale:.2f}pt" viewBox="0 0 {drawn:g} {height:g}"'
    return _ROOT_SIZE.sub(root, svg, count=1)


def _row_label_width(spec: dict[str, Any]) -> float:
    """Estimate the width of the y axis."""
    y = spec.get("encoding", {}).get("y", {})
    characters = 10 if "labelExpr" in y.get("axis", {}) else max(map(len, y.get("sort", ())), default=5)
    parts = [*spec.get("layer", ()), *spec.get("concat", ()), *([spec["spec"]] if "spec" in spec else [])]
    return max([_CHARACTER * characters, *map(_row_label_width, parts)])


def _resized(spec: dict[str, Any], width: float, panel: float, columns: int) -> dict[str, Any]:
    spec = dict(spec)
    if "width" in spec:
        spec |= {"width": round(panel), "height": round(0.55 * spec["height"])}
    if "columns" in spec:
        spec["columns"] = columns
    if "sort" in spec.get("facet", {}):
        lines = {name: textwrap.wrap(name, int(panel / _CHARACTER) + 4) for name in spec["facet"]["sort"]}
        position = f"indexof({json.dumps(list(lines))}, datum.value)"
        spec["facet"] = spec["facet"] | {"header": {"labelExpr": f"{json.dumps(list(lines.values()))}[{position}]"}}
    if "spec" in spec:
        spec["spec"] = _resized(spec["spec"], width, panel, columns)
    for key in {"layer", "concat"} & spec.keys():
        spec[key] = [_resized(part, width, panel, columns) for part in spec[key]]
    if isinstance(style := spec.get("mark"), dict):
        factors = {"strokeWidth": 0.7, "size": 0.45}
        spec["mark"] = style | {key: style[key] * factor for key, factor in factors.items() if key in style}
    if "encoding" in spec:
        channels = spec["encoding"].items()
        spec["encoding"] = {name: _wrap_legend(channel, width) for name, channel in channels if name != "tooltip"}
    return spec


def _wrap_legend(channel: dict[str, Any], width: float) -> dict[str, Any]:
    if "columns" not in (channel.get("legend") or {}):
        return channel
    entry = 28 + _CHARACTER * max(map(len, channel["scale"]["domain"]))
    return channel | {"legend": channel["legend"] | {"columns": max(1, int(width // entry)), "clipHeight": FONT_SIZE}}


def _config(width: float, columns: int) -> dict[str, Any]:
    text = {"labelFontSize": FONT_SIZE, "titleFontSize": FONT_SIZE, "titleFontWeight": "normal"}
    lines = {"gridColor": "#e0e0e0", "gridWidth": 0.4, "domainWidth": 0.5, "tickWidth": 0.5, "tickSize": 3}
    return {
        "background": "white",
        "font": "Helvetica, Arial, 'Liberation Sans', sans-serif",
        "aria": False,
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
