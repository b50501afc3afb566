"""Convert tables in memory to Arrow columns. No column fails: one that Arrow cannot hold becomes text."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from contextlib import suppress
from typing import Any, TypeAlias

import numpy as np
import pandas as pd
import pyarrow as pa

from ksched.errors import InputError
from ksched.traces.rows import cell_text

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


def plain(cells: pa.Array | pa.ChunkedArray) -> pa.Array:
    """Combine chunks, decode dictionaries and periods, and cast text to utf8."""
    if getattr(cells.type, "extension_name", None) == "pandas.period":
        return _of_series(pd.Series(pd.PeriodDtype(cells.type.freq).__from_arrow__(cells)))  # type: ignore[attr-defined]
    array = cells.combine_chunks() if isinstance(cells, pa.ChunkedArray) else cells
    if pa.types.is_dictionary(array.type):
        array = plain(array.dictionary).take(array.indices)
    if pa.types.is_null(array.type) or pa.types.is_large_string(array.type) or pa.types.is_string_view(array.type):
        array = array.cast(pa.utf8())
    return array
