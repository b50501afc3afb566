"""Join the jobs of several traces."""

from __future__ import annotations

from typing import Any

import pyarrow as pa

from ksched.errors import InputError
from ksched.traces.edit.tables import POD_TIMES, WORKLOAD_TIMES, Change, Tables, moved, with_column
from ksched.traces.schema import Manifest
from ksched.traces.trace import Trace, column, valid

OWN_NUMBERS = {
    "workloads": {"workload_id": "workload_id", "parent_id": "workload_id"},
    "pods": {
        "pod_id": "pod_id", "workload_id": "workload_id", "constraint_set": "constraint_set", "spec_ref": "spec_ref"
    },
    "constraints": {"constraint_set": "constraint_set"},
    "templates": {"spec_ref": "spec_ref"},
}  # fmt: skip
"""Columns that hold IDs, and the kind of ID in each."""
NUMBERED = {"workload_id": "workloads", "pod_id": "pods", "constraint_set": "constraints", "spec_ref": "templates"}
"""The table that defines each kind of ID."""


def joined(tables: Tables, manifest: Manifest, other: Trace) -> Change:
    """Add the jobs of ``other``, but not its nodes. Parts of one recording keep their offset; others start together."""
    if (manifest.time_quality == "none") != (other.manifest.time_quality == "none"):
        raise InputError("one of the traces has times, the other has none")
    added = {name: table for name, table in other.tables().items() if name in OWN_NUMBERS}
    later = _distance(tables, manifest, other)
    added["pods"] = moved(added["pods"], POD_TIMES, max(later, 0))
    added["workloads"] = moved(added["workloads"], WORKLOAD_TIMES, max(later, 0))
    result = {name: table for name, table in tables.items() if name not in ("usage", "pod_events")}
    result["pods"] = moved(tables["pods"], POD_TIMES, max(-later, 0))
    result["workloads"] = moved(tables["workloads"], WORKLOAD_TIMES, max(-later, 0))
    result["nodes"] = moved(tables["nodes"], ("t_add", "t_remove"), max(-later, 0))
    if "node_events" in tables:
        result["node_events"] = moved(tables["node_events"], ("t",), max(-later, 0))
    above = {
        number: int(column(tables[name], number).max(initial=-1)) + 1 if name in tables else 0
        for number, name in NUMBERED.items()
    }
    for name, numbers in OWN_NUMBERS.items():
        if name not in added:
            continue
        table = added[name]
        for own, number in numbers.items():
            table = with_column(table, own, pa.array(column(table, own) + above[number], mask=~valid(table, own)))
        if name == "workloads":
            table = _renamed(tables["workloads"], _depending(table, above["workload_id"]), other.name)
        if name == "pods":
            table = with_column(table, "node_id", pa.nulls(table.num_rows, pa.int32()))
        result[name] = _below(result[name], table) if name in result else table
    return Change(result, f"{added['pods'].num_rows:,} pods added to {tables['pods'].num_rows:,}", min(later, 0))


def _distance(tables: Tables, manifest: Manifest, other: Trace) -> int:
    """Return the other trace's offset (us), if both are dated and no further apart than they are long."""
    first, second = manifest.epoch_unix_us, other.manifest.epoch_unix_us
    if first is None or second is None:
        return 0
    spans = [int(column(pods, "t_submit").max()) for pods in (tables["pods"], other.pods)]
    return second - first if abs(second - first) <= 2 * max(spans) else 0


def _depending(workloads: pa.Table, above: int) -> pa.Table:
    if workloads.column("deps").null_count == workloads.num_rows:
        return workloads
    deps = [None if d is None else [i + above for i in d] for d in workloads.column("deps").to_pylist()]
    return with_column(workloads, "deps", deps)


def _renamed(there: pa.Table, added: pa.Table, trace: str) -> pa.Table:
    """Qualify conflicting workload names with their trace's name."""
    taken = set(there.column("name").to_pylist())
    names: list[Any] = []
    for name in added.column("name").to_pylist():
        fresh, number = name, 1
        while fresh is not None and fresh in taken:
            fresh = f"{trace}-{name}" if number == 1 else f"{trace}-{number}-{name}"
            number += 1
        taken.add(fresh)
        names.append(fresh)
    return with_column(added, "name", names)


def _below(first: pa.Table, second: pa.Table) -> pa.Table:
    """Concatenate two tables on their common columns, unifying dictionaries."""
    shared = [name for name in first.column_names if name in second.column_names]
    return pa.concat_tables([first.select(shared), second.select(shared)]).unify_dictionaries()
