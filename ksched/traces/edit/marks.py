"""Give a share of a trace's nodes labels or taints, and a share of its jobs rules, deadlines or columns."""

from __future__ import annotations

import json
from collections.abc import Callable
from typing import Any

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc
from pydantic import Field, model_validator

from ksched.common.options import Options
from ksched.common.times import parse_duration
from ksched.errors import InputError
from ksched.objects.node_labels import NODE_LABELS, resolve_label
from ksched.traces.build import MAX_US, US_PER_S
from ksched.traces.edit.jobs import job_table, matching_jobs, parse_share, random_ranks
from ksched.traces.edit.machines import ALL_NODES, nodes_of_kind
from ksched.traces.edit.scaling import free_name
from ksched.traces.edit.tables import Change, Tables
from ksched.traces.own_columns import columns_of, job_columns, own_columns, stored_name
from ksched.traces.replaying.pod_metadata import POD_LABELS
from ksched.traces.schema import CONSTRAINTS, TEMPLATES, ConstraintOp, TableSchema
from ksched.traces.trace import Array, column, valid, with_column, workload_rows
from ksched.units import MICROSECOND

_OPERATORS = {
    "In": ConstraintOp.IN,
    "NotIn": ConstraintOp.NOTIN,
    "Exists": ConstraintOp.EXISTS,
    "DoesNotExist": ConstraintOp.NOTEXISTS,
    "Gt": ConstraintOp.GT,
    "Lt": ConstraintOp.LT,
}
_SELECTION = {"share", "where"}


class _Mark(Options):
    share: str = Field("100%", description="the share to mark, sampled by `seed`; larger shares contain smaller ones")
    labels: str | None = Field(None, description="labels to set: `disk=ssd,team=a`")

    @model_validator(mode="after")
    def _check(self) -> _Mark:
        changes = self.model_dump(exclude=_SELECTION)
        if not any(changes.values()):
            raise ValueError(f"give one of: {', '.join(changes)}")
        return self

    def parsed(self, name: str) -> list[Any]:
        """Parse one of the texts in kubectl's syntax; empty if it is not given."""
        from ksched.traces.jobs.placement import parse_placement  # it imports pandas, which runs do not need

        return [] if (text := getattr(self, name)) is None else parse_placement(name, text)

    def __str__(self) -> str:
        given = self.model_dump(exclude={"share"}, exclude_none=True)
        return ", ".join([self.share, *(f"{name} {text}" for name, text in given.items())])


class NodeMark(_Mark):
    """Labels and taints for some nodes."""

    where: str | None = Field(None, description="the nodes to choose from, as in `node_counts`; default: all")
    taints: str | None = Field(None, description="taints to set: `team=a:NoSchedule`")


class JobMark(_Mark):
    """Labels and placement rules for some jobs, in addition to their own; a deadline and cells, instead of theirs."""

    where: str | None = Field(None, description="the jobs to choose from, as a job filter; default: all")
    node_selector: str | None = Field(None, description="node labels to require: `disk=ssd,zone in (a,b),!spot`")
    prefers: str | None = Field(
        None, description="node labels to prefer: `disk=ssd`, or terms with weights: `disk=ssd:80;zone in (a,b):20`"
    )
    tolerations: str | None = Field(None, description="taints to tolerate: `team=a:NoSchedule,spot`")
    deadline: str | None = Field(
        None,
        coerce_numbers_to_str=True,
        description="the time from submission to the deadline: `24h`, or a multiple of the run time: `3x`",
    )
    columns: dict[str, float | str] | None = Field(
        None, description="values in own columns: `{weight: 5}`; in a new column, the other jobs have none"
    )


def _drawn(candidates: Array, share: str, seed: list[int]) -> Array:
    """Choose a share of the candidates of a mask, and at least one."""
    rows, chosen = np.flatnonzero(candidates), np.zeros_like(candidates)
    chosen[rows[random_ranks(len(rows), seed) < max(round(len(rows) * parse_share(share)), 1)]] = True
    return chosen


def marked_nodes(tables: Tables, mark: NodeMark, seed: list[int]) -> Change:
    """Apply a mark. A row of identical nodes of which only some are drawn becomes two rows."""
    nodes, labels, taints = tables["nodes"], dict(mark.parsed("labels")), mark.parsed("taints")
    count = column(nodes, "count")
    row_of = np.repeat(np.arange(len(count)), count)
    chosen = _drawn(nodes_of_kind(tables, mark.where or ALL_NODES)[row_of], mark.share, seed)
    rows, names = nodes.to_pylist(), set(nodes["name"].to_pylist())
    events = tables["node_events"].to_pylist() if "node_events" in tables else []
    fields = {label: name for name, label in NODE_LABELS.items()}
    replaced = {(taint["key"], taint["effect"]) for taint in taints}
    next_id = int(column(nodes, "node_id").max()) + 1
    for position, drawn in zip(*np.unique(row_of[chosen], return_counts=True), strict=True):
        row = rows[position]
        if drawn < row["count"]:
            row["count"] -= int(drawn)
            events += [{**event, "node_id": next_id} for event in events if event["node_id"] == row["node_id"]]
            row = {**row, "node_id": next_id, "name": free_name(row["name"], "marked", names), "count": int(drawn)}
            rows.append(row)
            next_id += 1
        row |= {fields[key]: value for key, value in labels.items() if key in fields}  # columns override labels
        row["labels"] = sorted((dict(row["labels"] or ()) | labels).items()) or None
        kept = [taint for taint in row["taints"] or () if (taint["key"], taint["effect"]) not in replaced]
        row["taints"] = [*kept, *taints] or None
    result = {**tables, "nodes": pa.Table.from_pylist(rows, nodes.schema)}
    if events:
        result["node_events"] = pa.Table.from_pylist(events, tables["node_events"].schema)
    return Change(result, f"{chosen.sum():,} of {len(chosen):,} nodes")


def marked_jobs(tables: Tables, mark: JobMark, seed: list[int]) -> Change:
    """Apply a mark to all pods of the drawn jobs."""
    workloads = tables["workloads"]
    candidates = np.ones(len(workloads), dtype=bool) if mark.where is None else matching_jobs(tables, mark.where)
    chosen = _drawn(candidates, mark.share, seed)
    of_pods, result = chosen[workload_rows(tables)], dict(tables)
    if labels := dict(mark.parsed("labels")):
        texts = workloads["source_meta"].to_pylist()
        for row in np.flatnonzero(chosen).tolist():
            meta = json.loads(texts[row] or "{}")
            texts[row] = json.dumps(meta | {POD_LABELS: meta.get(POD_LABELS, {}) | labels})
        result["workloads"] = with_column(workloads, "source_meta", texts)
    if requirements := mark.parsed("node_selector"):
        known = _label_keys(tables)
        added = [
            {"key": resolve_label(key, known), "op": _OPERATORS[op].value, "values": list(values), "hard": True}
            for key, op, values in requirements
        ]
        result |= _extended(result, CONSTRAINTS, of_pods, lambda rows: [*rows, *added])
    if tolerations := mark.parsed("tolerations"):

        def tolerating(rows: list[dict[str, Any]]) -> list[dict[str, Any]]:
            spec = json.loads(rows[0]["spec"]) if rows else {}
            return [{"spec": json.dumps(spec | {"tolerations": [*spec.get("tolerations", ()), *tolerations]})}]

        result |= _extended(result, TEMPLATES, of_pods, tolerating)
    if mark.prefers:
        result = preferring(result, of_pods, mark.prefers)
    if mark.deadline:
        result["workloads"] = _with_deadlines(result, chosen, mark.deadline)
    for header, cell in (mark.columns or {}).items():
        result["pods"] = _with_cells(result["pods"], of_pods, header, cell)
    return Change(result, f"{chosen.sum():,} of {len(chosen):,} jobs")


def _with_deadlines(tables: Tables, chosen: Array, deadline: str) -> pa.Table:
    """Return the workloads with deadlines for those of a mask. A multiple of an unknown run time gives none."""
    workloads = tables["workloads"]
    try:
        if deadline.endswith("x"):
            after_us = float(deadline.removesuffix("x")) * job_table(tables)["run"] * US_PER_S
        else:
            after_us = np.full(len(workloads), parse_duration(deadline, bare_seconds=True) / MICROSECOND)
        if (after_us < 0).any() or (after_us > MAX_US).any():
            raise ValueError(deadline)
    except ValueError:
        raise InputError(f"{deadline!r} is not a valid deadline", hint="write 24h, or 3x for three run times") from None
    is_set = chosen & ~np.isnan(after_us)
    due = column(workloads, "t_submit") + np.rint(np.nan_to_num(after_us)).astype(np.int64)
    return with_column(workloads, "deadline", pc.if_else(is_set, due, workloads["deadline"]).combine_chunks())


def _with_cells(pods: pa.Table, chosen: Array, header: str, cell: float | str) -> pa.Table:
    """Write a value into an own column, for the pods of a mask."""
    if header in columns_of(pods, "time") or header in job_columns(pods).keys() - own_columns(pods).keys():
        raise InputError(
            f"the import has read the column {header}, so a mark cannot set it", hint="choose another name"
        )
    cells = own_columns(pods).get(header)
    if cells is None:
        cells = pa.chunked_array([pa.nulls(len(pods), pa.scalar(cell).type)])
    else:
        pods = pods.drop_columns(stored_name(header))
    if cells.type != pa.scalar(cell).type:
        kind = "text" if isinstance(cell, float) else "numbers"
        raise InputError(f"the column {header} has {kind}, unlike {cell!r}", hint="choose another name")
    return pods.append_column(stored_name(header), pc.if_else(chosen, cell, cells))


def preferring(tables: Tables, chosen: Array, prefers: str) -> Tables:
    """Add a preferred node affinity, written as in a job table, to the pods of a mask."""
    from ksched.traces.jobs.placement import parse_placement, with_preferences  # it imports pandas

    preferences = parse_placement("prefers", prefers)
    known = _label_keys(tables)

    def extended_template(rows: list[dict[str, Any]]) -> list[dict[str, Any]]:
        spec = json.loads(rows[0]["spec"]) if rows else {}
        spec["affinity"] = with_preferences(spec.get("affinity") or {}, preferences, known)
        return [{"spec": json.dumps(spec)}]

    result = tables | _extended(tables, TEMPLATES, chosen, extended_template)
    # A pod's own affinity replaces that of its template.
    affinities = tables["pods"]["affinity"].to_pylist()
    for row in np.flatnonzero(chosen & valid(tables["pods"], "affinity")).tolist():
        affinities[row] = json.dumps(with_preferences(json.loads(affinities[row] or "{}"), preferences, known))
    return result | {"pods": with_column(result["pods"], "affinity", affinities)}


def _label_keys(tables: Tables) -> set[str]:
    return {key for pairs in tables["nodes"]["labels"].to_pylist() for key, _ in pairs or ()}


def _extended(
    tables: Tables, schema: TableSchema, chosen: Array, extend: Callable[[list[dict[str, Any]]], list[dict[str, Any]]]
) -> Tables:
    """Point the chosen pods to extended copies of the rows that they refer to in a table."""
    key, pods = schema.columns[0].name, tables["pods"]
    rows = tables[schema.name].to_pylist() if schema.name in tables else []
    by_number: dict[int, list[dict[str, Any]]] = {}
    for row in rows:
        by_number.setdefault(row[key], []).append(row)
    references, first = column(pods, key, -1).copy(), max(by_number, default=-1) + 1
    distinct, codes = np.unique(references[chosen], return_inverse=True)
    for number, old in enumerate(distinct.tolist(), first):
        rows += [{**row, key: number} for row in extend(by_number.get(old, []))]
    references[chosen] = first + codes
    pods = with_column(pods, key, pa.array(references, mask=references < 0))
    return {"pods": pods, schema.name: pa.Table.from_pylist(rows, schema.arrow())}
