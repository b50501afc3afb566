"""Report the cost of node groups."""

from __future__ import annotations

import math

from ksched.accounting import states
from ksched.report.analysis.comparison import Comparison
from ksched.report.data.occupancy import measured_us
from ksched.report.data.results import RunTables
from ksched.report.metrics.registry import metric
from ksched.report.page.tables import Section, metric_table

_HOUR_US = 3_600_000_000


def _total(run: RunTables, *, priced: bool) -> float:
    """Sum the paid node-hours or their cost; NaN without node groups."""
    costs = run.optional("node_costs")
    if costs is None:
        return math.nan
    begins, ends = costs["t_from_us"], costs["t_to_us"]
    hours = (measured_us(run, begins, ends) if run.run.is_window_of_replay else ends - begins) / _HOUR_US
    return float((hours * costs["price_per_hour"] if priced else hours).sum())


@metric("cost", title="Cost", unit="money", better="lower")
def cost(run: RunTables) -> float:
    """Cost of the nodes of all node groups from provisioning to release, in the currency of their prices; not defined
    without node groups."""
    return _total(run, priced=True)


@metric("cost_per_finished_pod", title="Cost per finished pod", unit="money", better="lower")
def cost_per_finished_pod(run: RunTables) -> float:
    """Cost divided by the number of completed replicas."""
    finished = int((run.replicas["state"] == states.COMPLETED).sum())
    return _total(run, priced=True) / finished if finished else math.nan


@metric("node_hours", title="Node-hours", unit="h", better="lower")
def node_hours(run: RunTables) -> float:
    """Billed node-hours of all node groups."""
    return _total(run, priced=False)


@metric("nodes_mean", title="Nodes, mean", unit="nodes", better="lower")
def nodes_mean(run: RunTables) -> float:
    """Time-averaged number of billed nodes."""
    costs, end = run.optional("node_costs"), run.interval_us[1]
    if costs is None or not run.duration_us:
        return math.nan
    released = costs["t_to_us"].mask(costs["t_to_us"] >= run.run.t_end_us, end)
    return float((measured_us(run, costs["t_from_us"], released) / _HOUR_US).sum()) / (run.duration_us / _HOUR_US)


TERMS = {"nodes_mean": "nodes on average"}
SUMMARY_METRICS = ("cost",)
METRICS = (cost, cost_per_finished_pod, node_hours, nodes_mean)


def section(comparison: Comparison, workload: str) -> Section:
    """Compare the cost of nodes."""
    return Section("Node cost", tables=metric_table(comparison, workload, ("cost", "cost_per_finished_pod")))
