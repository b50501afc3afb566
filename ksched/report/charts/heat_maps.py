"""Heat maps: nodes over time, and policies over workloads."""

from __future__ import annotations

import json
import math

import pandas as pd

from ksched.common.significance import SIGNIFICANT
from ksched.report.analysis.comparison import Comparison
from ksched.report.charts.curves import DEMAND, time_unit, with_faults
from ksched.report.charts.figure import VERDICT_COLOURS, Figure
from ksched.report.charts.spec import (
    category,
    chart,
    mark,
    number,
    tooltip,
)
from ksched.report.metrics.registry import RESOURCE_NAMES
from ksched.report.page.headlines import change_name, rows_of, separating_column
from ksched.report.page.numbers import capitalised, change, has_typical
from ksched.report.views.node_use import node_use

MOST_WORKLOADS = 80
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
    ticks = list(range(0, len(use.labels), max(1, math.ceil(len(use.labels) / 12))))
    rows, labels = len(use.labels), json.dumps(use.labels)
    axis = {"values": ticks, "labelExpr": f"{labels}[datum.value]", "grid": False, "labelBaseline": "top"}
    shades = {"scheme": "viridis", "domain": [0, 100], "clamp": True}
    cells = mark(
        "rect",
        {"x2Offset": 0.5, "y2Offset": 0.5},  # overlap, or viewers show seams
        x=number("x", title, axis={"grid": False, "tickCount": 5}, scale={"nice": False}),
        x2={"field": "end"},
        y=number("row", scale={"domain": [rows, 0], "nice": False}, axis=axis),
        y2={"field": "below"},
        color=number("allocated", "Utilisation (%)", scale=shades, legend={"orient": "top", "gradientLength": 120}),
        tooltip=tooltip("policy", "nodes", x=title, allocated="utilisation (%)"),
    )
    fields = {
        "x": f"datum.bin * {width!r}",
        "end": f"(datum.bin + 1) * {width!r}",
        "below": "datum.row + 1",
        "nodes": f"{labels}[datum.row]",
    }
    spec = chart(use.cells, [cells], max(80, 9 * rows), panels="policy")
    spec["transform"] = [{"calculate": expression, "as": name} for name, expression in fields.items()]
    name = RESOURCE_NAMES.get(use.resource, use.resource)
    grouped = any(" +" in label for label in use.labels)
    caption = f"Seed {use.seed}. Nodes are sorted by type" + (" and grouped per row (+n more)." if grouped else ".")
    if use.timed and len(faults):
        caption += " White outlines: faults."
    drawn = with_faults(spec, faults, last / factor, factor) if use.timed else spec
    return [Figure("nodes", f"{capitalised(name)} utilisation by node", caption, drawn)]


def matrix(comparison: Comparison) -> list[Figure]:
    """Draw the separating metric by policy and workload: green is better, a star is significant."""
    column = separating_column(comparison)
    rows = rows_of(comparison.frame, column)
    better = comparison.metrics[column.metric].better
    if not len(rows) or better == "none" or len(comparison.workloads) > MOST_WORKLOADS:
        return []
    relative = bool(rows["unit"].iloc[0] != "%" and rows["relative"].notna().all())
    frame = rows[["policy", "workload", "verdict"]].copy()
    frame["difference"] = rows["relative" if relative else "diff"]
    frame["change"] = [change(row) if has_typical(row) else "no CI" for row in rows.to_dict("records")]
    frame["gain"] = frame["difference"] * (1 if better == "higher" else -1) * rows["comparable"]
    frame["text"] = [
        f"{difference:+.2g}{'*' if p < SIGNIFICANT and verdict not in ('equal', 'undecided') else ''}".replace(
            "-", "\N{MINUS SIGN}"
        )
        for difference, p, verdict in zip(frame["difference"], rows["p_holm"], frame["verdict"], strict=True)
    ]
    extreme = float(frame["gain"].abs().max()) or 1.0
    unit = "% of the baseline" if relative else "in the metric's unit"
    x = category("policy", comparison.policies, axis={"orient": "top", "labelAngle": -30, "labelAlign": "left"})
    y = category("workload", comparison.workloads)
    details = tooltip("workload", "policy", difference=unit)
    details.append({"field": "change", "type": "nominal", "title": f"{change_name(comparison)}, with 95% CI"})
    shades = {
        "domain": [-extreme, 0, extreme],
        "range": [VERDICT_COLOURS["worse"], "#f4f5f7", VERDICT_COLOURS["better"]],
    }
    layers = [
        mark("rect", {"stroke": "white"}, x=x, y=y, color=number("gain", scale=shades, legend=None), tooltip=details),
        mark("text", {"color": _INK}, x=x, y=y, text={"field": "text"}, tooltip=details),
    ]
    spec = chart(frame, layers, 26 * frame["workload"].nunique())
    spec["width"] = max(200, min(860, 130 * frame["policy"].nunique()))
    caption = (
        f"Mean paired difference from {comparison.baseline}, {unit}; green is better, orange worse, a star marks p < "
        f"{SIGNIFICANT} after Holm's correction. No colour where the favoured side did less work."
    )
    return [Figure("matrix", f"{column.title} by policy and workload", caption, spec)]
