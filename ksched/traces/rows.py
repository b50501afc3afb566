"""Rows of a user's table: columns found by name in any case, and errors that name the place of a cell."""

from __future__ import annotations

import re
from collections.abc import Collection, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc

from ksched.common.csv_files import column_key, read_text
from ksched.errors import InputError
from ksched.traces.schema import SourceFile

Array = np.ndarray[Any, np.dtype[Any]]

MISSING = ("", "-", "--", "na", "n/a", "#n/a", "<na>", "nan", "nat", "null", "none", "\\n")
"""Cells without a value, in lower case: what R, pandas, SQL tools, spreadsheets and people write there."""
_DATE = re.compile(r"\d{4}-\d\d-\d\d|\d{1,2}[./]\d{1,2}[./]\d{4}")
TOTALS = re.compile(
    r"(grand |sub)?(totals?|sum|average|mean)|(gesamt|zwischen)?summe|gesamt|mittelwert|somme|totale|suma|合计|总计"
)


@dataclass(frozen=True)
class Rows:
    """The rows of a table that hold anything. ``where`` is its file, or what a data frame is called in messages."""

    where: str
    columns: dict[str, pa.Array]
    """Cells by :func:`column_key`: text as written, without spaces around it, or values of another Arrow type."""
    names: dict[str, str]
    """The columns' names as written, by :func:`column_key`."""
    lines: Array | None = None
    """int32[n]: the line of the file on which each row begins; None: rows are counted from 1."""
    separator: str = ","
    source: SourceFile | None = None
    left_out: dict[str, int] = field(default_factory=dict)
    """Rows that are no data, by reason."""

    def __len__(self) -> int:
        return len(next(iter(self.columns.values()), ()))

    def __contains__(self, name: str) -> bool:
        return column_key(name) in self.columns

    def place(self, row: int) -> str:
        """``file:line`` of a row, or its number."""
        return f"{self.where}, row {row + 1}" if self.lines is None else f"{self.where}:{self.lines[row]}"

    def written(self, row: int, name: str) -> str:
        """One cell as it is written."""
        return str(self.columns[column_key(name)][row])

    def fault(self, row: int, name: str, text: str, hint: str | None = None) -> InputError:
        """The error for one cell."""
        key = column_key(name)
        return InputError(f"column {self.names.get(key, name)}: {text}", where=self.place(row), hint=hint)

    def is_text(self, name: str) -> bool:
        """Whether the cells are text, of which numbers and dates are still to be made."""
        return column_key(name) in self.columns and pa.types.is_string(self.columns[column_key(name)].type)

    def text(self, name: str) -> pa.Array:
        """A column of text, null where the cell is empty or says so (:data:`MISSING`) or the table lacks the column."""
        column = self.columns.get(column_key(name))
        if column is None:
            return pa.nulls(len(self), pa.utf8())
        if not pa.types.is_string(column.type):
            return _as_text(column)
        missing = pc.is_in(pc.utf8_lower(column), value_set=pa.array(MISSING))
        return pc.if_else(missing, pa.scalar(None, pa.utf8()), column)

    def numbers(self, name: str) -> Array:
        """A column of numbers, float64[n], NaN where :meth:`text` is null; InputError for the first that is none.

        With semicolons or tabs between cells a comma is a decimal comma. Thousands separators are refused: 12.000 is
        12 to some programs and 12000 to others.
        """
        column = self.columns.get(column_key(name))
        if column is not None and not pa.types.is_string(column.type):
            return self._finite(self._typed_numbers(column, name), name)
        text = self.text(name)
        if self.separator != ",":
            self._refuse_thousands(text, name)
            text = pc.replace_substring(text, ",", ".")
        try:
            values = np.asarray(pc.fill_null(text.cast(pa.float64()), np.nan).to_numpy(zero_copy_only=False))
        except pa.ArrowInvalid:
            values = np.array([self._number(row, name, cell) for row, cell in enumerate(text.to_pylist())])
        return self._finite(values, name)

    def integers(self, name: str) -> tuple[Array, Array]:
        """A column of whole numbers as (int64[n], present bool[n]); ``3.0`` and ``3E+00`` are 3, absent ones are 0."""
        values = self.numbers(name)
        present = ~np.isnan(values)
        values = np.where(present, values, 0)
        for row in np.flatnonzero(values != np.trunc(values)):
            raise self.fault(int(row), name, f"{self.written(int(row), name)!r} is not a whole number")
        for row in np.flatnonzero(abs(values) >= 2.0**63):
            raise self.fault(int(row), name, f"{self.written(int(row), name)} is absurdly large")
        return values.astype(np.int64), present

    def without_totals(self, name: str, amounts: Sequence[str]) -> Rows:
        """The table without totals rows at its end: called so in column ``name``, or the sum of ``amounts`` above."""
        keep = len(self)
        names = self.columns[column_key(name)]
        while keep and TOTALS.fullmatch(str(names[keep - 1]).rstrip(" :").casefold()):
            keep -= 1
        if keep == len(self) > 2 and amounts and all(_ends_with_sum(self.numbers(amount)) for amount in amounts):
            keep -= 1
        return self if keep == len(self) else self.kept(np.arange(keep), "totals row")

    def kept(self, rows: Array, reason: str) -> Rows:
        """The table with ``rows`` (their numbers) alone; the others are counted as left out for ``reason``."""
        columns = {key: column.take(pa.array(rows)) for key, column in self.columns.items()}
        left_out = self.left_out | {reason: self.left_out.get(reason, 0) + len(self) - len(rows)}
        lines = None if self.lines is None else self.lines[rows]
        return replace(self, columns=columns, lines=lines, left_out=left_out)

    def _finite(self, values: Array, name: str) -> Array:
        for row in np.flatnonzero(np.isinf(values)):
            raise self._not_a_number(int(row), name)
        return values

    def _typed_numbers(self, column: pa.Array, name: str) -> Array:
        try:
            filled = pc.fill_null(column.cast(pa.float64(), safe=False), np.nan)
        except (pa.ArrowInvalid, pa.ArrowNotImplementedError):
            raise InputError(f"column {name} holds {column.type}, expected numbers", where=self.where) from None
        return np.asarray(filled.to_numpy(zero_copy_only=False))

    def _refuse_thousands(self, text: pa.Array, name: str) -> None:
        """Points that only ever stand before three digits may be thousands points where commas are decimal."""
        grouped = pc.fill_null(pc.match_substring_regex(text, r"^[-+]?[1-9]\d{0,2}(\.\d{3})+$"), False)
        pointed = pc.fill_null(pc.match_substring(text, "."), False)
        if pc.any(grouped).as_py() and pc.all(pc.equal(grouped, pointed)).as_py():
            row = pc.index(grouped, True).as_py()
            raise self._not_a_number(row, name, f"{self.written(row, name)!r} may have a thousands point")

    def _number(self, row: int, name: str, cell: str | None) -> float:
        try:
            return float("nan" if cell is None else cell)
        except ValueError:
            raise self._not_a_number(row, name) from None

    def _not_a_number(self, row: int, name: str, text: str | None = None) -> InputError:
        written = self.written(row, name)
        hint = "write numbers without units and thousands separators, as 12000 or 0.5"
        if _DATE.match(written):
            hint = "write times as seconds since the start of the trace"
        return self.fault(row, name, text or f"{written!r} is not a number", hint)


def _as_text(column: pa.Array) -> pa.Array:
    """Values as text; whole numbers that pandas made fractions, because one is missing, are whole again."""
    if pa.types.is_floating(column.type):
        whole = pc.all(pc.equal(pc.floor(column), column)).as_py() is not False
        if whole and (pc.max(pc.abs(column)).as_py() or 0) < 2**53:
            column = column.cast(pa.int64())
    return column.cast(pa.utf8())


def _ends_with_sum(values: Array) -> bool:
    above = np.nansum(values[:-1])
    return bool(above > 0 and np.isclose(values[-1], above, rtol=1e-9))


def read_csv(path: Path, required: Sequence[str], *, usual: Collection[str] = (), encoding: str | None = None) -> Rows:
    """Read a non-empty CSV file with :func:`~ksched.common.csv_files.read_text` and record its checksum."""
    table = read_text(path, required, usual=usual, encoding=encoding)
    if not len(table.lines):
        raise InputError("has no rows", where=str(path))
    left_out = {"blank line": table.blank_lines} if table.blank_lines else {}
    return Rows(str(path), table.columns, table.names, table.lines, table.separator, SourceFile.of(path), left_out)
