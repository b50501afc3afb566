"""The curves that explain the answers on nodes in use, on node groups and on a filled cluster."""

from __future__ import annotations

import math
from collections.abc import Callable, Sequence
from itertools import cycle
from typing import Literal

import numpy as np
import pandas as pd

from ksched.question import NODES_IN_USE, OF_NODES_IN_USE, OF_NODES_PROVISIONED
from ksched.report.analysis.comparison import Comparison
from ksched.report.analysis.difference import MetricColumn
from ksched.report.answer.differences import shown_bound
from ksched.report.charts.curves import DEMAND, time_figures
from ksched.report.charts.figure import TAUPE, Figure, Spec
from ksched.report.charts.spec import Quantity, band_note, chart, policy_lines, time_axis
from ksched.report.data import weighed_nodes
from ksched.report.data.measured_time import stated_end_us
from ksched.report.data.nodes_in_use import Steps, fewest_nodes
from ksched.report.data.occupancy import integral, knows_daemons
from ksched.report.data.results import RunTables
from ksched.report.data.windows import whole_replay
from ksched.report.metrics.registry import RESOURCE_NAMES
from ksched.report.views import series
from ksched.report.views.series import Floats

_WEIGHT_NAMES = {
    "nodes": "Nodes",
    "price": "Hourly cost of the nodes",
    "cpu": "Cores of the nodes",
    "memory": "GiB of the nodes",
    "gpu": "GPUs of the nodes",
}
_RECORDED_POINTS = 40
_FULL = 70
"""The arrived demand (%) from which a filled cluster is drawn. Before it, every policy places nearly every pod."""


def in_use(comparison: Comparison, workload: str) -> list[Figure]:
    """Draw the nodes in use under each policy, weighed as the answer weighs them. Their number has a lower bound."""
    first = _first_run(comparison, workload)
    if first is None or not knows_daemons(first):
        return []
    weight = _weight(comparison, OF_NODES_IN_USE)
    note = "Brief peaks are averaged out."
    nodes = MetricColumn(NODES_IN_USE, "", "")
    has_bound = weight == "nodes" and not math.isnan(shown_bound(comparison, workload, nodes))
    if has_bound:
        note = f"The shaded area is the lower bound: the demand, rounded up to whole nodes. {note}"
    figures = _over_time(comparison, workload, weighed_nodes.in_use, weight, "in use", note)
    if figures and has_bound:
        _add_bound(figures[0], comparison, workload, _end_us(comparison, workload))
    return figures


def node_count(comparison: Comparison, workload: str) -> list[Figure]:
    """Draw the nodes that are paid for over time; nothing without node groups."""
    if comparison.answer.column.metric in OF_NODES_PROVISIONED:
        weight = _weight(comparison, OF_NODES_PROVISIONED)
        return _over_time(comparison, workload, weighed_nodes.provisioned, weight, "provisioned", "")

    def curve(run: RunTables, edges: Floats) -> tuple[Floats, ...]:
        paid = run.run.table("node_costs")
        begins_s = paid["t_from_us"].to_numpy() / 1e6
        ends_s = paid["t_to_us"].to_numpy() / 1e6
        return (np.diff(integral(begins_s, ends_s, np.ones(len(paid)), edges)) / np.diff(edges),)

    frame = series.binned(comparison, workload, "node_costs", {"Nodes": ""}, curve, until=max)
    note = "The area below a line is its node-hours."
    return time_figures(comparison, workload, frame, "node_count", "Nodes of the node groups over time", note)


def _first_run(comparison: Comparison, workload: str) -> RunTables | None:
    runs = next(iter(comparison.runs[workload].values()), [])
    return comparison.tables(runs[0]) if runs else None


def _end_us(comparison: Comparison, workload: str) -> int:
    """Return the stated end of a workload's measured time, or else that of its longest run."""
    runs = [whole_replay(run) for own in comparison.runs[workload].values() for run in own]
    return stated_end_us(runs[0]) or max(run.t_end_us for run in runs)


def _weight(comparison: Comparison, metrics: Sequence[str]) -> str:
    """Return what a node counts for in the answer, given the means and totals of the nodes' number, size and price."""
    column = comparison.answer.column
    weights = dict(zip(metrics, cycle(["nodes", column.part, "price"])))
    return weights.get(column.metric, "nodes")


def _over_time(
    comparison: Comparison,
    workload: str,
    periods_of: Callable[[RunTables], weighed_nodes.Periods | None],
    weight: str,
    state: Literal["in use", "provisioned"],
    note: str,
) -> list[Figure]:
    """Draw the summed weight of some nodes over the measured time, beside the cluster's own record."""
    first = _first_run(comparison, workload)
    if first is None:
        return []
    end_us = _end_us(comparison, workload)
    title = f"{_WEIGHT_NAMES[weight]} {state}"

    def means(periods: weighed_nodes.Periods | None, edges: Floats) -> Floats:
        steps = None if periods is None else weighed_nodes.weighed(periods, weight)
        if steps is None:
            return np.full(len(edges) - 1, np.nan)
        return _bin_means(steps, edges) / weighed_nodes.WEIGHTS[weight]

    def curve(run: RunTables, edges: Floats) -> tuple[Floats, ...]:
        return (means(periods_of(run.replay), edges),)

    frame = series.binned(comparison, workload, "pods", {title: ""}, curve, until=lambda ends: end_us)
    record = weighed_nodes.recorded(first.replay, is_in_use=state == "in use")
    if record is not None:
        note = f"Circles: the cluster's own record. {note}"
    name = "nodes_in_use" if state == "in use" else "node_count"
    figures = time_figures(comparison, workload, frame, name, f"{title} over time", note)
    if figures and record is not None:
        edges = np.linspace(0, end_us / 1e6, _RECORDED_POINTS + 1)
        middles = (edges[1:] + edges[:-1]) / 2 / time_axis(float(frame["x"].max())).factor
        _add_record(figures[0], pd.DataFrame({"x": middles, "value": means(record, edges)}).dropna())
    return figures


def _bin_means(steps: Steps, edges: Floats) -> Floats:
    times_us, counts = steps
    return series.bin_means(times_us / 1e6, counts.astype(np.float64), edges)


def _layer(points: pd.DataFrame, kind: str, style: Spec, **channels: Spec) -> Spec:
    """Define a layer with data of its own. The policies' lines name the axes."""
    position = {"x": {"field": "x", "type": "quantitative"}, "y": {"field": "value", "type": "quantitative"}}
    data = {"values": points.round(4).to_dict("records")}
    return {"data": data, "mark": {"type": kind, **style}, "encoding": position | channels}


def _add_record(figure: Figure, points: pd.DataFrame) -> None:
    # A figure's file has no caption, so the marks are named in place.
    label = {"text": "record", "color": TAUPE, "baseline": "top", "align": "right", "dy": 6}
    figure.spec["layer"].append(_layer(points, "point", {"color": TAUPE, "size": 22, "strokeWidth": 1}))
    figure.spec["layer"].append(_layer(points[-1:], "text", label))


def _add_bound(figure: Figure, comparison: Comparison, workload: str, end_us: int) -> None:
    def curve(run: RunTables, edges: Floats) -> tuple[Floats, ...]:
        return (_bin_means(fewest_nodes(run.replay), edges),)

    bounds = series.binned(comparison, workload, "pods", {"Fewest nodes": ""}, curve, until=lambda ends: end_us)
    bound = bounds[bounds["policy"] == comparison.baseline].groupby("x")["value"].mean().reset_index()
    bound["x"] /= time_axis(float(bound["x"].max())).factor
    figure.spec["layer"].insert(0, _layer(bound, "area", {"color": TAUPE, "opacity": 0.2}))
    label = {"text": "lower bound", "color": TAUPE, "baseline": "bottom", "dy": -3}
    middle = pd.DataFrame({"x": [bound["x"].median()]})
    figure.spec["layer"].append(_layer(middle, "text", label, y={"value": "height"}))


def idle(comparison: Comparison, curves: pd.DataFrame) -> list[Figure]:
    """Draw how the idle capacity falls as the cluster fills, given the curves of ``series.progress``."""
    if "idle" not in comparison.question.topic.figures or not len(curves):
        return []
    resource = comparison.answer.column.part or comparison.question.metrics[0].partition(".")[2]
    rows = curves[curves["resource"] == resource]
    if not len(rows):
        return []
    if rows["x"].max() > 100:
        rows = rows[rows["x"] >= _FULL]
    frame = rows[["policy", "x"]].assign(
        idle=100 - rows["allocated"], lo=100 - rows["allocated_hi"], hi=100 - rows["allocated_lo"]
    )
    name = RESOURCE_NAMES.get(resource, resource)
    y = Quantity("idle", f"Idle {name} capacity", "%")
    layers = policy_lines(comparison, frame, DEMAND, y, x_options={"scale": {"zero": False, "nice": False}})
    caption = f"A line levels off where arriving pods no longer fit.{band_note(frame)}"
    return [Figure("idle", f"Idle {name} capacity as the cluster fills", caption, chart(frame, layers, 200))]
