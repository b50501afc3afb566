"""Resize or replace the nodes of a trace."""

from __future__ import annotations

import re
from collections.abc import Callable
from pathlib import Path
from typing import Any

import numpy as np
import pyarrow as pa

from ksched.common import limits
from ksched.errors import InputError
from ksched.traces.edit.expression import holds
from ksched.traces.edit.jobs import texts_of
from ksched.traces.edit.tables import Change, Tables, keep_nodes
from ksched.traces.nodes import INDIVIDUAL, partition_label
from ksched.traces.remarks import KINDS_REMOVED
from ksched.traces.schema import NODES
from ksched.traces.sources import load_trace
from ksched.traces.trace import Array, column, with_column
from ksched.traces.validate import conform

ALL_NODES = "all"
_MOST_NAMED = 3


def other_machines(tables: Tables, wanted: str, data: Path | None) -> Change:
    """Resize the cluster to ``50`` or ``50%`` nodes, or take those of a node table or trace."""
    nodes = tables["nodes"]
    there = int(column(nodes, "count").sum())
    number = wanted.strip().removesuffix("%")
    if not number.replace(".", "", 1).isdigit():
        other, notes = _listed(wanted, data)
        # Another list has other kinds anyway, so only the GPU models that it lacks are named.
        gone = _gone(nodes.filter(pa.array(column(nodes, "gpu_count") > 0)), other, _gpu_models)
        summary = f"{int(column(other, 'count').sum()):,} instead of {there:,}{gone}"
        return Change(keep_nodes(tables, nodes.slice(0, 0)) | {"nodes": other}, summary, notes=notes)
    return resized(tables, ALL_NODES, wanted)


def resized(tables: Tables, kind: str, wanted: str) -> Change:
    """Change the count of the nodes that ``kind`` selects to ``50`` or ``50%``, and keep the others."""
    nodes, number = tables["nodes"], wanted.strip().removesuffix("%")
    if not re.fullmatch(r"\d*\.?\d+\.?", number):
        raise InputError("is not a number of nodes", hint="write for example 50 or 50%")
    selected, counts = nodes_of_kind(nodes, kind), column(nodes, "count")
    there, others = int(counts[selected].sum()), int(counts[~selected].sum())
    count = round(there * float(number) / 100) if wanted.strip().endswith("%") else int(float(number))
    limits.NODES.check(count + others)
    if count + others < 1:
        raise InputError("leaves no node")
    scaled = _scaled(tables, selected, count)
    return Change(scaled, f"{count:,} instead of {there:,}{_gone(nodes, scaled['nodes'], _hardware)}")


def nodes_of_kind(nodes: pa.Table, kind: str) -> Array:
    """Mark the rows of ``nodes`` that a name, GPU model, partition or filter expression selects.

    Raises:
        InputError: The expression is invalid, or no node matches.
    """
    if kind == ALL_NODES:
        return np.ones(len(nodes), dtype=bool)
    named = {"name": "name", "model": "gpu_model"} | {name: name for name in ("partition", "zone", "rack", "platform")}
    columns = {name: texts_of(nodes[source]) for name, source in named.items()}
    words = set(re.findall(r"[\w.-]+", kind.casefold()))
    columns["name"] = np.array([_origin(name, words) for name in columns["name"]], dtype=object)
    columns |= {"cpu": column(nodes, "cpu_milli") / 1000, "gpus": column(nodes, "gpu_count").astype(np.float64)}
    columns["memory"] = column(nodes, "memory_b").astype(np.float64)
    labels = [
        frozenset(text for key, value in pairs or () for text in (key, f"{key}={value}"))
        for pairs in nodes["labels"].to_pylist()
    ]
    columns["labels"] = np.fromiter(labels, dtype=object)
    if re.fullmatch(r"[\w.-]+", kind):
        expression = f"name == {kind} or model == {kind} or partition == {kind} or labels == {partition_label(kind)}"
    else:
        expression = kind
    selected = holds(expression, columns, of="node")
    if not selected.any():
        firsts = np.unique(_kinds(nodes), return_index=True)[1]
        listed = ", ".join(map(_described, nodes.take(firsts[:_MOST_NAMED]).to_pylist()))
        hint = f"write a name, GPU model, partition or filter such as 'gpus > 0'; the nodes include {listed}"
        raise InputError(f"no node matches {kind!r}", hint=hint)
    return selected


def _origin(name: str, mentioned: set[str]) -> str:
    """Drop the suffixes that edits gave a node's name, up to a name that is ``mentioned``."""
    while name.casefold() not in mentioned and (found := re.fullmatch(r"(.+)-(marked|more)\d*", name)):
        name = found[1]
    return name


def _gone(before: pa.Table, after: pa.Table, kinds_of: Callable[[pa.Table], list[str]]) -> str:
    """Describe the kinds of node that only ``before`` has, each by its first node; empty if there are none."""
    left = set(kinds_of(after))
    gone: dict[str, int] = {}
    for row, kind in enumerate(kinds_of(before)):
        if kind not in left:
            gone.setdefault(kind, row)
    if not gone:
        return ""
    largest = sorted(gone.values(), key=lambda row: -before["gpu_count"][row].as_py())[:_MOST_NAMED]
    more = f", and {len(gone) - len(largest):,} more" if len(gone) > len(largest) else ""
    return f"; {KINDS_REMOVED}: {', '.join(map(_described, before.take(largest).to_pylist()))}{more}"


def _described(node: dict[str, Any]) -> str:
    sizes = [f"{node['cpu_milli'] / 1000:g} CPU"]
    sizes += [f"{node['memory_b'] / 2**30:.4g} GiB"] if node["memory_b"] else []
    sizes += [f"{node['gpu_count']} {node['gpu_model'] or ''} GPU".replace("  ", " ")] if node["gpu_count"] else []
    return f"{node['name']} ({', '.join(sizes)})"


def _hardware(nodes: pa.Table) -> list[str]:
    return list(map(repr, nodes.drop_columns(INDIVIDUAL).to_pylist()))


def _gpu_models(nodes: pa.Table) -> list[str]:
    return [repr(row["gpu_count"] and row["gpu_model"]) for row in nodes.select(["gpu_count", "gpu_model"]).to_pylist()]


def _listed(name: str, data: Path | None) -> tuple[pa.Table, tuple[str, ...]]:
    """Return the nodes of a file or a trace, and the notes on how the file was read."""
    if Path(name).is_file():
        from ksched.traces.jobs.cells import Clock
        from ksched.traces.jobs.from_jobs import node_notes
        from ksched.traces.jobs.node_list import node_table, read_nodes

        table, taken = read_nodes(name, {}, {})
        return conform(node_table(table.rows, taken, Clock(), 0), NODES, name), tuple(node_notes(table, taken))

    return load_trace(name, data=data).nodes, ()


def _scaled(tables: Tables, selected: Array, wanted: int) -> Tables:
    """Scale the ``selected`` rows to ``wanted`` nodes, keeping each type's proportion (largest remainder)."""
    nodes = tables["nodes"]
    count = column(nodes, "count").astype(np.int64)
    kind = np.full(len(count), -1)
    kind[selected] = _kinds(nodes.filter(pa.array(selected)))
    exact = np.bincount(kind[selected], weights=count[selected]) * wanted / count[selected].sum()
    share = np.floor(exact).astype(np.int64)
    share[np.argsort(share - exact, kind="stable")[: wanted - share.sum()]] += 1
    new = count.copy()
    more: list[tuple[int, int]] = []
    for number, left in enumerate(share.tolist()):
        rows = np.flatnonzero(kind == number)
        before = np.cumsum(count[rows]) - count[rows]
        new[rows] = np.clip(left - before, 0, count[rows])
        if left > count[rows].sum():
            more.append((int(rows[0]), int(left - count[rows].sum())))
    kept = with_column(nodes, "count", new).filter(pa.array(new > 0))
    result = keep_nodes(tables, kept)
    if more:
        rows = np.array([row for row, _ in more])
        added = with_column(nodes.take(pa.array(rows)), "count", [number for _, number in more])
        first = int(column(nodes, "node_id").max()) + 1
        added = with_column(added, "node_id", np.arange(first, first + len(more)))
        taken = set(nodes.column("name").to_pylist())
        added = with_column(
            added, "name", [free_name(name, "more", taken) for name in added.column("name").to_pylist()]
        )
        result["nodes"] = pa.concat_tables([kept, added]).unify_dictionaries()
    return result


def _kinds(nodes: pa.Table) -> Array:
    """Label the rows so that those with equal hardware are equal."""
    numbers: dict[str, int] = {}
    return np.array([numbers.setdefault(kind, len(numbers)) for kind in _hardware(nodes)])


def free_name(name: str, suffix: str, taken: set[str]) -> str:
    """Derive a node name that is not ``taken``, and add it to them."""
    free, number = f"{name}-{suffix}", 1
    while free in taken:
        number += 1
        free = f"{name}-{suffix}{number}"
    taken.add(free)
    return free
