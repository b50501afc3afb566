"""Extend the table ``jobs`` for metrics: slowdown, class and owner of each job."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any, Literal, TypeAlias

import numpy as np
import numpy.typing as npt
import pandas as pd
import pyarrow as pa
import pyarrow.compute as pc

from ksched.common.accounting import states
from ksched.common.accounting.arrays import Bools, ints
from ksched.common.slowdown_bound import bound_of
from ksched.report.data.column_arrays import Arrays, columns_of, optional_columns, select_rows

if TYPE_CHECKING:
    from ksched.report.data.results import RunTables

Floats = npt.NDArray[np.float64]
JobPositions = npt.NDArray[np.intp]
Names: TypeAlias = "pd.Series[Any] | pa.Array | npt.NDArray[Any]"

SMALL_GPUS = 8
SMALL_CORES = 8
SHORT_S = 3600
"""Usual limits of the literature on backfilling (Srinivasan et al., 2002): up to 8 processors, up to an hour."""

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

ADDED_COLUMNS = ("submitted", "waited", "ran", "ended", "cores", "gpus", "slowdown", "deadline", *OWNERS, *CLASSES)
"""The columns that :attr:`RunTables.jobs` adds to the table ``jobs``."""


def is_daemon(run: RunTables) -> Bools:
    """Find the pods of DaemonSets and the static ones. Releases up to 0.7 show them only in the name of their job."""
    pods = columns_of(run, "pods")
    if "is_daemon" in pods:
        return pods["is_daemon"].astype(np.bool_)
    return run.pods["job"].astype(str).str.startswith(("daemonset/", "node/")).to_numpy(dtype=np.bool_)


def fastest_seconds(run: RunTables, table: Literal["replicas", "job_records"]) -> Floats:
    """Return the column ``nominal_s`` of a table, with each replica on its fastest node if the trace has speeds."""
    fastest = run.optional("fastest")
    if fastest is None:
        return columns_of(run, table).floats("nominal_s")
    replicas = columns_of(run, "replicas")
    keys = ["workload", "replica"]
    speeds = run.replicas[keys].merge(fastest, how="left", on=keys)["speed"].fillna(1).to_numpy(dtype=np.float64)
    needed = np.floor(replicas.floats("nominal_s") / speeds * 1e6 + 1e-3) / 1e6  # ends are stored in microseconds
    if table == "replicas":
        return np.asarray(needed)
    jobs = columns_of(run, table)
    ends = pd.Series(replicas.seconds("t_submit_us") + needed)
    job_ends = ends.groupby(positions(run.replicas["job"], run.job_records["job"])).max()
    needed = job_ends.reindex(range(len(columns_of(run, "job_records")))).to_numpy() - jobs.seconds("t_submit_us")
    return np.where(jobs.is_known("nominal_s"), needed, np.nan)


def bounded_slowdown(run: RunTables, completion_s: Floats, run_s: Floats) -> Floats:
    """Divide completion times by run times, which count as no less than the experiment's bound."""
    bound_s = bound_of(run.run.experiment, run.run.axes)
    return np.maximum(completion_s / np.maximum(run_s, bound_s), 1.0)


def job_numbers(run: RunTables) -> Arrays:
    """Compute the columns of :attr:`RunTables.jobs` that follow from the table ``jobs`` alone."""
    jobs = columns_of(run, "job_records")
    cores = jobs.floats("cpu_milli") / 1000
    gpus = jobs.floats("gpu_milli") / 1000
    nominal = jobs.floats("nominal_s")
    fastest = fastest_seconds(run, "job_records")
    small = np.where(gpus > 0, gpus <= SMALL_GPUS, cores <= SMALL_CORES)
    return {
        "submitted": jobs.seconds("t_submit_us"),
        "waited": jobs.floats("wait_s"),
        "ended": np.where(jobs.is_in("state", [states.COMPLETED]), jobs.seconds("t_end_us"), np.nan),
        "cores": cores,
        "gpus": gpus,
        "slowdown": bounded_slowdown(run, jobs.floats("jct_s"), fastest),
        "GPU": gpus > 0,
        "CPU": gpus <= 0,
        "small": small,
        "large": ~small,
        "long": nominal > SHORT_S,
        "short": nominal <= SHORT_S,
    }


def classify_jobs(run: RunTables) -> pd.DataFrame:
    """Build :attr:`RunTables.jobs`."""
    records = run.job_records if run.run.pending_time_meaningful else run.job_records.iloc[:0]
    numbers = select_rows(job_numbers(run), np.arange(len(records)))
    job_rows = positions(run.replicas["job"], records["job"])
    added: dict[str, Any] = {
        "submitted": numbers.pop("submitted"),
        "waited": numbers.pop("waited"),
        "ran": _run_times(run, job_rows, len(records)),
        **numbers,
        **dict.fromkeys(OWNERS),
        "deadline": np.nan,
    }
    if (submitters := run.optional("submitters")) is not None:
        for name, owners in job_owners(run).items():
            added[name] = pd.Series(owners[: len(records)], index=records.index, dtype="object")
        added["deadline"] = np.append(seconds(submitters["t_deadline_us"]), np.nan)[submitter_rows(run)[: len(records)]]
    jobs = pd.concat([records, pd.DataFrame(added, index=records.index)], axis=1)
    return jobs.set_axis(pd.Index(records["job"], name="workload", dtype="object"))


def job_owners(run: RunTables) -> Arrays:
    """Return each job's user, tenant and queue; None where it has none."""
    submitters = optional_columns(run, "submitters")
    if submitters is None:
        return {name: np.full(len(columns_of(run, "job_records")), None) for name in OWNERS}
    rows = submitter_rows(run)
    return {name: np.array([*submitters[name], None], dtype="object")[rows] for name in OWNERS}


def positions(names: Names, others: Names) -> JobPositions:
    """Find the first position of each name in ``others``, or -1; much faster than pandas on Arrow strings."""
    return np.array(ints(pc.index_in(_strings(names), _strings(others)), -1), dtype=np.intp)


def _strings(names: Names) -> pa.Array:
    column = names if isinstance(names, pa.Array) else pa.array(names, from_pandas=True)
    return column.cast(pa.large_string())


def submitter_rows(run: RunTables) -> JobPositions:
    """Find each job's row in the table ``submitters``, which is that of its first workload, or -1."""
    submitters = optional_columns(run, "submitters")
    jobs = columns_of(run, "job_records")
    if submitters is None:
        return np.full(len(jobs), -1)
    replicas = columns_of(run, "replicas")
    of_replicas = np.append(positions(replicas.arrow("workload"), submitters.arrow("workload")), -1)
    return of_replicas[positions(jobs.arrow("job"), replicas.arrow("job"))]


def _run_times(run: RunTables, job_rows: JobPositions, jobs: int) -> Floats:
    """Return, by job, the longest time that one of its replicas spent on work that was kept."""
    if not jobs:
        return np.zeros(0)
    pods = run.pods
    elapsed = np.nan_to_num(end_seconds(run) - seconds(pods["t_running_us"])).clip(min=0.0)
    kept = (pods["useful_s"] / (pods["useful_s"] + pods["wasted_s"])).fillna(0.0).to_numpy()
    by_replica = np.bincount(run.replica_rows + 1, elapsed * kept, minlength=len(columns_of(run, "replicas")) + 1)[1:]
    longest = np.zeros(jobs + 1)
    np.maximum.at(longest, job_rows, by_replica)
    return longest[:-1]


def end_seconds(run: RunTables) -> Floats:
    """Return when each pod released its node or left the queue; the end of the run if it did not."""
    return np.asarray(np.fmin(columns_of(run, "pods").seconds("t_end_us"), run.run.t_end_us / 1e6))


def seconds(times_us: pd.Series[Any]) -> Floats:
    """Convert times to seconds, with NaN for missing ones."""
    return np.asarray(times_us.to_numpy(dtype="float64", na_value=np.nan) / 1e6)
