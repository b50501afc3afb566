"""Count the pods that were interrupted, evicted or moved."""

from __future__ import annotations

import math

import numpy as np
import pandas as pd

from ksched.common.accounting import states
from ksched.common.accounting.arrays import Bools, Ints
from ksched.report.data.column_arrays import columns_of
from ksched.report.data.job_classes import is_daemon
from ksched.report.data.measured_time import measured_time
from ksched.report.data.results import RunTables, once_a_run
from ksched.report.metrics.needs import TIMED
from ksched.report.metrics.registry import metric


@metric("lost_pods", title="Interrupted pods", unit="pods", better="lower", needs=(TIMED,))
def lost_pods(run: RunTables) -> float:
    """Attempts that had a node and were stopped by a failure, an eviction or preemption, whether or not they were
    restarted; not defined where the replay ends no pod. With node groups, the pods of DaemonSets do not count."""
    if not run.run.pending_time_meaningful or run.run._missed_faults:
        return math.nan
    return float(is_interrupted(run).sum())


@metric("evicted_pods", title="Evicted pods", unit="pods", better="lower", needs=(TIMED,))
def evicted_pods(run: RunTables) -> float:
    """Interrupted pods that an autoscaler or the descheduler evicted, or that were replaced for new requests."""
    if not run.run.pending_time_meaningful:
        return math.nan
    is_evicted = columns_of(run, "pods").is_in("reason", states.MOVES)
    return float((is_interrupted(run) & is_evicted).sum())


@metric("moved_pods", title="Moved pods", unit="pods", better="lower", needs=(TIMED,))
def moved_pods(run: RunTables) -> float:
    """Interrupted pods whose replacement got another node, whether a policy, a descheduler, an autoscaler or a failure
    caused that."""
    return float(len(_move_times_us(run))) if run.run.pending_time_meaningful else math.nan


@metric("moved_pods_in_window", title="Moved pods in the measured time", unit="pods", better="lower", needs=(TIMED,))
def moved_pods_in_window(run: RunTables) -> float:
    """Moved pods that left their node in the stated time; all of them if no time is stated."""
    if not run.run.pending_time_meaningful:
        return math.nan
    times_us = _move_times_us(run.replay)
    time = measured_time(run)
    periods = [(0, run.run.t_end_us + 1)] if time.is_instant else time.periods
    return float(sum(((begin <= times_us) & (times_us < end)).sum() for begin, end in periods))


def is_interrupted(run: RunTables) -> Bools:
    """Mark the attempts that had a node, and were stopped before their end."""
    is_stopped: Bools = run.held_node & columns_of(run, "pods").is_in("outcome", states.INTERRUPTED)
    if "node_costs" in run.run.counts:  # a DaemonSet loses nothing when a node is returned
        return is_stopped & ~is_daemon(run)
    return is_stopped


@once_a_run
def _move_times_us(run: RunTables) -> Ints:
    """Return when each moved pod left its node."""
    is_attempt = run.held_node & (run.replica_rows >= 0)
    pods = columns_of(run, "pods")
    is_interrupted = pods.is_in("outcome", states.INTERRUPTED)[is_attempt]
    if not is_interrupted.any():
        return np.zeros(0, dtype=np.int64)
    nodes = pd.Series(pd.factorize(pods["node"][is_attempt])[0])
    next_nodes = nodes.groupby(run.replica_rows[is_attempt]).shift(-1)
    is_moved = is_interrupted & (next_nodes.notna() & (next_nodes != nodes)).to_numpy()
    return np.asarray(pods.ints("t_end_us", run.run.t_end_us)[is_attempt][is_moved])
