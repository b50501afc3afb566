"""The measure of delay that has a default limit. It is no row of a report."""

from __future__ import annotations

import math

import numpy as np

from ksched.report.data.job_classes import job_numbers
from ksched.report.data.results import RunTables
from ksched.report.metrics.fairness import has_deadlines
from ksched.report.metrics.needs import TIMED
from ksched.report.metrics.registry import metric


@metric("slowdown_mean", title="Slowdown, mean", unit="x", better="lower", needs=(TIMED,))
def slowdown_past_deadlines(run: RunTables) -> float:
    """Mean slowdown, in which a job that met its deadline counts as not slowed."""
    if not run.run.pending_time_meaningful:
        return math.nan
    jobs = job_numbers(run)
    slowdowns = jobs["slowdown"]
    if has_deadlines(run):
        is_on_time = jobs["ended"] <= run.jobs["deadline"].to_numpy(dtype=np.float64, na_value=np.nan)
        slowdowns = np.where(is_on_time, 1.0, slowdowns)
    known = slowdowns[~np.isnan(slowdowns)]
    return float(known.mean()) if len(known) else math.nan
