"""Check that workloads are complete, and report what a replay ignores."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

import numpy as np
import pyarrow.compute as pc

from ksched.common import nouns
from ksched.traces.check.finding import Finding
from ksched.traces.replaying.remarks import left_out
from ksched.traces.trace import Trace, column, logical_pods, workload_rows

if TYPE_CHECKING:
    from scipy.sparse import csr_array

MOST_NAMED = 8


def counts(trace: Trace) -> Iterator[Finding]:
    """Compare the numbers of pods and rows with the declared ones."""
    pods, workloads = trace.pods, trace.workloads
    if column(pods, "attempt").any():
        retried = int((column(pods, "attempt") > 0).sum())
        text = (
            f"{retried} rows are retries: a replay submits the pod once, with the first attempt, and it runs as long "
            "as the longest; evicted and failed attempts add no work"
        )
        yield Finding("retries", "info", text, {"rows": retried})
    wrong = int((logical_pods(workload_rows(trace), pods, len(workloads)) != column(workloads, "n_pods")).sum())
    if wrong:
        text = f"{wrong} workloads have a pod count that differs from n_pods"
        yield Finding("pod-count", "warning", text, {"workloads": wrong})
    declared = trace.manifest.content_hash
    if declared is not None and declared != trace.content_hash:
        now = {name: table.num_rows for name, table in trace.tables().items()}
        rows = [
            f"{name} has {nouns.count(now.get(name, 0), 'row')}, not {n}"
            for name, n in trace.manifest.rows.items()
            if now.get(name) != n
        ]
        text = "the tables do not match the manifest" + "".join(f"; {part}" for part in rows)
        yield Finding("content-hash", "error", text)


def dependencies(trace: Trace) -> Iterator[Finding]:
    """Find missing and cyclic dependencies."""
    deps = trace.workloads.column("deps").combine_chunks()
    if deps.null_count == len(deps):
        return
    from scipy.sparse import csr_array  # slow to import, and every replay loads this package
    from scipy.sparse.csgraph import connected_components

    ids = column(trace.workloads, "workload_id")
    waiting = np.asarray(pc.list_parent_indices(deps))
    wanted = np.asarray(pc.list_flatten(deps))
    at = np.asarray(pc.index_in(wanted, trace.workloads["workload_id"]).fill_null(-1))
    there = at >= 0
    if not there.all():
        first = int(np.argmin(there))
        text = (
            f"{int((~there).sum())} dependencies are on workloads that the trace lacks; the first is "
            f"{_workload(trace, waiting[first])} on workload {wanted[first]}"
        )
        yield Finding("missing-dependency", "warning", text, {"dependencies": int((~there).sum())})
    edges = csr_array((np.ones(there.sum()), (waiting[there], at[there])), shape=(len(ids), len(ids)))
    _, part = connected_components(edges, connection="strong")
    circular = np.flatnonzero((np.bincount(part)[part] > 1) | (edges.diagonal() > 0))
    if len(circular):
        text = f"{len(circular)} workloads form a dependency cycle: {_circle(trace, edges, circular[0])}"
        yield Finding("dependency-loop", "error", text, {"workloads": len(circular)})


def _circle(trace: Trace, edges: csr_array, first: int) -> str:
    """Describe the shortest dependency cycle through a workload."""
    from scipy.sparse.csgraph import breadth_first_order

    reached, predecessors = breadth_first_order(edges, first)
    way = [first, next(int(workload) for workload in reached if edges[workload, first])]
    while way[-1] != first:
        way.append(predecessors[way[-1]])
    names = [_workload(trace, workload) for workload in reversed(way)]
    return " waits for ".join([*names[:MOST_NAMED], *(["..."] if len(names) > MOST_NAMED else [])])


def _workload(trace: Trace, row: int) -> str:
    one = trace.workloads.select(["name", "workload_id"]).slice(int(row), 1).to_pylist()[0]
    return one["name"] or f"workload {one['workload_id']}"


def ignored(trace: Trace) -> Iterator[Finding]:
    """Report the data that a replay ignores."""
    listed = left_out(trace)
    if listed:
        text = "a replay ignores " + ", ".join(f"{name}: {nouns.count(count, 'row')}" for name, count in listed.items())
        yield Finding("not-replayed", "info", text, {name: float(count) for name, count in listed.items()})
