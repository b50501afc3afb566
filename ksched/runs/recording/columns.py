"""Growing columns for the result tables: an append costs some tens of nanoseconds, a value eight bytes.

Records come one by one but are appended in blocks, column by column: between two single appends the simulation would
push the code and the column out of the processor's caches.

Numbers are kept in an ``array``, texts as :class:`Texts` or, with few distinct values, as :class:`Labels`.
"""

from __future__ import annotations

from array import array
from collections.abc import Iterable
from pathlib import Path
from typing import Any

import numpy as np
import pyarrow as pa
import pyarrow.parquet as pq

BLOCK = 64
"""Records that are written into columns at once."""
_PACKED = 1 << 12
_ALL = slice(None)
NEVER = -1
"""A time that has not come; written as null."""


def integers(values: array[int], kind: pa.DataType | None = None) -> pa.Array:
    """The column of an array: int64, or of ``kind``."""
    return pa.array(numbers(values)).cast(kind or pa.int64())


def times(values: array[int]) -> pa.Array:
    """The int64 column of an ``array("q")`` of times, NEVER as null."""
    known = numbers(values)
    return pa.array(known, mask=known == NEVER)


def numbers(values: array[int]) -> np.ndarray[tuple[int], np.dtype[Any]]:
    """The same memory as a numpy array; while that is in use the array cannot grow."""
    kind = np.dtype(values.typecode)
    return np.frombuffer(values, dtype=kind) if values else np.zeros(0, dtype=kind)


class Texts:
    """Texts that differ: packed by the thousand, so that one takes its characters and four bytes."""

    __slots__ = ("_packed", "_texts")

    def __init__(self) -> None:
        self._texts: list[str] = []
        self._packed: list[pa.Array] = []

    def extend(self, texts: Iterable[str]) -> None:
        """More values."""
        self._texts.extend(texts)
        if len(self._texts) >= _PACKED:
            self._pack()

    def _pack(self) -> None:
        self._packed.append(pa.array(self._texts, pa.string()))
        self._texts = []

    def to_arrow(self) -> pa.ChunkedArray:
        """The string column."""
        self._pack()
        return pa.chunked_array(self._packed, pa.string())


class _Codes(dict[str | None, int]):
    """Texts numbered as they are first asked for; None is NEVER."""

    def __init__(self) -> None:
        self[None] = NEVER
        self.texts: list[str] = []

    def __missing__(self, text: str) -> int:
        code = self[text] = len(self.texts)
        self.texts.append(text)
        return code


class Labels:
    """Texts that repeat: kept as codes, written as a dictionary column in first-seen order; None is null."""

    __slots__ = ("_codes", "_values")

    def __init__(self) -> None:
        self._codes = _Codes()
        self._values = array("i")

    def append(self, text: str | None) -> None:
        """One more value."""
        self._values.append(self._codes[text])

    def extend(self, texts: Iterable[str | None]) -> None:
        """More values, for less than an append each."""
        self._values.extend(map(self._codes.__getitem__, texts))

    def fill(self, text: str | None, count: int) -> None:
        """``count`` more values, all the same, for less than an append each."""
        self._values.extend(array("i", [self._codes[text]]) * count)

    def __setitem__(self, row: int, text: str | None) -> None:
        self._values[row] = self._codes[text]

    def to_arrow(self, rows: slice = _ALL) -> pa.Array:
        """dictionary<int32, string>"""
        codes = numbers(self._values)[rows]
        texts = pa.array(self._codes.texts, pa.string())
        return pa.DictionaryArray.from_arrays(pa.array(codes, mask=codes == NEVER), texts)

    def to_strings(self, rows: slice = _ALL) -> pa.Array:
        """Plain strings."""
        return self.to_arrow(rows).dictionary_decode()


class Lengths:
    """Lengths of variable-length entries, for list and map columns."""

    __slots__ = ("_lengths", "extend")

    def __init__(self) -> None:
        self._lengths = array("i")
        self.extend = self._lengths.extend
        """``extend(lengths)``: those of more entries."""

    def offsets(self) -> pa.Array:
        """Where each entry starts and the last one ends, int32[n + 1]."""
        offsets = np.zeros(len(self._lengths) + 1, dtype=np.int32)
        np.cumsum(self._lengths, out=offsets[1:])
        return pa.array(offsets)


# Result tables as Parquet files, written whole or as a run goes.
ROWS = 1 << 16
"""Rows of a table that grows with the run are written in groups of so many, and leave memory."""


class TableFile:
    """A table that is written as the run goes, a row group at a time; :meth:`close` makes it a whole file.

    A table may grow past memory; a short one never gets here (:class:`ksched.runs.recording.decision_log.DecisionLog`).
    """

    def __init__(self, path: Path) -> None:
        self.path = path
        self.num_rows = 0
        self._writer: pq.ParquetWriter | None = None

    def append(self, rows: pa.Table) -> None:
        """Write a row group."""
        if self._writer is None:
            self._writer = pq.ParquetWriter(self.path, rows.schema, **_options(rows))
        self._writer.write_table(rows, row_group_size=max(len(rows), 1))
        self.num_rows += len(rows)

    def close(self) -> None:
        """Nothing more is to come."""
        if self._writer is not None:
            self._writer.close()
            self._writer = None


def write_table(path: Path, table: pa.Table) -> None:
    """Write Parquet whose bytes depend on the table's content alone: fixed options, no metadata, no threads."""
    table = table.replace_schema_metadata(None).combine_chunks()
    pq.write_table(table, path, row_group_size=1 << 20, **_options(table))


def _options(table: pa.Table) -> dict[str, Any]:
    """Only columns that have a dictionary are written with one: the other texts differ from pod to pod."""
    return {
        "version": "2.6",
        "compression": "zstd",
        "compression_level": 3,
        "use_dictionary": [field.name for field in table.schema if pa.types.is_dictionary(field.type)],
        "data_page_version": "1.0",
        "write_statistics": True,
    }
