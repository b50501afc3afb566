"""Count the nodes that hold a workload's pods over time, and the fewest that could."""

from __future__ import annotations

import numpy as np
import pandas as pd

from ksched.common.accounting.arrays import Floats, Ints
from ksched.report.data.batches import batch_end_us, planned_end_us
from ksched.report.data.column_arrays import Arrays, columns_of, select_rows
from ksched.report.data.occupancy import REQUEST, is_daemon, node_capacity, node_intervals
from ksched.report.data.results import RunTables, once_a_run, replicas_of
from ksched.units import US_PER_HOUR

_MAX_START_UP_US = US_PER_HOUR
"""A longer run of pods that never end is the growth of a cluster, whose mean has a meaning."""
Steps = tuple[Ints, Ints]
"""A step function: times in us, and the value from each to the next. It is 0 before the first."""


def sum_steps(begins: Ints, ends: Ints, amounts: Ints) -> Steps:
    """Sum amounts that each last from a begin to an end."""
    times, position = np.unique(np.concatenate([begins, ends, [0]]), return_inverse=True)
    changes = np.zeros(len(times), dtype=np.int64)
    np.add.at(changes, position[:-1], np.concatenate([amounts, -amounts]))
    return times, np.cumsum(changes)


def _at(steps: Steps, times: Ints) -> Ints:
    return steps[1][np.searchsorted(steps[0], times, side="right") - 1]


@once_a_run
def busy_intervals(replay: RunTables) -> Arrays:
    """Select the rows of ``node_intervals`` in which a node has a pod other than a DaemonSet's or a static one."""
    intervals = node_intervals(replay)
    return select_rows(intervals, intervals["workload_pods"] > 0)


@once_a_run
def nodes_in_use(replay: RunTables) -> Steps:
    """Count the nodes in use over time."""
    busy = busy_intervals(replay)
    return sum_steps(busy["begin"], busy["end"], np.ones_like(busy["begin"]))


@once_a_run
def workload_stays(replay: RunTables) -> pd.DataFrame:
    """List the pods that put a node in use, with the columns ``begin`` and ``end`` (us) of their time on it."""
    rows, begin, end = stay_times(replay)
    return replay.pods.take(rows).assign(begin=begin, end=end, pods=1)


def stay_times(replay: RunTables) -> tuple[Ints, Ints, Ints]:
    """Return the row in ``pods``, the begin and the end of each of the :func:`workload_stays`."""
    pods = columns_of(replay, "pods")
    rows = np.flatnonzero(replay.held_node & ~is_daemon(replay))
    begin = pods.ints("t_scheduled_us")[rows]
    end = pods.ints("t_end_us", replay.run.t_end_us + 1)[rows]
    return rows, begin, np.maximum(begin, end)


@once_a_run
def fewest_nodes(replay: RunTables) -> Steps:
    """Count over time how many of the largest nodes would hold the placed pods, if they could be split and moved."""
    stays = workload_stays(replay)
    nodes = replay.nodes
    capacities = {column: node_capacity(nodes, resource) for resource, column in REQUEST.items()}
    capacities |= {column: nodes[column].to_numpy() for column in ("pods", "disk_b") if column in nodes}
    times = np.unique(np.concatenate([stays["begin"], stays["end"], nodes_in_use(replay)[0]]))
    fewest = np.zeros(len(times), dtype=np.int64)
    for column, capacity in capacities.items():
        if capacity.any():
            demand = _at(sum_steps(stays["begin"].to_numpy(), stays["end"].to_numpy(), stays[column].to_numpy()), times)
            held_by_largest = np.concatenate([[0], np.cumsum(np.sort(capacity)[::-1])])
            fewest = np.maximum(fewest, np.searchsorted(held_by_largest, demand))
    # The pods of a crashed node are still placed, but put no node in use.
    return times, np.minimum(fewest, _at(nodes_in_use(replay), times))


@once_a_run
def _arrival_span(replay: RunTables) -> tuple[int, int]:
    """Return the time (us) from the first pod's arrival to the last, or to a history's end."""
    replicas = columns_of(replay, "replicas")
    is_own = ~replicas_of(replay, is_daemon(replay))
    submitted = replicas.ints("t_submit_us")[is_own & replicas.is_known("t_submit_us")]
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
        return [(max(begin, first), end) for begin, end in _periods_until(run, end_us) if end > first]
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
    return _periods_until(run, run.run.t_end_us)


def _periods_until(run: RunTables, end_us: int) -> list[tuple[int, int]]:
    *earlier, (begin_us, _) = run.periods_us
    return [*earlier, (begin_us, end_us)]


def time_within(periods: list[tuple[int, int]], begins: Ints, ends: Ints) -> Floats:
    """Return how many microseconds from each begin to its end lie in the periods."""
    total = np.zeros(len(begins))
    for begin, end in periods:
        total += (np.minimum(ends, end) - np.maximum(begins, begin)).clip(min=0)
    return total


def mean_and_peak(run: RunTables, steps: Steps) -> tuple[float, float]:
    """Reduce a count over the :func:`averaging_periods`. Without any, both values are its peak in the whole run."""
    times, counts = steps
    periods = averaging_periods(run)
    if not periods:
        return float(counts.max()), float(counts.max())
    until = np.append(times[1:], np.iinfo(np.int64).max)
    durations_us = time_within(periods, times, until)
    # Equal integrals that were summed over different intervals must compare as equal.
    mean = round(float(np.average(counts, weights=durations_us)), 10)
    # The last arrival lasts for no time of the mean, but belongs to the peak.
    is_seen = durations_us > 0
    if periods[-1][1] == _arrival_span(run.replay)[1]:
        is_seen[np.searchsorted(times, periods[-1][1], side="right") - 1] = True
    return mean, float(counts[is_seen].max())


def billed_mean(run: RunTables, steps: Steps) -> float:
    """Average a count over the :func:`billed_periods`.

    A batch's total is divided by the time that it would take without waits. Dividing by the length of the run would
    favour a policy that takes longer on fewer nodes.
    """
    end_us = batch_end_us(run)
    if end_us is None:
        return mean_and_peak(run, steps)[0]
    times, counts = steps
    until = np.append(times[1:], np.iinfo(np.int64).max)
    durations_us = time_within(billed_periods(run), times, until).astype(np.int64)
    # Python's integers keep equal bills equal.
    total = int(durations_us.astype(object) @ counts.astype(object))
    return total / sum(end - begin for begin, end in _periods_until(run, end_us))
