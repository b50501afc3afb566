"""Shared code for the job lists of research schedulers, which have one row per GPU training job."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from functools import partial
from pathlib import Path
from typing import Any

import pandas as pd

from ksched.common.csv_files import column_key
from ksched.common.files import opened
from ksched.errors import InputError
from ksched.traces.formats import TraceFormat, found_files
from ksched.traces.formats.fields import Fields, RawFiles
from ksched.traces.formats.raw_files import file_format, spread, stem
from ksched.traces.jobs import from_jobs
from ksched.traces.rows import TableRows
from ksched.traces.trace import Trace

IMPORTER = "ksched.traces.formats"
GPUS_PER_NODE = 8
"""The default node size. Larger jobs have several pods."""
JOB = {
    "job_id": "job", "num_gpu": "pods, gpu", "submit_time": "submit", "model_name": "model", "duration": "run",
}  # fmt: skip
"""The fields of Tiresias' lists, which later schedulers extend."""


def csv_list(
    name: str,
    title: str,
    fields: Fields,
    signs: Sequence[str],
    jobs: Callable[[TableRows], pd.DataFrame],
    *,
    verified: bool = True,
    **manifest: Any,
) -> TraceFormat:
    """Define a CSV format that is recognized by the columns ``signs``. ``jobs`` maps its rows to ksched's columns."""

    def read(path: Path, variant: str) -> Trace:
        files = RawFiles(IMPORTER)
        rows = files.rows(path, fields, optional=fields.meanings.keys() - signs)
        return gpu_trace(jobs(rows), path, manifest={"source": title, **manifest, **files.facts()})

    variants, files = partial(csv_files, name, signs), f"{name}/*.csv with {', '.join(signs)}"
    return file_format(name, title, variants, read, verified=verified, files=files)


def csv_files(folder: str, columns: Sequence[str], data: Path) -> dict[str, Path]:
    """Find CSV files with these columns in ``data`` or in subfolders named ``folder``."""
    if data.is_file():
        return {stem(data): data}
    files = [*found_files(data, f"{folder}/*.csv*"), *sorted(data.glob("*.csv*"))]
    return {stem(path): path for path in sorted(files, key=stem) if path.is_file() and _has(path, columns)}


def _has(path: Path, columns: Sequence[str]) -> bool:
    with opened(path) as file:
        header = file.readline(4096).decode("utf-8", "replace")
    return {column_key(name) for name in columns} <= {column_key(name) for name in header.split(",")}


def job_columns(fields: Fields, rows: TableRows) -> pd.DataFrame:
    """Read the used fields under the names of their meanings. ``gpus`` are those of all pods."""
    columns = {}
    for name in fields.used:
        meaning = fields.meanings[name].replace("pods, gpu", "gpus")
        columns[meaning] = fields.values(rows, name)
    return pd.DataFrame(columns)


def gpu_trace(
    jobs: pd.DataFrame,
    path: Path,
    *,
    nodes: pd.DataFrame | None = None,
    gpus_per_node: int = GPUS_PER_NODE,
    manifest: Mapping[str, Any],
) -> Trace:
    """Build a trace in which each job is a gang with its ``gpus`` spread over nodes."""
    without = ~(jobs["gpus"] >= 1)
    if without.all():
        raise InputError("no job has GPUs", where=str(path))
    jobs = jobs[~without]
    if "job" not in jobs:
        jobs = jobs.assign(job=[f"job-{number}" for number in jobs.index])
    pods = spread(jobs.drop(columns="gpus"), jobs["gpus"], "gpu", gpus_per_node)
    facts = dict(manifest)
    facts["drops"] = {"no GPUs": int(without.sum())} | manifest.get("drops", {})
    return from_jobs(pods, nodes, name=stem(path), gangs=True, drop_faulty=True, manifest=facts)
