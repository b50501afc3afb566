"""Set the columns of a user's job and node tables beside the rows of a run's results."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from typing import TYPE_CHECKING

import numpy as np
import pandas as pd
import pyarrow as pa
import pyarrow.compute as pc

from ksched.common.accounting.arrays import ints
from ksched.report.data.job_classes import ADDED_COLUMNS, JobPositions, positions

if TYPE_CHECKING:
    from ksched.report.data.results import Run

PREFIX = "x_"
"""Precedes each header in the tables ``job_columns`` and ``node_columns``."""
KEYS = {"jobs": ["job"], "replicas": ["workload", "replica"], "pods": ["workload", "replica"], "nodes": ["node"]}
"""The result tables that get own columns, and the columns by which their rows find them."""


def own_headers(run: Run, table: str) -> list[str]:
    """List the headers of the own columns that belong beside a result table."""
    recognized = _of_jobs(run, table, "recognized_columns")
    return [header for header in stored_headers(run, table) if header not in recognized]


def stored_headers(run: Run, table: str) -> list[str]:
    """List those of :func:`own_headers`, and of the columns to which the import gave a meaning."""
    if table not in KEYS or _source(table) not in run.counts:
        return []
    return [name.removeprefix(PREFIX) for name in run.column_names(_source(table)) if name.startswith(PREFIX)]


def headers_for_metrics(run: Run, table: str) -> list[str]:
    """List the stored headers, without those that may have times on another clock."""
    undeclared = _of_jobs(run, table, "undeclared_times")
    return [header for header in stored_headers(run, table) if header not in undeclared]


def _of_jobs(run: Run, table: str, fact: str) -> Collection[str]:
    return () if table == "nodes" else run.facts.get(fact, ())


def own_names(run: Run, table: str, headers: Sequence[str], axes: Collection[str]) -> dict[str, str]:
    """Map the name that each of some columns has beside a result table to its header.

    A header that equals a result column or an axis keeps its prefix. The tables of jobs, replicas and pods count as
    one here, so that a column has the same name in all three.
    """
    if not headers:
        return {}
    taken = {*axes, *run.column_names(table)}
    if table != "nodes":
        taken.update(ADDED_COLUMNS, *map(run.column_names, ("jobs", "replicas", "pods")))
    names = {}
    for header in headers:
        name = header
        while name in taken or (name != header and name in headers):
            name = PREFIX + name
        names[name] = header
    return names


def own_cells(run: Run, table: str, rows: pd.DataFrame, headers: Sequence[str]) -> pa.Table:
    """Return the cells under some headers for rows of a result table. A job has those of its first replica."""
    cells = run.arrow(_source(table), [PREFIX + header for header in headers])
    found = _source_rows(run, table, rows)
    return cells.take(pa.array(found, mask=found < 0)).rename_columns(list(headers))


def few_valued(run: Run, table: str, first: Collection[str], max_values: int) -> list[str]:
    """List the headers whose columns divide the rows into a few groups, starting with those among ``first``."""
    headers = []
    stored = run.arrow(_source(table)) if own_headers(run, table) else pa.table({})
    for header in own_headers(run, table):
        values = len(stored[PREFIX + header].unique())
        is_identifier = values == stored.num_rows and header not in first
        if 1 < values <= max_values and not is_identifier:
            headers.append(header)
    return sorted(headers, key=lambda header: header not in first)


def cell_labels(cells: pd.Series[float] | pd.Series[str]) -> pd.Series[str]:
    """Write cells as the names of groups: 3.0 as "3", and a missing value as "(empty)"."""
    labels = {cell: cell if isinstance(cell, str) else f"{cell:.15g}" for cell in cells.dropna().unique()}
    return cells.astype(object).map(labels).fillna("").replace("", "(empty)")


def _source(table: str) -> str:
    return "node_columns" if table == "nodes" else "job_columns"


def _source_rows(run: Run, table: str, rows: pd.DataFrame) -> JobPositions:
    """Find the position of each row's cells, or -1. A pod of a DaemonSet has none."""
    if table == "nodes":
        return positions(rows["node"], run.table("node_columns", ["node"])["node"])
    if table == "jobs":
        replicas = run.table("replicas", ["job", *KEYS["replicas"]])
        of_replicas = np.append(_source_rows(run, "replicas", replicas), -1)
        return of_replicas[positions(rows["job"], replicas["job"])]
    stored = run.table("job_columns", KEYS[table])
    wanted, known = (pa.array(_replica_numbers(table_rows, stored)) for table_rows in (rows, stored))
    found = np.array(ints(pc.index_in(wanted, known), -1), dtype=np.intp)
    if table == "pods" and "job" in rows and (found < 0).any():
        # The further workers of an elastic job are like its first pod.
        return np.where(found < 0, _source_rows(run, "jobs", rows), found)
    return found


def _replica_numbers(rows: pd.DataFrame, stored: pd.DataFrame) -> JobPositions:
    """Combine each row's workload and replica into one number, which is negative if ``stored`` lacks the workload."""
    workloads = positions(rows["workload"], stored["workload"])
    replicas = rows["replica"].to_numpy(dtype=np.intp, na_value=-1)
    return np.where(workloads < 0, -1, replicas * len(stored) + workloads)
