"""Draw each node's usage over time beside its requests."""

from __future__ import annotations

import json

import numpy as np
import pandas as pd

from ksched.report.analysis.comparison import Comparison
from ksched.report.charts.curves import time_unit
from ksched.report.charts.figure import Figure
from ksched.report.charts.spec import chart, mark, number, tooltip
from ksched.report.data.occupancy import node_capacity
from ksched.report.data.results import RunTables
from ksched.report.views.node_use import first_replicate, held_by_node, map_size, node_sort_key
from ksched.report.views.series import Floats

_SHADES = {
    "domain": [0, 100, 100.01, 150],
    "range": ["#eef3fb", "#3f66c4", "#f6c445", "#d9541e"],
    "interpolate": "rgb",
    "clamp": True,
}
"""Overload has another hue."""
_SHADE_STEP = 5
_TITLES = {"cpu": "CPU", "memory": "Memory"}
_MEASURES = {"cpu": "mean demand", "memory": "peak usage"}


def usage_by_node(comparison: Comparison, workload: str, resource: str) -> list[Figure]:
    """Draw two heat maps for each policy: the requests, and the usage with the evictions."""
    size = map_size(4 * len(comparison.policies) * len(comparison.workloads))
    runs = first_replicate(comparison.runs[workload])
    runs = {policy: run for policy, run in runs.items() if run.counts.get("node_usage") and run.pending_time_meaningful}
    if size is None or not runs:
        return []
    most_rows, bins = size
    end_s = max(run.t_end_us for run in runs.values()) / 1e6
    edges = np.linspace(0, end_s, bins + 1)
    frames = []
    names: dict[str, list[str]] = {}
    for policy, run in runs.items():
        cells, nodes = _cells(comparison.tables(run).replay, resource, edges, most_rows)
        frames.append(cells.assign(panel=f"{policy}: " + cells["panel"]))
        names |= dict.fromkeys(frames[-1]["panel"].unique(), nodes)
    frame = pd.concat(frames, ignore_index=True)
    if not len(frame):
        return []

    factor, unit = time_unit(end_s)
    width = end_s / bins / factor
    rows = int(frame["row"].max()) + 1
    x = number("x", f"Time ({unit})", axis={"grid": False}, scale={"domain": [0, bins * width], "nice": False})
    y = number("row", "Nodes", scale={"domain": [rows, 0], "nice": False}, axis={"values": []})
    details = tooltip("node", share="% of the node, at most", evictions="evictions")
    colour = number("share", "Share of the node (%)", scale=_SHADES, legend={"orient": "top", "gradientLength": 160})
    cross = {"shape": "cross", "angle": 45, "size": 30, "filled": True, "color": "#111", "opacity": 1}
    layers = [
        mark(
            "rect",
            {"x2Offset": 0.5, "y2Offset": 0.5},
            x=x,
            y=y,
            x2={"field": "end"},
            y2={"field": "below"},
            color=colour,
            tooltip=details,
        ),
        mark("point", cross, where="datum.evictions > 0", x=x | {"field": "centre"}, y=y | {"field": "middle"}),
    ]
    fields = {
        "x": f"datum.bin * {width!r}",
        "centre": f"(datum.bin + 0.5) * {width!r}",
        "end": f"(datum.bin + 1) * {width!r}",
        "middle": "datum.row + 0.5",
        "below": "datum.row + 1",
        "node": f"{json.dumps(names)}[datum.panel][datum.row]",
    }
    spec = chart(frame, layers, min(max(80, 8 * rows), 200), panels="panel")
    spec["transform"] = [{"calculate": expression, "as": name} for name, expression in fields.items()]
    spec["columns"] = 2
    spec["spec"]["width"] = 400
    caption = "One row per node, in the first replay; crosses are evictions for memory."
    if rows == most_rows:
        caption += f" Only the {rows} nodes with the highest usage are shown."
    return [Figure(f"{resource}_by_node", f"{_TITLES[resource]} requests and usage by node", caption, spec)]


def _cells(run: RunTables, resource: str, edges: Floats, most_rows: int) -> tuple[pd.DataFrame, list[str]]:
    """Return the columns panel, row, bin, share and evictions, and the node of each row."""
    usage = run.optional("node_usage")
    kills = run.optional("memory_kills")
    assert usage is not None and kills is not None
    nodes = pd.Index(sorted(usage.groupby("node")[resource].max().nlargest(most_rows).index, key=node_sort_key))
    usage = usage[usage["node"].isin(nodes)]
    rows = nodes.get_indexer(pd.Index(usage["node"]))
    begins, ends = (usage[name].to_numpy(np.float64) / 1e6 for name in ("t_from_us", "t_to_us"))
    used = np.zeros((len(nodes), len(edges) - 1))
    for column, begin, end in zip(used.T, edges, edges[1:], strict=False):
        overlap = (np.minimum(ends, end) - np.maximum(begins, begin)).clip(0) / (end - begin)
        if resource == "cpu":
            np.add.at(column, rows, usage[resource].to_numpy() * overlap)
        else:
            np.maximum.at(column, rows, usage[resource].to_numpy() * (overlap > 0))

    sizes = run.nodes.drop_duplicates("node", keep="last").set_index("node").loc[nodes]
    requested = held_by_node(run, resource, True, nodes, edges) / np.maximum(node_capacity(sizes, resource), 1)[:, None]
    evicted = kills[kills["cause"] == "eviction"]
    places = (nodes.get_indexer(pd.Index(evicted["node"])), evicted["t_us"].to_numpy(np.float64) / 1e6)
    evictions, *_ = np.histogram2d(*places, bins=(np.arange(len(nodes) + 1), edges))
    frames = []
    for panel, shares, marks in (("requests", requested, 0 * evictions), (_MEASURES[resource], used, evictions)):
        shades = np.ceil((100 * shares).round(3) / _SHADE_STEP) * _SHADE_STEP
        is_shown = (shades > 0) | (marks > 0)
        is_shown[0, 0] = True  # a panel without cells would be dropped
        row, position = is_shown.nonzero()
        cells = {"row": row, "bin": position, "share": shades[is_shown], "evictions": marks[is_shown]}
        frames.append(pd.DataFrame({"panel": panel, **cells}))
    return pd.concat(frames), nodes.tolist()
