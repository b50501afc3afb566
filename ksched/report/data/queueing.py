"""Find the jobs that queued and the pods that found no space. These facts choose the primary metric."""

from __future__ import annotations

import numpy as np

from ksched.common.accounting import states
from ksched.common.accounting.arrays import Bools
from ksched.report.data.column_arrays import columns_of, optional_columns
from ksched.report.data.occupancy import REQUEST, node_capacity
from ksched.report.data.results import RunTables, is_among
from ksched.report.data.windows import has_horizon

_MAX_LATENCY_S = 1.0
"""Kubernetes' objective for the latency of an API write. A longer wait for the control plane is a backlog."""
_LACK_OF_SPACE = "Insufficient|Too many pods"


def has_queued(run: RunTables) -> Bools:
    """Mark the jobs that waited for resources, or in a backlog of the control plane.

    Without a horizon, a job that never started has no wait: see :func:`crowded_out_share`.
    """
    jobs = columns_of(run, "job_records")
    has_waited = (jobs.is_known("t_start_us") | has_horizon(run)) & (jobs.floats("wait_s") > 0)
    if "startup" not in run.run.counts:  # the control plane takes no time
        return has_waited
    return has_waited & (_was_rejected(run) | _exceeds_latency(run))


def _was_rejected(run: RunTables) -> Bools:
    rejected = run.pods["job"][run.pods["attempts"] != 1]
    return is_among(run.job_records["job"], rejected)


def _exceeds_latency(run: RunTables) -> Bools:
    """Mark the jobs that waited clearly longer than their own scheduling decision took."""
    startup = run.replay.optional("startup")
    assert startup is not None
    job_of_pod = run.replay.pods["job"].to_numpy(dtype=object)[startup["row"]]
    decision_s = startup["schedule_us"].groupby(job_of_pod).max() / 1e6
    jobs = run.job_records
    own_s = jobs["job"].astype(object).map(decision_s).astype(float).fillna(0.0)
    return np.asarray(jobs["wait_s"] > own_s + _MAX_LATENCY_S)


def waiting_share(run: RunTables) -> float:
    """Return the share of a run's jobs that queued."""
    return float(has_queued(run).mean()) if len(columns_of(run, "job_records")) else 0.0


def backlog_share(run: RunTables) -> float:
    """Return the share of a run's jobs that queued for the control plane, and not for resources."""
    if "startup" not in run.run.counts or not len(columns_of(run, "job_records")):
        return 0.0
    return float((has_queued(run) & ~_was_rejected(run)).mean())


def has_changed_jobs(replay: RunTables) -> bool:
    """Return whether a job policy suspended, moved or resized a job. Kueue's quotas hold under every policy."""
    events = optional_columns(replay, "job_events")
    if events is None:
        return False
    is_change = events.is_in("action", ["suspend", "migrate", "resize"])
    return bool(is_change.any() and (is_change & ~events.is_in("plugin", ["Kueue"])).any())


def has_lasting_pods(run: RunTables) -> bool:
    """Return whether some pods keep their node until they are deleted, so that others may never get one."""
    return not run.run.pending_time_meaningful or not columns_of(run, "replicas").is_known("nominal_s").all()


def crowded_out_share(run: RunTables) -> float:
    """Return the share of the replicas that never got a node, because pods that do not finish took the space."""
    if not has_lasting_pods(run):
        return 0.0
    replicas = run.replicas
    unplaced = replicas[replicas["state"] == states.NEVER_STARTED]
    unplaced = unplaced[unplaced["reason"].astype("string").str.contains(_LACK_OF_SPACE, na=False)]
    if not len(unplaced):
        return 0.0

    # No policy can place a pod that is larger than every node.
    requests = unplaced[list(REQUEST.values())].to_numpy(dtype=np.int64)
    capacities = np.column_stack([node_capacity(run.nodes, resource) for resource in REQUEST])
    fits_empty_node = np.zeros(len(unplaced), dtype=np.bool_)
    for capacity in np.unique(capacities, axis=0):
        fits_empty_node |= (requests <= capacity).all(axis=1)
    return float(fits_empty_node.sum() / len(replicas))
