"""The periods that time averages and the bill cover: the time of the arrivals, or that of a batch.

The time of the arrivals suits a stream of jobs: a few that run for weeks afterwards would dilute every difference.
A batch does its work after that time. The rule reads only the input, so that it is the same under every policy.
"""

from __future__ import annotations

import numpy as np

from ksched.common.accounting.arrays import Floats
from ksched.common.result_directory.layout import SEPARATE_PERIOD
from ksched.report.data.column_arrays import columns_of
from ksched.report.data.counting import arrivals_us
from ksched.report.data.job_classes import fastest_seconds
from ksched.report.data.occupancy import is_daemon
from ksched.report.data.results import Run, RunTables, is_among, once_a_run, replicas_of
from ksched.report.data.windows import has_horizon
from ksched.units import US_PER_HOUR

_MAX_START_UP_US = US_PER_HOUR
"""A longer run of pods that never end is the growth of a cluster, whose mean has a meaning."""


@once_a_run
def _arrival_span(replay: RunTables) -> tuple[int, int]:
    """Return the time (us) from the first pod's arrival to the last, or to a history's end."""
    arrivals = arrivals_us(replay.run, replay.replicas)
    submitted = arrivals[~replicas_of(replay, is_daemon(replay)) & ~np.isnan(arrivals)]
    if not replay.run.pending_time_meaningful or not len(submitted):
        return 0, 0
    if (observed_us := replay.run.facts.get("observed_us")) is not None:
        return 0, min(int(observed_us), replay.run.t_end_us)
    return int(submitted.min()), int(submitted.max())


def last_arrival_us(replay: RunTables) -> int:
    """Return when the last pod arrives, or a history ends; 0 in a replay without times."""
    return _arrival_span(replay)[1]


def window_end_us(replay: RunTables) -> int:
    """Return when the window of the time averages ends, or the bill of a batch; 0 in a replay without times."""
    if batch_end_us(replay) is not None:
        return replay.run.t_end_us
    return planned_end_us(replay) or last_arrival_us(replay)


def averaging_periods(run: RunTables) -> list[tuple[int, int]]:
    """Return the measured periods (us) from the first arrival to the last, or to the planned end of a batch.

    There are none in a replay without times, or if the run is only the start-up of pods that never end.
    """
    first, last = _arrival_span(run.replay)
    if last == first and _is_only_start_up(run.replay):
        return []
    end_us = planned_end_us(run)
    if end_us is not None:
        return [(max(begin, first), end) for begin, end in periods_until(run, end_us) if end > first]
    if not run.run.replicate and _is_only_start_up(run.replay):
        return []
    return arrival_periods(run)


def arrival_periods(run: RunTables) -> list[tuple[int, int]]:
    """Return the measured periods (us) between the first arrival and the last; none if all jobs arrive at once."""
    first, last = _arrival_span(run.replay)
    # A separate period ends after its own last arrival.
    if run.run.replicate.get("measure_to_us") is not None and not run.run.replicate.get("includes_drain"):
        last = run.interval_us[1] if last > first or run.run.replicate["measure_from_us"] else last
    periods = [(max(begin, first), min(end, last)) for begin, end in run.periods_us]
    return [(begin, end) for begin, end in periods if end > begin]


@once_a_run
def _is_only_start_up(replay: RunTables) -> bool:
    if "observed_us" in replay.run.facts or replay.run.t_end_us > _MAX_START_UP_US:
        return False
    return bool(replay.replicas["nominal_s"].isna().all() and replay.replicas["t_end_us"].isna().all())


def billed_periods(run: RunTables) -> list[tuple[int, int]]:
    """Return the :func:`averaging_periods`, or those of a batch on node groups, which last until its run ends."""
    if batch_end_us(run) is None:
        return averaging_periods(run)
    return periods_until(run, run.run.t_end_us)


def periods_until(run: RunTables, end_us: int) -> list[tuple[int, int]]:
    *earlier, (begin_us, _) = run.periods_us
    return [*earlier, (begin_us, end_us)]


def batch_end_us(run: RunTables) -> int | None:
    """Return when a batch on node groups would end if no job waited; None for any other run."""
    if "node_costs" not in run.run.counts:
        return None
    return _measured_end_us(run, _earliest_end_us(run.replay))


def planned_end_us(run: RunTables) -> int | None:
    """Return when jobs and services that run mainly after the last arrival would end, if none waited; else None."""
    if run.run.keeps_running:  # a rollout has its own window
        return None
    return _measured_end_us(run, _planned_end_us(run.replay))


def _measured_end_us(run: RunTables, end_us: int | None) -> int | None:
    if end_us is None or not _measures_last_jobs(run.run):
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

    is_own = ~is_among(replay.job_records["job"], replay.pods["job"][is_daemon(replay)])
    submitted_us = columns_of(replay, "job_records").floats("t_submit_us", 0.0)[is_own]
    run_us = 1e6 * np.nan_to_num(fastest_seconds(replay, "job_records"))[is_own]
    return _end_of_batch_us(submitted_us, submitted_us + run_us)


@once_a_run
def _planned_end_us(replay: RunTables) -> int | None:
    if (jobs := replay.optional("workflow_jobs")) is not None:
        return _end_of_batch_us(*(jobs[name].to_numpy(np.float64) for name in ("t_arrival_us", "t_earliest_end_us")))
    if not replay.run.pending_time_meaningful or replay.run.facts.keys() & {"observed_us", "critical_path_us"}:
        return None
    # A service may get new replicas long after its first.
    replicas = columns_of(replay, "replicas")
    is_own = ~replicas_of(replay, is_daemon(replay))
    submitted_us = replicas.floats("t_submit_us", 0.0)[is_own]
    finished_us = submitted_us + 1e6 * fastest_seconds(replay, "replicas")[is_own]
    is_job = ~np.isnan(finished_us)
    # Where jobs end the run, its length depends on the policy.
    last_us = finished_us[is_job].max() if is_job.any() and not has_horizon(replay) else replay.run.t_end_us
    deleted_us = replicas.floats("t_end_us", last_us)[is_own]
    return _end_of_batch_us(submitted_us, np.where(is_job, finished_us, deleted_us))


def _end_of_batch_us(begins_us: Floats, ends_us: Floats) -> int | None:
    runs_mainly_afterwards = (begins_us + ends_us) / 2 > begins_us.max(initial=0.0)
    if 2 * runs_mainly_afterwards.sum() <= len(begins_us):
        return None
    return round(float(ends_us.max()))
