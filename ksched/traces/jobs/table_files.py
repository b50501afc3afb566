"""Read data frames, Arrow tables, records, and CSV, Parquet or Excel files as rows."""

from __future__ import annotations

import csv
import io
import re
from collections.abc import Collection, Iterable, Mapping
from datetime import datetime, timedelta
from pathlib import Path
from typing import Any, TypeAlias

import numpy as np
import pandas as pd
import pyarrow as pa
import pyarrow.parquet as pq

from ksched.common.csv_files import HEADER_WITHIN, column_key, known_columns, opened, read_lines, read_text
from ksched.errors import InputError
from ksched.traces.jobs.slurm import rejoin_free_text
from ksched.traces.rows import Rows, file_rows
from ksched.traces.schema import SourceFile

Table: TypeAlias = pd.DataFrame | pa.Table | Rows | Mapping[str, Any] | Iterable[Mapping[str, Any]] | Path | str
"""What :func:`ksched.traces.from_jobs` takes for a table; a text is the path of a file."""
_OTHER_LOGS = {
    "a PBS or Torque accounting log": rb"^\d\d/\d\d/\d{4} [\d:]{8};[A-Za-z];[^;]*;[^;]*=",
    "the output of PBS qstat": rb"^Job Id: \d|^Job [iI][dD] +(Name +User +Time Use|Username +Queue)",
    "an LSF log (lsb.acct or lsb.events)": rb'^"(JOB_[A-Z_2]+|MBD_START)" +"\d',
    "the output of LSF bjobs or bacct": rb"^JOBID +USER +STAT +QUEUE|^Job <\d[^>]*>,",
}


def rows_of(table: Table, usual: Collection[str], *, called: str) -> Rows:
    """Read a table. ``called`` names one in memory; the ``usual`` column names identify the header row."""
    if isinstance(table, Rows):
        return table
    if isinstance(table, str | Path):
        path = Path(table)
        if not path.exists():
            raise InputError("there is no such file", where=str(path))
        return _file(path, usual)
    if isinstance(table, Mapping):
        table = pd.DataFrame(dict(table))
    elif not isinstance(table, pd.DataFrame | pa.Table):
        table = pd.DataFrame(list(table))
    return _rows(_arrow(table) if isinstance(table, pd.DataFrame) else table, called, None)


def _file(path: Path, usual: Collection[str]) -> Rows:
    if path.is_dir():
        raise InputError("is a folder, expected a file with a table", where=str(path))
    with opened(path) as file:
        start = file.read(1 << 14)
    if start.startswith(b"PAR1"):
        return _parquet(path)
    if start.startswith((b"PK\x03\x04", b"\xd0\xcf\x11\xe0")):
        return _workbook(path, usual)
    for kind, pattern in _OTHER_LOGS.items():
        if re.search(pattern, start, re.MULTILINE):
            hint = "convert it to CSV with the columns job, submit, start, end, pods, cpu, memory and gpu"
            raise InputError(f"is {kind}, which ksched does not read", where=str(path), hint=hint)
    return file_rows(path, read_text(path, (), usual=usual, repair=rejoin_free_text))


def _workbook(path: Path, usual: Collection[str]) -> Rows:
    """Read the sheet with the most known columns, so that one workbook can hold both jobs and nodes."""
    from python_calamine import CalamineError, CalamineWorkbook

    try:
        with path.open("rb") as file:
            book = CalamineWorkbook.from_filelike(file)
        sheets = {name: book.get_sheet_by_name(name).to_python(skip_empty_area=False) for name in book.sheet_names}
        best = max(sheets, key=lambda name: max([0, *(known_columns(r, usual) for r in sheets[name][:HEADER_WITHIN])]))
    except (CalamineError, ValueError) as error:
        raise InputError(f"is not a readable Excel workbook: {error}", where=str(path), hint="save it as CSV") from None
    text = io.StringIO(newline="")
    csv.writer(text).writerows(map(_cell_text, row) for row in sheets[best])
    text.seek(0)
    rows = file_rows(path, read_lines(path, text, (), usual))
    if len(sheets) > 1:
        rows.notes[f"read sheet {best!r} of {', '.join(sheets)}"] = []
    return rows


def _cell_text(value: object) -> str:
    if isinstance(value, timedelta):
        return f"{value.total_seconds()}s"
    if isinstance(value, datetime):
        return value.isoformat()
    return str(value).removesuffix(".0") if isinstance(value, float) else str(value)


def _parquet(path: Path) -> Rows:
    try:
        with pq.ParquetFile(path) as file:
            table = file.read()
    except (pa.ArrowException, OSError) as error:
        raise InputError(f"not a complete Parquet file: {str(error).splitlines()[0]}", where=str(path)) from None
    return _rows(table, str(path), SourceFile.of(path))


def _arrow(frame: pd.DataFrame) -> pa.Table:
    """Convert a frame to Arrow. Mixed columns become text, and named index levels become columns."""
    if any(name is not None for name in frame.index.names):
        frame = frame.reset_index()
    columns = {}
    for name, values in frame.items():
        try:
            columns[str(name)] = pa.Array.from_pandas(_values(values))
        except (pa.ArrowInvalid, pa.ArrowTypeError):
            columns[str(name)] = pa.array([None if pd.isna(value) else str(value) for value in values], pa.utf8())
    return pa.table(columns)


def _values(series: pd.Series[Any]) -> Any:
    """Unwrap a series, because Arrow does not detect pandas in worker processes."""
    if isinstance(series.dtype, np.dtype):
        return series.to_numpy()
    return series.array if hasattr(series.array, "__arrow_array__") else series


def _rows(table: pa.Table, where: str, source: SourceFile | None) -> Rows:
    names = {column_key(name): name for name in table.column_names}
    if len(names) < table.num_columns:
        twice = next(name for name in table.column_names if names[column_key(name)] != name)
        raise InputError(f"column {twice} is there twice", where=where)
    if not table.num_rows:
        raise InputError("has no rows", where=where)
    columns = {column_key(name): _plain(table.column(name)) for name in table.column_names}
    return Rows(where, columns, names, source=source)


def _plain(chunked: pa.ChunkedArray) -> pa.Array:
    """Combine chunks, decode dictionaries and cast text to utf8."""
    array = pa.concat_arrays(chunked.chunks) if chunked.num_chunks != 1 else chunked.chunk(0)
    if pa.types.is_dictionary(array.type):
        array = array.cast(array.type.value_type)
    if pa.types.is_null(array.type) or pa.types.is_large_string(array.type) or pa.types.is_string_view(array.type):
        array = array.cast(pa.utf8())
    return array
