"""Decide which jobs and periods of a run count.

``compare``, ``evaluate``, ``tune``, ``Objective`` and the gym all pass their runs through :func:`measured_alike`. Its
result determines everything else here, which ``RunTables`` and the metrics of energy read.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from dataclasses import replace
from typing import TYPE_CHECKING

import numpy as np
import numpy.typing as npt
import pandas as pd
import pyarrow as pa

from ksched.common.accounting import states
from ksched.common.accounting.arrays import Bools, Floats, positions, take
from ksched.common.result_directory.frames import to_pandas
from ksched.report.data.column_arrays import columns_of
from ksched.report.data.job_classes import positions as rows_in
from ksched.report.data.windows import select_window

if TYPE_CHECKING:
    from ksched.report.data.results import Run, RunTables

Period = tuple[int, int]
"""A begin and an end, in microseconds."""


def measured_alike(runs: Iterable[Run]) -> list[Run]:
    """Narrow each run to the window of its cell, and give those of one workload a common period for their energy."""
    return with_common_period([select_window(run) for run in runs])


def with_common_period(runs: list[Run]) -> list[Run]:
    """Tell each run that has a power model which of these ends last on its workload. Nodes draw power until then."""

    def workload(run: Run) -> tuple[object, ...]:
        replay = run.config.get("replay") or {}
        return run.trace.get("content_hash"), run.axes.get("seed"), replay.get("horizon"), str(run.facts.get("start"))

    longest = {workload(run): run for run in sorted(filter(has_energy, runs), key=lambda run: run.t_end_us)}
    with_period = []
    for run in runs:
        last = longest.get(workload(run), run)
        with_period.append(replace(run, _longest=last if last.t_end_us > run.t_end_us else None))
    return with_period


def has_energy(run: Run) -> bool:
    """Return whether a run is timed, and has a power model."""
    return run.pending_time_meaningful and (run.experiment.get("energy") is not None or "node_power" in run.counts)


# --- jobs -----------------------------------------------------------------------------------------------------------


def arrivals_us(run: Run, replicas: pd.DataFrame) -> Floats:
    """Return when each of some replicas arrived in the trace. Its dependencies may have released it much later."""
    submitted = replicas["t_submit_us"].to_numpy(dtype=np.float64, na_value=np.nan)
    if "workflow_jobs" in run.counts:
        arrivals = run.table("workflow_jobs").set_index("workload")["t_arrival_us"]
        arrived = arrivals.reindex(pd.Index(replicas["workload"].astype(str))).to_numpy(np.float64, na_value=np.nan)
        return np.asarray(np.fmin(submitted, arrived))
    # Releases up to 0.14 stored no arrivals, but no job of a draw arrives after its measured time.
    last_us = run.replicate.get("measure_to_us")
    if "critical_path_us" in run.facts and last_us is not None and not run.is_window_of_replay:
        return np.asarray(np.minimum(submitted, last_us - 1))
    return submitted


def job_arrivals_us(run: Run, jobs: pd.DataFrame, read_replicas: Callable[[], pd.DataFrame]) -> Floats:
    """Return when each of some jobs arrived in the trace. Their replicas are read only if it has workflows."""
    if "critical_path_us" not in run.facts:
        return jobs["t_submit_us"].to_numpy(dtype=np.float64, na_value=np.nan)
    replicas = read_replicas()
    first = pd.Series(arrivals_us(run, replicas)).groupby(replicas["job"].astype(str).to_numpy()).min()
    return np.asarray(first.reindex(pd.Index(jobs["job"].astype(str))), dtype=np.float64)


def counted_rows(tables: RunTables) -> tuple[Bools, Bools] | None:
    """Mark the rows of ``pods`` and of ``replicas`` that count; None for all."""
    run = tables.run
    if run.keeps_running:
        ends = (rows["t_end_us"].to_numpy(dtype="float64", na_value=np.inf) for rows in (tables.pods, tables.replicas))
        pods, replicas = (end >= run.replicate["measure_from_us"] for end in ends)
        return pods, replicas
    # Services with rollouts arrive during the warm-up, so each of their replicas counts by its own arrival.
    if run.trace.get("has_rollouts"):
        is_kept = is_measured(run, arrivals_us(run, tables.replicas))
        return None if is_kept.all() else (np.append(is_kept, False)[tables.replica_rows], is_kept)
    is_kept = is_measured(run, job_arrivals_us(run, tables.job_records, lambda: tables.replicas))
    if is_kept.all():
        return None
    jobs = tables.job_records["job"][is_kept]
    return rows_in(tables.pods["job"], jobs) >= 0, rows_in(tables.replicas["job"], jobs) >= 0


def row_times(run: Run, table: pa.Table) -> Floats:
    """Return the time that assigns each row to a window: its ``t_us``, or when its job or workload arrived."""
    if "t_us" in table.column_names:
        times = table["t_us"]
    else:
        jobs = run.arrow("jobs", ["job", "t_submit_us"])
        replicas = run.arrow("replicas", ["workload", "job", "t_submit_us"])
        has_job = "job" in table.column_names
        names = table["job"] if has_job else take(replicas["job"], positions(table["workload"], replicas["workload"]))
        arrivals = job_arrivals_us(run, to_pandas(jobs), lambda: to_pandas(replicas))
        times = take(pa.array(arrivals, from_pandas=True), positions(names, jobs["job"]))
    # What belongs to no submitted job, such as a pod of a DaemonSet, is there from the start.
    return np.asarray(times.fill_null(0).to_numpy(), dtype=np.float64)


# --- periods --------------------------------------------------------------------------------------------------------


def is_measured(run: Run, times_us: npt.ArrayLike) -> Bools:
    """Test each time for lying in the run's window, windows or draw; without those, every time does."""
    replicate = run.replicate
    periods = replicate.get("periods") or [(replicate.get("measure_from_us", 0), replicate.get("measure_to_us"))]
    edges = np.array([np.inf if time is None else time for period in periods for time in period], dtype=np.float64)
    times = np.asarray(times_us, dtype=np.float64)
    return np.asarray(np.searchsorted(edges, times, side="right") % 2 == 1)


def measured_interval(tables: RunTables) -> Period:
    """Return a replicate's measurement interval, and otherwise the whole run."""
    run = tables.run
    begin = run.replicate.get("measure_from_us", 0)
    end = run.replicate.get("measure_to_us")
    if end is None or run.replicate.get("includes_drain"):
        end = run.t_end_us
    elif columns_of(tables.with_warm_up, "replicas").is_in("state", [states.STILL_RUNNING]).any():
        end = min(end, run.t_end_us)  # a horizon cut the run off; otherwise the cluster stays idle
    return begin, max(begin, end)


def measured_periods(tables: RunTables) -> list[Period]:
    """Split that interval where windows with gaps are measured together."""
    last = tables.interval_us[1]
    periods = tables.run.replicate.get("periods") or [tables.interval_us]
    return [(min(begin, last), min(end, last)) for begin, end in periods]


def energy_end_us(run: Run) -> int:
    """Return until when energy is counted: the end of the longest run on the same workload."""
    return (run._longest or run).t_end_us


def energy_periods(tables: RunTables) -> list[Period]:
    """Return the periods over which energy is counted: the whole comparison's, or those of a window."""
    end_us = energy_end_us(tables.run)
    if not tables.run.is_window_of_replay:
        return [(0, end_us)]
    periods = list(tables.periods_us)
    if tables.run.replicate.get("includes_drain"):
        periods[-1] = (periods[-1][0], max(periods[-1][1], end_us))
    return periods
