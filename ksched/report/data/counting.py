"""Decide which jobs of a run count: those that arrive in its measured periods, by the clock of the trace.

``compare``, ``evaluate``, ``tune``, ``Objective`` and the gym all pass their runs through :func:`measured_alike`.
``measured_time.py`` decides over which time the cluster is measured. Only utilisation and goodput, which are shares of
it by definition, cover a run's own length.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING

import numpy as np
import numpy.typing as npt
import pandas as pd
import pyarrow as pa

from ksched.common import features
from ksched.common.accounting import states
from ksched.common.accounting.arrays import Bools, Floats, positions, take
from ksched.report.data.column_arrays import ColumnArrays, columns_of
from ksched.report.data.job_classes import positions as rows_in
from ksched.report.data.owners import SharedOwners
from ksched.report.data.windows import horizon_us, select_window

if TYPE_CHECKING:
    from ksched.report.data.measured_time import Timeline
    from ksched.report.data.results import Run, RunTables

Period = tuple[int, int]
"""A begin and an end, in microseconds."""


@dataclass
class SharedTimeline:
    """The ``timeline`` of the runs on one workload. It is read once, from the ``first``, so that all have the same."""

    first: Run
    timeline: Timeline | None = None


def measured_alike(runs: Iterable[Run]) -> list[Run]:
    """Narrow each run to the window of its cell, list the same owners in all, and share a workload's timeline."""
    windows = [replace(select_window(run), _owners=None) for run in runs]
    owners = SharedOwners(windows)
    alone = [replace(run, _owners=owners, _shared=None) for run in windows]
    timelines = {_input_of(run): SharedTimeline(run) for run in reversed(alone)}
    return [replace(run, _shared=timelines[_input_of(run)]) for run in alone]


def _input_of(run: Run) -> tuple[object, ...]:
    """Return what decides the timeline of a run."""
    seed = None if run.is_window_of_replay else run.axes.get("seed")
    return run.trace.get("content_hash"), seed, horizon_us(run), str(run.facts.get("start"))


# --- jobs -----------------------------------------------------------------------------------------------------------


def arrivals_us(run: Run, replicas: ColumnArrays) -> Floats:
    """Return when each of some replicas arrived in the trace. A feature may have released it much later."""
    if holder := features.holder(run.facts):
        return np.asarray(holder.arrivals_us(run, replicas.frame))
    return replicas.floats("t_submit_us")


def job_arrivals_us(tables: RunTables) -> Floats:
    """Return when each job arrived in the trace. Their replicas are read only if any were held back."""
    jobs = columns_of(tables, "job_records")
    if not features.holder(tables.run.facts):
        return jobs.floats("t_submit_us")
    replicas = columns_of(tables.with_warm_up, "replicas")
    first = pd.Series(arrivals_us(tables.run, replicas)).groupby(replicas["job"]).min()
    return np.asarray(first.reindex(pd.Index(jobs["job"])), dtype=np.float64)


def counted_rows(tables: RunTables) -> tuple[Bools, Bools] | None:
    """Mark the rows of ``pods`` and of ``replicas`` that count; None for all."""
    run = tables.run
    pods = columns_of(tables, "pods")
    replicas = columns_of(tables, "replicas")
    if run.keeps_running:
        begin_us = run.replicate["measure_from_us"]
        return pods.floats("t_end_us", np.inf) >= begin_us, replicas.floats("t_end_us", np.inf) >= begin_us
    # Services with rollouts arrive during the warm-up, so each of their replicas counts by its own arrival.
    if run.trace.get("has_rollouts"):
        is_kept = is_measured(run, arrivals_us(run, replicas))
        return None if is_kept.all() else (np.append(is_kept, False)[tables.replica_rows], is_kept)
    is_kept = is_measured(run, job_arrivals_us(tables))
    if is_kept.all():
        return None
    jobs = columns_of(tables, "job_records").arrow("job").filter(is_kept)
    return rows_in(pods.arrow("job"), jobs) >= 0, rows_in(replicas.arrow("job"), jobs) >= 0


def row_times(tables: RunTables, table: pa.Table) -> Floats:
    """Return the time that assigns each row to a window: its ``t_us``, or when its job or workload arrived."""
    if "t_us" in table.column_names:
        times = table["t_us"]
    else:
        if "job" in table.column_names:
            names = table["job"]
        else:
            replicas = columns_of(tables, "replicas")
            names = take(replicas.arrow("job"), positions(table["workload"], replicas.arrow("workload")))
        arrivals = pa.array(job_arrivals_us(tables), from_pandas=True)
        times = take(arrivals, positions(names, columns_of(tables, "job_records").arrow("job")))
    # What belongs to no submitted job, such as a pod of a DaemonSet, is there from the start.
    return np.asarray(times.fill_null(0).to_numpy(), dtype=np.float64)


def is_measured(run: Run, times_us: npt.ArrayLike) -> Bools:
    """Test each time for lying in the run's window, windows or draw; without those, every time does."""
    replicate = run.replicate
    periods = replicate.get("periods") or [(replicate.get("measure_from_us", 0), replicate.get("measure_to_us"))]
    edges = np.array([np.inf if time is None else time for period in periods for time in period], dtype=np.float64)
    times = np.asarray(times_us, dtype=np.float64)
    return np.asarray(np.searchsorted(edges, times, side="right") % 2 == 1)


# --- a run's own length ---------------------------------------------------------------------------------------------


def own_periods(tables: RunTables) -> list[Period]:
    """Return a replicate's measured periods, and otherwise the whole run."""
    run = tables.run
    end_us = _fixed_end_us(run)
    if end_us is None:
        end_us = run.t_end_us
    elif columns_of(tables.with_warm_up, "replicas").is_in("state", [states.STILL_RUNNING]).any():
        end_us = min(end_us, run.t_end_us)  # a horizon cut the run off; otherwise the cluster stays idle
    return periods_until(run, end_us)


def periods_until(run: Run, end_us: int) -> list[Period]:
    """Let the measured periods end at a time. There are several where windows with gaps are measured together."""
    *earlier, (begin_us, _) = run.replicate.get("periods") or [(run.replicate.get("measure_from_us", 0), None)]
    periods = [(begin, max(begin, min(end, end_us))) for begin, end in earlier]
    return [*periods, (begin_us, max(begin_us, end_us))]


def _fixed_end_us(run: Run) -> int | None:
    """Return when a replicate's measured time ends; None if that includes the time after the last arrival."""
    return None if run.replicate.get("includes_drain") else run.replicate.get("measure_to_us")


def time_within(periods: list[Period], begins: npt.ArrayLike, ends: npt.ArrayLike) -> Floats:
    """Return how many microseconds from each begin to its end lie in the periods."""
    overlaps = (np.minimum(ends, end) - np.maximum(begins, begin) for begin, end in periods)
    nothing = np.zeros(np.shape(begins))
    return sum((np.asarray(overlap, dtype=np.float64).clip(min=0) for overlap in overlaps), nothing)


def durations_us(periods: list[Period], times_us: npt.ArrayLike) -> Floats:
    """Return how long each state lasts within the periods, given when it begins. The last one never ends."""
    begins_us = np.asarray(times_us, dtype=np.int64)
    return time_within(periods, begins_us, np.append(begins_us[1:], np.iinfo(np.int64).max))
