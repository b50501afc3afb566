"""The waits, restarts and completions that a trace recorded in the real cluster."""

from __future__ import annotations

from typing import NamedTuple

import numpy as np
import pyarrow as pa

from ksched.traces.build import US_PER_S
from ksched.traces.kubernetes.recorded import is_cluster
from ksched.traces.replaying.specs import object_names
from ksched.traces.schema import EndState, Quality
from ksched.traces.times import daemon_rows, last_time, services, starts_late
from ksched.traces.trace import Array, Trace, column, valid, workload_rows


class _Replicas(NamedTuple):
    """For each replica: the row of its last attempt, and how long it had no node (us)."""

    last: Array
    wait_us: Array


def is_as_recorded(trace: Trace) -> bool:
    """Return whether a trace has no edit other than a window and prices."""
    return trace.manifest.applied.is_as_recorded


def recorded_schedule(trace: Trace) -> pa.Table | None:
    """Build the result table ``recorded``; return None if the trace has no real start times or nodes.

    The columns are defined as in ``jobs``. A replay runs each replica for its recorded time, whether it then succeeded,
    failed, was deleted or was still running, so all of these count as completed.
    """
    pods = trace.pods
    manifest = trace.manifest
    start_column = min(("t_start", "t_sched"), key=lambda name: pods[name].null_count)
    is_history = is_cluster(trace)
    has_starts = is_history or pods[start_column].null_count < len(pods)
    if not is_as_recorded(trace) or manifest.has_proposed_nodes or manifest.generator or not has_starts:
        return None
    if starts_late(trace):  # the record would cover other days than the replay
        return None
    job = workload_rows(trace)
    start = column(pods, start_column)
    has_start = valid(pods, start_column)
    rows = _comparable_jobs(trace, start, has_start)
    last, replica_wait = _replicas(trace, start, has_start)

    def count(pod_rows: Array) -> Array:
        return np.asarray(np.bincount(job[pod_rows], minlength=len(trace.workloads))[rows])

    def longest(replica_us: Array) -> Array:
        job_us = np.zeros(len(trace.workloads), dtype=np.int64)
        np.maximum.at(job_us, job[last], replica_us)
        return np.asarray(job_us[rows] / US_PER_S)

    wait = longest(replica_wait)
    started = count(has_start) > 0
    if not is_history and not wait[started].any():  # sources without start times repeat the submission time
        return None
    is_waiting = count(last[~has_start[last]]) > 0
    has_run_time = valid(pods, "run_us")[last]
    is_only_deleted = ~has_run_time & valid(pods, "t_end")[last]  # a replay deletes it too
    completed = ~is_waiting & ~services(trace)[rows] & (count(last[is_only_deleted]) == 0)
    end = start[last] + column(pods, "run_us")[last]
    if is_history:  # the run time may include the work of earlier pods
        end = np.where(valid(pods, "t_end")[last], column(pods, "t_end")[last], end)
    jct = longest(end - column(trace.workloads, "t_submit")[job[last]])
    restarts = count(np.arange(len(pods))) - count(last)
    return pa.table(
        {
            "job": object_names(trace).take(rows),
            "wait_s": pa.array(wait, mask=~started),
            "jct_s": pa.array(jct, mask=is_waiting | (count(last[~has_run_time]) > 0)),
            "restarts": pa.array(restarts, pa.int32()) if is_history else pa.nulls(len(rows), pa.int32()),
            "completed": pa.array(completed),
            "censored_wait_s": pa.array(wait, mask=~is_waiting),
        }
    )


def _comparable_jobs(trace: Trace, start: Array, has_start: Array) -> Array:
    """Return the rows of the workloads whose wait a replay counts as the record does.

    Outside a cluster's history, a retry may follow the job's own failure, which a replay does not repeat.
    """
    pods = trace.pods
    if is_cluster(trace):
        usable = ~daemon_rows(trace)
    else:
        usable = (has_start & (start >= column(pods, "t_submit"))) | _deleted_while_waiting(trace)
        usable &= column(pods, "attempt") == 0
        usable &= (column(pods, "quality") & Quality.NO_SUBMIT.value) == 0
        usable &= ~column(pods, "censor_left")
    job = workload_rows(trace)
    kept = np.zeros(len(trace.workloads), dtype=bool)
    kept[job] = True
    kept[job[~usable]] = False
    return np.flatnonzero(kept & ~valid(trace.workloads, "deps"))


def _replicas(trace: Trace, start: Array, has_start: Array) -> _Replicas:
    pods = trace.pods
    submit = column(pods, "t_submit")
    end = column(pods, "t_end", trace.manifest.t_end_us or last_time(pods))
    waited_until = np.where(has_start, start, end)
    if not column(pods, "attempt").any():
        return _Replicas(np.arange(len(pods)), waited_until - submit)
    job = workload_rows(trace)
    index = column(pods, "index")
    order = np.lexsort((column(pods, "attempt"), index, job))
    is_last = np.append((np.diff(job[order]) != 0) | (np.diff(index[order]) != 0), True)
    firsts = np.flatnonzero(np.roll(is_last, 1))
    # As in a replay, a pod that has been replaced no longer serves its replica, however long it takes to terminate.
    released = np.minimum(end[order], np.roll(submit[order], -1))
    held = np.where(has_start[order] & ~is_last, np.maximum(released - start[order], 0), 0)
    last = order[is_last]
    return _Replicas(last, waited_until[last] - submit[order[firsts]] - np.add.reduceat(held, firsts))


def _deleted_while_waiting(trace: Trace) -> Array:
    """Mark the pods that were deleted before they started.

    A missing start time shows this only if the source marks the pod as pending, or gives other pods one.
    """
    pods = trace.pods
    started = valid(pods, "t_start") | valid(pods, "t_sched")
    is_service = services(trace)[workload_rows(trace)]
    is_pending = valid(pods, "end_state") & (column(pods, "end_state") == EndState.PENDING.value)
    is_known = is_pending | (started.any() & ~is_service)
    return np.asarray(~started & ~valid(pods, "run_us") & valid(pods, "t_end") & is_known)


def never_ran(trace: Trace) -> pa.Table | None:
    """Build the result table ``never_ran``: jobs that were deleted while they waited. Return None if there are none."""
    if not trace.pods["run_us"].null_count:
        return None
    job = workload_rows(trace)
    deleted = _deleted_while_waiting(trace)
    rows = np.setdiff1d(job[deleted], job[~deleted])
    return pa.table({"job": object_names(trace).take(rows)}) if len(rows) else None


def never_ran_replicas(trace: Trace) -> set[tuple[str, int]]:
    """Return the workload and the number of each pod that was deleted while it was pending in the real cluster."""
    pods = trace.pods
    is_pending = valid(pods, "end_state") & (column(pods, "end_state") == EndState.PENDING.value)
    rows = np.flatnonzero(is_pending & valid(pods, "t_end"))
    names = object_names(trace).take(workload_rows(trace)[rows]).to_pylist()
    return set(zip(names, column(pods, "index")[rows].tolist(), strict=True))
