"""The columns of a run's tables as NumPy arrays.

A pandas operation has a fixed cost that exceeds its work on a small run, and selecting rows copies every column of a
large one. So whatever is computed for every run reads the columns that it needs from here.
"""

from __future__ import annotations

from collections.abc import Collection
from functools import cached_property
from typing import TYPE_CHECKING, Any, Literal

import numpy as np
import numpy.typing as npt
import pandas as pd
import pyarrow as pa
import pyarrow.compute as pc

from ksched.common.accounting.arrays import US_PER_S, Bools, Floats, Ints, ints
from ksched.common.result_directory.frames import to_pandas
from ksched.common.result_directory.migrations import MIGRATED_TABLES

if TYPE_CHECKING:
    from ksched.report.data.results import Run, RunTables

Arrays = dict[str, npt.NDArray[Any]]
"""A derived table: arrays of equal length by column name."""
_FEW_ROWS = 5000
"""Up to here, reading a whole table costs less than opening its file for each column."""


class ColumnArrays:
    """Reads the columns of a DataFrame. The arrays may share its memory, so do not write to them."""

    def __init__(self, frame: pd.DataFrame | None) -> None:
        if frame is not None:  # subclasses build it on demand
            self.frame = frame
        self._arrow: dict[str, pa.Array] = {}
        self._numpy: Arrays = {}

    def __len__(self) -> int:
        return len(self.frame)

    def __contains__(self, name: str) -> bool:
        return name in self.names

    @cached_property
    def names(self) -> list[str]:
        """The names of the columns."""
        return list(self.frame.columns)

    def _read(self, name: str) -> Any:
        return pa.array(self.frame[name], from_pandas=True)

    def arrow(self, name: str) -> pa.Array:
        """Return a column in the type in which it is stored."""
        if name not in self._arrow:
            column = self._read(name)
            if isinstance(column, pa.ChunkedArray):
                column = column.chunk(0) if column.num_chunks == 1 else column.combine_chunks()
            self._arrow[name] = column
        return self._arrow[name]

    def __getitem__(self, name: str) -> npt.NDArray[Any]:
        """Convert a column. A missing number is NaN, and a missing string None."""
        if name not in self._numpy:
            column = self.arrow(name)
            if isinstance(column, pa.DictionaryArray):
                values = np.append(column.dictionary.to_numpy(zero_copy_only=False), [None])
                self._numpy[name] = values[ints(column.indices, -1)]
            else:
                self._numpy[name] = column.to_numpy(zero_copy_only=False)
        return self._numpy[name]

    def floats(self, name: str, null: float = np.nan) -> Floats:
        """Convert a column to float64, with ``null`` for missing values."""
        values = np.asarray(self[name], dtype=np.float64)
        return values if np.isnan(null) else np.where(np.isnan(values), null, values)

    def ints(self, name: str, null: int = 0) -> Ints:
        """Convert a column to int64, with ``null`` for missing values."""
        column = self.arrow(name)
        return ints(column, null) if column.null_count else np.asarray(self[name], dtype=np.int64)

    def seconds(self, name: str) -> Floats:
        """Convert a column of microseconds to seconds, with NaN for missing values."""
        return self.floats(name) / US_PER_S

    def is_known(self, name: str) -> Bools:
        """Mark the rows that have a value in a column."""
        return ~np.asarray(pd.isna(self[name]))

    def codes(self, name: str) -> tuple[Ints, list[str]]:
        """Number the distinct strings of a column in order of first appearance; a missing one has the code -1."""
        coded = pc.dictionary_encode(self.arrow(name).cast(pa.large_string()))
        return ints(coded.indices, -1), coded.dictionary.to_pylist()

    def is_in(self, name: str, values: Collection[str]) -> Bools:
        """Mark the rows whose string in a column is one of ``values``."""
        column = self.arrow(name)
        if isinstance(column, pa.DictionaryArray):
            codes = ints(column.indices, -1)
            distinct = column.dictionary.to_pylist()
        else:
            codes, distinct = self.codes(name)
        matches = [value in values for value in distinct]
        matches.append(False)  # a missing value has the code -1
        return np.array(matches).take(codes)


class StoredColumns(ColumnArrays):
    """The columns of a run's table, which is read when one is needed. Of a large table, only that column is read."""

    def __init__(self, run: Run, table: str) -> None:
        super().__init__(None)
        self._run = run
        self._table = table
        is_as_stored = table not in MIGRATED_TABLES and table not in run.deferred_tables
        self._is_large = is_as_stored and run.counts.get(table, 0) > _FEW_ROWS

    @cached_property
    def _whole(self) -> pa.Table:
        return self._run.arrow(self._table)

    @cached_property
    def frame(self) -> pd.DataFrame:  # type: ignore[override]
        return self._run.table(self._table) if self._is_large else to_pandas(self._whole)

    @cached_property
    def names(self) -> list[str]:
        return self._run.column_names(self._table) if self._is_large else self._whole.column_names

    def __len__(self) -> int:
        return int(self._run.counts[self._table]) if self._is_large else len(self._whole)

    def _read(self, name: str) -> Any:
        return (self._run.arrow(self._table, [name]) if self._is_large else self._whole)[name]


class SelectedRows(ColumnArrays):
    """The rows of a table that a mask selects. Only the columns that are read are copied."""

    def __init__(self, table: ColumnArrays, is_kept: Bools) -> None:
        super().__init__(None)
        self._table = table
        self._is_kept = is_kept
        self._rows = pa.array(np.flatnonzero(is_kept))

    @cached_property
    def frame(self) -> pd.DataFrame:  # type: ignore[override]
        return self._table.frame[self._is_kept]

    @cached_property
    def names(self) -> list[str]:
        return self._table.names

    def __len__(self) -> int:
        return len(self._rows)

    def _read(self, name: str) -> Any:
        return self._table.arrow(name).take(self._rows)


TableName = Literal["pods", "replicas", "job_records", "nodes", "samples"]


def columns_of(run: RunTables, table: TableName) -> ColumnArrays:
    """Return the columns of one of a run's tables."""
    columns = run._columns.get(table)
    frame = run.__dict__.get(table)
    if frame is not None and (columns is None or columns.__dict__.get("frame") is not frame):
        columns = run._columns[table] = ColumnArrays(frame)  # the attribute was assigned
    elif columns is None:
        columns = run._columns[table] = run._load(table)
    return columns


def optional_columns(run: RunTables, table: str) -> ColumnArrays | None:
    """Return the columns of an optional table, or None if the run lacks it."""
    if table not in run._optional:
        run._optional[table] = StoredColumns(run.run, table) if table in run.run.counts else None
    return run._optional[table]


def select_rows(table: Arrays, rows: npt.NDArray[Any]) -> Arrays:
    """Select rows of a derived table, by a mask or by their positions."""
    return {name: values[rows] for name, values in table.items()}
