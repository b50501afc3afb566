"""Decide which jobs of a run count, and over which period each average runs.

``compare``, ``evaluate``, ``tune``, ``Objective`` and the gym all pass their runs through :func:`measured_alike`.

1. A job counts if it arrives in the measured time, by the clock of the trace, whenever it is released.
2. A total, such as energy, ends with its own run.
3. A state of the cluster, such as its nodes or its imbalance, is averaged over the *arrival window*, since a few jobs
   that run for weeks afterwards would dilute every difference. That window follows from the input.

Only utilisation and goodput, which are shares of it by definition, cover a run's own length.
"""

from __future__ import annotations

import math
from collections.abc import Iterable
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, NamedTuple

import numpy as np
import numpy.typing as npt
import pandas as pd
import pyarrow as pa

from ksched.common import features
from ksched.common.accounting import states
from ksched.common.accounting.arrays import US_PER_S, Bools, Floats, positions, take
from ksched.common.result_directory.layout import SEPARATE_PERIOD
from ksched.report.data.column_arrays import ColumnArrays, columns_of
from ksched.report.data.job_classes import fastest_seconds, is_daemon
from ksched.report.data.job_classes import positions as rows_in
from ksched.report.data.owners import SharedOwners
from ksched.report.data.windows import horizon_us, select_window
from ksched.units import US_PER_HOUR

if TYPE_CHECKING:
    from ksched.report.data.results import Run, RunTables

Period = tuple[int, int]
"""A begin and an end, in microseconds."""
_MAX_START_UP_US = US_PER_HOUR
"""If pods that never end arrive over a longer time, that is the growth of a cluster, whose mean has a meaning."""


class Timeline(NamedTuple):
    """What the input says about the time of a replay.

    Attributes:
        first_us: The first arrival of a pod.
        last_us: The last one, or the end of a history.
        end_us: When all pods would have ended without waits, or the horizon.
        batch_end_us: The same, if most run mainly after the last arrival.
        is_start_up: Whether the pods arrive within a short time and never end. Only the state that they reach counts.
    """

    first_us: int = 0
    last_us: int = 0
    end_us: int = 0
    batch_end_us: int | None = None
    is_start_up: bool = False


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


def planned_periods(run: Run) -> list[Period]:
    """Return a replicate's measured periods, even if its run ends earlier, and otherwise the whole run."""
    end_us = _fixed_end_us(run)
    if end_us is None:
        end_us = run.t_end_us
    return periods_until(run, _within_horizon(run, end_us))


def periods_until(run: Run, end_us: int) -> list[Period]:
    """Let the measured periods end at a time. There are several where windows with gaps are measured together."""
    *earlier, (begin_us, _) = run.replicate.get("periods") or [(run.replicate.get("measure_from_us", 0), None)]
    periods = [(begin, max(begin, min(end, end_us))) for begin, end in earlier]
    return [*periods, (begin_us, max(begin_us, end_us))]


def _fixed_end_us(run: Run) -> int | None:
    """Return when a replicate's measured time ends; None if that includes the time after the last arrival."""
    return None if run.replicate.get("includes_drain") else run.replicate.get("measure_to_us")


def _within_horizon(run: Run, time_us: int) -> int:
    limit_us = horizon_us(run)
    return time_us if limit_us is None else min(time_us, limit_us)


def time_within(periods: list[Period], begins: npt.ArrayLike, ends: npt.ArrayLike) -> Floats:
    """Return how many microseconds from each begin to its end lie in the periods."""
    overlaps = (np.minimum(ends, end) - np.maximum(begins, begin) for begin, end in periods)
    nothing = np.zeros(np.shape(begins))
    return sum((np.asarray(overlap, dtype=np.float64).clip(min=0) for overlap in overlaps), nothing)


def durations_us(periods: list[Period], times_us: npt.ArrayLike) -> Floats:
    """Return how long each state lasts within the periods, given when it begins. The last one never ends."""
    begins_us = np.asarray(times_us, dtype=np.int64)
    return time_within(periods, begins_us, np.append(begins_us[1:], np.iinfo(np.int64).max))


# --- the arrival window ---------------------------------------------------------------------------------------------


def arrival_window(run: RunTables) -> list[Period]:
    """Return the measured periods from the first arrival to the last, or to the planned end of a batch.

    There are none in a replay without times, or if only the state after a start-up counts.
    """
    timeline = timeline_of(run)
    end_us = planned_end_us(run)
    if end_us is not None:
        periods = periods_until(run.run, end_us)
        return [(max(begin, timeline.first_us), end) for begin, end in periods if end > timeline.first_us]
    if timeline.is_start_up and not run.run.replicate:
        return []
    return arrival_periods(run)


def state_periods(run: RunTables) -> list[Period]:
    """Return the periods over which a state is averaged. After a start-up, only the last state counts."""
    window = arrival_window(run)
    if window or run.run.replicate:
        return window
    if timeline_of(run).is_start_up:
        return [(run.run.t_end_us, run.run.t_end_us + 1)]
    return planned_periods(run.run)


def arrival_periods(run: RunTables) -> list[Period]:
    """Return the measured periods between the first arrival and the last; none if all jobs arrive at once."""
    first_us, last_us, *_ = timeline_of(run)
    periods = planned_periods(run.run)
    # A separate period ends after its own last arrival.
    if _fixed_end_us(run.run) is not None and (last_us > first_us or run.run.replicate["measure_from_us"]):
        last_us = periods[-1][1]
    periods = [(max(begin, first_us), min(end, last_us)) for begin, end in periods]
    return [(begin, end) for begin, end in periods if end > begin]


def planned_end_us(run: RunTables) -> int | None:
    """Return when the measured pods of a batch would end, if none waited; None if they are no batch."""
    if run.run.keeps_running:  # the measured time was chosen for pods that are running already
        return None
    return measured_end_us(run.run, timeline_of(run).batch_end_us)


def measured_end_us(run: Run, batch_end_us: int | None) -> int | None:
    """Limit the end of a batch to the horizon; None if the run measures only jobs that others follow."""
    if batch_end_us is None or not _measures_last_jobs(run):
        return None
    end_us = _within_horizon(run, batch_end_us)
    return end_us if end_us > planned_periods(run)[-1][0] else None


def _measures_last_jobs(run: Run) -> bool:
    """Return False for a part of a trace that other jobs follow. Any short part of a stream looks like a batch."""
    kind = run.replicate.get("kind")
    if kind == SEPARATE_PERIOD:
        return not run.replicate["index"]  # the trace itself
    if run.is_window_of_replay:
        return bool(run.replicate.get("includes_drain"))
    return kind != "window"


def timeline_of(tables: RunTables) -> Timeline:
    """Return the timeline of a run's input."""
    from ksched.report.data.results import RunTables

    shared = tables.run._shared
    if shared is None:
        return _read_timeline(tables.replay)
    if shared.timeline is None:
        first = tables if shared.first.path == tables.run.path else RunTables(shared.first)
        shared.timeline = _read_timeline(first.replay)
    return shared.timeline


def _read_timeline(replay: RunTables) -> Timeline:
    run = replay.run
    begins_us = arrivals_us(run, columns_of(replay, "replicas"))
    # The pods of DaemonSets follow the nodes, and not the trace.
    is_submitted = ~np.isnan(begins_us)
    if (daemons := is_daemon(replay)).any():
        is_submitted &= ~np.isin(np.arange(len(begins_us)), replay.replica_rows[daemons])
    if not run.pending_time_meaningful or not is_submitted.any():
        return Timeline()
    if "observed_us" in run.facts:
        observed_us = _within_horizon(run, int(run.facts["observed_us"]))
        return Timeline(0, observed_us, observed_us)

    begins_us = begins_us[is_submitted]
    first_us = int(begins_us.min())
    last_us = int(begins_us.max())
    if holder := features.holder(run.facts):
        begins_us, ends_us = holder.earliest_spans_us(replay)
        end_us = horizon_us(run) or np.fmax.reduce(ends_us, initial=last_us)
        return Timeline(first_us, last_us, int(end_us), end_of_batch_us(begins_us, ends_us))

    finished_us = begins_us + US_PER_S * fastest_seconds(replay, "replicas")[is_submitted]
    deleted_us = columns_of(replay, "replicas").floats("t_end_us")[is_submitted]
    ends_us = np.where(np.isnan(finished_us), deleted_us, finished_us)
    is_lasting = np.isnan(ends_us)
    # What never ends is planned to last as long as the rest of the input.
    input_end_us = horizon_us(run) or np.fmax.reduce(ends_us, initial=last_us)
    ends_us[is_lasting] = input_end_us
    is_start_up = bool(is_lasting.all()) and horizon_us(run) is None and last_us <= _MAX_START_UP_US
    return Timeline(first_us, last_us, int(input_end_us), end_of_batch_us(begins_us, ends_us), is_start_up)


def end_of_batch_us(begins_us: Floats, ends_us: Floats) -> int | None:
    """Return the last of some ends, if most spans lie mainly after the last begin."""
    runs_mainly_afterwards = (begins_us + ends_us) / 2 > begins_us.max(initial=-math.inf)
    if 2 * runs_mainly_afterwards.sum() <= len(begins_us):
        return None
    return round(float(ends_us.max()))
