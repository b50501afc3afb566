"""Drop rows and shift times in a trace's tables, keeping references valid."""

from __future__ import annotations

from typing import Any, NamedTuple, TypeAlias

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc

from ksched.traces.trace import Array, column, valid, workload_rows

Tables: TypeAlias = dict[str, pa.Table]


class Change(NamedTuple):
    """An edit's result, its description and the shift of the time origin (us)."""

    tables: Tables
    said: str
    zero: int = 0
    notes: tuple[str, ...] = ()
    """Additions to the manifest's notes."""


POD_TIMES = ("t_submit", "t_eligible", "t_sched", "t_start", "t_end")
WORKLOAD_TIMES = ("t_submit", "t_end", "deadline")


def with_column(table: pa.Table, name: str, values: Any) -> pa.Table:
    """Replace one column of the table."""
    field = table.schema.field(name)
    array = values.cast(field.type) if isinstance(values, pa.Array) else pa.array(values, field.type)
    return table.set_column(table.schema.get_field_index(name), field, array)


def moved(table: pa.Table, names: tuple[str, ...], by: Array | int) -> pa.Table:
    """Shift the time columns ``names`` by ``by`` us, clamping at 0 and keeping unknown values."""
    for name in names:
        there = valid(table, name)
        if there.any():
            times = np.maximum(column(table, name) + by, 0)
            table = with_column(table, name, pa.array(times, mask=~there))
    return table


def keep_pods(tables: Tables, keep: Array) -> Tables:
    """Keep the pods selected by a mask, and their workloads."""
    pods, workloads = tables["pods"], tables["workloads"]
    row = workload_rows(tables)
    first = column(pods, "attempt") == 0
    kept = _logical(row[keep], pods.filter(pa.array(keep)), workloads.num_rows)
    if not first.all() or not keep.all():
        lost = _logical(row, pods, workloads.num_rows) - kept
        number = np.maximum(column(workloads, "n_pods") - lost, 0)
        workloads = with_column(workloads, "n_pods", number)
        gang = np.minimum(column(workloads, "gang_min"), np.maximum(number, 1))
        workloads = with_column(workloads, "gang_min", gang)
    pods, workloads = pods.filter(pa.array(keep)), workloads.filter(pa.array(kept > 0))
    there = workloads.column("workload_id").combine_chunks()
    parent = workloads.column("parent_id")
    parent = pc.if_else(pc.is_in(parent, value_set=there), parent, None)
    workloads = workloads.set_column(workloads.schema.get_field_index("parent_id"), "parent_id", parent)
    if workloads.column("deps").null_count < workloads.num_rows:
        known = set(there.to_pylist())
        left = [[i for i in deps or () if i in known] or None for deps in workloads.column("deps").to_pylist()]
        workloads = with_column(workloads, "deps", left)
    result = {**tables, "pods": pods, "workloads": workloads}
    if "pod_events" in tables:
        of_kept = pc.is_in(tables["pod_events"].column("pod_id"), value_set=pods.column("pod_id").combine_chunks())
        result["pod_events"] = tables["pod_events"].filter(of_kept)
    if "usage" in tables:
        usage = tables["usage"]
        of_kept = pc.is_in(usage.column("subject_id"), value_set=pods.column("pod_id").combine_chunks())
        result["usage"] = usage.filter(pc.or_(pc.not_equal(usage.column("subject"), 1), of_kept))
    return result


def _logical(row: Array, pods: pa.Table, workloads: int) -> Array:
    """Count each workload's logical pods among ``pods``, ignoring retries."""
    pairs = np.unique(np.stack([row, column(pods, "index")]), axis=1)
    return np.bincount(pairs[0], minlength=workloads)


def keep_nodes(tables: Tables, nodes: pa.Table) -> Tables:
    """Keep ``nodes`` and drop recorded placements on other nodes."""
    there = nodes.column("node_id").combine_chunks()
    pods = tables["pods"]
    placed = pods.column("node_id")
    at = pods.schema.get_field_index("node_id")
    pods = pods.set_column(at, "node_id", pc.if_else(pc.is_in(placed, value_set=there), placed, None))
    result = {**tables, "nodes": nodes, "pods": pods}
    if "node_events" in tables:
        events = tables["node_events"]
        result["node_events"] = events.filter(pc.is_in(events.column("node_id"), value_set=there))
    if "usage" in tables:
        usage = tables["usage"]
        of_kept = pc.is_in(usage.column("subject_id"), value_set=there)
        result["usage"] = usage.filter(pc.or_(pc.equal(usage.column("subject"), 1), of_kept))
    return result
