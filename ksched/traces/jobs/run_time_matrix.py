"""Read a matrix of run times, and match its rows to jobs and its columns to nodes by their names."""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping, Sequence
from typing import NamedTuple

import numpy as np

from ksched.common.csv_files import ROW_NAMES, column_key, with_row_names
from ksched.common.nouns import did_you_mean
from ksched.common.warning_record import WarningRecord
from ksched.errors import InputError
from ksched.traces.rows import Array, TableRows, matches
from ksched.traces.table_reader.table_files import Table, rows_of
from ksched.traces.table_reader.usual_columns import is_alias, usual_names
from ksched.traces.table_reader.vocabulary import JOB_COLUMNS, MEANINGS

_UNNAMED = (ROW_NAMES, "Unnamed: 0")
"""An empty first header, also after pandas has read it and saved it again."""
_CELL_HINT = "leave the cell empty if the job cannot run there"


class Matrix(NamedTuple):
    """A table whose column ``corner`` names its rows. ``seconds`` is float64[rows, columns], and NaN where empty."""

    rows: TableRows
    corner: str
    row_names: list[str]
    column_names: list[str]
    seconds: Array


class Match(NamedTuple):
    """The ``column`` of a job or node table that has a matrix's names, and each row's position among these."""

    column: str
    positions: Array


def read_matrix(table: Table, job_headers: Sequence[str], decimal: str | None) -> Matrix:
    """Read a matrix of seconds. Raise InputError for a cell that is no run time, and for a repeated name."""
    job_keys = list(map(column_key, job_headers))
    usual = usual_names(JOB_COLUMNS, [*job_keys, ROW_NAMES])
    rows = rows_of(with_row_names(table), usual, called="run times", decimal=decimal)
    keys = list(rows.names)
    if len(keys) > 1 and not keys[-1] and not any(_texts(rows, "")):  # each line ends with a separator
        keys.pop()
    if len(keys) < 2:
        hint = "write the jobs in the first column, and add a column of seconds for each node"
        raise InputError("has no column of run times", where=rows.where, hint=hint)
    corner = _names_column(rows, keys, job_keys)
    # An unnamed first column beside the names is the index of a data frame.
    column_names = [rows.names[key] for key in keys if rows.names[key] not in (corner, *_UNNAMED)]
    row_names = _texts(rows, corner)
    first: dict[str, int] = {}
    for row, name in enumerate(row_names):
        if not name:
            raise rows.fault(row, corner, "is empty", "name the job, or the kind of job, of each row")
        if first.setdefault(name, row) != row:
            raise rows.fault(row, corner, f"{name!r} occurs twice, first at {rows.place(first[name])}")

    seconds = np.empty((len(rows), len(column_names)))
    for number, name in enumerate(column_names):
        try:
            seconds[:, number] = rows.numbers(name)
        except InputError as error:
            hint = f"{error.hint}; {_CELL_HINT}" if error.hint else _CELL_HINT
            if _has_words(rows, name):
                hint = f"write the names of the jobs in the first column, and only seconds in the others; {_CELL_HINT}"
            raise InputError(error.message, where=error.where, hint=hint) from None
        rows.refuse(seconds[:, number] <= 0, name, "is no run time", _CELL_HINT)
    return Matrix(rows, corner, row_names, column_names, seconds)


def _names_column(rows: TableRows, keys: Sequence[str], job_keys: Collection[str]) -> str:
    """Find the column that names the rows, by its header or by its cells. If neither tells, it is the first."""
    headers = [rows.names[key] for key in keys]
    with_words = [header for header in headers if _has_words(rows, header)]
    if headers[0] in with_words or is_alias(headers[0], MEANINGS["job"]):
        return headers[0]
    for header in headers:
        if is_alias(header, MEANINGS["job"]) or is_alias(header, MEANINGS["task"]):
            return header
    # Below a header of its own, a first column of numbers may name the jobs, and the words may be a mistake.
    if len(with_words) == 1 and (headers[0] in _UNNAMED or column_key(headers[0]) not in job_keys):
        return with_words[0]
    return headers[0]


def _has_words(rows: TableRows, header: str) -> bool:
    """Return whether most cells of a column are names rather than numbers, with or without a unit."""
    return rows.is_text(header) and bool(matches(rows.text(header), r"^[^\d.,+-]").mean() > 0.5)


def match_jobs(matrix: Matrix, jobs: TableRows, name_column: str | None) -> Match:
    """Find each job's row. The matrix's first header may name the job column that has its names."""
    column = matrix.corner
    if not column or column in _UNNAMED or column not in jobs:
        column = _best_column(jobs, matrix.row_names, str.casefold, name_column, matrix.rows.where, "job")
    # Names that differ only in case are different jobs, if the matrix has both.
    positions = {name.casefold(): row for row, name in enumerate(matrix.row_names)}
    exact = {name: row for row, name in enumerate(matrix.row_names)}
    names = _texts(jobs, column)
    found = np.array([exact.get(name, positions.get(name.casefold(), -1)) for name in names], dtype=np.intp)
    _refuse_missing(jobs, column, names, found, f"has no row in {matrix.rows.where}", matrix.row_names)

    unused = np.setdiff1d(np.arange(len(matrix.row_names)), found)
    if len(unused):
        name = matrix.row_names[unused[0]]
        _report_unknown(jobs, column, name, matrix.rows.place(int(unused[0])), column == name_column, "job")
    jobs.roles[column_key(column)] = "row of run times"
    return Match(column, found)


def match_nodes(matrix: Matrix, nodes: TableRows, name_column: str | None) -> Match:
    """Find each node's column."""
    column = _best_column(nodes, matrix.column_names, column_key, name_column, matrix.rows.where, "node")
    positions = {column_key(name): number for number, name in enumerate(matrix.column_names)}
    names = _texts(nodes, column)
    found = np.array([positions.get(column_key(name), -1) for name in names], dtype=np.intp)
    _refuse_missing(nodes, column, names, found, f"has no column in {matrix.rows.where}", matrix.column_names)

    unused = np.setdiff1d(np.arange(len(matrix.column_names)), found)
    if len(unused):
        name = matrix.column_names[unused[0]]
        _report_unknown(nodes, column, name, f"{matrix.rows.where}, header", column == name_column, "node")
    nodes.roles[column_key(column)] = "column of run times"
    return Match(column, found)


def _texts(rows: TableRows, column: str) -> list[str]:
    """Read names as they were written: a node may be called NA."""
    rows.check_unique(column)
    cells = rows.columns[column_key(column)] if rows.is_text(column) else rows.text(column)
    return list(cells.fill_null("").to_pylist())


def _best_column(
    rows: TableRows,
    names: Sequence[str],
    normalize: Callable[[str], str],
    preferred: str | None,
    where: str,
    subject: str,
) -> str:
    """Return the column of which the most cells are among ``names``; of several, the ``preferred`` one."""
    wanted = set(map(normalize, names))
    cells: Mapping[str, list[str]] = {
        header: list(map(normalize, _texts(rows, header)))
        for key, header in rows.names.items()
        if key and key not in rows.conflicting
    }
    counts = {header: sum(cell in wanted for cell in texts) for header, texts in cells.items()}
    most = max(counts.values(), default=0)
    if not most:
        text = f"no column of {rows.where} has names such as {names[0]!r}"
        hint = f"rows are named after jobs and columns after nodes, or after the values of a {subject} column"
        raise InputError(text, where=where, hint=hint)
    best = [header for header in counts if counts[header] == most]
    if preferred in best:
        return preferred
    if other := next((header for header in best if cells[header] != cells[best[0]]), None):
        hint = "write one of them as the first header" if subject == "job" else "use the names of the nodes as headers"
        raise InputError(f"its names fit both the {subject} columns {best[0]} and {other}", where=where, hint=hint)
    return best[0]


def _refuse_missing(
    rows: TableRows, column: str, names: Sequence[str], found: Array, problem: str, known: Sequence[str]
) -> None:
    if (found < 0).any():
        row = int(found.argmin())
        hint = did_you_mean(names[row], known) or "add one, with an empty cell where the job cannot run"
        raise rows.fault(row, column, f"{names[row]!r} {problem}", hint)


def _report_unknown(rows: TableRows, column: str, name: str, where: str, is_name: bool, subject: str) -> None:
    """Refuse the name of a job or node that does not exist. A matrix by kinds may serve several tables."""
    text = f"no {subject} of {rows.where} has {name!r} in its column {column}"
    if is_name:
        raise InputError(text, where=where, hint=f"correct the name, or remove it or add the {subject}")
    rows.notes[WarningRecord("unused-run-times", f"{where}: {text}, so these run times are not used")] = []
