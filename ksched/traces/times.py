"""The start and end of a trace, and its censored run times."""

from __future__ import annotations

from collections.abc import Mapping

import numpy as np
import pyarrow as pa

from ksched.traces.schema import Manifest, WorkloadKind
from ksched.traces.trace import Array, Trace, column, is_cluster, valid, workload_rows

ENDLESS = 2**62
"""A time after every other."""


def first_submission(trace: Trace) -> int:
    """Return the first submission (us), which is virtual time 0 in a timestamp replay."""
    if trace.manifest.origin_us is not None:
        return trace.manifest.origin_us
    return int(column(trace.pods, "t_submit").min(initial=2**63 - 1)) if trace.pods.num_rows else 0


def start_unix_us(trace: Trace) -> int | None:
    """Return the Unix time at which a replay begins; None if the trace has no dates."""
    epoch_us = trace.manifest.epoch_unix_us
    return None if epoch_us is None else epoch_us + first_submission(trace)


def starts_late(trace: Trace) -> bool:
    """Return whether a replay begins after the first submission, with the pods that exist by then."""
    origin_us = trace.manifest.origin_us
    return origin_us is not None and bool((column(trace.pods, "t_submit") < origin_us).any())


def recorded_stays(pods: pa.Table) -> tuple[Array, Array]:
    """Return when each pod started and ended, or would have without a wait."""
    started = np.where(valid(pods, "t_start"), column(pods, "t_start"), column(pods, "t_submit"))
    over = np.where(valid(pods, "run_us"), started + column(pods, "run_us"), ENDLESS)
    return started, np.where(valid(pods, "t_end"), column(pods, "t_end"), over)


def last_time(pods: pa.Table) -> int:
    """Return the last time that is known of any pod (us)."""
    ends = column(pods, "t_submit") + column(pods, "run_us")
    return int(max(ends.max(initial=0), column(pods, "t_end").max(initial=0)))


def has_sampled_services(manifest: Manifest) -> bool:
    """Return whether a trace was imported from a table of services with their usage."""
    return "service" in manifest.columns and bool(manifest.rows.get("usage"))


def observed_end(trace: Trace) -> int | None:
    """Return until when a cluster's history or its services' usage was observed (us); None for any other trace."""
    manifest = trace.manifest
    if manifest.replay_mode != "timestamp" or not (is_cluster(trace) or has_sampled_services(manifest)):
        return None
    # At another load, the time after the last arrival has no recorded length.
    return None if manifest.applied.load != 1 else manifest.t_end_us


def observed_span(trace: Trace) -> int | None:
    """Return :func:`observed_end` on the clock of a replay."""
    end_us = observed_end(trace)
    return None if end_us is None else max(end_us - first_submission(trace), 0)


def usage_span(trace: Trace) -> tuple[int, int]:
    """Return when the measured usage of a trace begins and ends within its replay, on that clock (us)."""
    usage = trace.table("usage")
    assert usage is not None
    zero = first_submission(trace)
    last = int(column(usage, "t1").max())
    return max(int(column(usage, "t0").min()) - zero, 0), min(last, observed_end(trace) or last) - zero


def arrival_times(trace: Trace) -> Array:
    """Return when work arrives (us), in order: each job, and each replica that a service adds later."""
    submit = column(trace.workloads, "t_submit")
    owners = workload_rows(trace)
    created = column(trace.pods, "t_submit")
    is_added = services(trace)[owners] & (created > submit[owners]) & (column(trace.pods, "attempt") == 0)
    return np.sort(np.concatenate([submit, created[is_added]]))


def services(trace: Trace | Mapping[str, pa.Table]) -> Array:
    """Mark the workloads that run until they are deleted, of a trace or its tables."""
    workloads = trace.workloads if isinstance(trace, Trace) else trace["workloads"]
    kinds = (WorkloadKind.SERVICE, WorkloadKind.ALLOC_SET, WorkloadKind.DAEMON)
    return np.isin(column(workloads, "kind"), [kind.value for kind in kinds])


def daemon_rows(trace: Trace) -> Array:
    """Mark the rows of ``pods`` that stand for a DaemonSet."""
    is_daemon = column(trace.workloads, "kind") == WorkloadKind.DAEMON.value
    return np.asarray(is_daemon[workload_rows(trace)]) if is_daemon.any() else np.zeros(len(trace.pods), dtype=np.bool_)


def cut_off(trace: Trace) -> tuple[Array, Array]:
    """Mark the pods, other than services, that are :func:`open_ended`, and return their least run times (us)."""
    is_open, lasts = open_ended(trace)
    return (is_open & ~services(trace)[workload_rows(trace)] if is_open.any() else is_open), lasts


def open_ended(trace: Trace) -> tuple[Array, Array]:
    """Mark the pods with neither run time nor end, and return their least run times (us).

    These last from the start, or else the submission, to the end of the trace. No pod is marked if the trace has no
    run times and ends at its last submission.
    """
    pods = trace.pods
    open_end = ~(valid(pods, "run_us") | valid(pods, "t_end"))
    submit = column(pods, "t_submit")
    end = (trace.manifest.t_end_us or last_time(pods)) if open_end.any() else 0
    if not open_end.any() or (open_end.all() and end <= submit.max()):
        return np.zeros(pods.num_rows, dtype=np.bool_), np.zeros(pods.num_rows, dtype=np.int64)
    start = np.where(valid(pods, "t_start"), column(pods, "t_start"), submit)
    return open_end, np.maximum(end - np.maximum(start, trace.manifest.origin_us or 0), 0)
