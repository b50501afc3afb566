"""Change the number of nodes of a trace."""

from __future__ import annotations

import re
from typing import Any

import numpy as np
import pyarrow as pa

from ksched.common import limits
from ksched.errors import InputError
from ksched.traces.edit.expression import holds
from ksched.traces.edit.jobs import texts_of
from ksched.traces.edit.scaling import NodeCounts, scaled
from ksched.traces.edit.tables import Change, Tables
from ksched.traces.pools import NodePools, described, pool_label
from ksched.traces.replaying.nodes import partition_label
from ksched.traces.trace import Array, column

ALL_NODES = "all"
_MAX_NAMED = 3
_KINDS_REMOVED = "no node of these kinds is left, so jobs that need one never start"


def resized(tables: Tables, kind: str, wanted: str) -> Change:
    """Change the count of the nodes that ``kind`` selects to ``50`` or ``50%``, and keep the others."""
    nodes, number = tables["nodes"], wanted.strip().removesuffix("%")
    if not re.fullmatch(r"\d*\.?\d+\.?", number):
        raise InputError("is not a number of nodes", hint="write for example 50 or 50%")
    selected = nodes_of_kind(tables, kind)
    counts, others = NodeCounts(tables, selected), int(column(nodes, "count")[~selected].sum())
    is_share = wanted.strip().endswith("%")
    count = round(counts.total * float(number) / 100) if is_share else int(float(number))
    factor = float(number) / 100 if is_share else count / counts.total
    limits.NODES.check(max(count, factor * counts.count.sum()) + others)
    if count + others < 1:
        raise InputError("leaves no node")
    result = scaled(tables, counts, count, factor)
    summary = f"{count:,} instead of {counts.total:,}"
    if counts.changes:
        summary += " at a time (the median), and in proportion as nodes join and leave"
    pools, left = NodePools(tables), set(column(result["nodes"], "node_id").tolist())
    pools_left = pools.pool[np.isin(column(nodes, "node_id"), list(left))]
    gone = _gone(nodes, ~np.isin(pools.pool, pools_left), pools.pool)
    return Change(result, summary + gone, is_warning=bool(gone))


def nodes_of_kind(tables: Tables, kind: str) -> Array:
    """Mark the rows of ``nodes`` that a name, pool, GPU model, partition or filter expression selects.

    Raises:
        InputError: The expression is invalid, or no node matches.
    """
    nodes = tables["nodes"]
    if kind == ALL_NODES:
        return np.ones(len(nodes), dtype=bool)
    pools = NodePools(tables)
    named = {"name": "name", "model": "gpu_model"} | {name: name for name in ("partition", "rack", "platform")}
    columns = {name: texts_of(nodes[source]) for name, source in named.items()}
    columns["zone"] = np.array([zone or None for zone in pools.zones], dtype=object)
    columns["pool"] = np.array([pool_label(dict(row["labels"] or ())) for row in pools.rows], dtype=object)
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
        expression = " or ".join(f"{name} == {kind}" for name in ("name", "pool", "model", "partition"))
        expression += f" or labels == {partition_label(kind)}"
    else:
        expression = kind
    is_named = np.array(pools.names, dtype=object)[pools.pool] == kind
    selected = holds(expression, columns, of="node") if expression is not kind or not is_named.any() else is_named
    selected = selected if selected.any() else is_named
    if not selected.any():
        firsts = np.unique(pools.pool, return_index=True)[1]
        listed = ", ".join(map(_described, nodes.take(firsts[:_MAX_NAMED]).to_pylist()))
        hint = f"write a name, pool, GPU model, partition or filter such as 'gpus > 0'; the nodes include {listed}"
        raise InputError(f"no node matches {kind!r}", hint=hint)
    return selected


def _origin(name: str, mentioned: set[str]) -> str:
    """Drop the suffixes that edits gave a node's name, up to a name that is ``mentioned``."""
    while name.casefold() not in mentioned and (found := re.fullmatch(r"(.+)-(marked|more)\d*", name)):
        name = found[1]
    return name


def _gone(before: pa.Table, is_gone: Array, kinds: Array) -> str:
    """Describe the kinds of the nodes that are gone, each by its first node; empty if there are none."""
    gone: dict[object, int] = {}
    for row in np.flatnonzero(is_gone).tolist():
        gone.setdefault(kinds[row], row)
    if not gone:
        return ""
    largest = sorted(gone.values(), key=lambda row: -before["gpu_count"][row].as_py())[:_MAX_NAMED]
    more = f", and {len(gone) - len(largest):,} more" if len(gone) > len(largest) else ""
    return f"; {_KINDS_REMOVED}: {', '.join(map(_described, before.take(largest).to_pylist()))}{more}"


def _described(node: dict[str, Any]) -> str:
    return f"{node['name']} ({described(node)})"
