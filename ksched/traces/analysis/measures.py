"""Workload statistics: arrivals, job sizes, run times and their skew."""

from __future__ import annotations

from dataclasses import dataclass, replace

import numpy as np
import pandas as pd

from ksched.traces.edit.jobs import job_table
from ksched.traces.trace import Array, Trace

HOUR_S = 3600
DAY_S = 24 * HOUR_S
WEEKDAYS = ("Mon", "Tue", "Wed", "Thu", "Fri", "Sat", "Sun")
TOP = 0.01


@dataclass(frozen=True)
class Jobs:
    """A trace's jobs in submission order, with times in seconds and NaN for unknown values.

    ``size`` is in ``unit``: GPUs if any job has some, else cores. ``clock`` is the local time at the trace's zero, in
    seconds since a Monday; None if unknown.
    """

    submit: Array
    run: Array
    size: Array
    pods: Array
    user: Array
    state: Array
    unit: str
    clock: int | None

    @property
    def work(self) -> Array:
        """Size times run time; 0 if that is unknown."""
        return np.asarray(np.nan_to_num(self.size * self.run))

    def among(self, rows: Array) -> Jobs:
        """Select a subset of jobs."""
        parts = {name: getattr(self, name)[rows] for name in ("submit", "run", "size", "pods", "user", "state")}
        return replace(self, **parts)

    def hours(self) -> Array:
        """Count arrivals by hour of the day (of the trace, if it has no dates), relative to the mean."""
        return _relative(((self.submit + (self.clock or 0)) % DAY_S // HOUR_S).astype(int), 24)

    def weekdays(self) -> Array:
        """Count arrivals by day of the week, relative to the mean."""
        return _relative(((self.submit + (self.clock or 0)) // DAY_S % 7).astype(int), 7)


def jobs(trace: Trace) -> Jobs:
    """Extract a trace's jobs. Those without a run time last until their deletion."""
    table = job_table(trace.tables())
    unit = "GPUs" if table["gpus"].any() else "cores"
    return Jobs(
        table["submit"], table["run"], table["gpus" if unit == "GPUs" else "cpu"], table["pods"],
        table["user"], table["state"], unit, _clock(trace),
    )  # fmt: skip


def measures(of: Jobs) -> dict[str, float]:
    """Compute rates, quantiles and shares by name; NaN where the trace lacks the data."""
    gaps = np.diff(of.submit)
    span = max(float(of.submit[-1] - of.submit[0]), 1.0) if len(of.submit) else 1.0
    run = of.run[of.run > 0]
    users = pd.Series(of.user).dropna().value_counts().to_numpy()
    found = {
        "jobs": float(len(of.submit)),
        "span (h)": span / HOUR_S,
        "jobs per hour": len(of.submit) / span * HOUR_S,
        "interarrival CV": float(gaps.std() / gaps.mean()) if gaps.any() else float("nan"),
        "dispersion index, 1 h": dispersion(of.submit, HOUR_S),
        "pods per job": float(of.pods.mean()),
    }
    for name, values in (("run time (s)", run), (f"size ({of.unit})", of.size[of.size > 0])):
        for label, share in (("median", 0.5), ("90 %", 0.9), ("99 %", 0.99)):
            found[f"{name}, {label}"] = float(np.quantile(values, share)) if len(values) else float("nan")
        found[f"{name}, mean"] = float(values.mean()) if len(values) else float("nan")
    found[f"top 1 % of jobs, {of.unit} time"] = top_share(of.work)
    found["users"] = float(len(users)) if len(users) else float("nan")
    found["top user, jobs"] = float(users[0] / users.sum()) if len(users) else float("nan")
    return found


def top_share(work: Array) -> float:
    """Return the share of all work done by the largest :data:`TOP` fraction of the jobs."""
    if not work.any():
        return float("nan")
    return float(np.sort(work)[::-1][: max(round(len(work) * TOP), 1)].sum() / work.sum())


def dispersion(submit: Array, window_s: float) -> float:
    """Return the variance-to-mean ratio of arrivals per window, which is 1 for a Poisson process."""
    counts = np.bincount(((submit - submit.min()) // window_s).astype(int)) if len(submit) else np.zeros(1)
    return float(counts[:-1].var() / counts[:-1].mean()) if len(counts) > 2 and counts[:-1].any() else float("nan")


def _relative(codes: Array, number: int) -> Array:
    return np.bincount(codes, minlength=number) / max(len(codes), 1) * number


def _clock(trace: Trace) -> int | None:
    epoch = trace.manifest.epoch_unix_us
    if epoch is None:
        return None
    local = pd.Timestamp(epoch, unit="us", tz="UTC").tz_convert(trace.manifest.tz or "UTC")
    return int(local.weekday() * DAY_S + local.hour * HOUR_S + local.minute * 60 + local.second)
