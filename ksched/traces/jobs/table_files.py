"""Tables in memory or in files as rows: data frames, Arrow tables, records, CSV and Parquet."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping
from pathlib import Path
from typing import Any, TypeAlias

import numpy as np
import pandas as pd
import pyarrow as pa
import pyarrow.parquet as pq

from ksched.common.csv_files import column_key
from ksched.errors import InputError
from ksched.traces.rows import Rows, read_csv
from ksched.traces.schema import SourceFile

Table: TypeAlias = pd.DataFrame | pa.Table | Rows | Mapping[str, Any] | Iterable[Mapping[str, Any]] | Path | str
"""What :func:`ksched.traces.from_jobs` takes for a table; a text is the path of a CSV or Parquet file."""


def rows_of(table: Table, usual: Collection[str], *, called: str) -> Rows:
    """The rows of ``table``; ``called`` names one in memory, ``usual`` column names tell a header from a title."""
    if isinstance(table, Rows):
        return table
    if isinstance(table, str | Path):
        path = Path(table)
        if not path.exists():
            raise InputError("there is no such file", where=str(path))
        return _parquet(path) if _is_parquet(path) else read_csv(path, (), usual=usual)
    if isinstance(table, Mapping):
        table = pd.DataFrame(dict(table))
    elif not isinstance(table, pd.DataFrame | pa.Table):
        table = pd.DataFrame(list(table))
    return _rows(_arrow(table) if isinstance(table, pd.DataFrame) else table, called, None)


def _is_parquet(path: Path) -> bool:
    if path.is_dir():
        raise InputError("is a folder, expected a file with a table", where=str(path))
    with path.open("rb") as file:
        return file.read(4) == b"PAR1"


def _parquet(path: Path) -> Rows:
    try:
        with pq.ParquetFile(path) as file:
            table = file.read()
    except (pa.ArrowException, OSError) as error:
        raise InputError(f"not a complete Parquet file: {str(error).splitlines()[0]}", where=str(path)) from None
    return _rows(table, str(path), SourceFile.of(path))


def _arrow(frame: pd.DataFrame) -> pa.Table:
    """The frame's columns; of several types in one, all are text. Named index levels are columns."""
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
    """What is in a series, so that Arrow can read it where it has not found pandas: in processes that compute runs."""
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
    """One array of a plain type: text is utf8, codes are what they stand for."""
    array = pa.concat_arrays(chunked.chunks) if chunked.num_chunks != 1 else chunked.chunk(0)
    if pa.types.is_dictionary(array.type):
        array = array.cast(array.type.value_type)
    if pa.types.is_null(array.type) or pa.types.is_large_string(array.type) or pa.types.is_string_view(array.type):
        array = array.cast(pa.utf8())
    return array
