"""Resolve dependencies between workloads (``workloads.deps``), dropping those that can never be met."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import NamedTuple

import pyarrow.compute as pc

from ksched.common.nouns import first_of
from ksched.errors import InputError
from ksched.traces.cycles import cycle_groups
from ksched.traces.trace import Trace, column, per_trace

_NAMED = 5


class TraceJobGraph(NamedTuple):
    """The job graph of a whole trace. ``after`` maps a workload_id to the workloads that it waits for.

    It omits the edges within ``loops`` (cycles), and the ``missing`` pairs, whose second workload does not exist.
    ``transfers_us`` has the time of the data on each such pair that carries any.
    """

    after: dict[int, tuple[int, ...]]
    loops: tuple[tuple[int, ...], ...] = ()
    missing: tuple[tuple[int, int], ...] = ()
    transfers_us: Mapping[tuple[int, int], int] = {}

    def edges_into(self, workload: int) -> list[tuple[int, int]]:
        """List the workloads that one waits for, each with the time (us) that its data takes to another node."""
        return [(source, self.transfers_us.get((workload, source), 0)) for source in self.after.get(workload, ())]


def has_dependencies(trace: Trace) -> bool:
    """Return whether some workload of a trace waits for another."""
    return bool(len(pc.list_flatten(trace.workloads["deps"])))


def has_transfers(trace: Trace) -> bool:
    """Return whether data passes between some workloads of a trace."""
    return bool(pc.max(pc.list_flatten(trace.workloads["transfer_us"])).as_py())


@per_trace
def dependencies(trace: Trace) -> TraceJobGraph:
    """Resolve the dependencies of a trace."""
    lists = trace.workloads.column("deps")
    if lists.null_count == len(lists):
        return TraceJobGraph({})
    ids = column(trace.workloads, "workload_id")
    row_of = {workload: row for row, workload in enumerate(ids.tolist())}
    wanted = {workload: dict.fromkeys(deps) for workload, deps in zip(row_of, lists.to_pylist(), strict=True) if deps}
    missing = tuple((workload, dep) for workload, deps in wanted.items() for dep in deps if dep not in row_of)
    pairs = [(workload, dep) for workload, deps in wanted.items() for dep in deps if dep in row_of]
    graph = {row_of[workload]: [row_of[dep] for dep in deps if dep in row_of] for workload, deps in wanted.items()}
    part = cycle_groups(graph, len(ids))
    # An edge within a strongly connected part lies on a loop; a part of one workload has one only to itself.
    looped = [(a, b) for a, b in pairs if part[row_of[a]] == part[row_of[b]]]
    loops: dict[int, dict[int, None]] = {}
    for a, b in looped:
        loops.setdefault(part[row_of[a]], {}).update({a: None, b: None})
    has_pods = set(trace.pods["workload_id"].unique().to_pylist())
    awaited: dict[int, list[int]] = {}
    for a, b in pairs:
        if part[row_of[a]] != part[row_of[b]] and b in has_pods:
            awaited.setdefault(a, []).append(b)
    after = {workload: tuple(sources) for workload, sources in awaited.items()}
    return TraceJobGraph(after, tuple(tuple(sorted(loop)) for loop in loops.values()), missing, _transfers(trace))


def _transfers(trace: Trace) -> dict[tuple[int, int], int]:
    """Map (workload, awaited workload) to the time of their transfer. Of a repeated pair, the longest counts."""
    transfers: dict[tuple[int, int], int] = {}
    columns = (trace.workloads[name].to_pylist() for name in ("workload_id", "deps", "transfer_us"))
    for row, (workload, sources, times_us) in enumerate(zip(*columns, strict=True)):
        if not times_us:
            continue
        if len(times_us) != len(sources or ()) or any(time_us is None or time_us < 0 for time_us in times_us):
            text = f"column transfer_us, row {row + 1}: expected one time of 0 or more for each of deps"
            raise InputError(text, where=f"{trace.where}: workloads")
        for source, time_us in zip(sources, times_us, strict=True):
            transfers[workload, source] = max(time_us, transfers.get((workload, source), 0))
    return transfers


def dependency_warnings(trace: Trace) -> Iterator[str]:
    """Describe the dependencies that a replay ignores."""
    found, ids = dependencies(trace), column(trace.workloads, "workload_id").tolist()
    names = {number: name or str(number) for number, name in zip(ids, trace.workloads["name"].to_pylist(), strict=True)}
    ignored = "the replay ignores these dependencies"
    if found.loops:
        loops = "; ".join(first_of([names[workload] for workload in loop], _NAMED) for loop in found.loops[:_NAMED])
        yield f"{sum(map(len, found.loops))} workloads form a dependency cycle ({loops}): {ignored}"
    if found.missing:
        pairs = first_of([f"{names[workload]} for {dep}" for workload, dep in found.missing], _NAMED)
        yield f"{len(dict(found.missing))} workloads depend on a missing workload ({pairs}): {ignored}"
