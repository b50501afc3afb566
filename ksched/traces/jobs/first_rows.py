"""Record how an import has read each column, with its first rows, so that a wrong guess is seen at once."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from pathlib import Path
from typing import Any

import numpy as np
import pandas as pd
import pyarrow as pa

from ksched.common.csv_files import column_key
from ksched.common.readings import FIRST_ROWS, ColumnReading, Reading, TableKind
from ksched.common.value_text import amount_text, date_text, duration_text, number_text
from ksched.traces.build import US_PER_S
from ksched.traces.jobs.job_power import watts_of
from ksched.traces.jobs.job_rows import REQUESTS, JobRows
from ksched.traces.rows import TableRows
from ksched.traces.table_reader.cells import amounts, resource_columns
from ksched.traces.table_reader.usual_columns import Taken
from ksched.traces.table_reader.vocabulary import AT_ONCE
from ksched.traces.trace import column, valid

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
STORED_AMOUNTS = {
    "cpu": "cpu_milli",
    "memory": "memory_b",
    "disk": "disk_b",
    "gpu": "gpu_count",
    "gpu_memory": "gpu_mem_b",
}


def job_reading(jobs: JobRows, own: Collection[str], assumed: Mapping[str, str], cpu_scale: int) -> Reading:
    """Describe a job table. Requests are per pod. ``assumed`` has the units that nothing states, by meaning."""
    head = _head(jobs.rows)
    values: dict[str, list[str]] = {}
    for name, taken in jobs.taken.items():
        kind = taken.meaning.kind
        if kind == "time":
            values[name] = _times(jobs, name)
        elif name == "run":
            values[name] = _amounts(kind, np.where(jobs.has_run, jobs.run, np.nan)[:FIRST_ROWS] / US_PER_S)
        elif kind == "power":
            values[name] = _amounts(kind, watts_of(head, taken))
        elif kind in ("cpu", "memory", "gpu", "duration"):
            read = jobs.measures.get(name, getattr(jobs, _OF_JOBS.get(name, name), None))
            read = amounts(head, taken)[0] if read is None else read[:FIRST_ROWS]
            values[name] = _amounts(kind, read / cpu_scale if name in ("cpu", "cpu_limit") else read)
    return _reading("jobs", jobs.rows, jobs.taken, values, own, assumed)


def node_reading(
    rows: TableRows, taken: Mapping[str, Taken], nodes: pa.Table, own: Collection[str], assumed: Mapping[str, str]
) -> Reading:
    """Describe a node table, given the trace's table ``nodes`` that was made from it, and its ``own`` headers."""
    head = nodes.slice(0, FIRST_ROWS)
    values = {}
    for name, source in STORED_AMOUNTS.items():
        if name in taken:
            sizes = np.where(valid(head, source), column(head, source), np.nan)
            values[name] = _amounts(taken[name].meaning.kind, sizes)
    for name, unit in (("price", "per hour"), ("idle_watts", "W"), ("max_watts", "W")):
        if name in taken:
            values[name] = ["" if one is None else f"{number_text(one)} {unit}" for one in head[name].to_pylist()]
    return _reading("nodes", rows, taken, values, own, assumed)


def usage_reading(
    rows: TableRows, taken: Mapping[str, Taken], samples: pd.DataFrame, unread: Collection[str]
) -> Reading:
    """Describe a table of usage, given the samples that were read from it, and its ``unread`` headers."""
    measures = {name: one for name, one in taken.items() if one.meaning.kind in ("cpu", "memory") and name in samples}
    values = {name: _amounts(one.meaning.kind, samples[name].to_numpy()[:FIRST_ROWS]) for name, one in measures.items()}
    assumed = {name: one.unit or "" for name, one in taken.items() if one.has_assumed_unit}
    return _reading("usage", rows, taken, values, unread, assumed)


def meaning_text(name: str) -> str:
    """Write the name of a meaning as a reader sees it."""
    return _MEANINGS.get(name, name.replace("_", " "))


def _head(rows: TableRows) -> TableRows:
    """Return the first rows by themselves, so that reading them again adds no note to the table."""
    columns = {key: cells.slice(0, FIRST_ROWS) for key, cells in rows.columns.items()}
    return TableRows(rows.where, columns, rows.names, source=rows.source, decimal=rows.decimal)


def _reading(
    table: TableKind,
    rows: TableRows,
    taken: Mapping[str, Taken],
    values: Mapping[str, list[str]],
    others: Collection[str],
    assumed: Mapping[str, str],
) -> Reading:
    """Record the ``taken`` columns and the ``others``. Those without converted ``values`` show their cells."""
    head = _head(rows)

    def record(header: str, meaning: str, converted: list[str] | None, **fields: Any) -> ColumnReading:
        cells = converted or [cell or "" for cell in head.text(header).to_pylist()]
        first = (*cells, *[""] * FIRST_ROWS)[: len(head)]
        return ColumnReading(table=table, header=header, meaning=meaning, values=first, **fields)

    columns = []
    of_pods = {taken[name].column for name in ("pod", "task") if name in taken}
    for name, one in taken.items():
        if one.column == AT_ONCE or (name == "job" and one.column in of_pods):
            continue
        meaning = meaning_text(name)
        if name in REQUESTS and "pods" in taken:
            meaning += " per pod"
        unit: dict[str, Any] = {"unit": one.unit or ""}
        if name in assumed:
            unit = {"unit": assumed[name], "is_unit_assumed": True, "option": one.option}
        columns.append(record(one.column, meaning, values.get(name), **unit))

    roles = rows.roles | {column_key(header): "resource" for header in resource_columns(rows)}
    recorded = {column.header for column in columns}
    for key, header in rows.names.items():
        if header in recorded or key in rows.conflicting:
            continue
        if key in roles:
            columns.append(record(header, roles[key], None))
        elif header in others:
            cells = [""] if table == "usage" else None  # the trace does not keep those
            columns.append(record(header, "", cells, varies=rows.varies(header)))
    return table_reading(rows, columns)


def table_reading(rows: TableRows, columns: Collection[ColumnReading]) -> Reading:
    """Put the records of a table's columns into the order of its file."""
    positions = {header: position for position, header in enumerate(rows.names.values())}
    ordered = tuple(sorted(columns, key=lambda column: positions.get(column.header, len(positions))))
    sha256 = "" if rows.source is None else rows.source.sha256
    is_of_nodes = any(column.table == "nodes" for column in columns)
    return Reading(name=Path(rows.where).name, sha256=sha256, columns=ordered, is_of_nodes=is_of_nodes)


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
    """Write millicores, bytes, GPUs, seconds or watts with their unit."""
    return ["" if np.isnan(value) else amount_text(kind, value) for value in np.asarray(values, dtype=np.float64)]
