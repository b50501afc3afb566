"""Choose the jobs of a trace: filter and sample them by the columns of :func:`job_table`, or join those of another."""

from __future__ import annotations

import re
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc

from ksched.common.shell import quoted
from ksched.errors import InputError
from ksched.traces.edit.expression import holds
from ksched.traces.edit.tables import POD_TIMES, WORKLOAD_TIMES, Change, Tables, keep_pods, moved
from ksched.traces.kubernetes.queue_lifetimes import with_moved_absences
from ksched.traces.schema import EndState, Manifest, WorkloadKind
from ksched.traces.sources import load_trace
from ksched.traces.trace import Array, Trace, column, valid, with_column, workload_rows
from ksched.traces.usage_windows import concatenated, copy_windows
from ksched.traces.validate import EXTENSION_PREFIX, SOURCE_PREFIX

MAX_NAMED = 10


def job_table(tables: Tables) -> dict[str, Any]:
    """Build the columns: float64 numbers (NaN if unknown), strings (None if unknown) or sets of strings.

    ``state`` falls back to that of the job's last pods. ``cpu`` (cores), ``memory`` (bytes) and ``gpus`` are sums over
    its pods. ``run`` is the longest pod's run time in seconds, or its time until its end if only that is known.
    """
    pods, workloads = tables["pods"], tables["workloads"]
    row, n = workload_rows(tables), workloads.num_rows
    each = np.zeros(pods.num_rows)
    each[np.unique(np.stack([row, column(pods, "index")]), axis=1, return_index=True)[1]] = 1  # attempts count once
    amounts = {
        "cpu": column(pods, "cpu_milli") / 1000,
        "memory": column(pods, "memory_b").astype(np.float64),
        "gpus": column(pods, "gpu_count") * (column(pods, "gpu_milli") / 1000),
    }
    run = np.full(n, np.nan)
    ran, ended = valid(pods, "run_us"), valid(pods, "t_end")
    started = np.where(valid(pods, "t_start"), column(pods, "t_start"), column(pods, "t_submit"))
    lasted = np.where(ran, column(pods, "run_us"), np.maximum(column(pods, "t_end") - started, 0)) / 1e6
    np.fmax.at(run, row[ran | ended], lasted[ran | ended])
    result: dict[str, Any] = {
        name: texts_of(workloads.column(name)) for name in ("user", "queue", "app", "name", "tenant")
    }
    result |= {name: np.bincount(row, weights=values * each, minlength=n) for name, values in amounts.items()}
    result["pods"] = column(workloads, "n_pods").astype(np.float64)
    result["run"] = run
    result["submit"] = column(workloads, "t_submit") / 1e6
    result["priority"] = np.where(valid(workloads, "priority"), column(workloads, "priority"), np.nan)
    result["kind"] = _names(column(workloads, "kind"), WorkloadKind)
    result["state"] = _states(tables, row)
    models = np.full(n, None, dtype=object)
    listed = pods.column("gpu_models").combine_chunks()
    for at in np.flatnonzero(listed.is_valid().to_numpy(zero_copy_only=False)).tolist():
        models[row[at]] = frozenset(listed[at].as_py()) | (models[row[at]] or frozenset())
    result["model"] = models
    return result


def _states(tables: Tables, row: Array) -> Array:
    pods, workloads = tables["pods"], tables["workloads"]
    state = np.where(valid(workloads, "final_state"), column(workloads, "final_state"), 255)
    known = valid(pods, "end_state")
    last = state.copy()
    last[row[known]] = column(pods, "end_state")[known]
    return _names(np.where(state == 255, last, state), EndState)


def _names(codes: Array, values: type[EndState] | type[WorkloadKind]) -> Array:
    names = np.full(256, None, dtype=object)
    for value in values:
        names[value] = value.name.lower()
    return np.asarray(names[codes])


def texts_of(values: pa.ChunkedArray) -> Array:
    """Convert a text column to an object array, as filter expressions take it."""
    return np.array(values.cast(pa.utf8()).to_pylist(), dtype=object)


def chosen(tables: Tables, expression: str) -> Change:
    """Keep the jobs that match ``expression``."""
    return _kept(tables, matching_jobs(tables, expression))


def matching_jobs(tables: Tables, expression: str) -> Array:
    """Mark the workloads that match ``expression``; raise InputError if none does."""
    jobs = job_table(tables)
    found = holds(expression, jobs)
    if not found.any():
        raise InputError("no job matches", hint=_values(expression, jobs))
    return found


def _values(expression: str, jobs: Mapping[str, Array]) -> str | None:
    """List the values of the first string column in the expression."""
    for name, values in jobs.items():
        if values.dtype == object and re.search(rf"\b{name}\b", expression.lower()):
            texts = {value for value in values if value is not None}
            there = sorted({text for value in texts for text in ((value,) if isinstance(value, str) else value)})
            more = " ..." if len(there) > MAX_NAMED else ""
            return f"{name} is {', '.join(there[:MAX_NAMED]) or 'unknown'}{more}"
    return None


def sampled(tables: Tables, share: str, by: str, seed: int) -> Change:
    """Sample jobs or users by ``seed``, keeping related jobs together. Larger samples contain smaller ones."""
    wanted = parse_share(share)
    workloads = tables["workloads"]
    if by == "user":
        if workloads.column("user").null_count == workloads.num_rows:
            raise InputError("the trace has no users", hint="sample by job")
        users = workloads.column("user").combine_chunks().cast(pa.utf8())
        group: Array = np.asarray(users.dictionary_encode("encode").indices)
    else:
        group = together(workloads)
    groups = int(group.max()) + 1
    return _kept(tables, (random_ranks(groups, seed) < max(round(groups * wanted), 1))[group])


def random_ranks(count: int, seed: int | list[int]) -> Array:
    """Return a seeded permutation of 0 to ``count`` - 1."""
    # Sorted uniform doubles rather than Generator.permutation, whose draws may change with numpy's releases.
    return np.argsort(np.argsort(np.random.Generator(np.random.PCG64(seed)).random(count), kind="stable"))


def parse_share(text: str) -> float:
    """Convert ``10%`` or ``0.1`` to a number; raise InputError unless it is above 0 and at most 1."""
    try:
        share = float(text.strip().removesuffix("%")) / (100 if text.strip().endswith("%") else 1)
    except ValueError:
        share = 0.0
    if not 0 < share <= 1:
        raise InputError("is not a valid share of the jobs or nodes", hint="write for example 10% or 0.1")
    return share


def together(workloads: pa.Table, batches: Array | None = None) -> Array:
    """Label the workloads so that those with a common parent, a dependency or a batch (from 0) are equal."""
    ids = column(workloads, "workload_id")
    n = len(ids)
    has_parent = valid(workloads, "parent_id")
    links = [(np.flatnonzero(has_parent), column(workloads, "parent_id")[has_parent])]
    deps = workloads.column("deps").combine_chunks()
    links.append((np.asarray(pc.list_parent_indices(deps)), np.asarray(pc.list_flatten(deps))))
    if batches is not None:
        members = np.flatnonzero(batches >= 0)
        _, firsts, batch = np.unique(batches[members], return_index=True, return_inverse=True)
        links.append((members, ids[members[firsts]][batch]))
    one, other = (np.concatenate([link[side] for link in links]) for side in (0, 1))
    if not len(one):
        return np.arange(n)

    from scipy.sparse import coo_array  # slow to import, and most traces have no links
    from scipy.sparse.csgraph import connected_components

    # A parent need not be a row itself: such parents are numbered behind the rows.
    numbered = pa.array(np.concatenate([ids, other])).dictionary_encode()
    at, size = np.asarray(numbered.indices)[n:], len(numbered.dictionary)
    _, group = connected_components(coo_array((np.ones(len(one)), (one, at)), shape=(size, size)), directed=False)
    return np.asarray(np.unique(group[:n], return_inverse=True)[1])


def _kept(tables: Tables, workloads: Array) -> Change:
    keep = workloads[workload_rows(tables)]
    summary = f"{int(workloads.sum()):,} of {len(workloads):,} jobs, {int(keep.sum()):,} pods"
    return Change(keep_pods(tables, keep), summary)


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


def joined(tables: Tables, manifest: Manifest, source: str, data: Path | None) -> Change:
    """Add the jobs of a trace, but not its nodes. Parts of one recording keep their offset; others start together."""
    other = load_trace(source, data=data)
    if (manifest.time_quality == "none") != (other.manifest.time_quality == "none"):
        raise InputError("one of the traces has times, the other has none")
    if "speeds" in other.manifest.rows or other.manifest.reference_mips != manifest.reference_mips:
        raise InputError("its run times are those of its own nodes", hint="import all jobs from one table")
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
    result |= _joined_usage([tables, other.tables()], result["pods"])
    result = with_moved_absences(result, lambda time: time + max(-later, 0))
    objects = with_moved_absences(other.tables(), lambda time: time + max(later, 0)).get("objects")
    if objects is not None:  # of two objects with one name, a replay keeps the later
        result["objects"] = _below(objects, result["objects"]) if "objects" in tables else objects
    return Change(result, f"{added['pods'].num_rows:,} pods added to {tables['pods'].num_rows:,}", min(later, 0))


def _joined_usage(parts: list[Tables], pods: pa.Table) -> Tables:
    """Return the table ``usage``, if any part has one. ``pods`` has the pods of one part after the other."""
    windows = []
    for part in parts:
        size = part["pods"].num_rows
        if "usage" in part:
            windows.append(copy_windows(part["usage"], part["pods"], np.arange(size), pods.slice(0, size)))
        pods = pods.slice(size)
    return {"usage": concatenated(windows)} if windows else {}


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
    """Concatenate two tables, unifying dictionaries. An own column that one of them lacks is empty in its rows."""
    for name in set(first.column_names) & set(second.column_names):
        if not name.startswith(EXTENSION_PREFIX) or first[name].type == second[name].type:
            continue
        if not name.startswith(SOURCE_PREFIX):
            header = name.removeprefix(EXTENSION_PREFIX)
            hint = f"import one of the tables with --drop-column {quoted(header)}"
            raise InputError(f"the column {header} has numbers in one trace and text in the other", hint=hint)
        first = _as_text(first, name)  # as for a memory of 4 and one of 4Gi
        second = _as_text(second, name)
    return pa.concat_tables([first, second], promote_options="default").unify_dictionaries()


def _as_text(table: pa.Table, name: str) -> pa.Table:
    return table.set_column(table.schema.get_field_index(name), name, table[name].cast(pa.utf8()))
