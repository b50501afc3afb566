"""Where a trace's pods were: the nodes on which a replay can start them, and the nodes that the cluster used."""

from __future__ import annotations

import numpy as np
import pyarrow as pa

from ksched.traces.pools import NodePools
from ksched.traces.recorded.recorded_schedule import is_as_recorded
from ksched.traces.replaying.nodes import node_lifetimes, node_names
from ksched.traces.times import (
    daemon_rows,
    first_submission,
    has_sampled_services,
    observed_end,
    recorded_stays,
    services,
    starts_late,
)
from ksched.traces.trace import Array, Trace, column, per_trace, valid, workload_rows

_MAX_SKEW_US = 300_000_000
_USAGE = pa.schema(
    {"node": pa.string(), "in_use": pa.bool_(), "t_from_us": pa.int64(), "t_to_us": pa.int64(), "pool": pa.string()}
    | {"cpu_milli": pa.int64(), "memory_b": pa.int64(), "gpu_count": pa.int64(), "price": pa.float64()}
)


def bound_at(trace: Trace) -> tuple[Array, Array]:
    """Mark the pods that had a recorded node, and return when they got it."""
    pods = trace.pods
    has_time = valid(pods, "t_sched") | valid(pods, "t_start")
    times = np.where(valid(pods, "t_sched"), column(pods, "t_sched"), column(pods, "t_start"))
    if has_sampled_services(trace.manifest):  # a pod's first sample shows it on its node
        return valid(pods, "node_id"), np.where(has_time, times, column(pods, "t_submit"))
    return valid(pods, "node_id") & has_time, times


def _running_at_start(trace: Trace) -> Array:
    """Mark the pods that had their node when the observation began."""
    is_bound, bound_us = bound_at(trace)
    zero_us = first_submission(trace)
    if starts_late(trace):
        return np.asarray(is_bound & (bound_us <= zero_us) & (recorded_stays(trace.pods)[1] > zero_us))
    if not (is_bound.any() and has_sampled_services(trace.manifest)):
        return np.asarray(is_bound & column(trace.pods, "censor_left").astype(bool) & (bound_us <= zero_us))
    usage = trace.table("usage")
    assert usage is not None
    # The pods of the first round of samples need not have one time.
    is_early = (bound_us <= zero_us) | ((bound_us < usage["t1"][0].as_py()) & (bound_us < zero_us + _MAX_SKEW_US))
    return np.asarray(is_bound & is_early & services(trace)[workload_rows(trace)])


@per_trace
def start_nodes(trace: Trace) -> dict[tuple[int, int], str]:
    """Map each pod that was already on a node when the trace began, as (workload ID, index), to that node."""
    pods = trace.pods
    rows = np.flatnonzero(_running_at_start(trace) & ~daemon_rows(trace))
    if not len(rows):
        return {}
    nodes = trace.nodes.select(["node_id", "name", "count"]).to_pylist()
    # A row that stands for several nodes does not tell which of them had the pod.
    names = {node["node_id"]: node_names(node)[0] for node in nodes if node["count"] == 1}
    placed = zip(*(column(pods, name)[rows].tolist() for name in ("workload_id", "index", "node_id")), strict=True)
    return {(workload, index): names[node] for workload, index, node in placed if node in names}


@per_trace
def pools_and_prices(trace: Trace) -> dict[str, tuple[str, float | None]]:
    """Map the name of each node to its pool and its hourly price."""
    pools = NodePools(trace.tables())
    rows = zip(pools.rows, pools.pool.tolist(), strict=True)
    return {name: (pools.names[pool], row["price"]) for row, pool in rows for name in node_names(row)}


@per_trace
def recorded_usage(trace: Trace) -> pa.Table | None:
    """Build the result table ``recorded_usage``; None unless the trace has all placements, as they were recorded."""
    end_us = observed_end(trace)
    if end_us is None or not is_as_recorded(trace) or not _has_every_node(trace):
        return None
    origin_us = first_submission(trace)
    last_us = end_us - origin_us
    pools = NodePools(trace.tables())
    stays = [(life.row, False, life.begin_us, life.end_us or last_us) for life in node_lifetimes(trace)]
    stays += [(row, True, begin - origin_us, end - origin_us) for row, begin, end in busy_periods(trace, end_us)]
    rows = []
    for number, in_use, begin_us, until_us in stays:
        node = pools.rows[number]
        if until_us < 0:
            continue
        times = {"t_from_us": min(max(begin_us, 0), last_us), "t_to_us": min(until_us, last_us)}
        rows.append(node | times | {"node": node["name"], "in_use": in_use, "pool": pools.names[pools.pool[number]]})
    return pa.Table.from_pylist(rows, _USAGE)


def _has_every_node(trace: Trace) -> bool:
    """Return whether a pod without a recorded node had none in its cluster."""
    if not has_sampled_services(trace.manifest):
        return not trace.nodes["details"].null_count
    is_placed = valid(trace.pods, "node_id") | daemon_rows(trace)
    return bool(is_placed.all() and (column(trace.nodes, "count") == 1).all())


def busy_periods(trace: Trace, end_us: int) -> list[tuple[int, int, int]]:
    """List when each row of ``nodes`` had a pod other than a DaemonSet's."""
    pods = trace.pods
    is_bound, bound_us = bound_at(trace)
    kept = is_bound & ~daemon_rows(trace)
    row_of = {node: row for row, node in enumerate(trace.nodes["node_id"].to_pylist())}
    nodes = np.array([row_of[node] for node in column(pods, "node_id")[kept].tolist()], dtype=np.int64)
    left_us = np.where(valid(pods, "t_end"), column(pods, "t_end"), end_us)[kept]
    owners = np.tile(nodes, 2)
    times = np.concatenate([bound_us[kept], np.maximum(left_us, bound_us[kept])])
    steps = np.repeat([1, -1], len(nodes))
    order = np.lexsort((-steps, times, owners))
    pods_after = np.cumsum(steps[order])
    begins = order[(pods_after == 1) & (steps[order] == 1)]
    ends = order[pods_after == 0]
    return list(zip(owners[begins].tolist(), times[begins].tolist(), times[ends].tolist(), strict=True))
