"""Check a difference against all jobs of the replay, so that no policy gains at the cost of jobs that are not measured.

A metric can leave out the jobs of a warm-up or between windows. A job time also leaves out the jobs that a horizon
cut off, and mean JCT the services. A sum over nodes leaves out what runs after a stated end. Reports, ``ksched tune``,
``ksched capacity``, the objective and the rewards all use this check.
"""

from __future__ import annotations

import math
from collections.abc import Iterable, Mapping
from statistics import fmean
from typing import Literal, NamedTuple

import numpy as np

from ksched.common.accounting import states
from ksched.report.data.column_arrays import columns_of
from ksched.report.data.job_classes import Floats, bounded_slowdown, fastest_seconds
from ksched.report.data.measured_time import with_overrun
from ksched.report.data.results import RunTables
from ksched.report.data.windows import has_horizon, whole_replay
from ksched.report.metrics.outcomes import TAILS
from ksched.report.metrics.registry import REDUCED, JobMeans, Metric, has_shipped_code

CONFIRMED_SHARE = 0.5
"""The share of a difference of means that has to remain once all jobs count."""
_TIMES = ("job_wait", "job_completion", "pending", "completion", "slowdown")
_STATISTICS = REDUCED | TAILS


class Overall(NamedTuple):
    """A metric's value over all jobs of a replay.

    Attributes:
        value: For a job time, a job without one adds the time that it is known to need.
        share: The share of the jobs that the metric covers, if it is a mean over jobs; otherwise NaN.
        has_interval: Whether a warm-up or windows leave jobs out.
    """

    value: float
    share: float
    has_interval: bool


BySeed = Mapping[str, tuple[float, Overall | None]]
"""Each replicate's measured value, and that over all jobs if the metric leaves some out."""


def is_job_time(metric: Metric) -> bool:
    """Return whether a metric is a time or slowdown of jobs."""
    return metric.better == "lower" and metric.unit in ("s", "x") and metric.name != "makespan"


def over_all_jobs(metrics: Iterable[Metric], run: RunTables) -> dict[tuple[str, str], Overall]:
    """Compute, by metric and part, those values over all jobs that can differ from the measured ones."""
    if not run.run.pending_time_meaningful:
        return {}
    measured, everything = run.measured, run.replay
    measured_jobs = len(columns_of(measured, "job_records"))
    all_jobs = len(columns_of(everything, "job_records"))
    has_interval = measured_jobs < all_jobs
    whole = everything.of_window(whole_replay(run.run)) if has_interval else everything
    overrun = with_overrun(run)
    found = {}
    for metric in metrics:
        # Only the name of a built-in metric says what it is.
        quantity, _, statistic = metric.name.rpartition("_") if has_shipped_code(metric) else ("", "", "")
        if quantity in _TIMES and (statistic == "mean" or (statistic in _STATISTICS and has_horizon(run))):
            covered, times = _times(metric, measured)
            if whole is not measured:
                _, times = _times(metric, whole)
            if 0 < covered < len(times):
                share = covered / len(times) if statistic == "mean" else math.nan
                found[metric.name, ""] = Overall(_STATISTICS[statistic][1](times), share, has_interval)
        elif has_interval:
            values = metric(whole)
            is_mean = isinstance(values, JobMeans) or (is_job_time(metric) and statistic == "mean")
            share = measured_jobs / all_jobs if is_mean and measured_jobs else math.nan
            for part, value in values.items():
                if not math.isnan(value):
                    found[metric.name, part] = Overall(value, share, True)
        elif overrun is not None and metric.covers in ("arrivals", "total"):
            for part, value in metric.defined(overrun).items():
                found[metric.name, part] = Overall(value, 1.0, False)
    return found


def _times(metric: Metric, run: RunTables) -> tuple[int, Floats]:
    """Count the jobs or replicas that a job time covers, and return a time for each of them and of the others."""
    table: Literal["job_records", "replicas"] = "job_records" if metric.whole_jobs else "replicas"
    rows = columns_of(run, table)
    started = rows.is_known("t_start_us")
    waited = rows.floats("wait_s")
    needed = fastest_seconds(run, table)
    age = np.fmin(rows.seconds("t_end_us"), run.run.t_end_us / 1e6) - rows.seconds("t_submit_us")
    # Without a horizon, a job that never started fits nowhere, and waits for as long as the run happens to last.
    waited = np.nan_to_num(np.where(started, waited, age if has_horizon(run) else 0.0))
    if metric.name.startswith(("job_wait", "pending")):
        return int(started.sum()), waited
    completed = rows.is_in("state", [states.COMPLETED])
    is_cut_off = rows.is_in("state", [states.STILL_RUNNING]) & ~np.isnan(needed)
    least = np.fmax(waited + np.nan_to_num(needed), np.where(is_cut_off, age, 0.0))
    times, is_batch = np.where(completed, age, least), ~np.isnan(needed)
    if metric.name.startswith("slowdown"):
        return int((completed & is_batch).sum()), bounded_slowdown(run, times, needed)[is_batch]
    # A service's wait can be added to a sum of JCTs, but has no rank among them.
    return int(completed.sum()), times if metric.name.endswith("_mean") else times[completed | is_batch]


class Check(NamedTuple):
    """A policy's and the baseline's value over all jobs, and their difference on the scale of the measured jobs."""

    value: float
    baseline: float
    difference: float
    is_mean: bool
    has_interval: bool

    def contradicts(self, measured: float) -> bool:
        """Return whether all jobs together undo a measured difference: reverse it or, for a mean, halve it."""
        # Jobs that no policy starts can make up a whole tail, which then ties whatever happens to the others.
        if not self.has_interval and not (measured and (self.difference or self.is_mean)):
            return False
        if np.sign(self.difference) != np.sign(measured):
            return True
        return self.is_mean and abs(self.difference) < CONFIRMED_SHARE * abs(measured)


def charge(metric: Metric, values: BySeed, baseline: BySeed) -> float:
    """Return what a search has to add to a policy's mean, so that it counts no gain that other jobs paid for.

    In a mean, the jobs of a warm-up or between windows are charged in full. Otherwise a gain counts unless all jobs
    contradict it.
    """
    if (found := check(values, baseline)) is None:
        return 0.0
    measured = fmean(values[seed][0] - baseline[seed][0] for seed in values if seed in baseline)
    sign = -1 if metric.better == "higher" else 1
    counts = (found.is_mean and found.has_interval) or (sign * measured < 0 and found.contradicts(measured))
    excess = sign * (found.difference - measured)
    return sign * excess if counts and excess > 1e-9 * abs(found.baseline) else 0.0


def check(values: BySeed, baseline: BySeed) -> Check | None:
    """Average over the common replicates; None if the metric covers all jobs of each."""
    sides = [(values[seed], baseline[seed]) for seed in values if seed in baseline]
    if not (known := [overall for pair in sides for _, overall in pair if overall is not None]):
        return None
    rows = []
    for pair in sides:
        own, other = (Overall(value, 1.0, False) if overall is None else overall for value, overall in pair)
        difference = 0.0 if math.isclose(own.value, other.value, rel_tol=1e-12) else own.value - other.value
        if not math.isnan(difference):
            rows.append((own.value, other.value, difference / (1.0 if math.isnan(other.share) else other.share)))
    if not rows:
        return None
    value, base, difference = map(fmean, zip(*rows, strict=True))
    return Check(value, base, difference, not math.isnan(known[0].share), any(one.has_interval for one in known))
