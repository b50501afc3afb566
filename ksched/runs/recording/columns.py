"""Append-only columns and Parquet output for the result tables.

An append costs tens of nanoseconds and eight bytes. Records are appended in blocks, column by column, because the
simulation would evict the code and the column from the CPU caches between single appends.

Numbers are stored in an ``array``, strings in :class:`Texts` or, with few distinct values, in :class:`Labels`.
"""

from __future__ import annotations

from array import array
from collections.abc import Iterable, Sequence
from pathlib import Path
from typing import Any

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc
import pyarrow.parquet as pq

BLOCK = 64
"""Records that are written into columns at once."""
_PACKED = 1 << 12
_FEW_ROWS = 1000
"""Below this, setting up zstd for each column takes as long as writing or reading the table."""
_ALL = slice(None)
NEVER = -1
"""Timestamp of an event that has not occurred; written as null."""


def integers(values: array[int], kind: pa.DataType | None = None, rows: slice = _ALL) -> pa.Array:
    """Convert an array to an Arrow column of type ``kind`` (default: int64)."""
    return pa.array(numbers(values)[rows]).cast(kind or pa.int64())


def times(values: array[int], rows: slice = _ALL) -> pa.Array:
    """Return the int64 column of an ``array("q")`` of times, NEVER as null."""
    known = numbers(values)[rows]
    return pa.array(known, mask=known == NEVER)


def numbers(values: array[Any]) -> np.ndarray[tuple[int], np.dtype[Any]]:
    """Return a zero-copy NumPy view; the array cannot grow while the view exists."""
    kind = np.dtype(values.typecode)
    return np.frombuffer(values, dtype=kind) if values else np.zeros(0, dtype=kind)


def extend(columns: Iterable[array[Any]], values: np.ndarray[Any, Any]) -> None:
    """Append the same values to some columns."""
    for column in columns:
        column.frombytes(values.astype(column.typecode).tobytes())


def distinct_rows(rows: np.ndarray[Any, Any]) -> tuple[dict[Any, int], np.ndarray[Any, Any]]:
    """Number the distinct rows of a matrix. Return the numbers by row, as a tuple, and the number of each row."""
    codes: dict[Any, int] = {}
    of_rows = np.array([codes.setdefault(row, len(codes)) for row in map(tuple, rows.tolist())])
    return codes, of_rows


class Texts:
    """A column of many distinct strings, packed in chunks. Runs of equal strings are stored once until it is read."""

    __slots__ = ("_packed", "_texts")

    def __init__(self) -> None:
        self._texts: list[str] = []
        self._packed: list[pa.Array] = []

    def extend(self, texts: Iterable[str]) -> None:
        self._texts.extend(texts)
        if len(self._texts) >= _PACKED:
            self._pack()

    def extend_by_array(self, texts: pa.Array) -> None:
        """Append strings that are packed already."""
        self._pack()
        self._packed.append(texts)

    def _pack(self) -> None:
        plain = pa.array(self._texts, pa.string())
        self._packed.append(min(plain, pc.run_end_encode(plain), key=pa.Array.get_total_buffer_size))
        self._texts = []

    def share(self, other: Texts) -> None:
        """Use the memory of ``other`` if the columns are equal."""
        if self.to_arrow().equals(other.to_arrow()):
            self._packed = list(other._packed)

    def to_arrow(self) -> pa.ChunkedArray:
        """Return the string column."""
        self._pack()
        self._packed = [part if part.type == pa.string() else pc.run_end_decode(part) for part in self._packed]
        return pa.chunked_array(self._packed, pa.string())


class _Codes(dict[str | None, int]):
    """String codes in first-seen order; None maps to NEVER."""

    def __init__(self) -> None:
        self[None] = NEVER
        self.texts: list[str] = []

    def __missing__(self, text: str) -> int:
        code = self[text] = len(self.texts)
        self.texts.append(text)
        return code


class Labels:
    """A dictionary-encoded string column, with codes in first-seen order; None is null."""

    __slots__ = ("_codes", "code", "codes")

    def __init__(self) -> None:
        self._codes = _Codes()
        self.codes = array("i")
        """The code of each row; writable."""
        self.code = self._codes.__getitem__
        """``code(text)`` returns the code of a value."""

    def append(self, text: str | None) -> None:
        self.codes.append(self._codes[text])

    def extend(self, texts: Iterable[str | None]) -> None:
        """Append values in bulk."""
        self.codes.extend(map(self._codes.__getitem__, texts))

    def extend_by_position(self, texts: Sequence[str | None], positions: np.ndarray[Any, Any]) -> None:
        """Append ``texts[position]`` for each position."""
        extend([self.codes], np.array([self._codes[text] for text in texts])[positions])

    def fill(self, text: str | None, count: int) -> None:
        """Append ``count`` copies of a value."""
        self.codes.extend(array("i", [self._codes[text]]) * count)

    def __getitem__(self, row: int) -> str | None:
        return None if self.codes[row] == NEVER else self._codes.texts[self.codes[row]]

    def __setitem__(self, row: int, text: str | None) -> None:
        self.codes[row] = self._codes[text]

    def to_arrow(self, rows: slice = _ALL) -> pa.Array:
        """Return the column as dictionary<int32, string>, with the values in the order of their first rows."""
        encoded = self._indices(rows).dictionary_encode()
        texts = pa.array(self._codes.texts, pa.string()).take(encoded.dictionary)
        return pa.DictionaryArray.from_arrays(encoded.indices, texts)

    def to_strings(self, rows: slice = _ALL) -> pa.Array:
        """Return the column as plain strings."""
        return pa.array(self._codes.texts, pa.string()).take(self._indices(rows))

    def _indices(self, rows: slice) -> pa.Array:
        codes = numbers(self.codes)[rows]
        return pa.array(codes, mask=codes == NEVER)


ROWS = 1 << 14
"""Row group size of tables that are streamed to disk. Writing a decision takes up to 3 KB for a moment."""


class TableFile:
    """A Parquet table that is written during the run, one row group at a time, and completed by :meth:`close`.

    A table may grow past memory; a short one never gets here (:class:`ksched.runs.recording.decision_log.DecisionLog`).
    """

    def __init__(self, path: Path) -> None:
        path.unlink(missing_ok=True)  # the writer of an abandoned run may still have it open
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
        """Write the footer and close the file."""
        if self._writer is not None:
            self._writer.close()
            self._writer = None


def write_table(path: Path, table: pa.Table) -> None:
    """Write Parquet whose bytes depend on the table's content alone: fixed options, no metadata, no threads."""
    table = table.replace_schema_metadata(None).combine_chunks()
    # Without a buffer, every page and its header cost a system call each.
    with pa.output_stream(path, compression=None, buffer_size=1 << 16) as stream:
        pq.write_table(table, stream, row_group_size=1 << 20, **_options(table))


def _options(table: pa.Table) -> dict[str, Any]:
    """Return Parquet options. Only dictionary columns are dictionary-encoded: other strings rarely repeat."""
    options: dict[str, Any] = {
        "version": "2.6",
        "compression": "snappy",
        "use_dictionary": [field.name for field in table.schema if pa.types.is_dictionary(field.type)],
        "data_page_version": "1.0",
        "write_statistics": ["seq"],  # by which a decision's row group is found; others would cost a third of the time
    }
    if table.num_rows >= _FEW_ROWS:
        numbers = [field.name for field in table.schema if pa.types.is_integer(field.type)]
        options["column_encoding"] = dict.fromkeys(numbers, "DELTA_BINARY_PACKED")
        options["compression"] = "zstd"
        options["compression_level"] = 1
    return options
