"""Shared code for the job lists of research schedulers, which have one row per GPU training job."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Any

import pandas as pd

from ksched.common.csv_files import column_key, opened
from ksched.errors import InputError
from ksched.traces.formats import TraceFormat, found_files
from ksched.traces.formats.gangs import spread
from ksched.traces.formats.raw_files import named_files, stem, variant_path
from ksched.traces.jobs import from_jobs
from ksched.traces.rows import Rows, read_csv
from ksched.traces.schema import SourceFile
from ksched.traces.trace import Trace

GPUS_PER_NODE = 8
"""The default node size. Larger jobs have several pods."""


def csv_list(
    name: str,
    title: str,
    columns: Sequence[str],
    jobs: Callable[[Rows], pd.DataFrame],
    *,
    verified: bool = True,
    **manifest: Any,
) -> TraceFormat:
    """Define a CSV format with these ``columns``. ``jobs`` maps its rows to ksched's column names."""

    def variants(data: Path) -> dict[str, Path]:
        return csv_files(data, name, columns)

    def read(data: Path, variant: str) -> Trace:
        path = variant_path(variants(data), variant, data)
        return gpu_trace(jobs(read_csv(path, columns)), path, manifest={"source": title, **manifest})

    return TraceFormat(name, title, variants, read, verified, files=f"{name}/*.csv with {', '.join(columns)}")


def csv_files(data: Path, folder: str, columns: Sequence[str]) -> dict[str, Path]:
    """Find CSV files with these columns in ``data`` or in subfolders named ``folder``."""
    if data.is_file():
        return named_files(data)
    files = [*found_files(data, f"{folder}/*.csv*"), *sorted(data.glob("*.csv*"))]
    return {stem(path): path for path in sorted(files, key=stem) if path.is_file() and _has(path, columns)}


def _has(path: Path, columns: Sequence[str]) -> bool:
    with opened(path) as file:
        header = file.readline(4096).decode("utf-8", "replace")
    return {column_key(name) for name in columns} <= {column_key(name) for name in header.split(",")}


def texts(rows: Rows, **columns: str) -> dict[str, Any]:
    """Read text columns under ksched's names."""
    return {name: rows.text(column).to_pandas() for name, column in columns.items()}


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
    drops = {"no GPUs": int(without.sum())} if without.any() else {}
    if without.all():
        raise InputError("no job has GPUs", where=str(path))
    jobs = jobs[~without]
    if "job" not in jobs:
        jobs = jobs.assign(job=[f"job-{number}" for number in jobs.index])
    pods = spread(jobs.drop(columns="gpus"), jobs["gpus"], "gpu", gpus_per_node)
    facts = {"source_files": (SourceFile.of(path),), "importer": "ksched.traces.formats", **manifest}
    facts["drops"] = drops | manifest.get("drops", {})
    return from_jobs(pods, nodes, name=stem(path), gangs=True, drop_faulty=True, manifest=facts)
