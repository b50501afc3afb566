"""Heat maps of nodes over time, or their curves if they are few, and of policies over workloads."""

from __future__ import annotations

import json
import math

from ksched.report.analysis.comparison import Comparison
from ksched.report.answer.columns import rows_of
from ksched.report.charts.curves import DEMAND, collect_marks, early_end, with_faults
from ksched.report.charts.figure import NEUTRAL, VERDICT_COLOURS, Figure, Spec
from ksched.report.charts.spec import (
    Quantity,
    category,
    change_name,
    chart,
    interval_name,
    line_styles,
    mark,
    number,
    time_axis,
    tooltip,
    with_note,
)
from ksched.report.charts.styles import category_styles
from ksched.report.data.occupancy import node_intervals
from ksched.report.metrics.registry import RESOURCE_NAMES
from ksched.report.page.numbers import MINUS, Change, capitalised, size_text
from ksched.report.page.tables import metric_cell
from ksched.report.views.node_use import NodeUse, first_replicate, node_use

_MAX_HEIGHT = 200
_MAX_CURVES = 6
_MAX_NAMES = 12
_MAX_TALL_PANELS = 4
_ROW_HEIGHT = 16
"""The pixels that a row needs for its name, also in print."""
_SHADES = {"domain": [0, 25, 100], "range": ["#f6c445", "#7fbf9e", "#1f3f9e"], "clamp": True}
"""Nearly empty nodes stand out against both the full ones and the page."""
_INK = "#23272f"
"""Ink on the matrix's pale cells, on a light page and a dark one."""


def nodes(comparison: Comparison, workload: str) -> list[Figure]:
    """Draw each node's allocation over time: of the resource whose balance is asked for, or else the most contended."""
    if not comparison.resources:
        return []
    column = comparison.answer.column
    if column.metric.startswith("imbalance_") and column.part:
        use = node_use(comparison, workload, column.part, node_intervals)
    else:
        use = node_use(comparison, workload, comparison.resources[0])
    return node_figures(comparison, workload, use, "nodes", "allocation")


def node_figures(comparison: Comparison, workload: str, use: NodeUse | None, name: str, load: str) -> list[Figure]:
    """Draw the nodes' ``load``, such as "usage", with a panel per policy. Faults are marked."""
    if use is None:
        return []
    last = use.width * (int(use.cells["bin"].max()) + 1)
    time = time_axis(last) if use.timed else DEMAND
    factor = time.factor
    x = time.channel(axis={"grid": False, "tickCount": 5}, scale={"domain": [0, last / factor], "nice": False})
    subject = f"{capitalised(RESOURCE_NAMES.get(use.resource, use.resource))} {load}"
    draw = _node_map
    if use.is_balance and not use.is_merged and len(use.labels) <= _MAX_CURVES:
        draw = _node_curves
    spec, caption = draw(use, time, x, Quantity("allocated", subject, "%"))
    # Rows of two keep the panels wide enough for a time axis.
    spec |= {"columns": 2, "spec": spec["spec"] | {"width": 400}}
    faults = collect_marks(comparison, workload)
    if use.timed and len(faults):
        spec = with_faults(spec, faults, last / factor, factor)
        caption += " Outlines: faults."
    if use.timed:
        caption += early_end(first_replicate(comparison.runs[workload]).values(), last)
    return [Figure(name, f"{subject} by node", caption, spec)]


def _node_curves(use: NodeUse, time: Quantity, x: Spec, load: Quantity) -> tuple[Spec, str]:
    frame = use.cells[["policy", "allocated"]].assign(x=(use.cells["bin"] + 0.5) * use.width / time.factor)
    frame["node"] = [use.labels[row] for row in use.cells["row"]]
    y = load.channel(axis={"tickCount": 3})
    styles = line_styles("node", category_styles(use.labels))
    details = tooltip("policy", "node", time, load)
    lines = mark("line", {"strokeWidth": 1.6}, x=x, y=y, tooltip=details, **styles)
    caption = f"One line per node ({use.replicate}). The closer they are, the better the balance."
    height = 160 if frame["policy"].nunique() <= _MAX_TALL_PANELS else 75
    return chart(frame, [lines], height, panels="policy"), caption


def _node_map(use: NodeUse, time: Quantity, x: Spec, load: Quantity) -> tuple[Spec, str]:
    rows = len(use.labels)
    bin_width = use.width / time.factor
    # An empty cell is there only to keep its panel, or the place of another mark.
    blank = {"test": "datum.allocated == 0", "value": "transparent"}
    cells = mark(
        "rect",
        {"x2Offset": 0.5, "y2Offset": 0.5},  # overlap, or viewers show seams
        x=x,
        x2={"field": "end"},
        y=number("row", scale={"domain": [rows, 0], "nice": False}, axis=_row_axis(use)),
        y2={"field": "below"},
        color=load.channel(scale=_SHADES, legend={"orient": "top", "gradientLength": 120}, condition=blank),
        tooltip=tooltip("policy", "nodes", time, load.of("allocated", f"{load.name}, at most")),
    )
    fields = {
        "end": f"datum.until * {bin_width!r}",
        "below": "datum.row + 1",
        "nodes": f"{json.dumps(use.labels)}[datum.row]",
    }
    frame = use.stretches()
    frame = frame.assign(x=frame["bin"] * bin_width)
    spec = chart(frame, [cells], min(max(80, _ROW_HEIGHT * rows), _MAX_HEIGHT), panels="policy")
    spec["transform"] = [{"calculate": expression, "as": name} for name, expression in fields.items()]
    caption = f"One row per node ({use.replicate}); blank is empty."
    if use.is_merged:
        order = "the fullest at each time first" if use.is_balance else "the fullest first"
        caption = f"A row is the mean of one or more nodes, {order} ({use.replicate}); blank is empty."
    if use.groups:
        caption += " Nodes are grouped by pool, and by the labels that pods prefer."
    return spec, caption


def _row_axis(use: NodeUse) -> Spec:
    """Name the nodes or, if they are many, their groups, with a line above each."""
    if not use.is_merged and (len(use.labels) <= _MAX_NAMES or not use.groups):
        step = math.ceil(len(use.labels) / _MAX_NAMES)
        return _named_rows({row + 0.5: use.labels[row] for row in range(0, len(use.labels), step)})
    if not use.groups:
        return _named_rows({0.5: "fullest", len(use.labels) - 0.5: "emptiest"})
    lines = {"grid": True, "gridColor": NEUTRAL, "zindex": 1, "labelBaseline": "top"}
    return _named_rows({row: name for name, row in use.groups.items()}) | lines


def _named_rows(names: dict[float, str]) -> Spec:
    text = f"{json.dumps(names)}[datum.value]"
    return {"values": list(names), "labelExpr": text, "grid": False, "labelOverlap": "greedy", "labelSeparation": 0}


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
    cells = [metric_cell(comparison, *key, column) for key in zip(rows["policy"], rows["workload"], strict=True)]
    frame["change"] = [cell.small for cell in cells]
    frame["interval"] = [cell.interval or "none" for cell in cells]
    frame["workload"] = frame["workload"].map(comparison.answer.workloads)
    frame["gain"] = frame["difference"] * {"higher": 1, "lower": -1, "none": 0}[better] * rows["comparable"]
    texts = [cell.small for cell in cells]
    if relative or unit == "%":  # fewer digits than the table's leave space for more columns
        texts = [_signed(Change(difference, is_relative=relative), unit) for difference in frame["difference"]]
    frame["text"] = [f"{text}*" if cell.is_significant else text for text, cell in zip(texts, cells, strict=True)]
    extreme = float(frame["gain"].abs().max()) or 1.0
    if relative:  # one manifold increase would leave all other cells pale
        extreme = min(extreme, 100.0)
    x = category("policy", comparison.policies, axis={"orient": "top", "labelAngle": -30, "labelAlign": "left"})
    y = category("workload", comparison.answer.workloads.values())
    name = capitalised(change_name(comparison, column))
    details = tooltip("workload", "policy", change=name, interval=interval_name(comparison))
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
    policies = frame["policy"].nunique()
    spec["width"] = max(200, min(860, 130 * policies))
    # In a narrower plot, the cells' texts would overlap.
    spec["usermeta"] = {"characters": policies * (max(map(len, frame["text"])) + 1)}
    note = f"{name}."
    if any(cell.is_significant for cell in cells):
        note += " A star marks a significant one."
    if better != "none":
        note += " Green is better, and orange worse."
    if not rows["comparable"].all():
        note += " A change that is no win has no colour."
    return [Figure("matrix", f"{column.title} by policy and workload", "", with_note(spec, note))]


def _signed(change: Change, unit: str) -> str:
    """Format a change as the sentences do, with its sign: "+260%"."""
    if not change.size:
        return "0"
    sign = "+" if change.size > 0 else MINUS
    size = size_text(change, unit)
    return sign + size if size[0].isdigit() else "\N{ALMOST EQUAL TO}0"
