"""Conversions between Arrow columns and numpy, and reductions by group."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any, Final

import numpy as np
import numpy.typing as npt
import pyarrow as pa
import pyarrow.compute as pc

Ints = npt.NDArray[np.int64]
Floats = npt.NDArray[np.float64]
Bools = npt.NDArray[np.bool_]

NEVER: Final = int(np.iinfo(np.int64).max)
"""Replaces a null time; later than every other time."""
US_PER_S: Final = 1e6
_MANY_ROWS = 2000


def ints(column: Any, null: int = NEVER) -> Ints:
    """Convert a column to int64, with ``null`` for missing values."""
    # NumPy widens integers without the fixed cost of Arrow's cast.
    if column.null_count or not pa.types.is_signed_integer(column.type):
        column = _filled(column, pa.int64(), null)
    return np.asarray(column, dtype=np.int64)


def floats(column: Any) -> Floats:
    """Convert a column to float64, with NaN for missing values."""
    return np.asarray(_filled(column, pa.float64(), np.nan), dtype=np.float64)


def _filled(column: Any, kind: pa.DataType, null: float) -> Any:
    if column.type != kind:
        column = column.cast(kind, safe=kind != pa.float64())  # the latest times have more digits than a float
    if column.null_count:
        column = pc.fill_null(column, null)
    return column


def by_text(column: Any, convert: Callable[[Any], npt.NDArray[Any]]) -> npt.NDArray[Any]:
    """Apply a function of strings to a column. A long dictionary-encoded one needs it only for its distinct values."""
    if not pa.types.is_dictionary(column.type) or len(column) < _MANY_ROWS:
        return convert(column.cast(pa.string()))
    parts = []
    for chunk in column.chunks if isinstance(column, pa.ChunkedArray) else [column]:
        texts = pa.concat_arrays([chunk.dictionary.cast(pa.string()), pa.nulls(1, pa.string())])
        parts.append(convert(texts)[ints(chunk.indices, -1)])
    return np.concatenate(parts)


def is_in(column: Any, values: Sequence[str]) -> Bools:
    """Test each text of a column for being one of ``values``."""
    wanted = pa.array(values, pa.string())
    return by_text(column, lambda texts: np.asarray(pc.is_in(texts, wanted), dtype=np.bool_))


def positions(column: Any, values: Any) -> Ints:
    """Find each text of a column in the array ``values``; -1 where it is absent."""
    known = values.cast(pa.string())
    return by_text(column, lambda texts: ints(pc.index_in(texts, known), -1))


def encoded(texts: Any) -> tuple[Ints, pa.Array]:
    """Return the position of each text of a column among the distinct ones, and those in order of first appearance."""
    if not len(texts):
        return np.zeros(0, np.int64), pa.array([], pa.string())
    coded = pc.dictionary_encode(texts.cast(pa.string()), null_encoding="encode")
    chunks = coded.chunks if isinstance(coded, pa.ChunkedArray) else [coded]
    return np.concatenate([np.asarray(chunk.indices) for chunk in chunks], dtype=np.int64), chunks[-1].dictionary


def nullable_times(values: Ints) -> pa.Array:
    """Convert times to Arrow, with null for NEVER."""
    return pa.array(values, pa.int64(), mask=values == NEVER)


def nullable_floats(values: Floats) -> pa.Array:
    """Convert numbers to Arrow, with null for NaN."""
    return pa.array(values, pa.float64(), mask=np.isnan(values))


def take(column: Any, rows: Ints) -> Any:
    """Select rows of a column; a negative row gives null."""
    return column.take(pa.array(rows, pa.int64(), mask=rows < 0))


class Groups:
    """Reduces values by group. ``codes`` gives each row's group, from 0 to ``count`` - 1; a group may be empty."""

    def __init__(self, codes: Ints, count: int) -> None:
        self.codes = codes
        self.count = count
        self.sizes: Ints = np.bincount(codes, minlength=count)

    @classmethod
    def of(cls, texts: Any, numbers: Ints | None = None) -> Groups:
        """Group rows by a text column and, optionally, non-negative numbers, in order of first appearance."""
        codes, distinct = encoded(texts)
        if numbers is None or not numbers.any():
            return cls(codes, len(distinct))
        _, first, codes = np.unique(codes * (numbers.max() + 1) + numbers, return_index=True, return_inverse=True)
        return cls(np.argsort(np.argsort(first))[codes], len(first))

    def sum(self, values: npt.NDArray[Any]) -> npt.NDArray[Any]:
        """Add up the values of each group; booleans are counted."""
        return self._reduce(np.add, values.astype(np.int64) if values.dtype == np.bool_ else values, 0)

    def min(self, values: Ints) -> Ints:
        """Find the smallest value of each group; NEVER for an empty one."""
        return self._reduce(np.minimum, values, NEVER)

    def max(self, values: npt.NDArray[Any]) -> npt.NDArray[Any]:
        """Find the largest value of each group; -1 for an empty one, NaN for one with a NaN."""
        with np.errstate(invalid="ignore"):
            return self._reduce(np.maximum, values, -1)

    def first(self, where: Bools | bool = True) -> Ints:
        """Find the first row of each group that meets a condition; -1 if there is none."""
        rows = self.min(np.where(where, np.arange(len(self.codes)), NEVER))
        return np.where(rows == NEVER, -1, rows)

    def last(self) -> Ints:
        """Find the last row of each group; -1 for an empty one."""
        return self.max(np.arange(len(self.codes)))

    def ranks(self) -> Ints:
        """Count, for each row, the earlier rows of its group."""
        order = np.argsort(self.codes, kind="stable")
        ranks = np.empty(len(order), dtype=np.int64)
        ranks[order] = np.arange(len(order)) - np.repeat(np.cumsum(self.sizes) - self.sizes, self.sizes)
        return ranks

    def following(self, values: Ints) -> Ints:
        """Return, for each row, the value of the next row of its group; NEVER for the last."""
        order = np.argsort(self.codes, kind="stable")
        same = self.codes[order[1:]] == self.codes[order[:-1]]
        result = np.full(len(order), NEVER)
        result[order[:-1][same]] = values[order[1:][same]]
        return result

    def _reduce(self, operation: np.ufunc, values: npt.NDArray[Any], initial: int) -> npt.NDArray[Any]:
        result = np.full(self.count, initial, dtype=values.dtype)
        operation.at(result, self.codes, values)
        return result
