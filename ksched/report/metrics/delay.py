"""The two measures of delay that have a default limit. They are no rows of a report."""

from __future__ import annotations

import math

import numpy as np

from ksched.common.accounting.arrays import US_PER_S
from ksched.report.data.billing import batch_end_us
from ksched.report.data.column_arrays import columns_of
from ksched.report.data.counting import arrival_window, time_within
from ksched.report.data.job_classes import job_numbers
from ksched.report.data.nodes_in_use import stay_times
from ksched.report.data.occupancy import REQUEST
from ksched.report.data.results import RunTables
from ksched.report.metrics.fairness import has_deadlines
from ksched.report.metrics.needs import TIMED
from ksched.report.metrics.registry import metric


@metric("slowdown_mean", title="Slowdown, mean", unit="x", better="lower", needs=(TIMED,))
def slowdown_past_deadlines(run: RunTables) -> float:
    """Mean slowdown, in which a job that met its deadline counts as not slowed."""
    if not run.run.pending_time_meaningful:
        return math.nan
    jobs = job_numbers(run)
    slowdowns = jobs["slowdown"]
    if has_deadlines(run):
        is_on_time = jobs["ended"] <= run.jobs["deadline"].to_numpy(dtype=np.float64, na_value=np.nan)
        slowdowns = np.where(is_on_time, 1.0, slowdowns)
    known = slowdowns[~np.isnan(slowdowns)]
    return float(known.mean()) if len(known) else math.nan


@metric("work_in_period", title="Work done in the measured time", unit="%", better="higher", needs=(TIMED,))
def work_in_period(run: RunTables) -> float:
    """Work that the nodes did in the arrival window, as a share of all requests running throughout it.

    It is measured as the trace asked for it, so smaller requests do not make it less, and a higher speed makes it
    more. A batch on node groups has no value, since its bill covers all of its work.
    """
    periods = arrival_window(run)
    if not periods or batch_end_us(run) is not None:
        return math.nan
    replay = run.replay
    replicas = columns_of(replay, "replicas")
    requests = np.array([replicas.floats(column, 0.0) for column in REQUEST.values()])
    sizes = (requests / requests.sum(axis=1, keepdims=True).clip(min=1)).max(axis=0)
    if not sizes.any():
        return math.nan

    stays, begins_us, ends_us = stay_times(replay)
    rows = replay.replica_rows[stays]
    useful_us = US_PER_S * columns_of(replay, "pods").floats("useful_s", 0.0)[stays]
    # A service's work is its time.
    speeds = np.where(replicas.is_known("nominal_s")[rows], useful_us / np.maximum(ends_us - begins_us, 1), 1.0)
    work = time_within(periods, begins_us, ends_us) * speeds * sizes[rows]
    duration_us = sum(end - begin for begin, end in periods)
    return float(100 * work[rows >= 0].sum() / (sizes.sum() * duration_us))
