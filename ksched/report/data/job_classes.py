"""Extend the table ``jobs`` for metrics: slowdown, class and owner of each job."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

import numpy as np
import numpy.typing as npt
import pandas as pd

from ksched.accounting import states

if TYPE_CHECKING:
    from ksched.report.data.results import RunTables

Floats = npt.NDArray[np.float64]

SMALL_GPUS = 8
SMALL_CORES = 8
SHORT_S = 3600
"""Usual limits of the literature on backfilling (Srinivasan et al., 2002): up to 8 processors, up to an hour."""
LEAST_RUN_S = 10
"""Lower bound on the run time in the bounded slowdown (Feitelson)."""

OWNERS = ("user", "tenant", "queue")
"""The kinds of job owner."""

CLASSES: Mapping[str, str] = {
    "GPU": "jobs that ask for GPUs",
    "CPU": "jobs that ask for none",
    "small": f"up to {SMALL_GPUS} GPUs, without GPUs up to {SMALL_CORES} cores, over all pods of the job",
    "large": "more",
    "short": "nominal run time up to an hour",
    "long": "more",
}
"""Classes of jobs and their limits. A job is of three: GPU or CPU, small or large, short or long; of the last pair only
if its nominal run time is known."""


def classify_jobs(run: RunTables) -> pd.DataFrame:
    """Build :attr:`RunTables.jobs`."""
    records = run.job_records if run.run.pending_time_meaningful else run.job_records.iloc[:0]
    jobs = records.set_index(pd.Index(records["job"], name="workload", dtype="object"))
    jobs["submitted"] = seconds(jobs["t_submit_us"])
    jobs["waited"] = jobs["wait_s"]
    jobs["ran"] = _run_times(run).reindex(jobs.index, fill_value=0.0) if len(jobs) else 0.0
    jobs["ended"] = np.where(jobs["state"] == states.COMPLETED, seconds(jobs["t_end_us"]), np.nan)
    jobs["cores"], jobs["gpus"] = jobs["cpu_milli"] / 1000, jobs["gpu_milli"] / 1000
    jobs["slowdown"] = (jobs["jct_s"] / jobs["nominal_s"].clip(lower=LEAST_RUN_S)).clip(lower=1.0)
    jobs["GPU"] = jobs["gpus"] > 0
    jobs["CPU"] = ~jobs["GPU"]
    jobs["small"] = np.where(jobs["GPU"], jobs["gpus"] <= SMALL_GPUS, jobs["cores"] <= SMALL_CORES)
    jobs["large"] = ~jobs["small"]
    jobs["long"] = jobs["nominal_s"] > SHORT_S
    jobs["short"] = jobs["nominal_s"] <= SHORT_S
    submitters = run.optional("submitters")
    if submitters is None:
        return jobs.assign(**dict.fromkeys(OWNERS), deadline=np.nan)
    known = submitters.set_index("workload").reindex(first_workloads(run).reindex(jobs.index)).set_axis(jobs.index)
    texts = {name: known[name].astype("object").where(known[name].notna(), None) for name in OWNERS}
    return jobs.assign(**texts, deadline=seconds(known["t_deadline_us"]))


def first_workloads(run: RunTables) -> pd.Series[Any]:
    """Map each job to its first workload, the key of the table ``submitters``."""
    return run.replicas[["job", "workload"]].drop_duplicates("job").set_index("job")["workload"]


def _run_times(run: RunTables) -> pd.Series[float]:
    """Return, by job, the longest time that one of its replicas spent on work that was kept."""
    pods = run.pods
    elapsed = np.nan_to_num(end_seconds(run) - seconds(pods["t_running_us"])).clip(min=0.0)
    kept = (pods["useful_s"] / (pods["useful_s"] + pods["wasted_s"])).fillna(0.0).to_numpy()
    by_replica = np.bincount(run.replica_rows + 1, elapsed * kept, minlength=len(run.replicas) + 1)[1:]
    return pd.Series(by_replica).groupby(run.replicas["job"].to_numpy(), sort=False).max()


def end_seconds(run: RunTables) -> Floats:
    """Return when each pod released its node or left the queue; the end of the run if it did not."""
    return np.asarray(np.fmin(seconds(run.pods["t_end_us"]), run.run.t_end_us / 1e6))


def seconds(times_us: pd.Series[Any]) -> Floats:
    """Convert times to seconds, with NaN for missing ones."""
    return np.asarray(times_us.to_numpy(dtype="float64", na_value=np.nan) / 1e6)
