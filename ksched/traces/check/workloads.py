"""Check that workloads are complete, and report what a replay ignores."""

from __future__ import annotations

from collections.abc import Iterator

from ksched.common import nouns
from ksched.traces.check.finding import Finding
from ksched.traces.cycles import find_cycle
from ksched.traces.replaying.dependencies import dependencies as resolve_dependencies
from ksched.traces.replaying.remarks import left_out
from ksched.traces.trace import Trace, column, logical_pods, workload_rows

MAX_NAMED = 8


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
    graph = resolve_dependencies(trace)
    if not graph.missing and not graph.loops:
        return
    ids = column(trace.workloads, "workload_id").tolist()
    names = dict(zip(ids, trace.workloads["name"].to_pylist(), strict=True))

    def name(workload: int) -> str:
        return names[workload] or f"workload {workload}"

    if graph.missing:
        waiting, wanted = graph.missing[0]
        text = f"{len(graph.missing)} dependencies are on workloads that the trace lacks"
        text += f"; the first is {name(waiting)} on workload {wanted}"
        yield Finding("missing-dependency", "warning", text, {"dependencies": len(graph.missing)})
    lists = zip(ids, trace.workloads["deps"].to_pylist(), strict=True)
    if cycle := find_cycle({workload: sources or () for workload, sources in lists}):
        members = [name(workload) for workload in reversed(cycle)]
        if len(members) > MAX_NAMED:
            members[MAX_NAMED:] = ["..."]
        count = sum(map(len, graph.loops))
        text = f"{count} workloads form a dependency cycle: {' waits for '.join(members)}"
        yield Finding("dependency-loop", "error", text, {"workloads": count})


def ignored(trace: Trace) -> Iterator[Finding]:
    """Report the data that a replay ignores."""
    listed = left_out(trace)
    if listed:
        text = "a replay ignores " + ", ".join(f"{name}: {nouns.count(count, 'row')}" for name, count in listed.items())
        yield Finding("not-replayed", "info", text, {name: float(count) for name, count in listed.items()})
