"""Find the columns that have a meaning, but cannot take effect with the rest of the tables."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping

import pyarrow as pa

from ksched.traces.jobs.job_rows import JobRows
from ksched.traces.rows import TableRows, matches
from ksched.traces.table_reader.usual_columns import Taken
from ksched.traces.trace import column, valid


def idle_meanings(jobs: JobRows, has_node_table: bool, tables: Mapping[str, pa.Table]) -> Iterator[str]:
    """Yield the meanings of job columns that cannot take effect, whether or not the table has them."""
    yield from jobs.unoffered
    if not has_node_table:  # proposed nodes have no labels
        yield from ("node_selector", "prefers")
    if "gpu_model" not in jobs.taken or not column(tables["pods"], "gpu_count").any():
        yield "gpu_model"
    workloads = tables["workloads"]
    if "deps" not in workloads.column_names or not valid(workloads, "deps").any():
        yield "think_time"
    if {"deadline", "relative_deadline"} <= jobs.taken.keys():
        yield "deadline" if "relative_deadline" in jobs.chosen else "relative_deadline"


def idle_fields(rows: TableRows, taken: Mapping[str, Taken], idle: Iterable[str]) -> dict[str, dict[str, bool]]:
    """Return the change to the record of each column with an ``idle`` meaning, unless it is empty or zero."""
    headers = [taken[name].column for name in idle if name in taken]
    return {header: {"is_idle": True} for header in headers if matches(rows.text(header), r"[^0.,]").any()}
