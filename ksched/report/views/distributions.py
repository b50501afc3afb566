"""Cumulative distributions of pods' waiting times and jobs' completion times."""

from __future__ import annotations

from collections.abc import Callable

import numpy as np
import pandas as pd

from ksched.report.analysis.comparison import Comparison
from ksched.report.data.job_classes import Floats
from ksched.report.data.results import RunTables
from ksched.report.metrics.outcomes import job_seconds, pending_seconds
from ksched.report.views.series import points, runs_of

SHORTEST_S = 0.001
"""The lower limit of the logarithmic time axis; shorter times, including zero, are clamped to it."""
COLUMNS = ["policy", "seconds", "share", "lo", "hi"]


def waiting(comparison: Comparison, workload: str) -> pd.DataFrame:
    """Compute the CDF of replicas' total wait: columns policy, seconds, share (%, mean over seeds), lo and hi
    (extremes). Pods that were never bound keep a curve below 100%."""
    return _distribution(comparison, workload, lambda run: (_floats(pending_seconds(run)), len(run.replicas)))


def completion(comparison: Comparison, workload: str) -> pd.DataFrame:
    """Return the same for the job completion time, in percent of all submitted jobs."""
    return _distribution(comparison, workload, lambda run: (_floats(job_seconds(run)), len(run.job_records)))


def _floats(seconds: pd.Series[float]) -> Floats:
    return np.sort(seconds.to_numpy(dtype=np.float64))


def _distribution(
    comparison: Comparison, workload: str, times: Callable[[RunTables], tuple[Floats, int]]
) -> pd.DataFrame:
    """Compute a CDF; ``times`` returns a run's sorted seconds and its total number of pods or jobs."""
    found = {
        policy: [times(comparison.tables(run).measured) for run in runs if run.pending_time_meaningful]
        for policy, runs in runs_of(comparison, workload).items()
    }
    known = [seconds for several in found.values() for seconds, _ in several if len(seconds)]
    longest = max((float(seconds[-1]) for seconds in known), default=0.0)
    if longest <= SHORTEST_S:
        return pd.DataFrame(columns=COLUMNS)
    # The left end of the axis is where the first half percent is, so that the tail does not fill it.
    shortest = min(float(np.quantile(seconds, 0.005)) for seconds in known)
    grid = np.geomspace(min(max(shortest, SHORTEST_S), longest / 10), longest, 2 * points(comparison, 1))
    rows = []
    for policy, several in found.items():
        if several:
            counts = [np.searchsorted(s, grid * (1 + 1e-12), side="right") / max(1, n) for s, n in several]
            shares = 100 * np.stack(counts)
            values = {"share": shares.mean(axis=0), "lo": shares.min(axis=0), "hi": shares.max(axis=0)}
            rows.append(pd.DataFrame({"policy": policy, "seconds": grid, **values}))
    return pd.concat(rows, ignore_index=True)
