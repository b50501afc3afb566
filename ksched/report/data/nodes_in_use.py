"""Count the nodes that hold a workload's pods over time, and the fewest that could."""

from __future__ import annotations

import numpy as np
import pandas as pd

from ksched.common.accounting.arrays import Ints
from ksched.report.data.column_arrays import Arrays, columns_of, select_rows
from ksched.report.data.counting import durations_us
from ksched.report.data.job_classes import is_daemon
from ksched.report.data.measured_time import measured_time, without_lasting_tail
from ksched.report.data.occupancy import REQUEST, node_capacity, node_intervals
from ksched.report.data.results import RunTables, once_a_run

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
    intervals = without_lasting_tail(replay, node_intervals(replay))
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


def mean_of(run: RunTables, steps: Steps, less: int = 0) -> float:
    """Sum a count over the measured time, subtract ``less``, and divide by the length that follows from the input.

    In a replay without times, this is the peak.
    """
    length_us = measured_time(run).length_us
    if not run.run.pending_time_meaningful or not length_us:
        return float(steps[1].max())
    counts, durations = _measured_steps(run, steps)
    # Python's integers keep equal totals equal, whatever their intervals.
    total = int(durations.astype(object) @ counts.astype(object))
    return (total - less) / length_us


def peak_of(run: RunTables, steps: Steps) -> float:
    """Return the highest value of a count in the measured time."""
    counts, durations = _measured_steps(run, steps)
    if measured_time(run).is_instant or not durations.any():
        return float(steps[1].max())
    return float(counts[durations > 0].max())


def _measured_steps(run: RunTables, steps: Steps) -> tuple[Ints, Ints]:
    """Return each value of a count, and for how many microseconds it is measured."""
    times, counts = steps
    # The final state holds for the rest of a stated time.
    is_reached = times <= run.run.t_end_us
    durations = durations_us(measured_time(run).periods, times[is_reached])
    return counts[is_reached], durations.astype(np.int64)
