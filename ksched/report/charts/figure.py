"""The figure type, with inline data, colours, a theme and export to SVG and PDF."""

from __future__ import annotations

import re
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import pandas as pd

from ksched.common.ownership import OutputFile
from ksched.errors import InputError
from ksched.report.charts.names import with_safe_names
from ksched.report.charts.printing import COLUMN_WIDTH, for_print, sized

Spec = dict[str, Any]

NEUTRAL = "#868c98"
SLATE = "#4d8499"
TAUPE = "#9a7b6b"
"""For a bound, a limit or a record beside the policies, where grey would be the baseline."""
_MAUVE = "#8d76a0"
CATEGORY_COLOURS = (
    SLATE, "#d3a688", "#5f8a5b", "#b8657a", "#9db3d1", "#8a7d3f", _MAUVE, "#9cbf9f", TAUPE, "#d6a3b4",
)  # fmt: skip
"""For whatever is no policy. They are muted, and those of the policies, in styles.py, are bright."""
VERDICT_COLOURS = {
    "better": "#17916a", "worse": "#d9480f", "higher": SLATE, "lower": SLATE,
    "undecided": NEUTRAL, "untested": NEUTRAL, "exploratory": _MAUVE, "equal": NEUTRAL, "incomparable": "#b58900",
    "trade-off": "#b58900",
}  # fmt: skip
_RESOURCES = re.compile(rb"(?:^[ ]*/\w+ \d+ 0 R\n){2,}", re.MULTILINE)
_FONT_OBJECT = re.compile(rb"^(\d+) 0 obj\n<<\n  /Type /Font\n  /Subtype /Type0$", re.MULTILINE)
_MAX_TRIES = 200
_INKS = ("#23272f", "#5b6270", "#e3e6eb")
_PAGE_INKS = ("var(--ink)", "var(--soft)", "var(--line)")
"""The variables of report.css, so that a drawn chart follows the colour scheme, and is printed for white paper."""
_FONT = "system-ui, -apple-system, 'Segoe UI', Roboto, 'Helvetica Neue', Arial, sans-serif"


@dataclass(frozen=True)
class Figure:
    """A chart: ``name`` (file-safe, unique in its workload), title, caption, Vega-Lite spec with its data inside.

    Examples:
        >>> ksched.report.plot("results/example", "jct_cdf").save("jct.svg").name
        'jct.svg'
    """

    name: str
    title: str
    caption: str
    spec: dict[str, Any] = field(repr=False)

    def svg(self, width: float | None = None) -> str:
        """Render a reproducible SVG on white: at screen size, or laid out for print at ``width`` inches."""
        if width is None:
            config = {**theme(), "aria": False}
            return _render({**_without_hover(self.spec), "config": config})
        spec = print_spec(self, width)
        return sized(_render(spec), **spec["usermeta"])

    def save(self, path: Path | str, *, width: float = COLUMN_WIDTH) -> Path:
        """Write a ``.pdf``, ``.svg`` or ``.png`` file, ``width`` inches wide with text of at least 7 pt.

        A figure that would be taller than 7.5 inches gets lower panels, more columns, or the width of a page.

        Returns:
            The file's path.

        Raises:
            InputError: The suffix or width is not supported, or the file cannot be written.
        """
        path = Path(path)
        formats: dict[str, Callable[[str], bytes]] = {".pdf": pdf, ".svg": str.encode, ".png": _png}
        if path.suffix.lower() not in formats:
            raise InputError("unknown figure format", where=str(path), hint=f"use one of {', '.join(formats)}")
        OutputFile(path).write(formats[path.suffix.lower()](self.svg(width)))
        return path

    def _repr_svg_(self) -> str:
        return self.svg()


def print_spec(figure: Figure, inches: float) -> Spec:
    """Lay out a figure for a paper."""
    return for_print(_without_hover(figure.spec), inches)


def _render(spec: Spec) -> str:
    import vl_convert

    return _stable_ids(vl_convert.vegalite_to_svg(with_safe_names(spec)))


def _in_points(svg: str) -> str:
    """Drop the unit from an SVG's size, since the converters take one pixel for one point."""
    return re.sub(r'width="([\d.]+)pt" height="([\d.]+)pt"', r'width="\1" height="\2"', svg, count=1)


def _png(svg: str) -> bytes:
    import vl_convert

    return vl_convert.svg_to_png(_in_points(svg), ppi=300)


def pdf(svg: str) -> bytes:
    """Convert an SVG to a reproducible PDF with embedded fonts."""
    import vl_convert

    document = b""
    for _ in range(_MAX_TRIES):
        # The writer takes resources and fonts in the order of a hash table with a random seed. Lists of
        # resources can be sorted: no byte moves across their ends, so the offsets in the file stay true. Fonts are
        # whole objects, so files are made until one has them in order; there are two or three.
        document = _RESOURCES.sub(_sorted_lines, vl_convert.svg_to_pdf(_in_points(svg)))
        fonts = [int(number) for number in _FONT_OBJECT.findall(document)]
        if fonts == sorted(fonts):
            break
    return document


def _sorted_lines(found: re.Match[bytes]) -> bytes:
    return b"".join(sorted(found[0].splitlines(keepends=True)))


def _without_hover(spec: dict[str, Any]) -> dict[str, Any]:
    """Remove the invisible tooltip points from a spec for printing."""
    if "spec" in spec:
        return {**spec, "spec": _without_hover(spec["spec"])}
    if "layer" not in spec:
        return spec
    return {**spec, "layer": [layer for layer in spec["layer"] if layer["mark"].get("opacity") != 0]}


def theme(*, on_page: bool = False) -> dict[str, Any]:
    """Build the Vega-Lite config: quiet axes and system fonts, on white or else in the colours of the report's page."""
    ink, faint, line = _PAGE_INKS if on_page else _INKS
    return {
        "background": None if on_page else "white",
        "font": _FONT,
        "view": {"stroke": None},
        "axis": {
            "labelColor": faint, "titleColor": faint, "gridColor": line, "domainColor": line, "tickColor": line,
            "labelFontSize": 11, "titleFontSize": 11, "titleFontWeight": "normal", "labelLimit": 260,
        },
        "legend": {"labelColor": ink, "titleColor": faint, "labelFontSize": 12, "labelLimit": 260},
        "header": {"labelColor": ink, "labelFontSize": 12, "labelFontWeight": "bold", "labelLimit": 380},
        "title": {"color": ink, "fontSize": 12},
    }  # fmt: skip


def csv_data(frame: pd.DataFrame) -> Spec:
    """Encode a frame as inline CSV (half the size of JSON). Text stays text, even if it is empty or a number."""
    text = frame.to_csv(index=False, float_format="%.5g", lineterminator="\n")
    # Other columns get no parser, since even "string" would turn an empty text into null.
    kinds = {str(c): "number" for c in frame.columns if pd.api.types.is_numeric_dtype(frame[c])}
    return {"values": text, "format": {"type": "csv", "parse": kinds}}


def _stable_ids(svg: str) -> str:
    """Renumber clip paths and gradients by appearance, since Vega uses a process-wide counter."""
    names = dict.fromkeys(re.findall(r'\bid="([A-Za-z_]+\d+)"', svg))
    renamed = {name: f"{name.rstrip('0123456789')}_{i}" for i, name in enumerate(names)}
    return re.sub(r'(\bid="|url\(#|href="#)([A-Za-z_]+\d+)(?=["\)])', lambda m: m[1] + renamed.get(m[2], m[2]), svg)
