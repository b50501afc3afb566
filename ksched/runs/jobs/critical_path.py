"""Compute how long a trace with dependencies takes on its fastest nodes, if its jobs wait only for each other."""

from __future__ import annotations

from graphlib import TopologicalSorter

import numpy as np

from ksched.runs.jobs.least_times import top_speeds
from ksched.traces.replaying.dependencies import dependencies
from ksched.traces.speeds import has_speeds
from ksched.traces.times import first_submission
from ksched.traces.trace import Trace, column, per_trace, workload_rows


@per_trace
def critical_path_us(trace: Trace) -> int | None:
    """Return the earliest end of the last job on the clock of a replay; None without dependencies."""
    after = dependencies(trace).after
    if not after:
        return None
    rows = {workload: row for row, workload in enumerate(column(trace.workloads, "workload_id").tolist())}
    run_us = np.zeros(len(rows), dtype=np.int64)
    pod_us = column(trace.pods, "run_us")
    if has_speeds(trace):
        pod_us = (pod_us / top_speeds(trace)).astype(np.int64)
    np.maximum.at(run_us, workload_rows(trace), pod_us)
    think_us = column(trace.workloads, "think_us")
    ends_us = column(trace.workloads, "t_submit") + run_us
    for workload in TopologicalSorter(after).static_order():
        row = rows[workload]
        for awaited in after.get(workload, ()):
            ends_us[row] = max(ends_us[row], ends_us[rows[awaited]] + think_us[row] + run_us[row])
    return int(ends_us.max()) - first_submission(trace)
