"""Carry usage across a cut in time: a service keeps its past, and a job resumes its series where it was."""

from __future__ import annotations

import heapq
from collections import defaultdict
from collections.abc import Iterator, Mapping

import numpy as np
import pyarrow as pa

from ksched.traces.trace import Array, column, valid, with_column, workload_rows
from ksched.traces.usage_windows import PEAKS, filter_windows, in_absolute_units, pod_rows, series_numbers

_NEVER = np.iinfo(np.int64).max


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
