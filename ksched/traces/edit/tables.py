"""Drop rows and shift times in a trace's tables, keeping references valid; cut a time window by both."""

from __future__ import annotations

import heapq
from collections import defaultdict
from collections.abc import Iterator, Mapping
from contextlib import suppress
from itertools import compress
from typing import Literal, NamedTuple, TypeAlias

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc

from ksched.common.readings import Reading
from ksched.common.times import parse_duration
from ksched.common.warning_record import WarningRecord
from ksched.errors import InputError
from ksched.traces.edit.daemons import with_past_versions
from ksched.traces.kubernetes.queue_lifetimes import with_moved_absences
from ksched.traces.own_columns import TABLE_ZERO
from ksched.traces.schema import Manifest, Quality, WorkloadKind
from ksched.traces.times import ENDLESS as ENDLESS
from ksched.traces.times import recorded_stays, services
from ksched.traces.trace import Array, column, logical_pods, valid, with_column, workload_rows
from ksched.traces.usage_windows import (
    OF_NODE,
    OF_POD,
    PEAKS,
    filter_windows,
    in_absolute_units,
    pod_rows,
    series_numbers,
    shifted,
)
from ksched.units import US_PER_HOUR

Tables: TypeAlias = dict[str, pa.Table]
_NEVER = np.iinfo(np.int64).max


class Change(NamedTuple):
    """An edit's result, its description and the shift of the time origin (us)."""

    tables: Tables
    summary: str
    zero: int = 0
    notes: tuple[WarningRecord, ...] = ()
    """Additions to the manifest's notes."""
    end: int = 2**62
    """Where the edit has cut the trace off, on the new clock (us)."""
    replaces_nodes: bool = False
    is_warning: bool = False
    """Whether every run repeats the summary."""
    warnings: tuple[str, ...] = ()
    """Further warnings that every run repeats."""
    readings: tuple[Reading, ...] = ()
    """How its tables were read."""
    later_us: int = 0
    """By how much the dates of the trace have moved."""


POD_TIMES = ("t_submit", "t_eligible", "t_sched", "t_start", "t_end")
WORKLOAD_TIMES = ("t_submit", "t_end", "deadline")


def moved(table: pa.Table, names: tuple[str, ...], by: Array | int) -> pa.Table:
    """Shift the time columns ``names`` by ``by`` us, clamping at 0 and keeping unknown values.

    The times in the user's own columns move too, also to before 0.
    """
    if TABLE_ZERO in table.column_names:
        table = with_column(table, TABLE_ZERO, pa.array(column(table, TABLE_ZERO) + by, mask=~valid(table, TABLE_ZERO)))
    for name in names:
        there = valid(table, name)
        if there.any():
            times = np.maximum(column(table, name) + by, 0)
            table = with_column(table, name, pa.array(times, mask=~there))
    return table


def keep_pods(tables: Tables, keep: Array) -> Tables:
    """Keep the pods selected by a mask, and their workloads."""
    pods, workloads = tables["pods"], tables["workloads"]
    row = workload_rows(tables)
    kept = logical_pods(row[keep], pods.filter(pa.array(keep)), workloads.num_rows)
    if not keep.all() or column(pods, "attempt").any():
        lost = logical_pods(row, pods, workloads.num_rows) - kept
        number = np.maximum(column(workloads, "n_pods") - lost, 0)
        workloads = with_column(workloads, "n_pods", number)
        gang = np.minimum(column(workloads, "gang_min"), np.maximum(number, 1))
        workloads = with_column(workloads, "gang_min", gang)
    pods, workloads = pods.filter(pa.array(keep)), workloads.filter(pa.array(kept > 0))
    workloads = _without_unknown(workloads, "parent_id", workloads["workload_id"])
    workloads = _without_unknown_edges(workloads)
    return _keep_records({**tables, "pods": pods, "workloads": workloads}, "pod")


def _without_unknown_edges(workloads: pa.Table) -> pa.Table:
    """Drop the dependencies on workloads that are gone, with their transfers."""
    if workloads["deps"].null_count == workloads.num_rows:
        return workloads
    known = set(workloads["workload_id"].to_pylist())
    is_known = [[source in known for source in deps or ()] for deps in workloads["deps"].to_pylist()]
    for name in ("deps", "transfer_us"):
        lists = zip(workloads[name].to_pylist(), is_known, strict=True)
        workloads = with_column(workloads, name, [list(compress(own or (), kept)) or None for own, kept in lists])
    return workloads


def keep_nodes(tables: Tables, nodes: pa.Table) -> Tables:
    """Keep ``nodes`` and drop recorded placements on other nodes."""
    pods = _without_unknown(tables["pods"], "node_id", nodes["node_id"])
    return _keep_records({**tables, "nodes": nodes, "pods": pods}, "node")


def _without_unknown(table: pa.Table, name: str, known: pa.ChunkedArray) -> pa.Table:
    """Empty the references in a column that are not ``known``."""
    kept = pc.if_else(pc.is_in(table[name], known), table[name], None)
    return table.set_column(table.schema.get_field_index(name), name, kept)


def _keep_records(tables: Tables, subject: Literal["pod", "node"]) -> Tables:
    """Drop the events and the usage of pods, or of nodes, that are gone."""
    key, events = f"{subject}_id", f"{subject}_events"
    there = tables[f"{subject}s"][key]
    if events in tables:
        tables[events] = tables[events].filter(pc.is_in(tables[events][key], there))
    if "usage" in tables:
        usage = tables["usage"]
        of_others = column(usage, "subject") != (OF_POD if subject == "pod" else OF_NODE)
        has_subject = np.asarray(pc.is_in(usage["subject_id"], there), dtype=np.bool_)
        tables["usage"] = filter_windows(usage, of_others | has_subject)
    return tables


FIRST = "first"


def window(tables: Tables, manifest: Manifest, begin: str | None, end: str | None) -> Change:
    """Keep pods that are active at ``begin`` or submitted before ``end``, and shift ``begin`` to 0.

    Running pods resume at 0 with their remaining run time; pending pods are submitted at 0. In a cluster's history,
    the services and nodes that outlast the window stay, as in a recording that ends there.
    """
    if manifest.time_quality == "none":
        raise InputError("the trace has no times, so it has no windows")
    pods = tables["pods"]
    submit = column(pods, "t_submit")
    start_us = int(submit.min()) if begin == FIRST else time_of(begin or "0", manifest)
    end_us = ENDLESS if end is None else time_of(end, manifest)
    if end_us <= start_us:
        raise InputError("the window ends before it begins")
    started, over = recorded_stays(pods)
    run, has_run = column(pods, "run_us"), valid(pods, "run_us")
    keep = active_pods(pods, start_us, end_us)
    if not keep.any():
        hint = f"pods are submitted from {submit.min() / US_PER_HOUR:.4g}h to {submit.max() / US_PER_HOUR:.4g}h"
        raise InputError("no pod runs or arrives in this window", hint=hint)
    running = keep & (started < start_us)
    left = np.where(running, np.minimum(run, over - start_us), run)
    pods = with_column(pods, "run_us", pa.array(left, mask=~has_run))
    pods = with_column(pods, "censor_left", column(pods, "censor_left").astype(bool) | running)
    clipped = np.where(running, column(pods, "quality") | Quality.CLIPPED.value, column(pods, "quality"))
    pods = with_column(pods, "quality", clipped)
    tables = _with_past({**tables, "pods": pods}, keep, start_us)
    if "usage" in tables:
        is_job = ~services(tables)[workload_rows(tables)]
        tables["usage"] = resumed(tables["usage"], pods, np.where(running & is_job, start_us - started, 0))
    if "objects" in tables:
        tables = _without_later_ends(tables, end_us)
    result = keep_pods({**tables, "pods": moved(tables["pods"], POD_TIMES, -start_us)}, keep)
    result["workloads"] = _submitted_with_pods(result, moved(result["workloads"], WORKLOAD_TIMES, -start_us))
    summary = f"{int(keep.sum()):,} of {len(keep):,} pods, {int(running.sum()):,} of them running at its beginning"
    result = with_moved_absences(result, lambda time: time - start_us)
    return Change(_machines(result, start_us, end_us), summary, start_us, end=end_us - start_us)


def _with_past(tables: Tables, keep: Array, begin_us: int) -> Tables:
    """Let the services that outlast ``begin_us`` keep the usage of their earlier pods."""
    if "usage" not in tables:
        return tables
    is_over = services(tables)[workload_rows(tables)] & ~keep & (column(tables["pods"], "t_submit") < begin_us)
    tables = tables | {"usage": with_past_versions(tables, is_over, keep)}
    return tables | {"usage": with_inherited_past(tables, is_over, keep, begin_us)}


def active_pods(pods: pa.Table, begin_us: int, end_us: int) -> Array:
    """Mark the pods that arrive, wait or run in an interval. Every cut of a trace selects its pods here."""
    submit = column(pods, "t_submit")
    _, over = recorded_stays(pods)
    return np.asarray((submit < end_us) & ((submit >= begin_us) | (over > begin_us)))


def pods_of_period(tables: Tables, begin_us: int, end_us: int) -> Tables:
    """Keep the :func:`active_pods` of a period at their recorded times, or the first pod if it has none."""
    keep = active_pods(tables["pods"], begin_us, end_us)
    if not keep.any():
        keep[column(tables["pods"], "t_submit").argmin()] = True
    result = keep_pods(_with_past(tables, keep, begin_us), keep)
    return {**result, "workloads": _submitted_with_pods(result, result["workloads"])}


def _without_later_ends(tables: Tables, end_us: int) -> Tables:
    def emptied(table: pa.Table, name: str, rows: Array) -> pa.Table:
        return with_column(table, name, pa.array(column(table, name), mask=rows | ~valid(table, name)))

    pods = tables["pods"]
    workloads = tables["workloads"]
    nodes = tables["nodes"]
    is_service = np.isin(column(workloads, "kind"), [WorkloadKind.SERVICE, WorkloadKind.DAEMON])
    stays = is_service[workload_rows(tables)] & (column(pods, "t_end") > end_us)
    for name in ("t_end", "run_us", "end_state"):
        pods = emptied(pods, name, stays)
    workloads = emptied(workloads, "t_end", is_service & (column(workloads, "t_end") > end_us))
    nodes = emptied(nodes, "t_remove", column(nodes, "t_remove") > end_us)
    return {**tables, "pods": pods, "workloads": workloads, "nodes": nodes}


def _submitted_with_pods(tables: Tables, workloads: pa.Table) -> pa.Table:
    first: Array = np.full(workloads.num_rows, ENDLESS, dtype=np.int64)
    np.minimum.at(first, workload_rows(tables), column(tables["pods"], "t_submit"))
    submit = np.minimum(first, np.maximum(column(workloads, "t_submit"), 0))
    # A service arrives with the first of its replicas that are left.
    is_service = column(workloads, "kind") == WorkloadKind.SERVICE
    return with_column(workloads, "t_submit", np.where(is_service, first, submit))


def _machines(tables: Tables, begin: int, end: int) -> Tables:
    """Keep the nodes that exist in the window, with earlier events applied at its start."""
    nodes = tables["nodes"]
    gone = valid(nodes, "t_remove") & (column(nodes, "t_remove") <= begin)
    nodes = nodes.filter(pa.array(~gone & (column(nodes, "t_add") < end)))
    joined = column(nodes, "t_add") - begin
    nodes = with_column(nodes, "t_add", pa.array(joined, mask=joined <= 0))
    nodes = moved(nodes, ("t_remove",), -begin)
    result = keep_nodes(tables, nodes)
    for name in ("node_events", "pod_events"):
        if name in result:
            table = result[name]
            seen = column(table, "t") < end
            if name != "node_events":
                seen &= column(table, "t") >= begin
            result[name] = moved(table.filter(pa.array(seen)), ("t",), -begin)
    if "usage" in result:
        usage = result["usage"]
        seen = (column(usage, "t0") < end) & (column(usage, "t1") >= begin)
        # A pod that outlasts the window needs the rest of its series.
        result["usage"] = shifted(filter_windows(usage, seen | (column(usage, "subject") == OF_POD)), -begin)
    return result


def time_of(text: str, manifest: Manifest) -> int:
    """Convert an offset (``2h``, ``1d12h``, ``90``) or a date to microseconds on the trace's clock."""
    return time_on_clock(text, manifest.epoch_unix_us, manifest.tz)


def time_on_clock(text: str, epoch_unix_us: int | None, zone: str | None) -> int:
    """Convert an offset or a date to microseconds since ``epoch_unix_us``. A date without an offset is in ``zone``."""
    with suppress(ValueError):
        return round(parse_duration(text, bare_seconds=True), -3) // 1000
    import pandas as pd  # here, because every run imports this module and few name a date

    try:
        date = pd.Timestamp(text)
    except ValueError:
        raise InputError(f"{text!r} is not a valid time", hint="write 2h, 1d12h, 90 (seconds) or a date") from None
    if epoch_unix_us is None:
        raise InputError(
            f"{text!r} is a date, but the trace has no start date", hint="write the time since its start: 2h"
        )
    if date.tzinfo is None:
        date = date.tz_localize(zone or "UTC")
    return int(date.value // 1000 - epoch_unix_us)


def with_inherited_past(tables: Mapping[str, pa.Table], is_over: Array, is_kept: Array, begin_us: int) -> pa.Table:
    """Give the windows of each pod that ``is_over`` to one of the first pods of its service that are kept.

    A pod inherits only what precedes its own windows, so that it still has one series: in a rollout, the two overlap.
    If a service had more replicas than are left, the past of the others is lost.
    """
    usage = tables["usage"]
    pods = tables["pods"]
    if not is_over.any():
        return usage
    rows = pod_rows(usage, pods)
    first, last = _extents(column(usage, "t0"), rows, pods.num_rows)
    owners = workload_rows(tables)
    arrivals = np.maximum(column(pods, "t_submit"), begin_us)
    may_inherit = is_kept & (first < _NEVER)
    earliest, _ = _extents(arrivals[may_inherit], owners[may_inherit], tables["workloads"].num_rows)
    heirs = np.flatnonzero(may_inherit & (arrivals == earliest[owners]))
    ended = np.flatnonzero(is_over & (first < _NEVER))

    ids = column(pods, "pod_id").copy()
    handovers = np.full(pods.num_rows + 1, _NEVER)  # the last is for the windows of no pod
    for pod, heir, handover in _successions(ended, heirs, owners, first, last):
        ids[pod] = ids[heir]
        handovers[pod] = handover
    usage = in_absolute_units(usage, pods)  # an heir may have another request
    is_passed = (rows >= 0) & (column(usage, "t0") < handovers[rows])
    ends = column(usage, "t1")
    usage = with_column(usage, "t1", np.minimum(ends, handovers[rows], where=is_passed, out=ends.copy()))
    return with_column(usage, "subject_id", np.where(is_passed, ids[rows], column(usage, "subject_id")))


def _successions(
    ended: Array, heirs: Array, owners: Array, first: Array, last: Array
) -> Iterator[tuple[int, int, int]]:
    """Go back in time, and pair each pod that ended with the heir whose series begins latest, and that time."""
    heaps: dict[int, list[tuple[int, int]]] = defaultdict(list)
    for heir in heirs.tolist():
        heapq.heappush(heaps[owners[heir]], (-first[heir], heir))
    for pod in ended[np.argsort(-last[ended], kind="stable")].tolist():
        heap = heaps[owners[pod]]
        if heap and first[pod] < -heap[0][0]:
            negated_begin, heir = heap[0]
            heapq.heapreplace(heap, (-first[pod], heir))
            yield pod, heir, -negated_begin


def resumed(usage: pa.Table, pods: pa.Table, progress_us: Array) -> pa.Table:
    """Cut from each pod's series the time that it has already run. The values that hold then become its first."""
    if not progress_us.any():
        return usage
    rows = pod_rows(usage, pods)
    begins = column(usage, "t0")
    first, _ = _extents(begins, rows, pods.num_rows)
    resumes = first[rows] + progress_us[rows]
    is_past = (rows >= 0) & (progress_us[rows] > 0) & (begins <= resumes)
    is_kept = ~is_past
    series = series_numbers(usage, rows)
    # CPU and memory, and the containers of a pod, may have been sampled at different times.
    for mean, peak in PEAKS.items():
        has_value = valid(usage, mean) | valid(usage, peak)
        _, latest = _extents(begins[is_past & has_value], series[is_past & has_value], int(series.max(initial=0)) + 1)
        has_value = has_value & (~is_past | (begins == latest[series]))
        for name in (mean, peak):
            usage = with_column(usage, name, pa.array(column(usage, name), mask=~(has_value & valid(usage, name))))
        is_kept |= has_value
    is_kept |= column(usage, "t1") > resumes
    for name in ("t0", "t1"):
        times = column(usage, name)
        usage = with_column(usage, name, np.where(is_past, np.maximum(times, resumes), times))
    return filter_windows(usage, is_kept)


def _extents(times: Array, groups: Array, count: int) -> tuple[Array, Array]:
    """Return the first and last time of each group, ignoring the group -1."""
    first = np.full(count + 1, _NEVER)
    last = np.full(count + 1, -_NEVER)
    np.minimum.at(first, groups, times)
    np.maximum.at(last, groups, times)
    return first[:-1], last[:-1]
