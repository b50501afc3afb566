"""Keep the label of zero on an axis that extends below it.

Where labels are crowded, Vega drops every second one, counting from the lowest. Such an axis therefore gets only as
many ticks as have room. They are computed while drawing, since each panel has its own range, and any width.
"""

from __future__ import annotations

from collections.abc import Sequence

import pandas as pd

from ksched.report.charts.figure import Spec

_MAX_INTERVALS = 7
_CHARACTER = 7
_LINE = 16
"""Pixels of a label's character and line, in the larger of the page's and the paper's fonts."""
_ROUND_STEPS = [1, 2, 4, 4, 5, 10, 10, 10, 10, 10]
"""The first digits of a step, for a least step that begins with at most 1, 2, ... 10."""


def with_zero_label(frame: pd.DataFrame, layers: Sequence[Spec], axis: str, scale: str) -> list[Spec]:
    """Set the ticks of the layers' ``axis``, "x" or "y", if it needs that. ``scale`` is Vega's name for its scale."""
    channels = [layer["encoding"].get(axis, {}) for layer in layers]
    if not any(_reaches_below_zero(frame, channel) for channel in channels if _has_linear_ticks(channel)):
        return list(layers)
    ticks = {
        "values": {"expr": _values(axis, scale)},
        "tickCount": _MAX_INTERVALS + 2,  # Vega also drops every second value while there are more than this
        "format": ",.12~r",
        "labelOverlap": False,
        "labelFlush": False,
    }
    changed = []
    for layer, channel in zip(layers, channels, strict=True):
        if _has_linear_ticks(channel):
            encoding = layer["encoding"] | {axis: channel | {"axis": channel.get("axis", {}) | ticks}}
            changed.append(layer | {"encoding": encoding})
        else:
            changed.append(layer)
    return changed


def _has_linear_ticks(channel: Spec) -> bool:
    if channel.get("type") != "quantitative" or "type" in channel.get("scale", {}):
        return False
    axis = channel.get("axis", {})
    return axis is not None and "values" not in axis


def _reaches_below_zero(frame: pd.DataFrame, channel: Spec) -> bool:
    scale = channel.get("scale", {})
    values = frame.get(channel["field"], pd.Series())
    if "padding" not in scale:
        return bool((values < 0).any())
    return bool(scale.get("zero", True) or (values <= 0).any())


def _values(axis: str, scale: str) -> str:
    """Return the Vega expression for the multiples of a round step, or for the usual ticks if there is no range."""
    low = f"domain('{scale}')[0]"
    high = f"domain('{scale}')[1]"
    extent = f"span(domain('{scale}'))"
    room = str(_LINE)
    if axis == "x":  # a label has at most two digits that are not zero, and perhaps a sign
        room = f"{_CHARACTER} * (1.5 + length(format({extent}, ',.2r')))"
    fitting = f"{extent} * max({room} / abs(span(range('{scale}'))), 1 / {_MAX_INTERVALS})"
    # Rounding at most doubles the step, so zero is never the only tick.
    least = f"min({fitting}, max(-{low}, {high}) / 2)"
    power = f"pow(10, floor(log({least}) / LN10))"
    step = f"({power} * {_ROUND_STEPS}[clamp(ceil({least} / {power}), 1, 10) - 1])"
    return f"{extent} > 0 ? sequence(ceil({low} / {step}) * {step}, {high} + {step}, {step}) : null"
