"""Heat maps: nodes over time, and policies over workloads."""

from __future__ import annotations

import json
import math

import pandas as pd

from ksched.report.analysis.comparison import Comparison
from ksched.report.answer.columns import rows_of
from ksched.report.answer.differences import VERDICTS
from ksched.report.charts.curves import DEMAND, time_unit, with_faults
from ksched.report.charts.figure import NEUTRAL, VERDICT_COLOURS, Figure, Spec
from ksched.report.charts.spec import (
    category,
    change_name,
    chart,
    mark,
    number,
    tooltip,
)
from ksched.report.metrics.registry import RESOURCE_NAMES
from ksched.report.page.numbers import MINUS, Change, capitalised, change, has_typical, size_text
from ksched.report.views.node_use import NodeUse, node_use

_MOST_HEIGHT = 240
_SHADES = {"domain": [0, 25, 100], "range": ["#f6c445", "#7fbf9e", "#1f3f9e"], "clamp": True}
"""Nearly empty nodes stand out against both the full ones and the page."""
_INK = "#23272f"
"""Ink on the matrix's pale cells, on a light page and a dark one."""


def nodes(comparison: Comparison, workload: str, faults: pd.DataFrame) -> list[Figure]:
    """Draw the most contended resource's allocation per node over time, a panel per policy, marking ``faults``."""
    use = node_use(comparison, workload, comparison.resources[0]) if comparison.resources else None
    if use is None:
        return []
    last = use.width * (int(use.cells["bin"].max()) + 1)
    factor, unit = time_unit(last) if use.timed else (1.0, "")
    width = use.width / factor
    title = f"Time ({unit})" if use.timed else DEMAND
    rows = len(use.labels)
    cells = mark(
        "rect",
        {"x2Offset": 0.5, "y2Offset": 0.5},  # overlap, or viewers show seams
        x=number("x", title, axis={"grid": False, "tickCount": 5}, scale={"domain": [0, last / factor], "nice": False}),
        x2={"field": "end"},
        y=number("row", scale={"domain": [rows, 0], "nice": False}, axis=_row_axis(use)),
        y2={"field": "below"},
        color=number("allocated", "Allocated (%)", scale=_SHADES, legend={"orient": "top", "gradientLength": 120}),
        tooltip=tooltip("policy", "nodes", x=title, allocated="allocated, at most (%)"),
    )
    fields = {
        "x": f"datum.bin * {width!r}",
        "end": f"datum.until * {width!r}",
        "below": "datum.row + 1",
        "nodes": f"{json.dumps(use.labels)}[datum.row]",
    }
    spec = chart(use.stretches(), [cells], min(max(80, 9 * rows), _MOST_HEIGHT), panels="policy")
    spec["transform"] = [{"calculate": expression, "as": name} for name, expression in fields.items()]
    name = RESOURCE_NAMES.get(use.resource, use.resource)
    caption = f"One row per node ({use.replicate}); blank is empty."
    if use.is_merged:
        caption = f"A row is the mean of one or more nodes, the fullest first ({use.replicate}); blank is empty."
    if use.groups:
        caption += " Nodes are grouped by pool, and by the labels that pods prefer."
    if use.timed and len(faults):
        caption += " Outlines: faults."
    drawn = with_faults(spec, faults, last / factor, factor) if use.timed else spec
    return [Figure("nodes", f"{capitalised(name)} allocation by node", caption, drawn)]


def _row_axis(use: NodeUse) -> Spec:
    """Name the groups of rows, with a line above each; or else some of the rows."""
    names = {row: name for name, row in use.groups.items()}
    if not names and use.is_merged:
        names = {0: "fullest"}
    elif not names:
        names = {row: use.labels[row] for row in range(0, len(use.labels), math.ceil(len(use.labels) / 12))}
    lines = {"grid": bool(use.groups), "gridColor": NEUTRAL, "zindex": 1}
    return {"values": list(names), "labelExpr": f"{json.dumps(names)}[datum.value]", "labelBaseline": "top", **lines}


def matrix(comparison: Comparison) -> list[Figure]:
    """Draw the separating metric by policy and workload: green is better, a star is significant."""
    column = comparison.answer.column
    rows = rows_of(comparison.frame, column)
    better = comparison.metrics[column.metric].better
    if not len(rows):
        return []
    unit = str(rows["unit"].iloc[0])
    relative = bool(unit != "%" and rows["relative"].notna().all())
    frame = rows[["policy", "workload", "verdict"]].copy()
    frame["difference"] = rows["relative" if relative else "diff"]
    frame["change"] = [change(row) if has_typical(row) else "no CI" for row in rows.to_dict("records")]
    frame["gain"] = frame["difference"] * {"higher": 1, "lower": -1, "none": 0}[better] * rows["comparable"]
    stars = ["*" if verdict in VERDICTS else "" for verdict in frame["verdict"]]
    texts = [_signed(Change(difference, is_relative=relative), unit) for difference in frame["difference"]]
    frame["text"] = [text + star for text, star in zip(texts, stars, strict=True)]
    extreme = float(frame["gain"].abs().max()) or 1.0
    if relative:  # one manifold increase would leave all other cells pale
        extreme = min(extreme, 100.0)
    x = category("policy", comparison.policies, axis={"orient": "top", "labelAngle": -30, "labelAlign": "left"})
    y = category("workload", comparison.workloads)
    details = tooltip("workload", "policy", difference="change (%)" if relative else "difference")
    details.append({"field": "change", "type": "nominal", "title": f"{change_name(comparison)}, with 95% CI"})
    shades = {
        "domain": [-extreme, 0, extreme],
        "range": [VERDICT_COLOURS["worse"], "#f5f5f5", VERDICT_COLOURS["better"]],
        "interpolate": "rgb",  # by default the hue turns, through colours that have no meaning here
        "clamp": True,
    }
    layers = [
        mark("rect", {"stroke": "white"}, x=x, y=y, color=number("gain", scale=shades, legend=None), tooltip=details),
        mark("text", {"color": _INK}, x=x, y=y, text={"field": "text"}, tooltip=details),
    ]
    spec = chart(frame, layers, 26 * frame["workload"].nunique())
    spec["width"] = max(200, min(860, 130 * frame["policy"].nunique()))
    caption = f"Mean paired change from {comparison.baseline}; a star marks a significant one."
    if better != "none":
        caption += " Green is better and orange worse, with no colour where the favoured side did less work."
    return [Figure("matrix", f"{column.title} by policy and workload", caption, spec)]


def _signed(change: Change, unit: str) -> str:
    """Format a change as the sentences do, with its sign: "+260%"."""
    if not change.size:
        return "0"
    sign = "+" if change.size > 0 else MINUS
    size = size_text(change, unit)
    return sign + size if size[0].isdigit() else "\N{ALMOST EQUAL TO}0"
