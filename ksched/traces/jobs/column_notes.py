"""Say how the columns of a table were read, which were ignored, and which others may have a meaning."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from dataclasses import replace

from ksched.common.warning_record import Rank, WarningRecord, inference
from ksched.traces.jobs.advice import is_time, suggestions
from ksched.traces.jobs.job_rows import REQUESTS
from ksched.traces.jobs.lifetimes import is_duration
from ksched.traces.jobs.row_kinds import ignored_columns
from ksched.traces.jobs.slurm import InputTable
from ksched.traces.rows import TableRows
from ksched.traces.table_reader.usual_columns import Taken, column_option, match_header, rival_columns

_DECISIVE_MEANINGS = (*REQUESTS, "submit", "run", "deadline", "priority")


def column_notes(
    subject: str, table: InputTable, taken: Mapping[str, Taken], kept: Collection[str] = ()
) -> Iterator[WarningRecord]:
    """List what was inferred about a table, and the ignored columns. Those that were ``kept`` have their records."""
    rows = table.rows
    yield from reading_notes(subject, rows)
    ignored = ignored_columns(table, taken)
    if names := (*table.hidden, *(rows.names[key] for key in ignored if rows.names[key] not in kept)):
        text = f"{subject}, ignored columns: {', '.join(names)}"
        yield WarningRecord("ignored-columns", text, subject, Rank.NOTE, names=names)
    if table.consumed:  # a known system, whose columns are all understood
        return
    if subject in ("prices", "usage"):  # these have no requests to suggest
        return
    for name in _DECISIVE_MEANINGS:
        if name in taken and name not in table.columns:
            yield from _second_candidate(subject, rows, taken[name], ignored)
    lacking = [name for name in _wanted_meanings(subject, taken) if name not in {*taken, *table.columns}]
    yield from suggestions(subject, rows, lacking, ignored, taken)


def reading_notes(subject: str, rows: TableRows) -> Iterator[WarningRecord]:
    """List what was noted while a table's columns were read."""
    for note, columns in rows.notes.items():
        record = inference(note) if isinstance(note, str) else note
        yield replace(record, text=f"{', '.join([subject, *columns])}: {record.text}", subject=", ".join(columns))


def _second_candidate(subject: str, rows: TableRows, read: Taken, ignored: Collection[str]) -> Iterator[WarningRecord]:
    """Name both columns if another one has the same meaning and other values."""
    for rival in rival_columns(rows, read.meaning, ignored):
        cells = rows.text(rival)
        if cells.equals(rows.text(read.column)) or cells.null_count == len(cells):
            continue
        if read.meaning.name == "run" and not is_duration(rows, match_header([rival], read.meaning) or read):
            continue
        if read.meaning.kind == "time" and not is_time(rows, replace(read, column=rival, unit=None), None):
            continue
        option = column_option(read.option, rival)
        text = f"{subject}: {read.meaning.name} is read from {read.column}; for the other, {option}"
        yield WarningRecord("doubtful-column", text, read.column)
        return


def _wanted_meanings(subject: str, taken: Mapping[str, Taken]) -> list[str]:
    if subject != "jobs":
        return [*REQUESTS, "count", "price"]
    wanted = [*REQUESTS, "pods", "run"]
    if "run" not in taken:
        wanted += ["start", "end"]
    wanted += ["submit", "priority"]
    if "relative_deadline" not in taken:
        wanted.append("deadline")
    return wanted


def node_notes(
    table: InputTable, taken: Mapping[str, Taken], subject: str = "nodes", kept: Collection[str] = ()
) -> Iterator[WarningRecord]:
    """List what was inferred about a node table, and what was left out of it."""
    yield from column_notes(subject, table, taken, kept)
    for reason, count in table.rows.left_out.items():
        yield inference(f"{subject}, left out: {reason} ({count:,})")
