"""Draw each node's usage over time: by itself for a balance, and otherwise beside its requests."""

from __future__ import annotations

from dataclasses import replace

import numpy as np
import pandas as pd

from ksched.report.analysis.comparison import Comparison
from ksched.report.charts.figure import Figure
from ksched.report.charts.heat_maps import node_figures
from ksched.report.charts.spec import mark, tooltip
from ksched.report.data.occupancy import has_served_usage, node_capacity, usage_intervals
from ksched.report.data.results import RunTables
from ksched.report.views.node_use import (
    NodeUse,
    first_replicate,
    held_by_node,
    map_size,
    node_sort_key,
    node_use,
    replicate_title,
)
from ksched.report.views.series import Floats

_SHADES = {
    "domain": [0, 100, 100.01, 150],
    "range": ["#eef3fb", "#6a8fdb", "#c2410c", "#611a05"],
    "interpolate": "rgb",
    "clamp": True,
}
"""Overload has another hue, and is darker for greyscale."""
_CROSS = {"shape": "cross", "angle": 45, "size": 50, "fill": "#111", "stroke": "white", "strokeWidth": 0.6}
_MEASURES = {"cpu": "mean demand", "memory": "peak usage"}


def usage_by_node(comparison: Comparison, workload: str, resource: str) -> list[Figure]:
    """Draw the usage that a primary ``usage_imbalance`` measures, or else the requests and usage that show a risk."""
    runs = first_replicate(comparison.runs[workload])
    runs = {policy: run for policy, run in runs.items() if run.counts.get("node_usage") and run.pending_time_meaningful}
    if not runs:
        return []
    replays = {policy: comparison.tables(run).replay for policy, run in runs.items()}
    is_balance = comparison.answer.column.metric == "usage_imbalance"
    if is_balance and all(map(has_served_usage, replays.values())):
        use = node_use(comparison, workload, resource, usage_intervals)
        return node_figures(comparison, workload, use, f"{resource}_by_node", "usage")
    return _beside_requests(comparison, workload, replays, resource)


def _beside_requests(
    comparison: Comparison, workload: str, replays: dict[str, RunTables], resource: str
) -> list[Figure]:
    """Draw two heat maps for each policy: the requests, and the usage with the evictions."""
    size = map_size(4 * len(comparison.policies) * len(comparison.workloads))
    if size is None:
        return []
    most_rows, bins = size
    end_s = max(replay.run.t_end_us for replay in replays.values()) / 1e6
    edges = np.linspace(0, end_s, bins + 1)
    peaks = pd.concat(replay.run.table("node_usage").groupby("node")[resource].max() for replay in replays.values())
    busiest = peaks.groupby(level=0).max().nlargest(most_rows).index
    nodes = sorted(busiest, key=node_sort_key)
    if not nodes:
        return []
    cells = pd.concat(
        [_cells(policy, replay, resource, edges, pd.Index(nodes)) for policy, replay in replays.items()],
        ignore_index=True,
    )
    replicate = replicate_title(comparison, workload, next(iter(replays.values())).run)
    use = NodeUse(replicate, resource, True, end_s / bins, tuple(nodes), {}, False, False, cells)
    (figure,) = node_figures(comparison, workload, use, f"{resource}_by_node", "requests and usage")
    layers = figure.spec["spec"]["layer"]
    layers[0]["encoding"]["color"]["scale"] = _SHADES
    layers[0]["encoding"]["color"]["legend"]["values"] = [0, 50, 100, 150]
    centre = "datum.x + (datum.end - datum.x) / (datum.until - datum.bin) / 2"  # of the stretch's first bin
    figure.spec["transform"] += [
        {"calculate": centre, "as": "centre"},
        {"calculate": "datum.row + 0.5", "as": "middle"},
    ]
    place = {axis: layers[0]["encoding"][axis] | {"field": field} for axis, field in (("x", "centre"), ("y", "middle"))}
    layers.append(mark("point", _CROSS, where="datum.evictions > 0", tooltip=tooltip("evictions"), **place))
    caption = f"{figure.caption} Crosses are evictions for memory."
    if len(nodes) == most_rows:
        caption += f" Only the {most_rows} nodes with the highest usage are shown."
    return [replace(figure, caption=caption)]


def _cells(policy: str, run: RunTables, resource: str, edges: Floats, nodes: pd.Index[str]) -> pd.DataFrame:
    """Return the cells of a :class:`NodeUse` and their evictions, with a row for each of the ``nodes``."""
    usage = run.optional("node_usage")
    kills = run.optional("memory_kills")
    assert usage is not None and kills is not None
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

    sizes = run.nodes.drop_duplicates("node", keep="last").set_index("node")
    # Another policy may have bought a node that this one lacks.
    capacity = pd.Series(node_capacity(sizes, resource), sizes.index).reindex(nodes, fill_value=0).to_numpy()
    requested = held_by_node(run, resource, True, nodes, edges) / np.maximum(capacity, 1)[:, None]
    evicted = kills[kills["cause"] == "eviction"]
    places = (nodes.get_indexer(pd.Index(evicted["node"])), evicted["t_us"].to_numpy(np.float64) / 1e6)
    evictions, *_ = np.histogram2d(*places, bins=(np.arange(len(nodes) + 1), edges))
    frames = []
    row, position = np.indices(used.shape).reshape(2, -1)
    for panel, shares, marks in (("requests", requested, 0 * evictions), (_MEASURES[resource], used, evictions)):
        cells = {"row": row, "bin": position, "allocated": (100 * shares).round(3).ravel(), "evictions": marks.ravel()}
        frames.append(pd.DataFrame({"policy": f"{policy}: {panel}", **cells}))
    return pd.concat(frames)
