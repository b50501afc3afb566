"""Build Vega-Lite specifications as plain dictionaries, which is many times faster than through Altair."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import Any

import pandas as pd

from ksched.report.analysis.comparison import Comparison
from ksched.report.charts.figure import NEUTRAL, PALETTE, Spec, csv_data

DASHES = ([6, 2.5], [1.5, 2], [7, 2, 1.5, 2], [3, 3], [12, 3], [6, 2, 1.5, 2, 1.5, 2], [1.5, 5], [10, 2, 4, 2])
"""Dash patterns that distinguish lines in greyscale. The baseline is solid."""


def number(field: str, title: str | None = None, **options: Any) -> Spec:
    """Define a quantitative channel."""
    return {"field": field, "type": "quantitative", "title": title, **options}


def category(field: str, order: Iterable[str], **options: Any) -> Spec:
    """Define a nominal channel whose values appear in ``order``."""
    return {"field": field, "type": "nominal", "title": None, "sort": list(dict.fromkeys(order)), **options}


def mapped(field: str, styles: Mapping[str, Any], symbol: str | None, **legend: Any) -> Spec:
    """Define a channel that maps values to colours, dashes or shapes. Without ``symbol`` it has no legend."""
    shown = {"orient": "top", "columns": 5, "symbolType": symbol, "symbolOpacity": 1, **legend} if symbol else None
    scale = {"domain": list(styles), "range": list(styles.values())}
    return {"field": field, "type": "nominal", "title": None, "scale": scale, "legend": shown}


def tooltip(*texts: str, **numbers: str) -> list[Spec]:
    """Define a tooltip of text fields, followed by numeric fields with their titles."""
    return [{"field": name} for name in texts] + [number(*item, format=",.4~r") for item in numbers.items()]


def mark(kind: str, style: Spec | None = None, *, where: str = "", **encoding: Any) -> Spec:
    """Define a layer, restricted to the rows that satisfy the expression ``where``."""
    layer = {"mark": {"type": kind, **(style or {})}, "encoding": encoding}
    return {**layer, "transform": [{"filter": where}]} if where else layer


def ordered(values: Sequence[str], known: Sequence[str]) -> list[str]:
    """Sort ``values`` in the order of ``known``."""
    return [name for name in known if name in set(values)]


def with_unit(title: str, unit: str) -> str:
    """Add a unit to a title, unless the title names it."""
    return title if not unit or unit in title.lower().split() else f"{title} ({unit})"


def change_name(comparison: Comparison) -> str:
    """Name the change that has an interval: a recorded trace has its own, and replicates have a typical one."""
    return "change" if comparison.is_resampled else "typical change"


def chart(frame: pd.DataFrame, layers: Sequence[Spec], height: int, *, panels: str = "", independent: str = "") -> Spec:
    """Assemble a chart as wide as the page.

    Args:
        panels: The column whose values get one panel each.
        independent: The axes ("x", "y" or "xy") that each panel scales by itself.
    """
    view = {"layer": list(layers), "width": 800, "height": height}
    if not panels:
        return {"data": csv_data(frame), **view}
    facet = category(panels, frame[panels].unique())
    return {
        "data": csv_data(frame),
        "facet": facet,
        "columns": 3,
        "spec": view | {"width": 810 // min(3, len(facet["sort"]))},
        "resolve": {"scale": dict.fromkeys(independent, "independent")},
    }


def line_styles(field: str, names: Sequence[str], baseline: str, present: Iterable[str]) -> Spec:
    """Return the channels ``color`` and ``strokeDash``, styling each line by its position in ``names``."""
    position = {name: i for i, name in enumerate(name for name in names if name != baseline)}
    shown = sorted(set(present), key=names.index)

    def channel(styles: Sequence[Any], of_baseline: Any) -> Spec:
        chosen = {name: of_baseline if name == baseline else styles[position[name] % len(styles)] for name in shown}
        return mapped(field, chosen, "stroke", symbolSize=450, symbolStrokeWidth=1.6)

    return {"color": channel(PALETTE, NEUTRAL), "strokeDash": channel(DASHES, [10_000, 0])}


def policy_styles(comparison: Comparison, frame: pd.DataFrame) -> Spec:
    """Return the line styles of the policies in ``frame``, which are the same in every figure."""
    return line_styles("policy", comparison.policies, comparison.baseline, frame["policy"].unique())


def policy_colour(comparison: Comparison, present: Iterable[str]) -> Spec:
    """Return the colour channel of the policies in ``present``."""
    return dict(line_styles("policy", comparison.policies, comparison.baseline, present)["color"])


def policy_lines(
    comparison: Comparison, frame: pd.DataFrame, x: Spec, y: Spec, low: str = "lo", high: str = "hi"
) -> list[Spec]:
    """Return the layers of one line per policy, in a band between the columns ``low`` and ``high``."""
    x = {"axis": {"grid": False, "tickCount": 5, "labelFlush": False}, **x}
    y = {"axis": {"tickCount": 5}, **y}
    details = tooltip("policy", **{x["field"]: x["title"], y["field"]: "mean", low: "minimum", high: "maximum"})
    styles = policy_styles(comparison, frame)
    return [
        mark("area", {"opacity": 0.13}, x=x, y=y | {"field": low}, y2={"field": high}, color=styles["color"]),
        mark("line", {"strokeWidth": 1.6}, x=x, y=y, **styles),
        mark("circle", {"opacity": 0, "size": 90}, x=x, y=y, tooltip=details),
    ]
