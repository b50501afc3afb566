"""Decide whether the periods of one replay can be tested like independent replicates.

Periods share a queue. They are nearly independent if it drains well within a period, and a backlog that outlasts them
makes one incident count several times. docs/reference/rules/error-rates.md has the measured error rates.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import NamedTuple

import numpy as np
import pandas as pd

from ksched.report.analysis.reasons import Reason
from ksched.report.data.counting import job_arrivals_us
from ksched.report.data.job_classes import Floats, seconds
from ksched.report.data.results import Run, RunTables
from ksched.report.data.windows import has_horizon
from ksched.report.metrics.registry import Metric

MAX_CROSSING = 0.5


class PeriodWaits(NamedTuple):
    """How the waiting in one replay relates to its periods.

    Attributes:
        totals_s: The total wait of the jobs that were submitted in each period.
        crossing: The share of that waiting which falls after the end of the job's period.
    """

    totals_s: Floats
    crossing: float

    @property
    def is_congested(self) -> bool:
        """Whether the periods depend on each other too much for a test."""
        return self.crossing > MAX_CROSSING


def period_waits(replay: RunTables, periods: Sequence[Run]) -> PeriodWaits:
    """Measure the waiting in some ``periods`` of a replay. The last period of a trace lasts until the run ends."""
    replicas = replay.replicas
    jobs = replay.job_records
    job_rows = pd.Index(jobs["job"]).get_indexer(pd.Index(replicas["job"]))
    submit_s = job_arrivals_us(replay) / 1e6
    # Without a horizon, a job that never started fits nowhere, and is not part of any backlog.
    counts = jobs["t_start_us"].notna().to_numpy() | has_horizon(replay)
    wait_s = jobs["wait_s"].to_numpy(dtype=np.float64, na_value=0.0) * counts

    totals_s = []
    period_end_s = np.full(len(jobs), np.inf)
    for period in periods:
        end_s = period.replicate["measure_to_us"] / 1e6
        is_inside = (submit_s >= period.replicate["measure_from_us"] / 1e6) & (submit_s < end_s)
        period_end_s[is_inside] = end_s
        totals_s.append(wait_s[is_inside].sum())

    # A job waits for as long as its slowest replica.
    late_s = np.zeros(len(jobs))
    np.maximum.at(late_s, job_rows, _wait_after(replay, period_end_s[job_rows]))
    total_s = sum(totals_s)
    crossing = float(np.minimum(late_s, wait_s).sum() / total_s) if total_s else 0.0
    return PeriodWaits(np.array(totals_s), crossing)


def _wait_after(replay: RunTables, after_s: Floats) -> Floats:
    """Return how long each replica is without a node after its time in ``after_s``, also between its attempts."""
    run_end_s = replay.run.t_end_us / 1e6

    def time_after(rows: pd.DataFrame, begin_column: str, earliest_s: Floats) -> Floats:
        begin_s = np.fmax(seconds(rows[begin_column]), earliest_s)
        end_s = np.fmin(seconds(rows["t_end_us"]), run_end_s)
        return np.asarray(np.maximum(end_s - begin_s, 0.0))

    had_node = replay.held_node & (replay.replica_rows >= 0)
    owners = replay.replica_rows[had_node]
    on_node_s = time_after(replay.pods[had_node], "t_scheduled_us", after_s[owners])
    lifetime_s = time_after(replay.replicas, "t_submit_us", after_s)
    return lifetime_s - np.bincount(owners, on_node_s, minlength=len(lifetime_s))


def why_no_test(metric: Metric, sides: Iterable[PeriodWaits]) -> Reason | None:
    """Say why the periods of two policies cannot test a metric; None if they can."""
    if metric.tested_by != "periods":
        return Reason.UNTESTED_METRIC
    if any(side.is_congested for side in sides):
        return Reason.CONGESTED
    return None
