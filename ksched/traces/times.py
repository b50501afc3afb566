"""The start and end of a trace, and its censored run times."""

from __future__ import annotations

from typing import Any

import numpy as np

from ksched.traces.schema import WorkloadKind
from ksched.traces.trace import Trace, column, valid

SERVICE_KINDS = (WorkloadKind.SERVICE, WorkloadKind.ALLOC_SET)
"""Workloads that run until they are deleted."""

Array = np.ndarray[Any, np.dtype[Any]]


def first_submission(trace: Trace) -> int:
    """Return the first submission (us), which is virtual time 0 in a timestamp replay."""
    return int(column(trace.pods, "t_submit").min(initial=2**63 - 1)) if trace.pods.num_rows else 0


def last_time(trace: Trace) -> int:
    """Return the trace's end (us): the manifest's, or else the last known time of any pod."""
    if trace.manifest.t_end_us:
        return trace.manifest.t_end_us
    pods = trace.pods
    ends = column(pods, "t_submit") + column(pods, "run_us")
    return int(max(ends.max(initial=0), column(pods, "t_end").max(initial=0)))


def cut_off(trace: Trace) -> tuple[Array, Array]:
    """Mark the pods, other than services, with neither run time nor end, and return their least run times (us).

    These last from the start, or else the submission, to the end of the trace. No pod is marked if the trace has no
    run times and ends at its last submission.
    """
    pods = trace.pods
    open_end = ~(valid(pods, "run_us") | valid(pods, "t_end"))
    submit = column(pods, "t_submit")
    end = last_time(trace) if open_end.any() else 0
    if not open_end.any() or (open_end.all() and end <= submit.max()):
        return np.zeros(pods.num_rows, dtype=np.bool_), np.zeros(pods.num_rows, dtype=np.int64)
    services = column(trace.workloads, "workload_id")[
        np.isin(column(trace.workloads, "kind"), [kind.value for kind in SERVICE_KINDS])
    ]
    start = np.where(valid(pods, "t_start"), column(pods, "t_start"), submit)
    return open_end & ~np.isin(column(pods, "workload_id"), services), np.maximum(end - start, 0)
