"""Give the times that the trace had for jobs which their dependencies held back."""

from __future__ import annotations

from typing import TYPE_CHECKING

import numpy as np
import pandas as pd

from ksched.common.accounting.arrays import Floats

if TYPE_CHECKING:
    from ksched.report.data.results import Run, RunTables


def arrivals_us(run: Run, replicas: pd.DataFrame) -> Floats:
    """Return when each of some replicas arrived. Its ``t_submit_us`` is the time of its release."""
    released = replicas["t_submit_us"].to_numpy(dtype=np.float64, na_value=np.nan)
    if "workflow_jobs" in run.counts:
        arrivals = run.table("workflow_jobs").set_index("workload")["t_arrival_us"]
        arrived = arrivals.reindex(pd.Index(replicas["workload"].astype(str))).to_numpy(np.float64, na_value=np.nan)
        return np.asarray(np.fmin(released, arrived))
    # Releases up to 0.14 stored no arrivals, but no job of a draw arrives after its measured time.
    last_us = run.replicate.get("measure_to_us")
    if last_us is not None and not run.is_window_of_replay:
        return np.asarray(np.minimum(released, last_us - 1))
    return released


def earliest_spans_us(replay: RunTables) -> tuple[Floats, Floats]:
    """Return when each job arrived, and when it would end if none waited for a node; nothing up to release 0.14."""
    jobs = replay.optional("workflow_jobs")
    if jobs is None:
        return np.zeros(0), np.zeros(0)
    return jobs["t_arrival_us"].to_numpy(np.float64), jobs["t_earliest_end_us"].to_numpy(np.float64)
