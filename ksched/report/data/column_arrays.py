"""The columns of a run's tables as NumPy arrays.

A pandas operation has a fixed cost that exceeds its work on a small run, and selecting rows copies every column of a
large one. So whatever is computed for every run reads the columns that it needs from here.
"""

from __future__ import annotations

from collections.abc import Collection
from typing import TYPE_CHECKING, Any, Literal

import numpy as np
import numpy.typing as npt
import pandas as pd

from ksched.common.accounting.arrays import US_PER_S, Bools, Floats, Ints

if TYPE_CHECKING:
    from ksched.report.data.results import RunTables

Arrays = dict[str, npt.NDArray[Any]]
"""A derived table: arrays of equal length by column name."""


class ColumnArrays:
    """Reads the columns of a DataFrame. The arrays may share its memory, so do not write to them."""

    def __init__(self, frame: pd.DataFrame) -> None:
        self.frame = frame
        self._columns: dict[str, Any] = {}

    def __getitem__(self, name: str) -> Any:
        """Return a column as it is stored: in a NumPy array, or in an extension array of pandas."""
        if name not in self._columns:
            column = self.frame[name]
            is_plain = isinstance(column.dtype, np.dtype)
            self._columns[name] = column.to_numpy() if is_plain else column.array
        return self._columns[name]

    def floats(self, name: str, null: float = np.nan) -> Floats:
        """Convert a column to float64, with ``null`` for missing values."""
        return self._numbers(name, np.float64, null)

    def ints(self, name: str, null: int = 0) -> Ints:
        """Convert a column to int64, with ``null`` for missing values."""
        return self._numbers(name, np.int64, null)

    def seconds(self, name: str) -> Floats:
        """Convert a column of microseconds to seconds, with NaN for missing values."""
        return self.floats(name) / US_PER_S

    def is_known(self, name: str) -> Bools:
        """Mark the rows that have a value in a column."""
        return ~np.asarray(pd.isna(self[name]))

    def is_in(self, name: str, values: Collection[str]) -> Bools:
        """Mark the rows whose string in a column is one of ``values``."""
        column = self[name]
        if isinstance(column, pd.Categorical):
            codes = column.codes
            distinct = column.categories
        else:
            codes, distinct = pd.factorize(column)
        matches = [value in values for value in distinct.tolist()]
        matches.append(False)  # a missing value has the code -1
        return np.array(matches).take(codes)

    def _numbers(self, name: str, dtype: type, null: float) -> npt.NDArray[Any]:
        column = self[name]
        if not isinstance(column, np.ndarray):
            return np.asarray(column.to_numpy(dtype=dtype, na_value=null))
        if column.dtype.kind == "O":
            column = np.where(pd.isna(column), null, column)
        elif column.dtype.kind == "f" and not np.isnan(null):
            column = np.where(np.isnan(column), null, column)
        return np.asarray(column, dtype=dtype)


def columns_of(run: RunTables, table: Literal["pods", "replicas", "job_records", "nodes", "samples"]) -> ColumnArrays:
    """Return the columns of one of a run's tables."""
    frame = getattr(run, table)
    columns = run._columns.get(table)
    if columns is None or columns.frame is not frame:
        columns = run._columns[table] = ColumnArrays(frame)
    return columns


def select_rows(table: Arrays, rows: npt.NDArray[Any]) -> Arrays:
    """Select rows of a derived table, by a mask or by their positions."""
    return {name: values[rows] for name, values in table.items()}
