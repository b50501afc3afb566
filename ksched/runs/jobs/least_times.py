"""How fast the jobs of a trace with speeds could be done under any policy. The report's bounds rest on this."""

from __future__ import annotations

from graphlib import TopologicalSorter

import numpy as np
import pyarrow as pa

from ksched.common.accounting.arrays import Ints
from ksched.common.makespan_lp import MAX_PAIRS, relax, resource_shares
from ksched.traces.check.empty_nodes import usable_nodes
from ksched.traces.recorded.recorded_placement import start_nodes
from ksched.traces.replaying.dependencies import dependencies
from ksched.traces.replaying.specs import object_names
from ksched.traces.speeds import has_speeds, speed_matrix, speed_signal
from ksched.traces.times import first_submission
from ksched.traces.trace import Array, Trace, column, per_trace, valid, workload_rows

_CHUNK_PAIRS = 1_000_000
_SOLVER_ERROR = 1e-8
"""The share by which the optimum is lowered, so that a schedule which attains it is not below it."""


@per_trace
def top_speeds(trace: Trace, only_usable: bool = False) -> Array:
    """Return each pod's speed on the fastest node that is large enough for it; 1 if there is none.

    ``only_usable`` also leaves out the nodes whose labels or taints admit no pod.
    """
    requests, capacities = _amounts(trace)
    speeds = np.zeros(len(requests))
    step = _CHUNK_PAIRS // max(len(capacities), 1) + 1
    for first in range(0, len(requests), step):
        pods = slice(first, first + step)
        matrix = speed_matrix(trace, pods)
        if trace.table("node_events") is None:  # otherwise a node may grow
            matrix *= (requests[pods, None] <= capacities).all(2)
        if only_usable:
            matrix *= usable_nodes(trace)
        speeds[pods] = matrix.max(1, initial=0)
    return np.where(speeds > 0, speeds, 1.0)


def fastest_table(trace: Trace) -> pa.Table:
    """Build the table ``fastest``."""
    columns = {
        "workload": object_names(trace).take(workload_rows(trace)),
        "replica": trace.pods["index"],
        "speed": top_speeds(trace),
    }
    by_replica = pa.table(columns).group_by(["workload", "replica"], use_threads=False).aggregate([("speed", "max")])
    return by_replica.select(["workload", "replica", "speed_max"]).rename_columns(list(columns))


@per_trace
def least_makespan_s(trace: Trace) -> float | None:
    """Return the optimum of the linear programme, if the trace is a batch on fixed nodes and is not too large."""
    pods = trace.pods
    counts = column(trace.nodes, "count")
    if not 0 < pods.num_rows * counts.sum() <= MAX_PAIRS:
        return None
    if np.ptp(column(pods, "t_submit")) or not valid(pods, "run_us").all():
        return None
    if trace.table("node_events") is not None or len(start_nodes(trace)):
        return None
    requests, capacities = _amounts(trace)
    shares = resource_shares(requests, capacities.repeat(counts, 0))
    speeds = speed_matrix(trace).repeat(counts, 1)
    times = np.full(speeds.shape, np.inf)
    np.divide(column(pods, "run_us")[:, None] / 1e6, speeds, out=times, where=(speeds > 0) & (shares.max(0) <= 1))
    relaxation = relax(times, shares)
    return None if relaxation is None else relaxation.makespan * (1 - _SOLVER_ERROR)


def _amounts(trace: Trace) -> tuple[Array, Array]:
    """Return the CPU, memory, GPUs and pod slots of the pods and of the nodes. An unknown capacity is no limit."""
    pods = trace.pods
    nodes = trace.nodes
    unlimited = 1 << 62
    requests = [
        np.floor(column(pods, "cpu_milli")),
        column(pods, "memory_b"),
        column(pods, "gpu_count").astype(np.int64) * column(pods, "gpu_milli"),
        np.ones(pods.num_rows),
    ]
    capacities = [
        np.ceil(column(nodes, "cpu_milli")),
        column(nodes, "memory_b", unlimited),
        column(nodes, "gpu_count").astype(np.int64) * 1000,
        column(nodes, "max_pods", 1 << 30),
    ]
    return np.column_stack(requests).astype(np.int64), np.column_stack(capacities).astype(np.int64)


@per_trace
def earliest_ends_us(trace: Trace) -> Ints:
    """Return when each workload would end on a replay's clock, on the fastest nodes, if it waited only for others."""
    after = dependencies(trace).after
    rows = {workload: row for row, workload in enumerate(column(trace.workloads, "workload_id").tolist())}
    run_us = np.zeros(len(rows), dtype=np.int64)
    pod_us = column(trace.pods, "run_us")
    if has_speeds(trace):
        pod_us = (pod_us / top_speeds(trace)).astype(np.int64)
    if (signal := speed_signal(trace)) is not None:
        pod_us = (pod_us / max(one.values.max(initial=1) for one in signal.series.values())).astype(np.int64)
    np.maximum.at(run_us, workload_rows(trace), pod_us)
    think_us = column(trace.workloads, "think_us")
    ends_us = column(trace.workloads, "t_submit") + run_us
    for workload in TopologicalSorter(after).static_order():
        row = rows[workload]
        for awaited in after.get(workload, ()):
            ends_us[row] = max(ends_us[row], ends_us[rows[awaited]] + think_us[row] + run_us[row])
    return np.asarray(ends_us - first_submission(trace))
