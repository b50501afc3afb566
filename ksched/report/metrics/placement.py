"""Metrics of placement: the nodes that a workload keeps in use, and how well pods' nodes suit their preferences.

tests/benchmarks/separate_period_rates.py measures the error rate of those that separate periods test.
"""

from __future__ import annotations

import math
from dataclasses import replace

import numpy as np

from ksched.common.accounting.arrays import Ints
from ksched.report.data.column_arrays import Arrays, columns_of
from ksched.report.data.given_cluster import has_only_autoscaler_taints, untolerated_counts
from ksched.report.data.job_classes import is_daemon
from ksched.report.data.nodes_in_use import busy_intervals, fewest_nodes, mean_of, nodes_in_use, peak_of, sum_steps
from ksched.report.data.occupancy import REQUEST, knows_daemons, node_capacity
from ksched.report.data.results import RunTables
from ksched.report.data.weighed_nodes import mean_weight, recorded
from ksched.report.metrics.needs import trace_need
from ksched.report.metrics.registry import Bound, metric
from ksched.report.metrics.totals import total_of

_PREFERRED_AFFINITY = trace_need(
    "pods with a preferred node affinity",
    "add a column `prefers` to the job table, or use `ksched traces edit --mark-jobs`",
    "preferred affinity",
)
_SOFT_TAINTS = trace_need(
    "nodes with a PreferNoSchedule taint",
    "add a column `taints` to the node table, or use `ksched traces edit --mark-nodes`",
    "soft taints",
)


@metric(
    "nodes_in_use_mean",
    title="Nodes in use, mean",
    unit="nodes",
    better="lower",
    covers="arrivals",
    term="nodes in use",
    topic="placement",
    tested_by="separate_periods",
    beside=("nodes_in_use_max", "packing_density.{resource}"),
    bound=Bound(
        "the demand at each moment, rounded up to whole nodes", lambda run: mean_of(run, fewest_nodes(run.replay))
    ),
    recorded=lambda run: mean_weight(run, recorded(run.replay, True), "nodes"),
)
def _nodes_in_use_mean(run: RunTables) -> float:
    """Hours in which nodes have a pod other than a DaemonSet's or a static one, divided by the stated time, or else by
    the planned time. With long queues, it can exceed the size of the cluster. A crashed node does not count. It is the
    peak in a replay without times, and the final number if pods arrive within an hour and never end."""
    return mean_of(run, nodes_in_use(run.replay)) if knows_daemons(run) else math.nan


nodes_in_use_mean = replace(_nodes_in_use_mean, total="node_hours_in_use")
node_hours_in_use = total_of(nodes_in_use_mean, "Node-hours in use", "node-hours")


@metric(
    "nodes_in_use_max",
    title="Nodes in use, peak",
    unit="nodes",
    better="lower",
    covers="arrivals",
    term="nodes in use at the peak",
    topic="placement",
    bound=Bound("the peak demand, rounded up to whole nodes", lambda run: peak_of(run, fewest_nodes(run.replay))),
)
def nodes_in_use_max(run: RunTables) -> float:
    """Highest number of nodes in use in the measured time."""
    return peak_of(run, nodes_in_use(run.replay)) if knows_daemons(run) else math.nan


@metric(
    "packing_density",
    title="Packing density",
    unit="%",
    better="higher",
    parts=tuple(REQUEST),
    covers="arrivals",
    term="{part} packing density",
    topic="placement",
    tested_by="separate_periods",
    beside=("nodes_in_use_mean",),
)
def packing_density(run: RunTables) -> dict[str, float]:
    """The requests on the nodes in use, as a share of these nodes' capacity. Both are summed over the measured
    time."""
    if not knows_daemons(run):
        return {}
    busy = busy_intervals(run.replay)
    densities = {}
    for resource in run.resources:
        capacity = node_capacity(columns_of(run, "nodes"), resource)[busy["row"]]
        offered = _mean_amount(run, busy, capacity)
        densities[resource] = 100 * _mean_amount(run, busy, busy[resource]) / offered if offered else math.nan
    return densities


def _mean_amount(run: RunTables, intervals: Arrays, amounts: Ints) -> float:
    return mean_of(run, sum_steps(intervals["begin"], intervals["end"], amounts))


@metric(
    "preferences_met",
    title="Preferences met",
    unit="%",
    better="higher",
    is_plural=True,
    topic="preferences",
    tested_by="separate_periods",
    needs=(_PREFERRED_AFFINITY,),
)
def preferences_met(run: RunTables) -> float:
    """Share of the pods with a preferred node affinity whose node had the highest weight that any node offered them
    when they were bound. A replica that never got a node counts once, as unmet."""
    pods = columns_of(run, "pods")
    if "best_weight" not in pods:
        return math.nan
    prefers = pods.is_known("best_weight") & ~is_daemon(run)
    placed = prefers & run.held_node
    unplaced = np.setdiff1d(run.replica_rows[prefers], [-1, *run.replica_rows[placed]])
    total = placed.sum() + len(unplaced)
    met = (pods.floats("preferred_weight") == pods.floats("best_weight"))[placed].sum()
    return 100 * float(met / total) if total else math.nan


@metric(
    "untolerated_taints",
    title="Pods on untolerated taints",
    unit="%",
    better="lower",
    is_plural=True,
    topic="preferences",
    tested_by="separate_periods",
    needs=(_SOFT_TAINTS,),
)
def untolerated_taints(run: RunTables) -> float:
    """Share of the placed pods whose node had a PreferNoSchedule taint that they do not tolerate when they were bound.
    Pods of DaemonSets and static pods do not count, nor does cluster-autoscaler's taint on unneeded nodes."""
    if "untolerated_taints" not in columns_of(run, "pods") or has_only_autoscaler_taints(run.replay):
        return math.nan
    counts = untolerated_counts(run)
    counts = counts[run.held_node & ~is_daemon(run) & ~np.isnan(counts)]
    return 100 * float((counts > 0).mean()) if len(counts) else math.nan


PLACEMENT = (
    nodes_in_use_mean,
    node_hours_in_use,
    nodes_in_use_max,
    packing_density,
    preferences_met,
    untolerated_taints,
)
