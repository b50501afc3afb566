"""Read Alibaba's cluster trace of 2017 (alibaba/clusterdata, cluster-trace-v2017): a day of batch jobs.

- Tables have no header. ``plan_cpu`` is in percent of a core, and a machine's ``cpu`` in cores. Memory is relative to
  the largest machine.
- Times up to 0 precede the trace, and an end of 0 did not happen.
- ``batch_task`` has no start time, so run times of ``tasks`` include the wait. ``instances`` has true run times, with a
  row per attempt. Attempts cannot be matched to instances, so only the last ones count.
- Tasks and instances that are Waiting or Ready never ran, and are left out.
- Some instances lack their job or task. Machine errors and online services are not read.

The variant ``jobs`` is CloudSimPy's extract: 31,756 tasks with the mean run time of their instances.
"""

from __future__ import annotations

from pathlib import Path
from typing import Any

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc

from ksched.common.csv_files import NUMBER
from ksched.traces.formats import found_files
from ksched.traces.formats.alibaba_2018 import has_state, started, without_waiting
from ksched.traces.formats.fields import KEY, LEFT_OUT, Fields, RawFiles, unread_files
from ksched.traces.formats.raw_files import beside, file_format, first_cell, is_number
from ksched.traces.jobs import from_jobs
from ksched.traces.trace import Trace

TASKS = Fields("batch_task.csv", {
    "start_time": "submit", "end_time": "end", "job_id": "job", "task_id": "task", "instance_num": "pods",
    "status": "state", "plan_cpu": "cpu", "plan_mem": "memory",
}, has_header=False)  # fmt: skip
REQUESTS = TASKS.only("batch_task.csv, for instances", "start_time", "job_id", "task_id", "plan_cpu", "plan_mem")
INSTANCES = Fields("batch_instance.csv", {
    "start_time": "start", "end_time": "end", "job_id": "job", "task_id": KEY, "machine_id": "node", "status": "state",
    "seq_no": KEY, "total_seq_no": KEY, "cpu_max": LEFT_OUT, "cpu_avg": "cpu_used", "mem_max": LEFT_OUT,
    "mem_avg": "memory_used",
}, {"seq_no": NUMBER, "total_seq_no": NUMBER}, has_header=False)  # fmt: skip
EVENTS = Fields("server_event.csv", {
    "time": LEFT_OUT, "machine_id": "nodes.name", "event": KEY, "detail": LEFT_OUT, "cpu": "nodes.cpu",
    "memory": "nodes.memory", "disk": LEFT_OUT,
}, has_header=False)  # fmt: skip
LIST = Fields("cloudsimpy_jobs.csv", {
    "submit_time": "submit", "duration": "run", "cpu": "cpu", "memory": "memory", "job_id": "job", "task_id": "task",
    "instances_num": "pods", "disk": LEFT_OUT,
})  # fmt: skip
UNREAD = unread_files("server_usage.csv", "container_event.csv", "container_usage.csv")
UNITS = {"tasks": {"cpu": "percent"}, "instances": {"cpu": "percent", "cpu_used": "cores", "memory_used": "gib"}}
"""Requests are in hundredths of a core, usage in cores."""
FILES = {"jobs": "cloudsimpy_jobs.csv", "tasks": "batch_task.csv", "instances": "batch_instance.csv"}
ENDED = ("terminated", "failed", "cancelled")
MACHINE_COUNT, MACHINE = 1313, 100
"""The number of machines, and the assumed GiB of the largest, which is published as 1."""


def variants(data: Path) -> dict[str, Path]:
    """Find the variants ``jobs``, ``tasks`` and ``instances``."""
    found = ((name, path) for name, file in FILES.items() for path in found_files(data, f"{file}*"))
    return {name: path for name, path in found if name == "jobs" or is_number(first_cell(path))}


def read(path: Path, variant: str) -> Trace:
    """Read a variant. ``tasks@6-8`` selects what started from hour 6 to hour 8."""
    name, _, hours = variant.partition("@")
    files = RawFiles(__name__, UNREAD)
    drops: dict[str, int] = {}
    if name == "jobs":
        rows = files.table(path, LIST)
        columns = {
            "job": rows["job_id"], "task": rows["task_id"], "submit": rows["submit_time"], "run": rows["duration"],
            "pods": rows["instances_num"], "cpu": rows["cpu"], "memory": rows["memory"],
        }  # fmt: skip
    elif name == "tasks":
        columns = _tasks(files.table(path, TASKS, keep=started(hours)))
    else:
        rows = files.table(path, INSTANCES, keep=started(hours))
        last = rows.filter(pc.equal(rows["seq_no"], rows["total_seq_no"]))
        drops["earlier tries: of which instance is unknown"] = len(rows) - len(last)
        columns = _instances(last, files.table(beside(path, TASKS.file), REQUESTS))
    machines, changes = _machines(path, files, drops)
    jobs = pa.table(columns | {key: pc.multiply(columns[key], MACHINE) for key in columns if key.startswith("memory")})
    jobs = without_waiting(jobs, "state", drops)
    return from_jobs(
        jobs,
        machines,
        name=f"alibaba-2017-{variant.replace('@', '-')}",
        units={"memory": "gib"} | UNITS.get(name, {}),
        node_units={"memory": "gib"},
        drop_faulty=True,
        manifest={
            "source": "Alibaba cluster-trace-v2017, batch jobs",
            "licence": "Alibaba Cluster Trace Program terms: research or study purposes",
            "mem_unit": "normalised",
            "mem_scale": float(MACHINE << 30),
            "drops": drops,
            "changes": changes,
            **files.facts(),
        },
    )


def _tasks(rows: pa.Table) -> dict[str, Any]:
    """Time each task from its creation to its last change, if that ended it."""
    ended = has_state(rows["status"], *ENDED)
    return {
        "job": rows["job_id"],
        "task": rows["task_id"],
        "submit": pc.max_element_wise(rows["start_time"], 0),
        "before": pc.less_equal(rows["start_time"], 0),
        "end": pc.if_else(ended, rows["end_time"], None),
        "state": rows["status"],
        "pods": rows["instance_num"],
        "cpu": rows["plan_cpu"],
        "memory": rows["plan_mem"],
    }


def _instances(rows: pa.Table, tasks: pa.Table) -> dict[str, Any]:
    """Join instances with the submission and requests of their tasks."""
    keys = pc.binary_join_element_wise(tasks["job_id"], tasks["task_id"], "-")
    task = pc.index_in(pc.binary_join_element_wise(rows["job_id"], rows["task_id"], "-"), value_set=keys)
    start, end = (pc.if_else(pc.greater(rows[name], 0), rows[name], None) for name in ("start_time", "end_time"))
    return {
        "job": rows["job_id"],
        "task": np.arange(len(rows)),
        "submit": pc.max_element_wise(tasks["start_time"], 0).take(task),
        "before": pc.and_(pc.is_null(start), pc.is_valid(end)),
        "start": start,
        "end": end,
        "state": rows["status"],
        "node": rows["machine_id"],
        "cpu": tasks["plan_cpu"].take(task),
        "memory": tasks["plan_mem"].take(task),
        "cpu_used": rows["cpu_avg"],
        "memory_used": rows["mem_avg"],
    }


def _machines(path: Path, files: RawFiles, drops: dict[str, int]) -> tuple[pa.Table, dict[str, int]]:
    """Read the added machines, or without their events use the published number."""
    if not any(path.parent.glob(f"{EVENTS.file}*")):
        text = f"nodes: {MACHINE_COUNT:,} of 64 cores, as published; there is no {EVENTS.file}"
        return pa.table({"name": ["machine"], "count": [MACHINE_COUNT], "cpu": [64], "memory": [MACHINE]}), {text: 1}
    events = files.table(beside(path, EVENTS.file), EVENTS)
    rows = events.filter(pc.equal(events["event"], "add")).drop_columns("event")
    drops["errors of machines"] = len(events) - len(rows)
    return rows.set_column(2, "memory", pc.multiply(rows["memory"], MACHINE)), {}


FORMAT = file_format(
    "alibaba-2017",
    "Alibaba cluster trace 2017, batch jobs",
    variants,
    read,
    files="batch_task.csv, batch_instance.csv, server_event.csv; or cloudsimpy_jobs.csv",
    has_options=True,
)
