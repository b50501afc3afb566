"""Read data frames, Arrow tables, records, CSV, Parquet or Excel files and accounting logs as rows.

No column of a table in memory fails: one that Arrow cannot hold becomes text.
"""

from __future__ import annotations

import csv
import io
import os
import posixpath
import re
import struct
import zipfile
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from datetime import datetime, timedelta
from itertools import islice
from pathlib import Path
from typing import Any, Protocol, TypeAlias
from xml.etree import ElementTree

import numpy as np
import pandas as pd
import pyarrow as pa
import pyarrow.parquet as pq

from ksched.common.csv_files import HEADER_WITHIN, Repair, column_key, read_lines, read_text, read_text_pieces
from ksched.common.files import opened
from ksched.errors import InputError
from ksched.traces.known_files import refuse_known_file
from ksched.traces.rows import TableRows, cell_text, file_rows
from ksched.traces.schema import SourceFile
from ksched.traces.table_reader.batch_logs import read_log
from ksched.traces.table_reader.sacct_syntax import rejoin_free_text, rejoin_lines
from ksched.traces.table_reader.sheets import SIGNATURES, Sheet, best_sheet, read_sheets
from ksched.traces.table_reader.usage_headers import parse_header

_BUILT_IN_PERCENT = ("9", "10")
_LITERAL = re.compile(r'"[^"]*"|\\.')
_MAX_COLUMNS = 16_384
_FIRST_ELEMENTS = 200_000


class ArrowStream(Protocol):
    """A table that exports itself through the Arrow PyCapsule interface, as those of polars and DuckDB do."""

    def __arrow_c_stream__(self, requested_schema: Any = None) -> Any: ...


Table: TypeAlias = (
    pd.DataFrame | ArrowStream | TableRows | Mapping[str, Any] | Iterable[Mapping[str, Any]] | os.PathLike[str] | str
)
"""The tables that :func:`ksched.traces.from_jobs` accepts. A string is a path."""
_JSON = re.compile(rb'(?:\xef\xbb\xbf)?[\s\[]*\{\s*"[^"]*"\s*:')
_LARGE_BYTES = 1 << 22
_PIECE_CELLS = 1 << 19
_THOUSANDS_POINTS = re.compile(r"[1-9]\d{0,2}(\.\d{3})+")
_DECIMAL_COMMA = re.compile(r"[\d.]+,(\d\d?|\d{4,})")


def rows_of(
    table: Table,
    usual: Collection[str],
    *,
    called: str,
    decimal: str | None = None,
    has_options: bool = True,
    subject: str | None = None,
) -> TableRows:
    """Read a table. ``called`` names one in memory; the ``usual`` column names identify the header row.

    Of a workbook, the sheet that is named after the ``subject`` is preferred. That is ``called`` by default.
    """
    if isinstance(table, str | os.PathLike):
        source = table if isinstance(table, Sheet) else Path(table)
        rows = _file(source, usual, decimal, called, subject or called)
    else:
        rows = table if isinstance(table, TableRows) else _rows(columns_of(table, called), called, None)
    return replace(rows, decimal=decimal or rows.decimal, has_options=has_options and rows.has_options)


def row_pieces(table: Table, usual: Collection[str], *, called: str, decimal: str | None = None) -> Iterator[TableRows]:
    """Read a table like :func:`rows_of`, but a large CSV file in pieces, so that its text is never all in memory."""
    if not isinstance(table, str | os.PathLike) or not _is_large_text(Path(table)):
        yield rows_of(table, usual, called=called, decimal=decimal, has_options=False)
        return
    source = SourceFile.of(Path(table))
    for piece in read_text_pieces(Path(table), usual, _PIECE_CELLS):
        rows = TableRows(str(table), piece.columns, piece.names, piece.lines, piece.separator, source)
        yield replace(rows, decimal=decimal, has_options=False)


def _is_large_text(path: Path) -> bool:
    if not path.is_file() or path.stat().st_size < _LARGE_BYTES:
        return False
    with opened(path) as file:
        start = file.read(256)
    return not start.startswith((b"PAR1", *SIGNATURES)) and not _JSON.match(start)


def as_parquet(table: Table, *, called: str) -> bytes:
    """Serialize a table in memory, so that :func:`rows_of` reads the same from the file."""
    rows = rows_of(table, (), called=called)
    for key in rows.conflicting:
        rows.check_unique(key)
    stored = {
        rows.names[key]: rows.text(key) if pa.types.is_nested(cells.type) else cells
        for key, cells in rows.columns.items()
    }
    file = io.BytesIO()
    pq.write_table(pa.table(stored), file)
    return file.getvalue()


def _file(source: Path | Sheet, usual: Collection[str], decimal: str | None, called: str, subject: str) -> TableRows:
    path = Path(source)
    if not path.exists():
        raise InputError("there is no such file", where=str(path))
    refuse_known_file(path, expected=called)
    if called == "jobs" and (log := read_log(path)) is not None:
        return log
    if path.is_dir():
        raise InputError("is a folder, expected a file with a table", where=str(path))
    with opened(path) as file:
        start = file.read(256)
    if start.startswith(b"PAR1"):
        return _parquet(path)
    if start.startswith(SIGNATURES):
        return _workbook(source, usual, decimal, subject)
    if _JSON.match(start):
        raise InputError("is JSON, not a table", where=str(path), hint="convert it to CSV or Parquet")
    if path.suffix.lower() in (".yaml", ".yml"):
        raise InputError("is YAML, not a table", where=str(path), hint="convert it to CSV or Parquet")
    return file_rows(path, read_text(path, (), usual=usual, repair=Repair(rejoin_lines, rejoin_free_text)))


def _workbook(source: Path | Sheet, usual: Collection[str], decimal: str | None, subject: str) -> TableRows:
    """Read the given sheet, or else the one that suits the table best."""
    path = Path(source)
    sheets = read_sheets(path)
    best = source.name if isinstance(source, Sheet) else best_sheet(sheets, subject, usual)
    _restore_percentages(sheets[best], percent_columns(path, best), decimal, is_measured=subject == "usage")
    # Numbers that were pasted as text follow the locale, unlike numeric cells.
    texts = {cell.strip() for row in sheets[best] for cell in row if isinstance(cell, str)}
    is_ambiguous = any(map(_THOUSANDS_POINTS.fullmatch, texts))
    if decimal is None and is_ambiguous and any(map(_DECIMAL_COMMA.fullmatch, texts)):
        decimal = "comma"
    text = io.StringIO(newline="")
    writer = csv.writer(text, delimiter=";" if is_ambiguous else ",")
    writer.writerows([_cell_text(cell, decimal) for cell in row] for row in sheets[best])
    text.seek(0)
    rows = replace(file_rows(path, read_lines(path, text, (), usual)), decimal=decimal)
    if len(sheets) > 1:
        rows.notes[f"read sheet {best!r} of {', '.join(sheets)}"] = []
    return rows


def _restore_percentages(
    sheet: list[list[Any]], columns: Collection[int], decimal: str | None, *, is_measured: bool
) -> None:
    """Write the usage in these ``columns`` as it is shown, so that 45% is not read as 0.45 cores."""
    for column in sorted(columns):
        headers = [row[column] for row in sheet[:HEADER_WITHIN] if column < len(row) and isinstance(row[column], str)]
        if is_measured or any(map(parse_header, headers)):
            for row in sheet:
                if column < len(row) and isinstance(row[column], int | float):
                    row[column] = f"{_cell_text(round(row[column] * 100.0, 10), decimal)}%"


def _cell_text(value: object, decimal: str | None) -> str:
    if isinstance(value, datetime):
        return value.isoformat()
    if isinstance(value, timedelta):
        return f"{_cell_text(value.total_seconds(), decimal)}s"
    if isinstance(value, float):
        return str(value).removesuffix(".0").replace(".", "," if decimal == "comma" else ".")
    return str(value)


def _parquet(path: Path) -> TableRows:
    try:
        with pq.ParquetFile(path) as file:
            table = file.read()
            intervals = {
                column.path for column in file.schema if "INTERVAL" in (column.converted_type, column.logical_type.type)
            }
    except (pa.ArrowException, OSError) as error:
        raise InputError(f"not a complete Parquet file: {str(error).splitlines()[0]}", where=str(path)) from None
    columns = [
        (name, _parquet_intervals(cells) if name in intervals else cells)
        for name, cells in columns_of(table, str(path))
    ]
    return _rows(columns, str(path), SourceFile.of(path))


def _parquet_intervals(cells: pa.ChunkedArray) -> pa.Array:
    """Decode the months, days and milliseconds that DuckDB writes, which Arrow reads as bytes."""
    parts = (cell and struct.unpack("<3I", cell) for cell in cells.to_pylist())
    return _durations([one and (one[0], one[1], one[2] * 1_000_000) for one in parts])


def _rows(given: Columns, where: str, source: SourceFile | None) -> TableRows:
    if not given or not len(given[0][1]):
        raise InputError("has no rows", where=where)
    columns: dict[str, pa.Array] = {}
    names: dict[str, str] = {}
    conflicting = set()
    for name, cells in given:
        key, values = column_key(name), plain(cells)
        names.setdefault(key, name)
        if not columns.setdefault(key, values).equals(values):
            conflicting.add(key)
    return TableRows(where, columns, names, source=source, conflicting=frozenset(conflicting))


Columns: TypeAlias = list[tuple[str, pa.Array | pa.ChunkedArray]]
_NOT_ARROW = (pa.ArrowException, TypeError, ValueError, OverflowError)
_HINT = "pass a pandas, polars or Arrow table, a list of records or the path of a CSV or Parquet file"


def columns_of(table: Any, where: str) -> Columns:
    """Return the names and values of a table's columns.

    Args:
        table: A pandas frame, an Arrow stream, any frame that Narwhals knows, columns by name, or records.
        where: What to call it in an error.

    Raises:
        InputError: It is none of these.
    """
    if isinstance(table, pd.DataFrame):
        return _of_pandas(table)
    if hasattr(table, "__arrow_c_stream__"):
        with suppress(*_NOT_ARROW):  # one column of a type that Arrow lacks fails the whole stream
            arrow = table if isinstance(table, pa.Table) else pa.table(table)
            return list(zip(arrow.column_names, arrow.columns, strict=True))
    import narwhals

    frame = narwhals.from_native(table, pass_through=True)
    if isinstance(frame, narwhals.DataFrame | narwhals.LazyFrame):
        eager = frame.lazy().collect()
        return [(name, _of_narwhals(eager[name])) for name in eager.columns]
    try:
        if isinstance(table, Mapping):
            return _of_pandas(pd.DataFrame(dict(table)))
        if isinstance(table, np.ndarray) and table.dtype.names:
            return _of_pandas(pd.DataFrame(table))
        frame = pd.DataFrame(list(table) if isinstance(table, Iterable) else [0])
    except (TypeError, ValueError) as error:
        raise InputError(f"is not a table: {error}", where=where, hint=_HINT) from None
    if len(frame) and isinstance(frame.columns, pd.RangeIndex):  # its elements have no field names
        raise InputError(f"expected a table, found a value of type {type(table).__name__}", where=where, hint=_HINT)
    return _of_pandas(frame)


def _of_narwhals(series: Any) -> pa.Array:
    try:
        return series.to_arrow()
    except _NOT_ARROW:
        return _text(series.to_list())


def _of_pandas(frame: pd.DataFrame) -> Columns:
    """Convert the named levels of the index, and the columns. A column hides a level of the same name."""
    index = frame.index
    levels = [(name, index.get_level_values(i).to_series()) for i, name in enumerate(index.names) if name is not None]
    series = [*((name, values) for name, values in levels if name not in list(frame.columns)), *frame.items()]
    return [
        ("_".join(filter(None, map(str, name))) if isinstance(name, tuple) else str(name), _of_series(values))
        for name, values in series
    ]


def _of_series(series: pd.Series[Any]) -> pa.Array:
    if isinstance(series.dtype, pd.CategoricalDtype | pd.SparseDtype):
        series = pd.Series(np.asarray(series.astype(object))).infer_objects()
    if isinstance(series.dtype, pd.PeriodDtype):
        series = series.dt.start_time
    # Arrow does not detect pandas in worker processes, so the series is unwrapped.
    values: Any = series.array if hasattr(series.array, "__arrow_array__") else series
    try:
        return pa.Array.from_pandas(series.to_numpy() if isinstance(series.dtype, np.dtype) else values)
    except _NOT_ARROW:
        return _text(None if missing else value for value, missing in zip(series, series.isna(), strict=True))


def _text(values: Iterable[Any]) -> pa.Array:
    return pa.array([cell_text(value) for value in values], pa.utf8())


def _durations(intervals: Sequence[tuple[int, int, int] | None]) -> pa.Array:
    """Convert (months, days, nanoseconds). Months have no fixed length, so they become text that no reader accepts."""
    if any(interval and interval[0] for interval in intervals):
        return _text(one and f"{one[0]} months " * bool(one[0]) + f"{one[1]}d{one[2]}ns" for one in intervals)
    microseconds = [one and one[1] * 86_400_000_000 + one[2] // 1000 for one in intervals]
    return pa.array(microseconds, pa.duration("us"))


def plain(cells: pa.Array | pa.ChunkedArray) -> pa.Array:
    """Combine chunks, decode dictionaries, periods and intervals, and cast text to utf8."""
    if getattr(cells.type, "extension_name", None) == "pandas.period":
        return _of_series(pd.Series(pd.PeriodDtype(cells.type.freq).__from_arrow__(cells)))  # type: ignore[attr-defined]
    array = cells.combine_chunks() if isinstance(cells, pa.ChunkedArray) else cells
    if pa.types.is_dictionary(array.type):
        array = plain(array.dictionary).take(array.indices)
    if pa.types.is_interval(array.type):
        return _durations(array.to_pylist())
    if pa.types.is_null(array.type) or pa.types.is_large_string(array.type) or pa.types.is_string_view(array.type):
        array = array.cast(pa.utf8())
    return array


def percent_columns(path: Path, sheet: str) -> set[int]:
    """Return the columns of an xlsx or ods sheet, from 0, that have a percentage; none for other files.

    A spreadsheet stores ``45%`` as 0.45 with a number format, which calamine does not report. As usage, that would be
    cores.
    """
    try:
        with zipfile.ZipFile(path) as book:
            if "content.xml" in book.namelist():
                return _open_document_columns(book, sheet)
            styles = _percent_styles(ElementTree.fromstring(book.read("xl/styles.xml")))
            if not styles:
                return set()
            with book.open(_sheet_file(book, sheet)) as file:
                elements = [element for _, element in islice(ElementTree.iterparse(file), _FIRST_ELEMENTS)]
    except (zipfile.BadZipFile, KeyError, ValueError, ElementTree.ParseError):
        return set()
    columns = set()
    for element in elements:
        if element.get("s") in styles and element.find("{*}v") is not None:
            columns.add(_column_number(element.get("r", "")))
        elif element.get("style") in styles:  # the default of a range of columns
            columns.update(range(int(element.get("min", 1)) - 1, min(int(element.get("max", 0)), _MAX_COLUMNS)))
    return columns


def _open_document_columns(book: zipfile.ZipFile, sheet: str) -> set[int]:
    columns: set[int] = set()
    name = None
    column = 0
    with book.open("content.xml") as file:
        for _, element in ElementTree.iterparse(file, events=["start"]):
            tag = element.tag.rpartition("}")[2]
            attributes = {key.rpartition("}")[2]: value for key, value in element.items()}
            if tag == "table":
                name = attributes.get("name")
            elif tag == "table-row":
                column = 0
            elif tag.endswith("table-cell"):
                end = min(column + int(attributes.get("number-columns-repeated", 1)), _MAX_COLUMNS)
                if name == sheet and attributes.get("value-type") == "percentage":
                    columns.update(range(column, end))
                column = end
            element.clear()
    return columns


def _percent_styles(styles: ElementTree.Element) -> set[str]:
    formats: set[str | None] = set(_BUILT_IN_PERCENT)
    for custom in styles.iterfind("{*}numFmts/{*}numFmt"):
        if "%" in _LITERAL.sub("", custom.get("formatCode", "")):
            formats.add(custom.get("numFmtId"))
    cell_styles = styles.iterfind("{*}cellXfs/{*}xf")
    return {str(number) for number, style in enumerate(cell_styles) if style.get("numFmtId") in formats}


def _sheet_file(book: zipfile.ZipFile, name: str) -> str:
    sheets = ElementTree.fromstring(book.read("xl/workbook.xml")).iterfind("{*}sheets/{*}sheet")
    links = {sheet.get("name"): value for sheet in sheets for key, value in sheet.items() if key.endswith("}id")}
    relations = ElementTree.fromstring(book.read("xl/_rels/workbook.xml.rels"))
    targets = {relation.get("Id"): relation.get("Target", "") for relation in relations}
    return posixpath.join("xl", targets[links[name]]).lstrip("/")


def _column_number(reference: str) -> int:
    number = 0
    for letter in reference.rstrip("0123456789"):
        number = number * 26 + ord(letter) - ord("A") + 1
    return number - 1
