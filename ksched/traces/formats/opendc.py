"""Read OpenDC's workloads, such as SURF and Bitbrains: Parquet tables of tasks, with Unix times in milliseconds.

- Memory is in KiB for Bitbrains and MiB elsewhere. A median above a million means KiB.
- Each of SURF's tasks has a whole node of 16 cores, so nodes have that size.
- ``*fragments.parquet`` beside the tasks has their CPU usage in MHz, as successive periods. Memory is not measured.
"""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path

import numpy as np
import pandas as pd
import pyarrow as pa
import pyarrow.parquet as pq

from ksched.errors import InputError
from ksched.traces.formats import found_files
from ksched.traces.formats.raw_files import file_format, proposed_hosts, provenance
from ksched.traces.jobs import from_jobs
from ksched.traces.jobs.node_list import nodes_needed
from ksched.traces.trace import Trace

COLUMNS = ("id", "submission_time", "duration", "cpu_count", "mem_capacity")
MAX_MIB = 1_000_000
"""Larger memory values are in KiB."""


def _variants(data: Path) -> dict[str, Path]:
    if data.is_file():
        return {data.stem: data}
    found = [*found_files(data, "*_tasks.parquet"), *found_files(data, "*/tasks.parquet")]
    return {path.parent.name if path.stem == "tasks" else path.stem.removesuffix("_tasks"): path for path in found}


def _table(path: Path, required: Sequence[str]) -> pd.DataFrame:
    try:
        schema = pq.read_schema(path)
        missing = [name for name in required if name not in schema.names]
        if missing:
            raise InputError(
                f"column {missing[0]} is missing", where=str(path), hint="there: " + ", ".join(schema.names)
            )
        table: pd.DataFrame = pq.read_table(path).to_pandas()
    except (pa.ArrowException, OSError) as error:
        raise InputError(f"not a complete Parquet file: {str(error).splitlines()[0]}", where=str(path)) from None
    return table


def _usage(path: Path, tasks: pd.DataFrame) -> pd.DataFrame:
    """Read the fragments as samples. A task's ``cpu_capacity`` is the MHz of all its cores."""
    fragments = _table(path, ("id", "duration", "cpu_usage"))
    task = tasks.drop_duplicates("id").set_index("id").reindex(fragments["id"]).reset_index()
    end = task["submission_time"].fillna(0) + fragments.groupby("id")["duration"].cumsum()
    cores = fragments["cpu_usage"] / task["cpu_capacity"].where(task["cpu_capacity"] > 0) * task["cpu_count"]
    return pd.DataFrame(
        {"job": fragments["id"], "sampled_ms": end - fragments["duration"], "end_ms": end, "cpu_used_cores": cores}
    )


def _read(path: Path, variant: str) -> Trace:
    tasks = _table(path, COLUMNS)
    fragments = path.with_name(path.name.removesuffix("tasks.parquet") + "fragments.parquet")
    files = [path]
    usage = None
    if fragments.is_file() and "cpu_capacity" in tasks:
        files.append(fragments)
        usage = _usage(fragments, tasks)
    unit = "KiB" if tasks["mem_capacity"].median() > MAX_MIB else "MiB"
    jobs = pd.DataFrame(
        {
            "job": tasks["id"],
            "submit": tasks["submission_time"] / 1000,
            "run": tasks["duration"] / 1000,
            "cpu": tasks["cpu_count"],
            "memory": tasks["mem_capacity"],
        }
    )
    if "deadline" in tasks:
        jobs["deadline"] = tasks["deadline"] / 1000
    changes = {f"memory is taken for {unit}": len(tasks)}
    has_one_size = (tasks["cpu_count"] == tasks["cpu_count"].iloc[0]).all() and len(tasks) > 1
    if has_one_size:
        count = nodes_needed(jobs["submit"].to_numpy(), jobs["run"].to_numpy(), [np.ones(len(jobs))])
        size = {"cpu": [jobs["cpu"][0]], f"memory_{unit}": [jobs["memory"].max()]}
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
        **provenance(__name__, *files),
    }
    return from_jobs(
        jobs, nodes, name=variant, units={"memory": unit}, usage=usage, drop_faulty=True, manifest=manifest
    )


FORMAT = file_format(
    "opendc",
    "OpenDC's workloads (SURF, Bitbrains)",
    _variants,
    _read,
    files="*_tasks.parquet, */tasks.parquet",
    missing="there is no {}_tasks.parquet",
)
