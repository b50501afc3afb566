"""Read Alibaba's cluster trace of 2018 (alibaba/clusterdata, cluster-trace-v2018): eight days of batch jobs.

- Tables have no header. ``plan_cpu`` is in percent of a core; ``plan_mem`` and ``mem_size`` in percent of a machine.
- Each task is a workload. Its name encodes its dependencies: M5_3_4 runs after tasks 3 and 4; task_... has none.
- There is no submission time, so a job is submitted when its first task started.
- 0 is a missing time, and some tasks end before they start. -1 and 101 mark an invalid share of a machine.
- Tasks and instances that are Waiting or Ready never ran, and are left out.
- A task spans all its instances, so ``tasks`` overstates run times. ``instances`` has a row for each attempt.
- An instance has only its mean usage. The samples in ``container_usage`` belong to online services, which are not read.

The variant ``sample`` is the hour in the package spar (sample_tasks, sample_instances): 16,749 jobs with arrivals.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from pathlib import Path
from typing import Any

import numpy as np
import pandas as pd
import pyarrow as pa
import pyarrow.compute as pc

from ksched.common.csv_files import NUMBER
from ksched.errors import InputError
from ksched.traces.formats import found_files
from ksched.traces.formats.fields import KEY, LEFT_OUT, Fields, RawFiles, unread_files
from ksched.traces.formats.raw_files import beside, file_format, first_cell, is_number
from ksched.traces.jobs import from_jobs
from ksched.traces.jobs.job_rows import NEVER_STARTED
from ksched.traces.trace import Trace

TASKS = Fields("batch_task.csv", {
    "task_name": "job, after", "instance_num": "pods", "job_name": "job", "task_type": LEFT_OUT, "status": "state",
    "start_time": "start", "end_time": "end", "plan_cpu": "cpu", "plan_mem": "memory",
}, has_header=False)  # fmt: skip
REQUESTS = TASKS.only("batch_task.csv, for instances", "task_name", "job_name", "plan_cpu", "plan_mem")
INSTANCES = Fields("batch_instance.csv", {
    "instance_name": "task", "task_name": "job", "job_name": "job", "task_type": LEFT_OUT, "status": "state",
    "start_time": "start", "end_time": "end", "machine_id": "node", "seq_no": "attempt", "total_seq_no": LEFT_OUT,
    "cpu_avg": "cpu_used", "cpu_max": LEFT_OUT, "mem_avg": "memory_used", "mem_max": LEFT_OUT,
}, has_header=False)  # fmt: skip
SAMPLE_TASKS = Fields("sample_tasks.csv", {
    "submit": LEFT_OUT, "job_name": KEY, "task_name": "key, after", "run": LEFT_OUT, "plan_cpu": "cpu",
    "plan_mem": "memory", "instance_num": LEFT_OUT,
}, has_header=False)  # fmt: skip
SAMPLE_INSTANCES = Fields("sample_instances.csv", {
    "submit": "submit", "job_name": "job", "task_name": "job", "instance_name": LEFT_OUT, "run": "run",
    "cpu_avg": "cpu_used", "mem_avg": "memory_used",
}, has_header=False)  # fmt: skip
MACHINES = Fields("machine_meta.csv", {
    "machine_id": "nodes.name", "time_stamp": LEFT_OUT, "failure_domain_1": "nodes.rack",
    "failure_domain_2": "nodes.zone", "cpu_num": "nodes.cpu", "mem_size": "nodes.memory", "status": LEFT_OUT,
}, has_header=False)  # fmt: skip
UNREAD = unread_files("machine_usage.csv", "container_meta.csv", "container_usage.csv")
INVALID = {"plan_cpu": [-1], "cpu_avg": [-1], "plan_mem": [-1, 101], "mem_avg": [-1, 101], "mem_size": [-1, 101]}
"""The codes for an invalid value. CPU is not normalised, so there 101 is an amount."""
FILES = {"sample": "sample_instances.csv", "tasks": "batch_task.csv", "instances": "batch_instance.csv"}
HOURS = "select some hours: tasks@24-26 reads what started from hour 24 to hour 26"
MOST, LARGE = 30_000_000, 1 << 30
"""The limits on pods, and on the bytes of the instance table."""
TASK = re.compile(r"[A-Za-z]+(\d+)((?:_\d+)*)")
MACHINE_COUNT = 4034
MEMORY = 100
USED = {"cpu_used": "cpu_avg", "memory_used": "mem_avg"}
USED_UNITS = {"cpu_used": "percent", "memory_used": "gib"}
"""The same units as requests."""


def variants(data: Path) -> dict[str, Path]:
    """Find the variants ``sample``, ``tasks`` and ``instances``. Rows of 2017 begin with a time instead of a name."""
    found = ((name, path) for name, file in FILES.items() for path in found_files(data, f"{file}*"))
    return {name: path for name, path in found if name == "sample" or not is_number(first_cell(path))}


def read(path: Path, variant: str) -> Trace:
    """Read a variant. ``tasks@24-26`` selects what started from hour 24 to hour 26."""
    name, _, hours = variant.partition("@")
    files = RawFiles(__name__, UNREAD)
    drops: dict[str, int] = {}
    changes: dict[str, int] = {}
    jobs = without_waiting(_jobs(name, path, hours, files, changes), "status", drops)
    machines = _machines(path, files, changes)
    return from_jobs(
        jobs,
        machines,
        name=f"alibaba-2018-{variant.replace('@', '-')}",
        columns={"cpu": "plan_cpu", "memory": "plan_mem"} | ({} if name == "tasks" else USED),
        units={"cpu": "percent", "memory": "gib"} | ({} if name == "tasks" else USED_UNITS),
        node_units={"memory": "gib"},
        drop_faulty=True,
        manifest={
            "source": "Alibaba cluster-trace-v2018, batch jobs",
            "licence": "Alibaba Cluster Trace Program terms: research or study purposes",
            "citation": "Tian, Zheng, Wang, Characterizing and Synthesizing Task Dependencies of Data-Parallel Jobs in "
            "Alibaba Cloud, SoCC 2019",
            "mem_unit": "normalised",
            "mem_scale": float(1 << 30),
            "drops": drops,
            "changes": changes,
            **files.facts(),
        },
    )


def _jobs(name: str, path: Path, hours: str, files: RawFiles, changes: dict[str, int]) -> pa.Table:
    if name == "sample":
        rows = files.table(path, SAMPLE_INSTANCES)
        tasks = files.table(beside(path, SAMPLE_TASKS.file), SAMPLE_TASKS)
    elif name == "tasks":
        rows = tasks = _timed(files.table(path, TASKS, keep=started(hours)))
        pods = pc.sum(tasks["instance_num"]).as_py() or 0
        if pods > MOST:
            raise InputError(f"{pods:,.0f} instances are too many to read at once", where=str(path), hint=HOURS)
    else:
        if not hours and path.stat().st_size > LARGE:
            raise InputError("has too many instances to read at once", where=str(path), hint=HOURS)
        rows = _timed(files.table(path, INSTANCES, keep=started(hours)))
        jobs = rows["job_name"].unique()
        tasks = files.table(beside(path, TASKS.file), REQUESTS, keep=lambda batch: pc.is_in(batch["job_name"], jobs))
    if name != "sample":
        changes["submitted when the job's first task started: no submission time"] = len(rows)
    return _without_invalid(_pods(rows, tasks), changes)


def _without_invalid(rows: pa.Table, changes: dict[str, int]) -> pa.Table:
    """Empty the cells that have a code for an invalid value, and count them."""
    for position, name in enumerate(rows.column_names):
        if name in INVALID:
            is_invalid = pc.is_in(rows[name], value_set=pa.array(INVALID[name], NUMBER))
            changes[f"{name} is marked as invalid: read as unknown"] = pc.sum(is_invalid).as_py() or 0
            rows = rows.set_column(position, name, pc.if_else(is_invalid, None, rows[name]))
    return rows


def without_waiting(rows: pa.Table, state: str, drops: dict[str, int]) -> pa.Table:
    """Leave out the tasks or instances that never ran, by their column ``state``, and count them in ``drops``."""
    if state not in rows.column_names:
        return rows
    kept = rows.filter(pc.invert(has_state(rows[state], "waiting", "ready")))
    drops[NEVER_STARTED] = len(rows) - len(kept)
    return kept


def has_state(states: pa.ChunkedArray, *words: str) -> pa.ChunkedArray:
    """Mark the rows with one of these states, in any letter case."""
    return pc.is_in(pc.utf8_lower(pc.utf8_trim_whitespace(states)), value_set=pa.array(words))


def started(hours: str) -> Callable[[pa.RecordBatch], pa.Array] | None:
    """Build the filter for rows that started within hours such as ``24-26``; by default all."""
    if not hours:
        return None
    begin, _, end = hours.partition("-")
    if not begin.isdigit() or not (end or "0").isdigit():
        raise InputError(f"{hours!r} is not a range of hours", hint=HOURS)
    first, last = int(begin) * 3600, int(end or int(begin) + 1) * 3600
    return lambda rows: pc.and_(pc.greater_equal(rows["start_time"], first), pc.less(rows["start_time"], last))


def _timed(rows: pa.Table) -> pa.Table:
    """Treat times of 0 as missing, and add ``submit``, the first start of any task of the job."""
    for name in ("start_time", "end_time"):
        known = pc.if_else(pc.greater(rows[name], 0), rows[name], None)
        rows = rows.set_column(rows.column_names.index(name), name, known)
    start = rows["start_time"].to_numpy()
    jobs = rows["job_name"].combine_chunks().dictionary_encode()
    codes = jobs.indices.to_numpy()
    first = np.full(len(jobs.dictionary), np.nan)
    np.fmin.at(first, codes, start)
    return rows.append_column("submit", pa.array(first[codes], from_pandas=True))


def _pods(rows: pa.Table, tasks: pa.Table) -> pa.Table:
    """Convert the rows for :func:`from_jobs`: one workload per task, with its dependencies in its first row."""
    names = pc.binary_join_element_wise(rows["job_name"], rows["task_name"], "-")
    tasks = tasks.append_column("job", pc.binary_join_element_wise(tasks["job_name"], tasks["task_name"], "-"))
    task = pc.index_in(names, tasks["job"])
    codes, first = np.unique(pc.fill_null(task, -1).to_numpy(), return_index=True)
    waits = np.full(len(rows), -1)
    waits[first] = codes
    columns: dict[str, Any] = {
        "job": names,
        "plan_cpu": tasks["plan_cpu"].take(task),
        "plan_mem": tasks["plan_mem"].take(task),
        "after": _dependencies(tasks).take(pa.array(waits, mask=waits < 0)),
    }
    same = ("submit", "run", "start_time", "end_time", "status", "machine_id", "instance_num", *USED.values())
    columns |= {name: rows[name] for name in same if name in rows.column_names}
    if "seq_no" in rows.column_names:
        columns |= {"task": rows["instance_name"], "attempt": pc.subtract(rows["seq_no"], 1)}
    return pa.table(columns)


def _dependencies(tasks: pa.Table) -> pa.Array:
    """Parse each task's dependencies from its name, joined by |."""
    numbered, waits = {}, []
    for job, name, task in zip(*(tasks[c].to_pylist() for c in ("job_name", "task_name", "job")), strict=True):
        found = TASK.fullmatch(name)
        if found:
            numbered[job, found[1]] = task
        waits.append([(job, number) for number in found[2].split("_")[1:]] if found else [])
    named = ("|".join(numbered.get(key, "-".join(key)) for key in keys) or None for keys in waits)
    return pa.array(named, pa.utf8())


def _machines(path: Path, files: RawFiles, changes: dict[str, int]) -> pd.DataFrame:
    """Read the first valid values of each machine, or without their table use the published number."""
    if not any(path.parent.glob(f"{MACHINES.file}*")):
        changes[f"nodes: {MACHINE_COUNT:,} of 96 cores, as published; there is no {MACHINES.file}"] = 1
        return pd.DataFrame({"name": ["machine"], "count": MACHINE_COUNT, "cpu": 96, "memory": MEMORY})
    rows = _without_invalid(files.table(beside(path, MACHINES.file), MACHINES), changes)
    names = [MACHINES.meanings[name].removeprefix("nodes.") for name in rows.column_names]
    machines: pd.DataFrame = rows.rename_columns(names).to_pandas().groupby("name", sort=False, as_index=False).first()
    changes[f"machines without a valid mem_size: {MEMORY}, as published"] = int(machines["memory"].isna().sum())
    return machines.fillna({"memory": MEMORY})


FORMAT = file_format(
    "alibaba-2018",
    "Alibaba cluster trace 2018, batch jobs",
    variants,
    read,
    files="batch_task.csv, batch_instance.csv, machine_meta.csv; or sample_instances.csv, sample_tasks.csv",
    has_options=True,
)
