"""Recognize a batch, whose nodes are billed until its run ends and not only while its jobs arrive.

The time of the arrivals suits a stream of jobs: a few that run for weeks afterwards would dilute every difference.
A batch does its work after that time. The rule reads only the input, so that it is the same under every policy.
"""

from __future__ import annotations

import numpy as np

from ksched.common.result_directory.layout import SEPARATE_PERIOD
from ksched.report.data.occupancy import is_daemon
from ksched.report.data.results import Run, RunTables, is_among, once_a_run


def batch_end_us(run: RunTables) -> int | None:
    """Return when a batch on node groups would end if no job waited; None for any other run."""
    if "node_costs" not in run.run.counts or not _measures_last_jobs(run.run):
        return None
    end_us = _earliest_end_us(run.replay)
    if end_us is None:
        return None
    horizon_ns = (run.run.config.get("replay") or {}).get("horizon")
    if horizon_ns is not None:
        end_us = min(end_us, horizon_ns // 1000)
    return end_us if end_us > run.periods_us[-1][0] else None


def _measures_last_jobs(run: Run) -> bool:
    """Return False for a part of a trace that other jobs follow. Any short part of a stream looks like a batch."""
    kind = run.replicate.get("kind")
    if kind == SEPARATE_PERIOD:
        return not run.replicate["index"]  # the trace itself
    if run.is_window_of_replay:
        return bool(run.replicate.get("includes_drain"))
    return kind != "window"


@once_a_run
def _earliest_end_us(replay: RunTables) -> int | None:
    facts = replay.run.facts
    # A history is billed for as long as it was observed.
    if "observed_us" in facts:
        return None
    # If jobs wait for each other, the policy decides when the last one arrives.
    if "critical_path_us" in facts:
        return int(facts["critical_path_us"])

    jobs = replay.job_records
    jobs = jobs[~is_among(jobs["job"], replay.pods["job"][is_daemon(replay)])]
    submitted_us = jobs["t_submit_us"].to_numpy(dtype=np.float64, na_value=0.0)
    run_us = 1e6 * jobs["nominal_s"].to_numpy(dtype=np.float64, na_value=0.0)
    runs_mainly_afterwards = submitted_us + run_us / 2 > submitted_us.max(initial=0.0)
    if 2 * runs_mainly_afterwards.sum() <= len(jobs):
        return None
    return round(float((submitted_us + run_us).max()))
