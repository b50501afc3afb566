"""Read OpenDC's workloads, such as SURF and Bitbrains: Parquet tables of tasks, with Unix times in milliseconds.

- Memory is in KiB for Bitbrains and MiB elsewhere. More than 32 GiB for each core means KiB.
- A task starts after its ``parents``. A ``deadline`` of -1 means none.
- Each of SURF's tasks has a whole node of 16 cores, so nodes have that size.
- ``*fragments.parquet`` beside the tasks has their CPU usage in MHz, as successive periods. Memory is not measured.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial
from pathlib import Path

import numpy as np
import pandas as pd
import pyarrow as pa
import pyarrow.parquet as pq

from ksched.errors import InputError
from ksched.traces.formats import found_files
from ksched.traces.formats.fields import KEY, LEFT_OUT, Fields, RawFiles, left_out
from ksched.traces.formats.raw_files import file_format, proposed_hosts, typed_numbers
from ksched.traces.jobs import from_jobs
from ksched.traces.jobs.node_list import nodes_needed
from ksched.traces.rows import cell_text
from ksched.traces.trace import Array, Trace

TASKS = Fields("tasks.parquet", {
    "id": "job", "name": LEFT_OUT, "submission_time": "submit", "duration": "run", "cpu_count": "cpu",
    "cpu_capacity": KEY, "mem_capacity": "memory", "gpu_count": "gpu", "gpu_capacity": LEFT_OUT,
    "parents": "after", "children": "after", **left_out("nature", "deferrable"), "deadline": "deadline",
})  # fmt: skip
FRAGMENTS = Fields("fragments.parquet", {
    "id": KEY, "duration": KEY, "cpu_usage": "cpu_used", **left_out("timestamp", "cpu_count", "gpu_count", "gpu_usage"),
})  # fmt: skip
OLDER_NAMES = {
    "submissionTime": "submission_time", "maxCores": "cpu_count", "requiredMemory": "mem_capacity",
    "gpuMaxCores": "gpu_count",
}  # fmt: skip
LINKS = {"after": "parents", "successors": "children"}
MAX_MIB = 32_768
"""The most memory for each core of a real machine. A larger median is in KiB."""


def _variants(data: Path) -> dict[str, Path]:
    if data.is_file():
        return {data.stem: data}
    found = found_files(data, "*_tasks.parquet", "tasks.parquet", "*/tasks.parquet")
    return {
        path.absolute().parent.name if path.stem == "tasks" else path.stem.removesuffix("_tasks"): path
        for path in found
    }


def _table(files: RawFiles, path: Path, fields: Fields, required: Sequence[str]) -> pa.Table:
    try:
        table = pq.read_table(path)
    except (pa.ArrowException, OSError) as error:
        raise InputError(f"not a complete Parquet file: {str(error).splitlines()[0]}", where=str(path)) from None
    table = table.rename_columns([OLDER_NAMES.get(name, name) for name in table.column_names])
    return files.columns(path, fields, table, required)


def _usage(files: RawFiles, path: Path, jobs: pd.DataFrame, capacity: Array) -> pd.DataFrame:
    """Read the fragments as samples. A task's ``capacity`` is the MHz of all its cores."""
    fragments = _table(files, path, FRAGMENTS, FRAGMENTS.used)
    ids = fragments["id"].to_pandas()
    duration = pd.Series(typed_numbers(fragments, "duration", path))
    tasks = jobs[["job", "submit", "cpu"]].assign(capacity=np.where(capacity > 0, capacity, np.nan))
    task = tasks.drop_duplicates("job").set_index("job").reindex(ids).reset_index()
    end = (task["submit"].fillna(0) * 1000).round() + duration.groupby(ids).cumsum()
    cores = typed_numbers(fragments, "cpu_usage", path) / task["capacity"] * task["cpu"]
    return pd.DataFrame({"job": ids, "sampled_ms": end - duration, "end_ms": end, "cpu_used_cores": cores})


def _read(path: Path, variant: str) -> Trace:
    files = RawFiles(__name__)
    tasks = _table(files, path, TASKS, ("id", "submission_time", "duration", "cpu_count", "mem_capacity"))
    if not len(tasks):
        raise InputError("has no rows", where=str(path))
    numbers = partial(typed_numbers, tasks, path=path)
    deadline = numbers("deadline")
    jobs = pd.DataFrame(
        {
            "job": tasks["id"].to_pandas(),
            "submit": numbers("submission_time") / 1000,
            "run": numbers("duration") / 1000,
            "cpu": numbers("cpu_count"),
            "memory": numbers("mem_capacity"),
            "gpu": np.nan_to_num(numbers("gpu_count")),
            "deadline": np.where(deadline >= 0, deadline / 1000, np.nan),
        }
    )
    links = {meaning: name for meaning, name in LINKS.items() if name in tasks.column_names}
    for name in links.values():
        jobs[name] = list(map(cell_text, tasks[name].to_pylist()))
    fragments = path.with_name(path.name.removesuffix(TASKS.file) + FRAGMENTS.file)
    usage = None
    if fragments.is_file() and "cpu_capacity" in tasks.column_names:
        usage = _usage(files, fragments, jobs, numbers("cpu_capacity"))
    unit = "KiB" if (jobs["memory"] / jobs["cpu"].clip(lower=1)).median() > MAX_MIB else "MiB"
    changes = {f"memory is taken for {unit}": len(tasks)}
    has_one_size = jobs["cpu"].nunique(dropna=False) == 1 and len(tasks) > 1
    if has_one_size:
        count = nodes_needed(jobs["submit"].to_numpy(), jobs["run"].to_numpy(), [np.ones(len(jobs))])
        size = {"cpu": [jobs["cpu"][0]], f"memory_{unit}": [jobs["memory"].max()], "gpu": [jobs["gpu"].max()]}
        nodes = pa.table({"name": ["node"], "count": [count], **size})
        changes[f"nodes: {count:,} of the one size that all tasks have, none are given"] = 1
    else:
        nodes, proposal = proposed_hosts(jobs, unit)
        changes[proposal] = 1
    manifest = {
        "source": f"OpenDC workload {variant}",
        "licence": "MIT; cite the source",
        "citation": "Mastenbroek et al., OpenDC 2.0, CCGrid 2021; of Bitbrains: Shen, van Beek, Iosup, CCGrid 2015",
        "changes": changes,
        "has_proposed_nodes": not has_one_size,
        **files.facts(),
    }
    return from_jobs(
        jobs,
        nodes,
        name=variant,
        columns=links,
        units={"memory": unit},
        usage=usage,
        drop_faulty=True,
        manifest=manifest,
    )


FORMAT = file_format(
    "opendc",
    "OpenDC's workloads (SURF, Bitbrains)",
    _variants,
    _read,
    files="*_tasks.parquet, */tasks.parquet",
    missing="there is no {}_tasks.parquet",
)
