"""Compute each node's exact allocation and usage over time from the tables ``pods``, ``nodes`` and ``node_load``."""

from __future__ import annotations

from collections.abc import Iterable

import numpy as np
import numpy.typing as npt
import pandas as pd

from ksched.common.accounting import states
from ksched.common.accounting.arrays import Bools, Ints
from ksched.report.data.column_arrays import Arrays, ColumnArrays, columns_of, select_rows
from ksched.report.data.counting import time_within
from ksched.report.data.job_classes import Floats, is_daemon, positions
from ksched.report.data.job_power import power_of_pods
from ksched.report.data.results import RunTables, once_a_run

REQUEST = {"cpu": "cpu_milli", "memory": "memory_b", "gpu": "gpu_milli"}
"""Resource -> the column of ``pods``, ``replicas`` and ``jobs`` that requests it."""
_SHARE_UNIT = 3_600_000
"""Shares of a node are summed as integers in this unit, so that rounding errors do not accumulate over a run."""


def node_capacity(nodes: pd.DataFrame | ColumnArrays, resource: str) -> Ints:
    """Return each node's capacity, in the unit of requests."""
    column = nodes["gpu_count"] * 1000 if resource == "gpu" else nodes[REQUEST[resource]]
    return np.asarray(column, dtype=np.int64)


def measured_us(run: RunTables, begins: npt.ArrayLike, ends: npt.ArrayLike) -> npt.NDArray[np.float64]:
    """Return how many microseconds of each period lie in the run's measurement interval."""
    return time_within(run.periods_us, begins, ends)


@once_a_run
def mean_capacity(run: RunTables) -> dict[str, float]:
    """Return the cluster's mean capacity over the measurement interval, for each resource that it has."""
    present = presence(run)
    nodes = columns_of(run, "nodes")
    totals = {resource: float((node_capacity(nodes, resource) * present).sum()) for resource in REQUEST}
    return {resource: total for resource, total in totals.items() if total > 0}


def presence(run: RunTables) -> Floats:
    """Return the share of the measurement interval for which each row of ``nodes`` existed."""
    if not run.duration_us:
        return np.ones(len(columns_of(run, "nodes")))
    added, removed = _lifetimes(run)
    removed = np.where(removed > run.run.t_end_us, run.interval_us[1], removed)
    return measured_us(run, added, removed) / run.duration_us


def _lifetimes(run: RunTables) -> tuple[Ints, Ints]:
    nodes = columns_of(run, "nodes")
    return nodes.ints("t_add_us"), nodes.ints("t_remove_us", run.run.t_end_us + 1)


def knows_daemons(run: RunTables) -> bool:
    """Return False for a cluster's snapshot that a release up to 0.7 stored, where their jobs have ordinary names."""
    return "is_daemon" in columns_of(run, "pods") or "node_replicas" not in run.run.counts


@once_a_run
def node_intervals(run: RunTables) -> Arrays:
    """Split each node's lifetime into intervals of constant allocation.

    Returns:
        The columns ``row`` (of ``nodes``), ``begin`` and ``end`` in us, the ``cpu``, ``memory``, ``gpu`` and
        ``pods`` held, the ``workload_pods`` among these (see :func:`is_daemon`), the ``ending_pods`` among those,
        and ``down``: the node has crashed, and holds nothing even if pods are still bound to it.
        If jobs have their own power, there are also the sums of :func:`power_of_pods`.
        The final state lasts until 1 us after the run, so that it always has an interval.
    """
    added, removed = _lifetimes(run)
    pods = _occupants(run, added)
    # A resized node has several rows without a gap between them. They form one stay, which pods can span.
    names = columns_of(run, "nodes").codes("node")[0]
    rows = np.lexsort((added, names))
    position, names, added, removed = np.argsort(rows), names[rows], added[rows], removed[rows]
    joins = np.ones(len(rows), dtype=np.bool_)
    joins[1:] = (names[1:] != names[:-1]) | (added[1:] != removed[:-1])
    stay = np.cumsum(joins) - 1
    pod_stay = stay[position[pods["row"]]]
    node_left = removed[np.roll(joins, -1)][pod_stay]
    begin = np.minimum(pods["begin"], node_left)
    end = np.clip(pods["end"], begin, node_left)

    at, on = np.concatenate([added, begin, end, removed]), np.concatenate([stay, pod_stay, pod_stay, stay])
    order = np.lexsort((at, on))
    at, on = at[order], on[order]
    lasting = np.flatnonzero((on[1:] == on[:-1]) & (at[1:] > at[:-1]))
    last_added = np.maximum.accumulate(np.where(order < len(rows), order, 0))
    columns = {"row": rows[last_added[lasting]], "begin": at[lasting], "end": at[lasting + 1]}
    no_change = np.zeros(len(rows), dtype=np.int64)
    amounts = [name for name in pods if name not in (*columns, "down")]
    for name in ("down", *amounts):
        amount = pods[name]
        # Everything is released by the end of a stay, so the sum is zero again for the next one.
        total = np.cumsum(np.concatenate([no_change, amount, -amount, no_change])[order])[lasting]
        columns[name] = total > 0 if name == "down" else np.where(columns["down"], 0, total)
    return columns


def _occupants(run: RunTables, added: Ints) -> Arrays:
    """List each pod and outage of a node, with the columns of :func:`node_intervals`."""

    def locate(rows: ColumnArrays) -> Arrays:
        begin = rows.ints("t_scheduled_us")
        row = _node_rows(columns_of(run, "nodes"), added, rows, begin)
        return {"row": row, "begin": begin, "end": rows.ints("t_end_us", run.run.t_end_us + 1)}

    pods = columns_of(run, "pods")
    occupants = locate(pods) | {resource: pods.ints(column) for resource, column in REQUEST.items()}
    occupants["pods"] = np.ones(len(pods), dtype=np.int64)
    occupants["workload_pods"] = (~is_daemon(run)).astype(np.int64)
    occupants["ending_pods"] = occupants["workload_pods"] * pods.is_known("t_end_us")
    occupants |= power_of_pods(run)
    occupants["down"] = np.zeros(len(pods), dtype=np.int64)
    occupants = select_rows(occupants, run.held_node)

    crashes = _crashes(run)
    if crashes is not None and len(crashes):  # an outage occupies its node like a pod without requests
        zeros = np.zeros(len(crashes), dtype=np.int64)
        outages = locate(ColumnArrays(crashes)) | {"down": zeros + 1}
        occupants = {name: np.append(values, outages.get(name, zeros)) for name, values in occupants.items()}
    return select_rows(occupants, occupants["row"] >= 0)


def has_served_usage(run: RunTables) -> bool:
    """Return whether the usage of each node is known over time. Releases up to 0.12 did not store it."""
    runs_containers = run.run.config.get("cluster", {}).get("kubelet", {}).get("enabled", True)
    return "node_load" in run.run.counts and bool(runs_containers)


def usage_intervals(run: RunTables) -> Arrays:
    """Split :func:`node_intervals` where usage changes, and replace ``cpu`` and ``memory`` by the served usage."""
    changes = run.run.table("node_load")
    pieces, change = split_intervals(run, node_intervals(run), changes)
    for resource in ("cpu", "memory"):
        used = np.append(changes[REQUEST[resource]].to_numpy(dtype=np.int64), 0)[change]
        pieces[resource] = np.where(pieces["down"], 0, used)
    return pieces


def split_intervals(run: RunTables, intervals: Arrays, changes: pd.DataFrame) -> tuple[Arrays, Ints]:
    """Split intervals of nodes at some ``changes``, which have a ``node`` and a ``t_us``.

    Returns:
        The pieces, and the row of the latest change at each; -1 if there is none.
    """
    codes, names = pd.factorize(run.nodes["node"])
    node = np.append(names.get_indexer(pd.Index(changes["node"])), codes[intervals["row"]])
    begin = np.append(changes["t_us"].to_numpy(dtype=np.int64), intervals["begin"])
    order = np.lexsort((begin, node))
    node = node[order]
    begin = begin[order]

    def latest(is_wanted: Bools) -> Ints:
        """Find the last wanted event of the same node up to each event; -1 if there is none."""
        position = np.maximum.accumulate(np.where(is_wanted, np.arange(len(order)), -1))
        return np.where((position >= 0) & (node[position] == node), order[position], -1)

    change = latest(order < len(changes))
    interval = np.maximum(latest(order >= len(changes)) - len(changes), -1)
    end = np.append(intervals["end"], 0)[interval]
    has_next = np.flatnonzero(node[:-1] == node[1:])
    end[has_next] = np.minimum(end[has_next], begin[has_next + 1])

    lasts = begin < end
    return select_rows(intervals, interval[lasts]) | {"begin": begin[lasts], "end": end[lasts]}, change[lasts]


def _crashes(run: RunTables) -> pd.DataFrame | None:
    """List when each node had no power, in the columns ``node``, ``t_scheduled_us`` and ``t_end_us`` of ``pods``."""
    faults = run.optional("faults")
    if faults is None or not len(faults := faults[faults["kind"] == "node_crash"]):
        return None
    crashes = faults[["nodes", "t_begin_us", "t_end_us"]].explode("nodes").dropna(subset="nodes")
    return crashes.rename(columns={"nodes": "node", "t_begin_us": "t_scheduled_us"})


def _node_rows(nodes: ColumnArrays, added: Ints, pods: ColumnArrays, bound: Ints) -> Ints:
    """Find the row of ``nodes`` that each pod was bound to, or -1. A node that rejoins has several rows."""
    codes, names = nodes.codes("node")
    if len(names) == len(added) and not added.any():
        return positions(pods.arrow("node"), nodes.arrow("node")).astype(np.int64)
    lifetimes = pd.DataFrame({"node": codes, "t": added, "row": np.arange(len(added))}).sort_values("t", kind="stable")
    pod_codes = pd.Index(names).get_indexer(pd.Index(pods["node"]))
    bindings = pd.DataFrame({"node": pod_codes, "t": bound}).sort_values("t")
    rows = np.empty(len(bound), dtype=np.int64)
    rows[bindings.index] = pd.merge_asof(bindings, lifetimes, on="t", by="node")["row"].fillna(-1)
    return rows


@once_a_run
def cluster_states(run: RunTables) -> Arrays:
    """Return the state of the cluster after every change.

    The columns are named as in ``samples``: ``t_us``, ``allocated_<resource>`` and ``imbalance_<resource>``.
    ``load_<resource>`` has the sum of the requests.
    """
    return _states(run, node_intervals(run), run.resources)


@once_a_run
def usage_states(run: RunTables) -> pd.DataFrame:
    """Return :func:`cluster_states` for the served usage of CPU and memory, instead of their requests."""
    return pd.DataFrame(_states(run, usage_intervals(run), ("cpu", "memory")))


def _states(run: RunTables, intervals: Arrays, resources: Iterable[str]) -> Arrays:
    times, position = np.unique(np.concatenate([intervals["begin"], intervals["end"], [0]]), return_inverse=True)

    def total(values: Ints) -> Ints:
        changes = np.zeros(len(times), dtype=np.int64)
        np.add.at(changes, position[:-1], np.concatenate([values, -values]))
        return np.cumsum(changes)

    result = {"t_us": times}
    for resource in resources:
        capacity = node_capacity(columns_of(run, "nodes"), resource)[intervals["row"]]
        held = np.where(capacity > 0, intervals[resource], 0)
        share = np.rint(held / np.maximum(capacity, 1) * _SHARE_UNIT).astype(np.int64)
        nodes = np.maximum(total(np.sign(capacity)), 1)
        variance = total(share**2) / nodes - (total(share) / nodes) ** 2
        result[f"load_{resource}"] = total(held).astype(np.float64)
        result[f"allocated_{resource}"] = result[f"load_{resource}"] / np.maximum(total(capacity), 1)
        result[f"imbalance_{resource}"] = np.sqrt(np.maximum(variance, 0)) / _SHARE_UNIT
    return select_rows(result, times <= run.run.t_end_us)


def state_series(run: RunTables, column: str) -> tuple[Ints, Floats]:
    """Return the times (us) and values of a column of ``samples``: exact where possible, otherwise as sampled."""
    if run.run.pending_time_meaningful and column.startswith(("allocated_", "imbalance_")):
        exact = cluster_states(run.replay)
        return exact["t_us"], exact[column]
    samples = columns_of(run, "samples")
    return samples.ints("t_us"), samples.floats(column)


def integral(begins: Floats, ends: Floats, amounts: Floats, times: Floats) -> Floats:
    """Integrate the amounts held by all pods up to each of ``times``."""
    known = np.isfinite(begins)
    return _ramps(begins[known], amounts[known], times) - _ramps(ends[known], amounts[known], times)


def _ramps(since: Floats, slopes: Floats, times: Floats) -> Floats:
    """Compute the sum of ramps that begin at ``since`` and rise with ``slopes``."""
    order = np.argsort(since, kind="stable")
    since, slopes = since[order], slopes[order]
    rise = np.concatenate([[0.0], np.cumsum(slopes)])
    offset = np.concatenate([[0.0], np.cumsum(slopes * since)])
    started = np.searchsorted(since, times, side="right")
    return np.asarray(rise[started] * times - offset[started])


def exceeds_every_node(replay: RunTables) -> Bools:
    """Mark the replicas that never started, and request more of a resource than any node has."""
    replicas = columns_of(replay, "replicas")
    nodes = columns_of(replay, "nodes")
    is_larger = [
        replicas.ints(name) > (nodes.ints(name).max(initial=0) or np.inf) for name in ("cpu_milli", "memory_b")
    ]
    return np.asarray(np.logical_or.reduce(is_larger) & replicas.is_in("state", [states.NEVER_STARTED]))
