"""Compare a simulated schedule with the one that the trace recorded."""

from __future__ import annotations

import math
from collections.abc import Iterable, Mapping

import numpy as np
import pandas as pd

from ksched.common.accounting import states
from ksched.report.data.results import REPLICA_KEY, RunTables
from ksched.report.data.windows import has_horizon

Figures = Mapping[str, float]
"""The result of :func:`beside_recorded`."""

MATCHING_SHARE = 0.05
"""A replay of the nodes that is this close to the record matches it, as those of real clusters do."""
_RESOLUTION_S = 2.0
"""A wait is the difference of two timestamps, which most sources give in whole seconds."""
_NEGLIGIBLE_SHARE = 0.01
_START_UP_S = 5.0
"""The time that a real control plane may take to start a job for which there is capacity."""
_CLOSE_SHARE = 0.1
_COLUMNS = ["job", "wait_s", "jct_s", "restarts", "completed", "censored_wait_s"]
_WAIT = "mean wait"


def is_clearly_nearer(recorded: float, value: float, other: float) -> bool:
    """Return whether ``other`` misses a recorded value, and by more than twice as much as ``value`` does."""
    return abs(other - recorded) > max(MATCHING_SHARE * recorded, 2 * abs(value - recorded))


def beside_recorded(runs: Iterable[RunTables]) -> dict[str, float]:
    """Measure the same jobs in a policy's runs and in the record. Return means over the runs; nothing without a record.

    Keys that begin with ``recorded_`` are the record's. Its ``restarts`` and ``completed_jobs`` are NaN if unknown.
    """
    rows = []
    for run in runs:
        recorded = run.optional("recorded")
        if recorded is not None and len(jobs := _common_jobs(run, recorded)):
            rows.append(_figures(jobs))
    return {str(name): float(mean) for name, mean in pd.DataFrame(rows).mean().items()} if rows else {}


def _common_jobs(run: RunTables, recorded: pd.DataFrame) -> pd.DataFrame:
    """Join both schedules by job, as floats."""
    recorded = recorded.reindex(columns=_COLUMNS)  # releases up to 0.5 stored only the times
    jobs = run.job_records.merge(recorded.add_prefix("recorded_"), left_on="job", right_on="recorded_job")
    jobs["completed"] = jobs["state"] == states.COMPLETED
    if jobs["restarts"].any():
        jobs["restarts"] = restarts_after_binding(run.pods).reindex(jobs["job"], fill_value=0).to_numpy()
    jobs = jobs.filter(regex="(_us|wait_s|jct_s|restarts|completed)$").astype("float64")
    if not has_horizon(run):
        return jobs
    recorded_end_us = jobs["t_submit_us"] + 1e6 * jobs["recorded_jct_s"]
    # The horizon cut off the jobs that had ended on neither side.
    return jobs[jobs["t_end_us"].notna() | (recorded_end_us <= run.run.t_end_us)]


def restarts_after_binding(pods: pd.DataFrame) -> pd.Series[int]:
    """Count by job the pods that had a node and were replaced. A history omits those replaced while pending."""
    is_replaced = pods.duplicated(REPLICA_KEY, keep="last")
    return pods["job"][is_replaced & pods["t_scheduled_us"].notna()].astype(str).value_counts()


def _figures(jobs: pd.DataFrame) -> dict[str, float]:
    # A replay goes on after the record ends, and then runs the backlog. That contradicts the record only if a job
    # waits clearly less than it was seen to.
    censored = jobs["recorded_censored_wait_s"]
    is_still_waiting = jobs["wait_s"] >= censored - np.maximum(_START_UP_S, _CLOSE_SHARE * censored)
    started_in_record = jobs["recorded_wait_s"].notna()
    started = jobs["t_start_us"].notna() & (started_in_record | ~is_still_waiting)
    timed = jobs.assign(wait_s=np.fmin(jobs["wait_s"], censored))[started & started_in_record]
    completed = timed.dropna(subset=["jct_s", "recorded_jct_s"])
    figures = {"jobs": float(len(timed)), "recorded_jobs": float(len(jobs))}
    for prefix in ("", "recorded_"):
        wait = timed[f"{prefix}wait_s"]
        figures |= {
            f"{prefix}wait_mean_s": wait.mean(),
            f"{prefix}wait_median_s": wait.median(),
            f"{prefix}wait_p95_s": float(wait.quantile(0.95)),
            f"{prefix}jct_mean_s": completed[f"{prefix}jct_s"].mean(),
        }
    return figures | {
        "wait_error_s": (timed["wait_s"] - timed["recorded_wait_s"]).abs().mean(),
        "restarts": jobs["restarts"][started].sum(),
        "recorded_restarts": jobs["recorded_restarts"][started_in_record].sum(min_count=1),
        "completed_jobs": jobs["completed"][~is_still_waiting].sum(),
        "recorded_completed_jobs": jobs["recorded_completed"].sum(min_count=1),
        "started_only_in_replay": (started & ~started_in_record).sum(),
        "started_only_in_record": (~started & started_in_record).sum(),
    }


def mismatches(baseline: Figures, rival: Figures | None = None) -> list[str]:
    """Name the measures in which the baseline differs from the record by more than a rival policy differs from it.

    Negligible gaps do not count. If no rival differs, no ranking is at stake, and the wait need only be close.
    """
    if not baseline:
        return []
    rival_gaps = _gaps(rival or baseline)
    names = []
    for name, gap in _gaps(baseline).items():
        between_policies = abs(rival_gaps[name] - gap)
        is_tie = math.isnan(between_policies) or math.isclose(between_policies, 0, abs_tol=1e-6)
        if name != _WAIT:
            tolerance = _NEGLIGIBLE_SHARE * baseline["recorded_jobs"]
        elif is_tie:
            tolerance = max(_START_UP_S, _CLOSE_SHARE * baseline["recorded_wait_mean_s"])
        else:
            tolerance = max(_RESOLUTION_S, _NEGLIGIBLE_SHARE * baseline["recorded_wait_mean_s"])
        if abs(gap) > tolerance and (is_tie or abs(gap) > between_policies):
            names.append(name)
    return names


def _gaps(figures: Figures) -> dict[str, float]:
    """Return by how much a replay exceeds the record in each measure; NaN if the record lacks it."""
    return {
        _WAIT: figures["wait_mean_s"] - figures["recorded_wait_mean_s"],
        "restarts": figures["restarts"] - figures["recorded_restarts"],
        "completed jobs": figures["completed_jobs"] - figures["recorded_completed_jobs"],
        "which jobs start": figures["started_only_in_replay"] + figures["started_only_in_record"],
    }
