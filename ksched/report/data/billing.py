"""The periods that the bill of node groups covers: the arrival window, or the whole run of a batch."""

from __future__ import annotations

import numpy as np

from ksched.common.accounting.arrays import US_PER_S
from ksched.report.data import counting
from ksched.report.data.column_arrays import columns_of
from ksched.report.data.job_classes import fastest_seconds, is_daemon
from ksched.report.data.nodes_in_use import Steps, mean_and_peak
from ksched.report.data.results import RunTables, is_among, once_a_run


def window_end_us(replay: RunTables) -> int:
    """Return when the arrival window ends, or the bill of a batch; 0 in a replay without times."""
    if batch_end_us(replay) is not None:
        return replay.run.t_end_us
    return counting.planned_end_us(replay) or counting.timeline_of(replay).last_us


def billed_periods(run: RunTables) -> list[counting.Period]:
    """Return the arrival window, or the periods of a batch on node groups, which last until its run ends."""
    if batch_end_us(run) is None:
        return counting.arrival_window(run)
    return counting.periods_until(run.run, run.run.t_end_us)


def billed_mean(run: RunTables, steps: Steps) -> float:
    """Average a count over the :func:`billed_periods`.

    A batch's total is divided by the time that it would take without waits. Dividing by the length of the run would
    favour a policy that takes longer on fewer nodes.
    """
    end_us = batch_end_us(run)
    if end_us is None:
        return mean_and_peak(run, steps)[0]
    times, counts = steps
    durations_us = counting.durations_us(billed_periods(run), times).astype(np.int64)
    # Python's integers keep equal bills equal.
    total = int(durations_us.astype(object) @ counts.astype(object))
    return total / sum(end - begin for begin, end in counting.periods_until(run.run, end_us))


def batch_end_us(run: RunTables) -> int | None:
    """Return when a batch on node groups would end if no job waited; None for any other run."""
    if "node_costs" not in run.run.counts:
        return None
    return counting.measured_end_us(run.run, _earliest_end_us(run.replay))


@once_a_run
def _earliest_end_us(replay: RunTables) -> int | None:
    facts = replay.run.facts
    # A history is billed for as long as it was observed.
    if "observed_us" in facts:
        return None
    # If jobs wait for each other, the policy decides when the last one is released.
    if "critical_path_us" in facts:
        return int(facts["critical_path_us"])

    is_own = ~is_among(replay.job_records["job"], replay.pods["job"][is_daemon(replay)])
    submitted_us = columns_of(replay, "job_records").floats("t_submit_us", 0.0)[is_own]
    run_us = US_PER_S * np.nan_to_num(fastest_seconds(replay, "job_records"))[is_own]
    return counting.end_of_batch_us(submitted_us, submitted_us + run_us)
