"""Read Alibaba's PAI trace of 2020: 1.26 million machine learning tasks on 1,897 machines.

Source: alibaba/clusterdata, cluster-trace-gpu-v2020; published with Weng et al., NSDI 2022.

- Tables have no header. ``plan_cpu`` and ``plan_gpu`` are in percent of a core or GPU, for each of ``inst_num`` pods.
- A job's ``start_time`` is its submission, and a task's is its start.
- Times are shifted: hours and weekdays are right in Asia/Shanghai, but dates are not.
- ``gpu_type`` is the allocated model; ``MISC`` stands for several old ones. The optional ``pai_group_tag_table`` has
  the requested model (empty for any), and identifies recurring jobs.
- The optional ``pai_sensor_table`` has the mean usage of each worker. The source has no samples of a worker.
"""

from __future__ import annotations

from pathlib import Path

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc

from ksched.traces.formats.alibaba_2018 import without_waiting
from ksched.traces.formats.fields import KEY, LEFT_OUT, Fields, RawFiles, left_out, unread_files
from ksched.traces.formats.raw_files import beside, file_format, fixed_files
from ksched.traces.jobs import from_jobs
from ksched.traces.trace import Trace

TASKS = Fields("pai_task_table.csv", {
    "job_name": "job", "task_name": "role", "inst_num": "pods", "status": "state", "start_time": "start",
    "end_time": "end", "plan_cpu": "cpu", "plan_mem": "memory", "plan_gpu": "gpu", "gpu_type": LEFT_OUT,
}, has_header=False)  # fmt: skip
JOBS = Fields("pai_job_table.csv", {
    "job_name": KEY, "inst_id": KEY, "user": "user", "status": LEFT_OUT, "start_time": "submit", "end_time": LEFT_OUT,
}, has_header=False)  # fmt: skip
GROUPS = Fields("pai_group_tag_table.csv", {
    "inst_id": KEY, "user": LEFT_OUT, "gpu_type_spec": "gpu_model", "group": "app", "workload": "model",
}, has_header=False)  # fmt: skip
MACHINES = Fields("pai_machine_spec.csv", {
    "machine": "nodes.name", "gpu_type": "nodes.gpu_model", "cap_cpu": "nodes.cpu", "cap_mem": "nodes.memory",
    "cap_gpu": "nodes.gpu",
}, has_header=False)  # fmt: skip
SENSORS = Fields("pai_sensor_table.csv", {
    "job_name": KEY, "task_name": KEY, "worker_name": KEY, **left_out("inst_id", "machine", "gpu_name"),
    "cpu_usage": "cpu_used", "gpu_wrk_util": LEFT_OUT, "avg_mem": "memory_used",
    **left_out("max_mem", "avg_gpu_wrk_mem", "max_gpu_wrk_mem", "read", "write", "read_count", "write_count"),
}, has_header=False)  # fmt: skip
UNREAD = unread_files("pai_instance_table.csv", "pai_machine_metric.csv")
VARIANTS = fixed_files(tasks="pai_task_table.csv*")


def read(path: Path, variant: str) -> Trace:
    """Read one pod for each instance of each task."""
    files = RawFiles(__name__, UNREAD)
    tasks = files.table(path, TASKS)
    jobs = files.table(beside(path, JOBS.file), JOBS)
    machines = files.table(beside(path, MACHINES.file), MACHINES)
    drops = {"tasks without a start": tasks["start_time"].null_count}
    tasks = without_waiting(tasks.filter(pc.is_valid(tasks["start_time"])), "status", drops)
    row = pc.index_in(tasks["job_name"], jobs["job_name"])
    tasks = tasks.append_column("submitted", jobs["start_time"].take(row)).append_column("user", jobs["user"].take(row))
    columns = {
        "job": "job_name", "task": "task_name", "role": "task_name", "submit": "submitted", "cpu": "plan_cpu",
        "memory": "plan_mem", "gpu": "plan_gpu",
    }  # fmt: skip
    changes = {}
    if any(path.parent.glob("pai_group_tag_table.csv*")):
        groups = files.table(beside(path, GROUPS.file), GROUPS)
        group = pc.index_in(jobs["inst_id"].take(row), groups["inst_id"])
        for name in ("gpu_type_spec", "group", "workload"):
            tasks = tasks.append_column(name, groups[name].take(group))
        columns |= {"gpu_model": "gpu_type_spec", "app": "group", "model": "workload"}
    else:
        changes["GPU models: any, there is no pai_group_tag_table.csv"] = 1
    gpus = tasks["plan_gpu"].to_numpy()
    parts = (gpus > 100) & (gpus % 100 != 0)
    changes["GPUs above one rounded up to whole ones"] = int(parts.sum())
    gpus = np.where(parts, np.ceil(gpus / 100) * 100, gpus)
    tasks = tasks.set_column(tasks.column_names.index("plan_gpu"), "plan_gpu", pa.array(gpus, from_pandas=True))
    usage = None
    if any(path.parent.glob("pai_sensor_table.csv*")):
        usage = files.table(beside(path, SENSORS.file), SENSORS)
        usage = usage.rename_columns(["job", "task", "pod", "cpu_used (% of core)", "memory_used (GiB)"])
    return from_jobs(
        tasks,
        machines,
        name="alibaba-pai-2020",
        columns=columns,
        units={"cpu": "percent", "memory": "gib", "gpu": "percent"},
        node_units={"memory": "gib"},
        usage=usage,
        gangs=True,
        drop_faulty=True,
        manifest={
            "source": "Alibaba cluster-trace-gpu-v2020 (PAI)",
            "licence": "CC BY 4.0",
            "citation": "Weng et al., MLaaS in the Wild: Workload Analysis and Scheduling in Large-Scale Heterogeneous "
            "GPU Clusters, NSDI 2022",
            "tz": "Asia/Shanghai",
            "time_quality": "shifted",
            "drops": drops,
            "changes": changes,
            **files.facts(),
        },
    )


FORMAT = file_format(
    "alibaba-pai-2020",
    "Alibaba PAI GPU trace 2020",
    VARIANTS,
    read,
    verified=False,
    files="pai_task_table.csv, pai_job_table.csv, pai_machine_spec.csv, pai_group_tag_table.csv",
)
