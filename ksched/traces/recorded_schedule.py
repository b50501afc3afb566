"""The waits and completion times that a trace recorded in the real cluster."""

from __future__ import annotations

import numpy as np
import pyarrow as pa

from ksched.traces.build import US_PER_S
from ksched.traces.schema import PROPOSED_NODES, EndState, Quality
from ksched.traces.specs import object_name
from ksched.traces.times import services
from ksched.traces.trace import Trace, column, valid, workload_rows

_WINDOW_EDIT = "from "
"""Every other edit changes the load or the nodes, so the recorded times describe a different system."""


def recorded_schedule(trace: Trace) -> pa.Table | None:
    """Build the result table ``recorded``; return None if the trace has no real start times or nodes.

    Jobs with retries, dependencies or an unknown submission time are omitted: a replay counts their wait differently.
    """
    pods, workloads, manifest = trace.pods, trace.workloads, trace.manifest
    name = min(("t_start", "t_sched"), key=lambda name: pods[name].null_count)
    edited = not all(edit.startswith(_WINDOW_EDIT) for edit in manifest.edits)
    proposed = any(change.startswith(PROPOSED_NODES) for change in manifest.changes)
    if edited or proposed or manifest.generator or pods[name].null_count == len(pods):
        return None
    job, submit, start = workload_rows(trace), column(pods, "t_submit"), column(pods, name)
    usable = valid(pods, name) & (start >= submit) & (column(pods, "attempt") == 0)
    usable &= (column(pods, "quality") & Quality.NO_SUBMIT.value) == 0
    usable &= ~column(pods, "censor_left")
    kept = np.zeros(len(workloads), dtype=bool)
    kept[job] = True
    kept[job[~usable]] = False
    rows = np.flatnonzero(kept & ~valid(workloads, "deps"))
    wait, end = np.zeros((2, len(workloads)), dtype=np.int64)
    np.maximum.at(wait, job, start - submit)
    if not wait[rows].any():  # sources without start times repeat the submission time
        return None
    np.maximum.at(end, job, start + column(pods, "run_us"))
    jct = (end - column(workloads, "t_submit")) / US_PER_S
    jct[job[~valid(pods, "run_us")]] = np.nan
    names = map(object_name, workloads["name"].take(rows).to_pylist(), column(workloads, "workload_id")[rows].tolist())
    return pa.table(
        {
            "job": pa.array(names, pa.string()),
            "wait_s": pa.array(wait[rows] / US_PER_S),
            "jct_s": pa.array(jct[rows], mask=np.isnan(jct[rows])),
        }
    )


def never_ran(trace: Trace) -> pa.Table | None:
    """Build the result table ``never_ran``: jobs that were deleted while they waited. Return None if there are none.

    A missing start time shows this only if the source marks the pod as pending, or gives other pods one.
    """
    pods, workloads = trace.pods, trace.workloads
    if not pods["run_us"].null_count:
        return None
    job, started = workload_rows(trace), valid(pods, "t_start") | valid(pods, "t_sched")
    is_service = services(trace)[job]
    is_pending = valid(pods, "end_state") & (column(pods, "end_state") == EndState.PENDING.value)
    deleted = ~started & ~valid(pods, "run_us") & valid(pods, "t_end") & (is_pending | (started.any() & ~is_service))
    rows = np.setdiff1d(job[deleted], job[~deleted])
    names = map(object_name, workloads["name"].take(rows).to_pylist(), column(workloads, "workload_id")[rows].tolist())
    return pa.table({"job": pa.array(names, pa.string())}) if len(rows) else None


def never_ran_replicas(trace: Trace) -> set[tuple[str, int]]:
    """Return the workload and the number of each pod that was deleted while it was pending in the real cluster."""
    pods = trace.pods
    is_pending = valid(pods, "end_state") & (column(pods, "end_state") == EndState.PENDING.value)
    rows = np.flatnonzero(is_pending & valid(pods, "t_end"))
    workloads = trace.workloads.take(workload_rows(trace)[rows])
    names = map(object_name, workloads["name"].to_pylist(), workloads["workload_id"].to_pylist())
    return set(zip(names, column(pods, "index")[rows].tolist(), strict=True))
