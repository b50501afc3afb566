"""Another number of nodes, or other ones."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path
from typing import Any

import numpy as np
import pyarrow as pa

from ksched.common import limits
from ksched.errors import InputError
from ksched.traces.edit.tables import Array, Change, Tables, keep_nodes, with_column
from ksched.traces.remarks import KINDS_REMOVED
from ksched.traces.trace import column

INDIVIDUAL = ["node_id", "name", "t_add", "t_remove", "count"]
_MOST_NAMED = 3


def other_machines(tables: Tables, wanted: str, data: Path | None) -> Change:
    """As many nodes as ``wanted`` says (``50``, ``50%``), or those of the list or trace that it names."""
    nodes = tables["nodes"]
    there = int(column(nodes, "count").sum())
    number = wanted.strip().removesuffix("%")
    if not number.replace(".", "", 1).isdigit():
        other = _listed(wanted, data)
        # Another list has other kinds anyway, so only the GPU models that it lacks are named.
        gone = _gone(nodes.filter(pa.array(column(nodes, "gpu_count") > 0)), other, _gpu_models)
        return Change(_on(tables, other), f"{int(column(other, 'count').sum()):,} instead of {there:,}{gone}")
    count = round(there * float(number) / 100) if wanted.strip().endswith("%") else int(float(number))
    limits.NODES.check(count)
    if count < 1:
        raise InputError("leaves no node")
    scaled = _scaled(tables, count)
    return Change(scaled, f"{count:,} instead of {there:,}{_gone(nodes, scaled['nodes'], _hardware)}")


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


def _listed(name: str, data: Path | None) -> pa.Table:
    if Path(name).is_file():
        from ksched.traces.jobs.clock import Clock
        from ksched.traces.jobs.node_list import node_table, read_nodes
        from ksched.traces.schema import NODES
        from ksched.traces.validate import conform

        table, taken = read_nodes(name, {}, {})
        return conform(node_table(table.rows, taken, Clock(), 0), NODES, name)
    from ksched.traces.sources import load_trace

    return load_trace(name, data=data).nodes


def _on(tables: Tables, nodes: pa.Table) -> Tables:
    """Replace the trace's nodes with unrelated ones."""
    none = keep_nodes(tables, tables["nodes"].slice(0, 0))
    return {**none, "nodes": nodes}


def _scaled(tables: Tables, wanted: int) -> Tables:
    """Scale to ``wanted`` nodes, keeping each type's proportion (largest remainder)."""
    nodes = tables["nodes"]
    count = column(nodes, "count").astype(np.int64)
    kind = _kinds(nodes)
    exact = np.bincount(kind, weights=count) * wanted / count.sum()
    share = np.floor(exact).astype(np.int64)
    share[np.argsort(share - exact, kind="stable")[: wanted - share.sum()]] += 1
    new = np.zeros_like(count)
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
        added = with_column(added, "name", [_free_name(name, taken) for name in added.column("name").to_pylist()])
        result["nodes"] = pa.concat_tables([kept, added]).unify_dictionaries()
    return result


def _kinds(nodes: pa.Table) -> Array:
    """int64[rows]: equal for equal hardware."""
    numbers: dict[str, int] = {}
    return np.array([numbers.setdefault(kind, len(numbers)) for kind in _hardware(nodes)])


def _free_name(name: str, taken: set[str]) -> str:
    number = 1
    while f"{name}-more{number if number > 1 else ''}" in taken:
        number += 1
    taken.add(f"{name}-more{number if number > 1 else ''}")
    return f"{name}-more{number if number > 1 else ''}"
