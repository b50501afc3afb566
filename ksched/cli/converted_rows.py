"""Describe the first rows of a converted trace under the fields of its published files."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc

from ksched.common.readings import FIRST_ROWS, ColumnReading, Reading
from ksched.common.value_text import amount_text, date_text, duration_text
from ksched.traces.jobs.first_rows import STORED_AMOUNTS, meaning_text
from ksched.traces.jobs.job_rows import REQUESTS
from ksched.traces.rows import cell_text
from ksched.traces.schema import EndState
from ksched.traces.table_reader.vocabulary import MEANINGS
from ksched.traces.trace import Trace, column

_IN_TRACE = {
    "job": "name", "submit": "t_submit", "start": "t_start", "end": "t_end", "run": "run_us", "pods": "n_pods",
    "time_limit": "requested_runtime_us", "think_time": "think_us", "state": "end_state", "cpu_used": "cpu_mean",
    "memory_used": "mem_mean", "memory_peak": "mem_max", **STORED_AMOUNTS,
}  # fmt: skip
"""The columns of a trace that are not named like their meaning."""


def converted_readings(trace: Trace) -> list[Reading]:
    """Describe each file of a converted trace by what its fields gave the first jobs or nodes."""
    workloads = np.sort(column(trace.workloads, "workload_id"))[:FIRST_ROWS]
    jobs = [_first_pod(trace, workload) for workload in workloads.tolist()]
    nodes = trace.nodes.slice(0, FIRST_ROWS).to_pylist()
    readings = []
    for file, fields in trace.manifest.source_fields.items():
        headers: dict[str, list[str]] = {}
        for header, meanings in fields.items():
            for meaning in meanings.split(", "):
                headers.setdefault(meaning, []).append(header)
        columns = []
        for meaning, names in headers.items():
            name = meaning.removeprefix("nodes.")
            values = tuple(_stored_text(trace, row, name) for row in (jobs if name == meaning else nodes))
            label = meaning_text(name)
            if meaning in REQUESTS and any(job["n_pods"] > 1 for job in jobs):
                label += " per pod"
            if any(values):
                columns.append(ColumnReading(header=", ".join(names), meaning=label, values=values))
        if columns:
            readings.append(Reading(name=file, columns=tuple(columns)))
    return readings


def _first_pod(trace: Trace, workload: int) -> dict[str, Any]:
    """Join the rows of a workload, its first pod and that pod's first usage, with names in place of IDs."""

    def first(table: pa.Table, key: str, value: int | None) -> dict[str, Any]:
        row = -1 if value is None else pc.index(table[key], value).as_py()
        return {} if row < 0 else dict(table.slice(row, 1).to_pylist()[0])

    pod = first(trace.pods, "workload_id", workload)
    job = first(trace.workloads, "workload_id", workload)
    usage = trace.table("usage")
    parents = [first(trace.workloads, "workload_id", parent)["name"] for parent in job["deps"] or ()]
    return {
        **({} if usage is None else first(usage, "subject_id", pod.get("pod_id"))),
        **job,
        **{key: value for key, value in pod.items() if value is not None},
        "name": job["name"],
        "after": parents,
        "node": first(trace.nodes, "node_id", pod.get("node_id")).get("name"),
        "gpu_model": pod.get("gpu_models"),
        "gpu_count": pod.get("gpu_count", 0) * pod.get("gpu_milli", 0) / 1000,
    }


def _stored_text(trace: Trace, row: Mapping[str, Any], name: str) -> str:
    """Write the value that a row of a trace has for a meaning."""
    value = row.get(_IN_TRACE.get(name, name))
    if value is None:
        return ""
    if name == "state":
        return EndState(value).name.lower()
    kind = MEANINGS[name].kind if name in MEANINGS else "text"
    if kind == "time" and trace.manifest.epoch_unix_us is not None:
        return date_text(trace.manifest.epoch_unix_us + value, trace.manifest.tz)
    if kind == "time":
        return f"at {duration_text(value)}"
    if kind == "duration":
        return duration_text(value)
    if kind in ("cpu", "memory", "gpu"):
        return amount_text(kind, value)
    return cell_text(value) or ""
