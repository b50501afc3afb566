"""Decide which rows of a job table are one job, and number its pods and their attempts."""

from __future__ import annotations

from typing import TYPE_CHECKING

import numpy as np
import pandas as pd
import pyarrow as pa
import pyarrow.compute as pc

from ksched.common import nouns
from ksched.traces.trace import Array

if TYPE_CHECKING:
    from ksched.traces.jobs.job_rows import JobRows

_PARTS = ("task", "attempt", "role", "gang_min", "node", "after")
"""Columns whose presence shows that the rows with one name are one job."""


def codes(texts: pa.Array) -> Array:
    """Number the distinct texts by first appearance, int64[n]. Missing ones share a number."""
    encoded = pc.fill_null(texts, "").dictionary_encode()
    return np.asarray(encoded.indices.to_numpy(zero_copy_only=False)).astype(np.int64)


def job_names(jobs: JobRows) -> pa.Array:
    """Return the name of each row's job. Rows with one ID that started at different times are array tasks."""
    names = jobs.texts("job")
    if "job" not in jobs.taken:
        return names
    jobs.refuse(names.is_null().to_numpy(zero_copy_only=False), "job", "is not a valid name")
    job = codes(names)
    first = np.unique(job, return_index=True)[1][job]
    repeated = first != np.arange(len(job))
    if not repeated.any():
        return names
    if jobs.taken.keys().isdisjoint(("task", "attempt")):
        other = jobs.submitted != jobs.submitted[first]
        text = f"occurs twice, submitted at different times: first at {jobs.rows.place(int(first[other.argmax()]))}"
        hint = "name the column that numbers the rows of a job (task=COLUMN), or make each row a job (job=)"
        jobs.refuse(other, "job", text, hint)
    if not jobs.clock.strict:
        return names
    column, shared = jobs.taken["job"].column, np.bincount(job)[job] > 1
    summary = f"{shared.sum():,} rows share their value with others"
    apart = jobs.started & jobs.started[first] & (jobs.start != jobs.start[first])
    if jobs.taken.keys().isdisjoint(_PARTS) and not jobs.gangs and apart.any():
        text = "but start at different times, so each is a job named ID_N; --column task=COLUMN joins them"
        jobs.rows.note(column, f"{summary} {text}")
        number = pa.array(pd.Series(job).groupby(job).cumcount().to_numpy()).cast(pa.utf8())
        return pc.if_else(shared, pc.binary_join_element_wise(names, number, "_"), names)
    text = f"and are joined, so {len(job):,} rows are {nouns.count(int(job.max()) + 1, 'job', ',')}"
    jobs.rows.note(column, f"{summary} {text}; --column job= makes each row a job")
    if (again := _repeated(jobs, shared)).any():
        text = f"warning: {nouns.count(int(again.sum()), 'row', ',')} repeating an earlier one in every column"
        place = jobs.rows.place(int(np.flatnonzero(shared)[again.argmax()]))
        jobs.rows.note(column, f"{text}, read as further pods of the job; remove them if they are not; first: {place}")
    return names


def _repeated(jobs: JobRows, among: Array) -> Array:
    """Mark those of the rows ``among`` that equal an earlier one."""
    plain = [
        cells for cells in jobs.rows.columns.values() if cells.type == pa.utf8() or pa.types.is_primitive(cells.type)
    ]
    columns = [jobs.texts("job"), *plain]
    frame = pd.DataFrame({number: cells.filter(among).to_pandas() for number, cells in enumerate(columns)})
    return np.asarray(frame.duplicated())


def host_rows(jobs: JobRows) -> tuple[Array, Array]:
    """Mark the rows of jobs that list each of their N nodes in a row, and those whose rows differ in their requests."""
    hosts = np.zeros(len(jobs.rows), dtype=bool)
    if not jobs.one_per_node.any() or not {"job", "node"} <= jobs.taken.keys():
        return hosts, hosts
    frame = pd.DataFrame({name: codes(jobs.texts(name)) for name in ("job", "attempt", "node", "cpu", "memory", "gpu")})
    runs = frame.assign(pods=jobs.pods).groupby(["job", "attempt"])
    distinct = runs.transform("nunique")
    size = runs["node"].transform("size")
    hosts = np.asarray((size == jobs.pods) & (distinct["node"] == size) & (distinct["pods"] == 1)) & jobs.one_per_node
    if hosts.any():
        jobs.rows.note(jobs.taken["node"].column, "a job on N nodes with N rows has one pod for each row")
    return hosts, hosts & np.asarray(distinct[["cpu", "memory", "gpu"]].max(axis=1) > 1)


def parts(jobs: JobRows) -> Array:
    """Number the parts of all jobs. Only attempts of the same part share a number."""
    if "task" in jobs.taken:
        task = codes(jobs.texts("task"))
        part = jobs.job * (int(task.max()) + 1) + task
    elif "attempt" in jobs.taken:
        part = jobs.job
    else:
        return np.arange(len(jobs.rows))
    key = part * (int(np.ptp(jobs.attempt)) + 1) + jobs.attempt
    _, first, code = np.unique(key, return_index=True, return_inverse=True)
    again = first[code] != np.arange(len(key))
    text = f"occurs twice, with the same task: first at {jobs.rows.place(int(first[code][again.argmax()]))}"
    jobs.refuse(again, next(name for name in ("job", "task", "attempt") if name in jobs.taken), text)
    return np.asarray(part)


def from_first_attempt(attempt: Array, part: Array) -> Array:
    """Count the attempts of each part from its lowest, whether the source begins at 0 or 1."""
    return np.asarray(attempt - pd.Series(attempt).groupby(part).transform("min").to_numpy())


def pod_numbers(job: Array, part: Array, pods: Array) -> tuple[Array, Array, Array]:
    """Expand rows to pods. Return each job's pod count, and each pod's row and its index within its job."""
    _, first, logical = np.unique(part, return_index=True, return_inverse=True)
    size = pods[first]
    # Pods are numbered within their job, in the order of the table.
    order = np.lexsort((first, job[first]))
    before = np.cumsum(size[order]) - size[order]
    jobs = job[first][order]
    begins = np.maximum.accumulate(np.where(np.append(True, jobs[1:] != jobs[:-1]), before, 0))
    offset = np.empty_like(before)
    offset[order] = before - begins
    row = np.repeat(np.arange(len(job)), pods)
    inside = np.arange(len(row)) - np.repeat(np.cumsum(pods) - pods, pods)
    return np.bincount(job[first], size).astype(np.int64), row, offset[logical][row] + inside
