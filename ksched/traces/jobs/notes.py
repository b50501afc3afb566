"""Notes on an import: inferred formats, ignored columns and implausible results."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping

import numpy as np
import pyarrow as pa

from ksched.common.csv_files import column_key
from ksched.traces.build import US_PER_S
from ksched.traces.jobs.cells import resource_columns
from ksched.traces.jobs.consistency import beyond_limit, differs_from_recorded
from ksched.traces.jobs.job_rows import JobRows
from ksched.traces.jobs.node_list import NodeFit
from ksched.traces.jobs.slurm import InputTable
from ksched.traces.jobs.usual_columns import Taken, rival_columns
from ksched.traces.schema import WARNING
from ksched.traces.trace import Array

_YEAR_US = 365.25 * 86400 * US_PER_S
_REQUEST_WORDS = {
    "cpu": "cpu|core|proc(essor)?s",
    "memory": "mem(?!b)",
    "gpu": r"((?<!per_)gpu|accel|(?<![a-z])[gt]res(?![a-z]))(?!.*(type|model|mem|util|spec))",
}


def column_notes(subject: str, table: InputTable, taken: Mapping[str, Taken]) -> Iterator[str]:
    """List what was inferred about a table, and the columns that were not read."""
    rows = table.rows
    for note, columns in rows.notes.items():
        text = f"{', '.join([subject, *columns])}: {note.removeprefix(WARNING)}"
        yield WARNING + text if note.startswith(WARNING) else text
    used = table.consumed | set(map(column_key, [*(one.column for one in taken.values()), *resource_columns(rows)]))
    ignored = [key for key in rows.names if key and key not in used]
    if ignored:
        yield f"{subject}, ignored columns: {', '.join(rows.names[key] for key in ignored)}"
    for name, words in _REQUEST_WORDS.items():
        option = f"--column {'nodes.' * (subject == 'nodes')}{name}"
        if name in table.columns or table.consumed:
            continue
        if name in taken and (rivals := rival_columns(rows, taken[name].meaning, ignored)):
            yield f"{WARNING}{subject}: {name} is read from {taken[name].column}; for the other, {option}={rivals[0]}"
        elif name not in taken and (similar := [rows.names[key] for key in ignored if re.search(words, key)]):
            yield f"{WARNING}{subject}: no column is read as {name}; if {similar[0]} is, give {option}={similar[0]}"


def node_notes(table: InputTable, taken: Mapping[str, Taken]) -> Iterator[str]:
    """List what was inferred about a node table, and what was left out of it."""
    yield from column_notes("nodes", table, taken)
    yield from (f"nodes, left out: {reason} ({count:,})" for reason, count in table.rows.left_out.items())


def contradictions(jobs: JobRows, fit: NodeFit) -> Iterator[str]:
    """Warn of rows that contradict their own times, their limit or the nodes."""
    run = np.where(jobs.has_run, jobs.run / US_PER_S, np.nan)
    if "run" in jobs.taken:
        problem = f"have a run time ({jobs.taken['run'].column}) that differs from end minus start"
        yield from _warning(jobs, differs_from_recorded(run, jobs.recorded), problem)
    if (late := beyond_limit(run, jobs.limit)).mean() > 0.1:
        yield from _warning(jobs, late, f"ran far longer than their limit ({jobs.taken['time_limit'].column})")
    unfit = fit.unfit()
    problem = "can never start: their pods do not fit the empty nodes of their queue and GPU model"
    if jobs.clock.strict and (unfit & (jobs.pods > 1)).any() and not jobs.totals:
        problem += " (if requests are totals over the pods, give --total)"
    yield from _warning(jobs, unfit, problem)


def _warning(jobs: JobRows, rows: Array, problem: str) -> Iterator[str]:
    if rows.any():
        count, place = len(np.unique(jobs.job[rows])), jobs.rows.place(int(rows.argmax()))
        yield f"{WARNING}{count:,} of {len(jobs.first):,} jobs {problem}; first: {place}"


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
        yield from _warning(jobs, rows, problem)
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
            yield f"{WARNING}{count[rows].sum():,} of {count.sum():,} nodes have {problem}; first: {first}"
