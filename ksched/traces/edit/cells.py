"""Divide a trace into disjoint cells: smaller clusters that share neither a job nor a node."""

from __future__ import annotations

import json

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc

from ksched.common import randomness
from ksched.common.nouns import count
from ksched.errors import InputError
from ksched.traces.edit.jobs import together
from ksched.traces.edit.tables import Change, Tables, keep_nodes, keep_pods
from ksched.traces.pools import NodePools, Row, numbered
from ksched.traces.replaying.pod_metadata import BATCH_LABEL, POD_LABELS
from ksched.traces.schema import WorkloadKind
from ksched.traces.trace import Array, column, with_column, workload_rows

EVERY_CELL = -1


def cell_of(tables: Tables, number: int, cells: int) -> Change:
    """Keep the jobs and nodes of one cell, counted from 1."""
    if number > cells:
        raise InputError(f"there are only {count(cells, 'cell')}")
    _refuse_shared_objects(tables)
    dealt = deal_jobs(tables, cells)
    is_kept = (dealt == number - 1) | (dealt == EVERY_CELL)
    nodes = _nodes_of_cell(tables, number - 1, cells)
    cell = keep_nodes(keep_pods(tables, is_kept[workload_rows(tables)]), nodes)
    node_count = int(column(nodes, "count").sum())
    return Change(cell, f"{int(is_kept.sum()):,} of {len(is_kept):,} jobs, on {count(node_count, 'node', ',')}")


def deal_jobs(tables: Tables, cells: int) -> Array:
    """Return the cell of each workload, from 0. A DaemonSet is in ``EVERY_CELL``.

    The groups that stay together are ordered by a keyed hash, and cut into parts of equal number. The first cells of a
    trace therefore divide into these same cells again.
    """
    workloads = tables["workloads"]
    groups = together(workloads, _batches(workloads))
    is_dealt = column(workloads, "kind") != WorkloadKind.DAEMON.value
    first_ids = np.full(groups.max() + 1, np.iinfo(np.int64).max)
    np.minimum.at(first_ids, groups, column(workloads, "workload_id"))
    dealt = np.unique(groups[is_dealt])
    if len(dealt) < cells:
        problem = f"the trace has {count(len(dealt), 'independent job')}, too few for {cells} cells"
        raise InputError(problem, hint="ask for fewer cells; a gang, a batch or a chain of jobs counts as one")
    hashes = randomness.draw(randomness.key("cells"), first_ids[dealt])
    cell_of_group = np.full(len(first_ids), EVERY_CELL)
    cell_of_group[dealt[np.argsort(hashes, kind="stable")]] = np.arange(len(dealt)) * cells // len(dealt)
    return np.asarray(cell_of_group[groups])


def _batches(workloads: pa.Table) -> Array:
    """Number the values of the label ``batch``; -1 for a job without it."""
    meta = workloads["source_meta"].combine_chunks()
    texts = meta.dictionary
    is_labelled = np.asarray(pc.match_substring(texts, f'"{BATCH_LABEL}"'))
    used = np.asarray(meta.indices.fill_null(len(texts)))
    numbers = np.full(len(texts) + 1, -1)
    known: dict[str, int] = {}
    places = np.intersect1d(np.flatnonzero(is_labelled), used)
    for place, text in zip(places.tolist(), texts.take(places).to_pylist(), strict=True):
        if batch := json.loads(text).get(POD_LABELS, {}).get(BATCH_LABEL):
            numbers[place] = known.setdefault(batch, len(known))
    return np.asarray(numbers[used])


def _refuse_shared_objects(tables: Tables) -> None:
    kinds = set(tables["objects"]["kind"].to_pylist()) if "objects" in tables else set()
    if shared := sorted(kinds & {"ClusterQueue", "ResourceQuota"}):
        raise InputError(f"a {shared[0]} cannot be divided among cells", hint="use other replicates, such as draws")


def _nodes_of_cell(tables: Tables, cell: int, cells: int) -> pa.Table:
    """Deal the nodes of each pool in turn, like cards, and return those of one cell."""
    nodes = tables["nodes"]
    pools = NodePools(tables)
    if pools.is_tied.any():
        name = nodes["name"][int(pools.is_tied.argmax())].as_py()
        problem = f"a pod or a volume names the node {name}, which only one cell can have"
        raise InputError(problem, hint="use other replicates, such as separate_periods")
    counts = column(nodes, "count")
    for name, size in zip(pools.names, np.bincount(pools.pool, counts).astype(int).tolist(), strict=True):
        if size < cells:
            problem = f"the pool {name} has {count(size, 'node')}, too few for {cells} cells"
            raise InputError(problem, hint="ask for fewer cells, or change the pool with the edit node_counts")

    # Within a pool, equal zones and labels are adjacent, so that each cell gets its share of them too.
    marks = numbered(zip(pools.zones, map(_shared_labels, pools.rows), strict=True))
    order = np.lexsort((column(nodes, "t_add"), marks, pools.pool))
    ends = np.empty_like(counts)
    ends[order] = np.cumsum(counts[order])
    # Of the numbers below n, (n - cell - 1) // cells + 1 fall to the cell.
    own = (ends - cell - 1) // cells - (ends - counts - cell - 1) // cells
    return with_column(nodes, "count", own).filter(pa.array(own > 0))


def _shared_labels(node: Row) -> str:
    """Return the labels of a node that do not merely name it."""
    return repr(sorted(pair for pair in node["labels"] or () if pair[1] != node["name"]))
