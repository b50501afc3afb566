"""Describe the first rows as an import or a conversion has read them, so that a wrong guess is seen at once."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from pathlib import Path
from typing import Any

import numpy as np
import pandas as pd
import pyarrow as pa
import pyarrow.compute as pc

from ksched.common.readings import ReadColumn, Reading
from ksched.traces.build import US_PER_S
from ksched.traces.jobs.job_rows import REQUESTS, JobRows
from ksched.traces.rows import TableRows, cell_text
from ksched.traces.schema import EndState
from ksched.traces.table_reader.cells import amounts
from ksched.traces.table_reader.usual_columns import Taken
from ksched.traces.table_reader.vocabulary import AT_ONCE, MEANINGS
from ksched.traces.trace import Trace, column, valid

_ROWS = 2
_MAX_OWN_COLUMNS = 8
"""A note names them all."""
_DURATIONS = ((2 * 86400, 86400, "days"), (2 * 3600, 3600, "h"), (120, 60, "min"), (0, 1, "s"))
_SIZES = ((2**40, "TiB"), (2**30, "GiB"), (2**20, "MiB"), (2**10, "KiB"), (1, "bytes"))
_MEANINGS = {
    "run": "run time",
    "cpu": "CPU",
    "gpu": "GPUs",
    "cpu_used": "CPU usage",
    "cpu_peak": "CPU peak",
    "cpu_limit": "CPU limit",
    "memory_used": "memory usage",
    "relative_deadline": "due after",
    "after": "waits for",
}
"""The meanings whose names do not say enough."""
_OF_JOBS = {"time_limit": "limit", "think_time": "think"}
"""The attributes of JobRows that are not named like their meaning."""
_OF_NODES = {"cpu": "cpu_milli", "memory": "memory_b", "disk": "disk_b", "gpu": "gpu_count", "gpu_memory": "gpu_mem_b"}
_IN_TRACE = {
    "job": "name", "submit": "t_submit", "start": "t_start", "end": "t_end", "run": "run_us", "pods": "n_pods",
    "time_limit": "requested_runtime_us", "think_time": "think_us", "state": "end_state", "cpu_used": "cpu_mean",
    "memory_used": "mem_mean", "memory_peak": "mem_max", **_OF_NODES,
}  # fmt: skip
"""The columns of a trace that are not named like their meaning."""


def job_reading(jobs: JobRows, own: Collection[str], assumed: Mapping[str, str], cpu_scale: int) -> Reading:
    """Describe a job table. Requests are per pod. ``assumed`` has the units that nothing states, by meaning."""
    head = _head(jobs.rows)
    values: dict[str, list[str]] = {}
    for name, taken in jobs.taken.items():
        kind = taken.meaning.kind
        if kind == "time":
            values[name] = _times(jobs, name)
        elif name == "run":
            values[name] = _amounts(kind, np.where(jobs.has_run, jobs.run, np.nan)[:_ROWS] / US_PER_S)
        elif kind in ("cpu", "memory", "gpu", "duration"):
            read = jobs.measures.get(name, getattr(jobs, _OF_JOBS.get(name, name), None))
            read = amounts(head, taken)[0] if read is None else read[:_ROWS]
            values[name] = _amounts(kind, read / cpu_scale if name in ("cpu", "cpu_limit") else read)
    return _reading(head, jobs.taken, values, dict.fromkeys(own, ""), assumed)


def node_reading(
    rows: TableRows, taken: Mapping[str, Taken], nodes: pa.Table, own: Mapping[str, str], assumed: Mapping[str, str]
) -> Reading:
    """Describe a node table, given the trace's table ``nodes`` that was made from it, and what ``own`` columns mean."""
    head = nodes.slice(0, _ROWS)
    values = {}
    for name, source in _OF_NODES.items():
        if name in taken:
            sizes = np.where(valid(head, source), column(head, source), np.nan)
            values[name] = _amounts(taken[name].meaning.kind, sizes)
    for name, unit in (("price", "per hour"), ("idle_watts", "W"), ("max_watts", "W")):
        if name in taken:
            values[name] = ["" if one is None else f"{number_text(one)} {unit}" for one in head[name].to_pylist()]
    return _reading(_head(rows), taken, values, own, assumed).model_copy(update={"is_of_nodes": True})


def usage_reading(rows: TableRows, taken: Mapping[str, Taken], samples: pd.DataFrame) -> Reading:
    """Describe a table of usage, given the samples that were read from it."""
    measures = {name: one for name, one in taken.items() if one.meaning.kind in ("cpu", "memory") and name in samples}
    values = {name: _amounts(one.meaning.kind, samples[name].to_numpy()[:_ROWS]) for name, one in measures.items()}
    assumed = {name: one.unit or "" for name, one in taken.items() if one.has_assumed_unit}
    return _reading(_head(rows), taken, values, {}, assumed)


def converted_readings(trace: Trace) -> list[Reading]:
    """Describe each file of a converted trace by what its fields gave the first jobs or nodes."""
    workloads = np.sort(column(trace.workloads, "workload_id"))[:_ROWS]
    jobs = [_first_pod(trace, workload) for workload in workloads.tolist()]
    nodes = trace.nodes.slice(0, _ROWS).to_pylist()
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
            label = _MEANINGS.get(name, name.replace("_", " "))
            if meaning in REQUESTS and any(job["n_pods"] > 1 for job in jobs):
                label += " per pod"
            if any(values):
                columns.append(ReadColumn(header=", ".join(names), meaning=label, values=values))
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
        return _amount(kind, value)
    return cell_text(value) or ""


def _head(rows: TableRows) -> TableRows:
    """Return the first rows by themselves, so that reading them again adds no note to the table."""
    columns = {key: cells.slice(0, _ROWS) for key, cells in rows.columns.items()}
    return TableRows(rows.where, columns, rows.names, source=rows.source, decimal=rows.decimal)


def _reading(
    head: TableRows,
    taken: Mapping[str, Taken],
    values: Mapping[str, list[str]],
    own: Mapping[str, str],
    assumed: Mapping[str, str],
) -> Reading:
    """Put the columns into the order of the file. Those without converted ``values`` show their cells."""

    def texts(header: str, converted: list[str] | None = None) -> tuple[str, ...]:
        cells = converted or [cell or "" for cell in head.text(header).to_pylist()]
        return (*cells, *[""] * _ROWS)[: len(head)]

    columns = []
    of_pods = {taken[name].column for name in ("pod", "task") if name in taken}
    for name, one in taken.items():
        if one.column == AT_ONCE or (name == "job" and one.column in of_pods):
            continue
        meaning = _MEANINGS.get(name, name.replace("_", " "))
        if name in REQUESTS and "pods" in taken:
            meaning += " per pod"
        if name in assumed:
            meaning += f", {assumed[name]}?"
        option = one.option if name in assumed else ""
        cells = texts(one.column, values.get(name))
        columns.append(ReadColumn(header=one.column, meaning=meaning, values=cells, option=option))
    shown = {one.header for one in columns}
    headers = [header for header in own if header not in shown][:_MAX_OWN_COLUMNS]
    columns += [ReadColumn(header=name, meaning=own[name] or "own column", values=texts(name)) for name in headers]

    positions = {header: position for position, header in enumerate(head.names.values())}
    columns.sort(key=lambda one: positions.get(one.header, len(positions)))
    sha256 = "" if head.source is None else head.source.sha256
    return Reading(name=Path(head.where).name, sha256=sha256, columns=tuple(columns))


def _times(jobs: JobRows, name: str) -> list[str]:
    times_us, is_known = jobs.clock.first_times.get(jobs.taken[name].column, (np.zeros(0), np.zeros(0)))
    texts = []
    for time_us, is_present in zip(times_us.tolist(), is_known.tolist(), strict=True):
        if not is_present:
            texts.append("")
        elif jobs.clock.dates:
            texts.append(date_text(time_us, jobs.clock.timezone))
        else:
            texts.append(f"at {duration_text(time_us)}")
    return texts


def _amounts(kind: str, values: Any) -> list[str]:
    """Write millicores, bytes, GPUs or seconds with their unit."""
    return ["" if np.isnan(value) else _amount(kind, value) for value in np.asarray(values, dtype=np.float64)]


def _amount(kind: str, value: float) -> str:
    if kind == "duration":
        return duration_text(value * US_PER_S)
    if kind == "memory":
        size, unit = next((step for step in _SIZES if value >= step[0]), _SIZES[-1])
        return f"{number_text(value / size)} {unit}"
    amount, noun = (value / 1000, "core") if kind == "cpu" else (value, "GPU")
    return f"{number_text(amount)} {noun}{'' if amount == 1 else 's'}"


def date_text(unix_us: int, zone: str | None) -> str:
    """Write a Unix time as a date in a zone, by default UTC."""
    moment = pd.Timestamp(np.datetime64(unix_us, "us"), tz="UTC")
    if moment.year > 9999:  # a wrong unit leads here, and time zones are not defined that late
        return f"year {moment.year}"
    return moment.tz_convert(zone or "UTC").strftime("%Y-%m-%d %H:%M:%S")


def duration_text(microseconds: float) -> str:
    """Write a duration in the unit that suits it."""
    seconds = float(microseconds) / US_PER_S
    _, size, unit = next((step for step in _DURATIONS if seconds >= step[0]), _DURATIONS[-1])
    return f"{number_text(seconds / size)} {unit}"


def number_text(value: float) -> str:
    """Write a number with three digits, or as a whole number."""
    return f"{value:,.0f}" if value >= 100 else np.format_float_positional(value, 3, fractional=False, trim="-")
