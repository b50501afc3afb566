"""Notes on an import: inferred formats, ignored columns and implausible results."""

from __future__ import annotations

from collections.abc import Iterator, Mapping

import numpy as np
import pyarrow as pa

from ksched.common.csv_files import column_key
from ksched.traces.build import US_PER_S
from ksched.traces.jobs.cells import resource_columns
from ksched.traces.jobs.job_rows import JobRows
from ksched.traces.jobs.slurm import InputTable
from ksched.traces.jobs.usual_columns import Taken

_YEAR_US = 365.25 * 86400 * US_PER_S


def column_notes(subject: str, table: InputTable, taken: Mapping[str, Taken]) -> Iterator[str]:
    """List what was inferred about a table, and the columns that were not read."""
    rows = table.rows
    for note, columns in rows.notes.items():
        yield f"{', '.join([subject, *columns])}: {note}"
    used = table.consumed | set(map(column_key, [*(one.column for one in taken.values()), *resource_columns(rows)]))
    if ignored := [name for key, name in rows.names.items() if key and key not in used]:
        yield f"{subject}, ignored columns: {', '.join(ignored)}"


def implausible(jobs: JobRows, nodes: pa.Table) -> Iterator[str]:
    """Warn of values that suggest a wrong unit or a missed column."""
    gpu = np.nan_to_num(jobs.gpu)
    memory = nodes["memory_b"].fill_null(0).to_numpy() if "memory_b" in nodes.column_names else np.zeros(len(nodes))
    cpu = nodes["cpu_milli"].to_numpy()
    job_problems = {
        f"run for more than a year (up to {jobs.run.max() / _YEAR_US:.1f} years)": jobs.run > _YEAR_US,
        "waited for more than a year": jobs.started & (jobs.start - jobs.submit > _YEAR_US),
        "are submitted over 10 years from the median": abs(jobs.submit - np.median(jobs.submit)) > 10 * _YEAR_US,
        "request no CPU, memory or GPU": ~((jobs.cpu > 0) | (jobs.memory > 0) | (gpu > 0)),
        "request less than 1 MiB or more than 64 TiB": (jobs.memory > 0) & (jobs.memory < 2**20)
        | (jobs.memory > 2**46),
        "request more CPU per pod than any node has": jobs.cpu > cpu.max(initial=0),
        "request more memory per pod than any node has": jobs.memory > memory.max(initial=0),
        "request more GPUs per pod than any node has": gpu > nodes["gpu_count"].to_numpy().max(initial=0),
    }
    for problem, rows in job_problems.items():
        if rows.any():
            place = jobs.rows.place(int(rows.argmax()))
            yield f"warning: {rows.sum():,} of {len(rows):,} jobs {problem}; first: {place}"
    node_problems = {
        "no CPU": cpu == 0,
        "more than 2,000 cores": cpu > 2e6,
        "less than 256 MiB of memory": (memory < 2**28) & ((memory > 0) | (jobs.memory > 0).any()),
        "more than 64 TiB of memory": memory > 2**46,
    }
    count = nodes["count"].to_numpy()
    for problem, rows in node_problems.items():
        if rows.any():
            first = nodes["name"][int(rows.argmax())]
            yield f"warning: {count[rows].sum():,} of {count.sum():,} nodes have {problem}; first: {first}"
