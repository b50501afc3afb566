"""Read an edge list or a square matrix: pairs of jobs, and the data that passes between them."""

from __future__ import annotations

import re
from dataclasses import replace
from typing import NamedTuple

import numpy as np
import pyarrow as pa

from ksched.common.csv_files import ROW_NAMES, column_key, with_row_names
from ksched.errors import InputError
from ksched.traces.build import MAX_US, US_PER_S
from ksched.traces.rows import Array, TableRows, matches
from ksched.traces.table_reader.cells import amounts
from ksched.traces.table_reader.table_files import Table, rows_of
from ksched.traces.table_reader.usual_columns import Taken, assign, usual_names
from ksched.traces.table_reader.vocabulary import ID_HEADER, MEANINGS, WORKFLOW_HEADERS, Kind, Meaning

_BANDWIDTH = re.compile(r"(\d+\.?\d*(?:e[-+]?\d+)?) ?(?:([kmgt])(i?))?(bits?|bytes?|b)(?:/s|ps)", re.IGNORECASE)
_IN_BITS = re.compile(r"[ _(\[][KMGT]i?b[)\]]?$")
_BANDWIDTH_HINT = "write for example 10MB/s, 100MiB/s or 1Gbit/s"


def _meaning(name: str, kind: Kind, stems: str, endings: str = "", further: tuple[str, ...] = ()) -> Meaning:
    headers = [f"{stem}_{ending}" for stem in stems.split() for ending in endings.split()]
    return Meaning(name, kind, "", (*stems.split(), *headers, *further))


_OF_JOB = "task job node id name task_id job_id node_id task_name job_name"
_DEPENDS_ON = tuple(f"depends_on_{ending}" for ending in _OF_JOB.split())
_COLUMNS = (
    _meaning("source", "text", "source src from parent predecessor pred upstream producer u", _OF_JOB),
    _meaning("target", "text", "target dst dest destination to child successor succ downstream consumer v", _OF_JOB),
    _meaning("parents", "text", "parents predecessors after", further=(*MEANINGS["after"].aliases, *_DEPENDS_ON)),
    _meaning("children", "text", "children successors"),
    _meaning("task", "text", "task", "id name"),
    _meaning("job", "text", "job", "id name"),
    _meaning("workflow", "text", "workflow", further=WORKFLOW_HEADERS),
    _meaning("transfer", "duration", "transfer comm communication", "time cost delay", ("time", "cost")),
    _meaning("latency", "duration", "latency delay"),
    _meaning("data", "memory", "bytes data size volume file transfer comm communication", "size volume bytes data"),
    _meaning("weight", "number", "weight"),
)
"""A row may also name one job, with its parents or its children."""


class EdgeColumns(NamedTuple):
    """The columns of a table that name the two ends of edges, and the workflow in which those names are valid.

    Attributes:
        source: None for the row's own job, in a job table.
        target: Likewise.
        transfer_us: The time of each row's data; None if the table has none.
    """

    rows: TableRows
    source: str | None
    target: str | None
    scope: str | None = None
    transfer_us: Array | None = None


def read_edges(table: Table | None, bandwidth: str | float | None, decimal: str | None) -> EdgeColumns | None:
    """Read an edge list, if there is one. Raise InputError if its columns or the bandwidth cannot be used."""
    if table is None:
        if bandwidth is not None:
            raise InputError("there is a bandwidth, but no edge list", hint="give --edges FILE with a column bytes")
        return None
    usual = usual_names(_COLUMNS, [ROW_NAMES])
    rows = rows_of(with_row_names(table), usual, called="edges", decimal=decimal, has_options=False)
    if headers := _square_headers(rows):
        rows = _listed_cells(rows, headers)
    taken = assign(rows, _COLUMNS, {}, {})
    is_list_of_pairs = {"source", "target"} <= taken.keys()
    source = _first(taken, "source", "parents") or _first(taken, "task", "job")
    target = _first(taken, "target", "children") or _first(taken, "task", "job")
    if source is None or target is None:
        text = f"expected the columns source and target, found {', '.join(rows.names.values())}"
        hint = "name the job that ends first source, and the other one target"
        hint += "; a square matrix needs the same jobs in its header and its first column"
        raise InputError(text, where=rows.where, hint=hint)
    scope = _first(taken, "workflow", "job")
    if is_list_of_pairs:
        for column in (source, target):
            _warn_of_empty(rows, column, np.asarray(rows.text(column).is_null()), "so these rows are no edges")

    parts = _transfer_seconds(rows, taken, bandwidth)
    for column, seconds in parts.items():
        rows.refuse(seconds < 0, column, "is negative")
        rows.refuse(seconds > MAX_US / US_PER_S, column, "takes more than 290 years")
        if is_list_of_pairs:
            _warn_of_empty(rows, column, np.isnan(seconds), "and read as 0")
    for header in rows.names.values():
        is_amount = matches(rows.text(header), r"^\d").any() and not header.startswith(("Unnamed", ROW_NAMES))
        is_name = bool(parts) and bool(ID_HEADER.search(column_key(header)))
        if header and is_amount and not is_name and header not in (source, target, scope, *parts):
            rows.warn(
                header, "missing-column", "is not read; the data of an edge is transfer_s, or bytes with --bandwidth"
            )
    if not parts:
        return EdgeColumns(rows, source, target, scope)
    return EdgeColumns(
        rows, source, target, scope, np.rint(np.nansum([*parts.values()], 0) * US_PER_S).astype(np.int64)
    )


def _square_headers(rows: TableRows) -> list[str]:
    """Return the header of each row's own column, if the table is a square matrix of jobs; otherwise none."""
    headers = [header for key, header in rows.names.items() if key]
    if len(headers) == len(rows) + 1 > 2:
        keys = list(map(column_key, rows.text(headers[0]).fill_null("").to_pylist()))
        if set(keys) == set(map(column_key, headers[1:])):
            return [rows.names[key] for key in keys]
    # A data frame with numbered columns has the same numbers as its index.
    if len(headers) == len(rows) and all(map(str.isdecimal, headers)):
        return headers
    return []


def _listed_cells(matrix: TableRows, jobs: list[str]) -> TableRows:
    """Convert a matrix to a list with an edge from row to column for each cell above 0."""
    cells = np.column_stack([matrix.numbers(job) for job in jobs])
    is_apart = ~np.eye(len(jobs), dtype=bool)
    if (cells[is_apart] == 0).any() and (cells[is_apart] < 0).any():
        hint = "write a list with the columns source, target and weight"
        raise InputError("in a matrix with negative cells, 0 may be an edge or none", where=matrix.where, hint=hint)
    sources, targets = np.nonzero(cells > 0)
    names = pa.array(jobs)
    columns = {"source": names.take(sources), "target": names.take(targets)}
    if (cells[sources, targets] != 1).any():  # ones only mark the edges
        columns["weight"] = pa.array(cells[sources, targets])
    matrix.notes["read as a matrix: the job of a column waits for that of a row, and 0 is no edge"] = []
    lines = None if matrix.lines is None else matrix.lines[sources]
    return replace(matrix, columns=columns, names={key: key for key in columns}, lines=lines)


def _warn_of_empty(rows: TableRows, column: str, is_empty: Array, consequence: str) -> None:
    if is_empty.any():
        text = f"is empty in {is_empty.sum():,} of {len(rows):,} rows, {consequence}"
        rows.warn(column, "empty-cells", f"{text}; first: {rows.place(int(is_empty.argmax()))}")


def _first(taken: dict[str, Taken], *meanings: str) -> str | None:
    """Remove the first of some meanings that has a column, and return the column."""
    return next((taken.pop(meaning).column for meaning in meanings if meaning in taken), None)


def _transfer_seconds(rows: TableRows, taken: dict[str, Taken], bandwidth: str | float | None) -> dict[str, Array]:
    """Read the seconds that add up to a transfer, by column. A column ``weight`` is a size if there is a bandwidth."""
    parts = {}
    if bandwidth is not None:
        size = taken.get("data") or taken.get("weight")
        if size is None:
            hint = "add a column bytes, or leave out --bandwidth"
            raise InputError(
                "there is a bandwidth, but no column has the size of the data", where=rows.where, hint=hint
            )
        parts[size.column] = _bytes(rows, size) / bytes_per_second(bandwidth)
    elif time := taken.get("transfer") or taken.get("weight"):
        parts[time.column] = _seconds(rows, time)
    elif size := taken.get("data"):
        hint = "give for example --bandwidth 10MB/s, or call the column transfer_s if it has seconds"
        raise InputError(f"column {size.column} has sizes, which need a bandwidth", where=rows.where, hint=hint)
    if latency := taken.get("latency"):
        parts[latency.column] = _seconds(rows, latency)
    return parts


def _seconds(rows: TableRows, time: Taken) -> Array:
    seconds, read = amounts(rows, Taken(MEANINGS["run"], time.column, time.unit, has_options=False))
    rows.note(time.column, f"read in {read.unit} as a time that data takes between two nodes")
    return seconds


def _bytes(rows: TableRows, size: Taken) -> Array:
    unit = size.unit or "bytes"
    factor = 1 if unit in ("b", "bytes") else _multiple(unit[0], is_binary="i" in unit)
    if _IN_BITS.search(size.column):
        factor /= 8
    rows.note(size.column, f"read in units of {factor:,.0f} bytes" if factor > 1 else "read in bytes")
    return np.asarray(rows.numbers(size.column) * factor)


def bytes_per_second(bandwidth: str | float) -> float:
    """Parse a bandwidth. In Python, a number is in bytes per second."""
    speed = bandwidth
    if isinstance(speed, str):
        found = _BANDWIDTH.fullmatch(speed.strip())
        if found is None:
            raise InputError(f"bandwidth {bandwidth!r} is no number with a unit", hint=_BANDWIDTH_HINT)
        number, prefix, binary, unit = found.groups()
        if unit == "b" and speed.islower() and speed.endswith("/s"):
            raise InputError(f"bandwidth {bandwidth!r} may be in bits or in bytes", hint=_BANDWIDTH_HINT)
        is_in_bits = unit == "b" or unit.casefold().startswith("bit")
        speed = float(number) * (_multiple(prefix, is_binary=bool(binary)) if prefix else 1) / (8 if is_in_bits else 1)
    if not speed > 0:
        raise InputError(f"bandwidth {bandwidth!r} is not above 0", hint=_BANDWIDTH_HINT)
    return float(speed)


def _multiple(prefix: str, *, is_binary: bool) -> float:
    """Return the factor of a prefix. As in networking, MB is a million bytes."""
    return float((1024 if is_binary else 1000) ** (1 + "kmgt".index(prefix.casefold())))
