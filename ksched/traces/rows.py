"""Rows of a user's table: columns found by name in any case, and errors that name the place of a cell."""

from __future__ import annotations

import re
from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any, TypeVar

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc

from ksched.common.csv_files import (
    HEADER_WITHIN,
    TextTable,
    column_key,
    is_numbering,
    is_value,
    missing_header,
    read_text,
    refuse_values_as_header,
)
from ksched.common.open_questions import Remedy
from ksched.common.warning_record import Rank, WarningRecord
from ksched.errors import InputError
from ksched.traces.schema import SourceFile

Array = np.ndarray[Any, np.dtype[Any]]
T = TypeVar("T")

MISSING = ("", "-", "--", "na", "n/a", "#n/a", "<na>", "nan", "nat", "null", "none", "<none>", "(null)", "\\n")
"""Spellings of a missing value in R, pandas, SQL tools and spreadsheets, in lower case."""
_DATE = re.compile(r"\d{4}-\d\d-\d\d|\d{1,2}[./]\d{1,2}[./]\d{4}")
_SUFFIX = r"([eE][-+]?\d+)?\s*[a-zA-Z%]*$"
_DECIMAL = {
    "point": r"^[-+]?([1-9]\d{0,2}(,\d{3})+|\d*)(\.\d*)?" + _SUFFIX,
    "comma": r"^[-+]?([1-9]\d{0,2}(\.\d{3})+|\d*)(,\d*)?" + _SUFFIX,
}
TOTALS = re.compile(
    r"(grand |sub)?(totals?|sum|average|mean)|(gesamt|zwischen)?summe|gesamt|mittelwert|somme|totale|suma|合计|总计"
)
_NO_NAMES = ("unknown", "unlimited", *MISSING)
"""What a row of data may have in place of a number."""


@dataclass(frozen=True)
class TableRows:
    """The non-blank rows of a table. ``where`` is its file, or the name of a data frame in messages."""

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
    """Number of dropped rows, by reason."""
    decimal: str | None = None
    """``point`` or ``comma``; None: inferred per column."""
    notes: dict[str | WarningRecord, list[str]] = field(default_factory=dict)
    """Each inference or warning, with the columns it applies to. Shared with the tables derived from this one."""
    roles: dict[str, str] = field(default_factory=dict)
    """By key, what the import used a column for that has no meaning, such as a join. Shared like ``notes``."""
    conflicting: frozenset[str] = frozenset()
    """The keys of duplicate columns with different values. Reading one is an error."""
    parts: tuple[tuple[int, str], ...] = ()
    """For rows from several files: the number of lines before each file, and its path."""
    positions: Array | None = None
    """int64[n]: each row's position before any was dropped; None if none was."""
    has_options: bool = True
    """Whether options such as ``--column`` and ``--decimal`` apply to the table, so that a hint may name them."""

    def __len__(self) -> int:
        return len(next(iter(self.columns.values()), ()))

    def __contains__(self, name: str) -> bool:
        return column_key(name) in self.columns

    def origins(self) -> Array:
        """Return each row's position in the table as it was read."""
        return np.arange(len(self)) if self.positions is None else self.positions

    def place(self, row: int) -> str:
        """Return ``file:line`` of a row, or its number."""
        if self.lines is None:
            return f"{self.where}, row {row + 1}"
        above, path = max((part for part in self.parts if part[0] < self.lines[row]), default=(0, self.where))
        return f"{path}:{self.lines[row] - above}"

    def written(self, row: int, name: str) -> str:
        """Return the original text of a cell."""
        return str(self.columns[column_key(name)][row])

    def fault(self, row: int, name: str, text: str, hint: str | None = None) -> InputError:
        """Build the error for one cell."""
        key = column_key(name)
        return InputError(f"column {self.names.get(key, name)}: {text}", where=self.place(row), hint=hint)

    def refuse(self, wrong: Array, name: str, problem: str, hint: str | None = None) -> None:
        """Raise InputError for the first cell that is ``wrong``, if any."""
        if wrong.any():
            row = int(wrong.argmax())
            raise self.fault(row, name, f"{self.written(row, name)!r} {problem}", hint)

    def check_unique(self, name: str) -> None:
        """Raise InputError if several different columns have this name."""
        if column_key(name) in self.conflicting:
            raise InputError(f"column {name} occurs twice", where=self.where, hint="drop or rename one")

    def check_header(self, example: str) -> None:
        """Refuse a header that is a row of data: it has numbers or dates, and names no column of such values."""
        names = list(self.names.values())
        if not any(map(is_value, names)) or is_numbering(names):
            return
        for key, name in self.names.items():
            cells = [cell for cell in _as_text(self.columns[key][:HEADER_WITHIN]).to_pylist() if cell]
            is_name = not is_value(name) and name.casefold() not in _NO_NAMES
            if is_name and 2 * sum(map(is_value, cells)) > len(cells):
                return
        raise missing_header(names, self.where, example)

    def varies(self, name: str) -> bool:
        """Return whether a column has more than one value. An empty cell counts as one."""
        return column_key(name) in self.conflicting or len(self.text(name).unique()) > 1

    def note(self, name: str, text: str | WarningRecord) -> None:
        """Record an inference about a column."""
        columns, name = self.notes.setdefault(text, []), self.names[column_key(name)]
        if name not in columns:
            columns.append(name)

    def warn(self, name: str, kind: str, text: str, rank: Rank = Rank.NORMAL) -> None:
        """Record a warning about a column."""
        self.note(name, WarningRecord(kind, text, rank=rank))

    def parse(
        self, name: str, parse: Callable[[str], T], *, text: pa.Array | None = None, hint: str | None = None
    ) -> tuple[list[T], Array]:
        """Parse each distinct cell once, and report a ValueError with the cell's line.

        Returns the values and each row's position among them. An empty cell has the position after the last value.
        """
        encoded = (self.text(name) if text is None else text).dictionary_encode()
        codes = encoded.indices.fill_null(len(encoded.dictionary)).to_numpy().astype(np.int64)
        values = []
        for code, cell in enumerate(encoded.dictionary.to_pylist()):
            try:
                values.append(parse(cell))
            except ValueError as error:
                self.refuse(codes == code, name, str(error).removeprefix(f"{cell!r} "), hint)
        return values, codes

    def with_columns(self, columns: Mapping[str, pa.Array]) -> TableRows:
        """Return the table with these columns added or replaced."""
        cells = self.columns | {column_key(name): column for name, column in columns.items()}
        return replace(self, columns=cells, names=self.names | {column_key(name): name for name in columns})

    def without(self, dropped: Array, reason: str) -> TableRows:
        """Drop the rows of a mask, and count them under ``reason``."""
        return self.kept(np.flatnonzero(~dropped), reason) if dropped.any() else self

    def is_text(self, name: str) -> bool:
        """Return whether the column holds unparsed text."""
        return column_key(name) in self.columns and pa.types.is_string(self.columns[column_key(name)].type)

    def has_only_digits(self, name: str) -> bool:
        """Return True only if a column is text of digits, points and signs. It costs far less than a pattern."""
        if not self.is_text(name):
            return False
        characters = self.columns[column_key(name)].buffers()[2]
        return characters is not None and not characters.to_pybytes().translate(None, b"0123456789.-")

    def text(self, name: str) -> pa.Array:
        """Read text; null for a :data:`MISSING` value, or if the table lacks the column."""
        self.check_unique(name)
        column = self.columns.get(column_key(name))
        if column is None:
            return pa.nulls(len(self), pa.utf8())
        if not pa.types.is_string(column.type):
            return _as_text(column)
        lowered = column if self.has_only_digits(name) else pc.utf8_lower(column)
        missing = pc.is_in(lowered, value_set=pa.array(MISSING, pa.utf8()))
        return pc.if_else(missing, pa.scalar(None, pa.utf8()), column) if missing.true_count else column

    def numbers(self, name: str) -> Array:
        """Read float64[n], NaN for a missing value. Raise InputError for a cell that is not a number."""
        self.check_unique(name)
        column = self.columns.get(column_key(name))
        cells = self.numeric_text(name) if column is None or self.is_text(name) else column
        try:
            values = np.asarray(pc.fill_null(cells.cast(pa.float64(), safe=False), np.nan))
        except (pa.ArrowInvalid, pa.ArrowNotImplementedError):
            if not self.is_text(name):
                raise InputError(f"column {name} holds {cells.type}, expected numbers", where=self.where) from None
            values = np.array([self._number(row, name, cell) for row, cell in enumerate(cells.to_pylist())])
        for row in np.flatnonzero(np.isinf(values)):
            raise self._not_a_number(int(row), name)
        return values

    def integers(self, name: str) -> tuple[Array, Array]:
        """Read (int64[n], present bool[n]); ``3.0`` and ``3E+00`` are 3, missing values are 0."""
        values = self.numbers(name)
        present = ~np.isnan(values)
        values = np.where(present, values, 0)
        self.refuse(values != np.trunc(values), name, "is not a whole number")
        for row in np.flatnonzero(abs(values) >= 2.0**63):
            raise self.fault(int(row), name, f"{self.written(int(row), name)} is implausibly large")
        return values.astype(np.int64), present

    def without_totals(self, name: str, amounts: Sequence[str]) -> TableRows:
        """Drop trailing totals rows: labelled as such in column ``name``, or holding the sums of ``amounts``."""
        keep = len(self)
        names = self.columns[column_key(name)]
        while keep and TOTALS.fullmatch(str(names[keep - 1]).rstrip(" :").casefold()):
            keep -= 1
        if keep == len(self) > 2 and amounts and all(_ends_with_sum(self.numbers(amount)) for amount in amounts):
            keep -= 1
        return self if keep == len(self) else self.kept(np.arange(keep), "totals row")

    def without_labelled_totals(self) -> TableRows:
        """Drop a file's trailing rows whose first cell is a word such as Total."""
        return self if self.lines is None or not self.columns else self.without_totals(next(iter(self.columns)), ())

    def kept(self, rows: Array, reason: str) -> TableRows:
        """Keep the rows at these positions, and count the others under ``reason``."""
        columns = {key: column.take(pa.array(rows)) for key, column in self.columns.items()}
        left_out = self.left_out | {reason: self.left_out.get(reason, 0) + len(self) - len(rows)}
        lines = None if self.lines is None else self.lines[rows]
        return replace(self, columns=columns, lines=lines, left_out=left_out, positions=self.origins()[rows])

    def numeric_text(self, name: str) -> pa.Array:
        """Return a column's text with decimal points and without thousands separators.

        ``86,400`` is refused unless another cell of the column, or ``decimal``, shows which mark is the decimal one.
        """
        text = self.text(name)
        if self.separator == "," and self.decimal is None and self.has_only_digits(name):
            return text
        marked = matches(text, r"^[-+]?\d*[.,][\d.,]*" + _SUFFIX)
        if not marked.any() or not self.is_text(name):
            return text
        has_comma = (marked & matches(text, ",")).any()
        if not has_comma and self.separator == "," and self.decimal is None:
            return text
        fits = {mark: matches(text, pattern) & marked for mark, pattern in _DECIMAL.items()}
        possible = [mark for mark in fits if self.decimal in (None, mark) and fits[mark][marked].all()]
        if self.decimal is not None:
            self.refuse(marked & ~fits[self.decimal], name, f"is not a number with a decimal {self.decimal}")
        if len(possible) != 1:
            problem = f"may have a thousands {'comma' if has_comma else 'point'} or a decimal one"
            hint = "remove thousands separators, or append a 0 to the decimals"
            if self.has_options:
                marks = ("comma", "point") if self.separator == ";" else ("point", "comma")
                first, second = (f"--decimal {mark}" for mark in marks)
                hint = Remedy(f"remove thousands separators, or give {first} or {second}", first)
            self.refuse(fits["point"] & fits["comma"], name, problem, hint)
        plain = pc.replace_substring(text, "," if possible == ["point"] else ".", "") if possible else text
        if has_comma or possible != ["point"]:
            self.note(name, f"numbers read with a decimal {' or '.join(possible or fits)}")
        return pc.if_else(marked, pc.replace_substring(plain, ",", "."), text)

    def _number(self, row: int, name: str, cell: str | None) -> float:
        try:
            return float("nan" if cell is None else cell)
        except ValueError:
            raise self._not_a_number(row, name) from None

    def _not_a_number(self, row: int, name: str) -> InputError:
        written = self.written(row, name)
        hint = "write numbers without units and thousands separators, as 12000 or 0.5"
        if _DATE.match(written):
            hint = "write times as seconds since the start of the trace"
        elif self.is_text(name) and len(self) > 1 and not matches(self.text(name), r"^\W*\d").any():
            hint = "no cell of this column is: if it has another meaning, rename it"
            if self.has_options:
                hint += " or choose another with --column"
        return self.fault(row, name, f"{written!r} is not a number", hint)


def matches(text: pa.Array, pattern: str) -> Array:
    """Return bool[n]: whether each cell contains the regular expression; False for null."""
    return np.asarray(pc.match_substring_regex(text, pattern).fill_null(False))


def translated(texts: pa.Array, translate: Callable[[str], Any], to: pa.DataType) -> pa.Array:
    """Apply ``translate`` once to each distinct string, keeping nulls."""
    encoded = texts.dictionary_encode()
    return pa.array([translate(text) for text in encoded.dictionary.to_pylist()], to).take(encoded.indices)


def model_lists(texts: pa.Array, spellings: Mapping[str, str], clean: Callable[[str], str]) -> pa.Array:
    """Parse lists of GPU models such as ``A|B``. ``spellings`` has the nodes' name for each lower-case one."""

    def models(text: str) -> list[str] | None:
        return [spellings.get(name.casefold(), name) for name in map(clean, text.split("|")) if name] or None

    return translated(texts, models, pa.list_(pa.utf8()))


def _as_text(column: pa.Array) -> pa.Array:
    """Convert values to text, restoring integers that pandas turned into floats."""
    if pa.types.is_floating(column.type):
        whole = pc.all(pc.equal(pc.floor(column), column)).as_py() is not False
        if whole and (pc.max(pc.abs(column)).as_py() or 0) < 2**53:
            column = column.cast(pa.int64())
    try:
        return column.cast(pa.utf8())
    except pa.ArrowException:
        return pa.array([cell_text(value) for value in column.to_pylist()], pa.utf8())


def cell_text(value: Any) -> str | None:
    """Write a value as a cell: the items of a list or mapping with | between them, pairs as ``key=value``."""
    if isinstance(value, Mapping):
        value = list(value.items())
    if isinstance(value, list | tuple | set | frozenset) or (isinstance(value, np.ndarray) and value.ndim):
        present = (item for item in value if not isinstance(item, tuple) or all(part is not None for part in item))
        items = ["=".join(map(str, item)) if isinstance(item, tuple) else cell_text(item) for item in present]
        texts = [text for text in items if text]
        return "|".join(sorted(texts) if isinstance(value, set | frozenset) else texts) or None
    return None if value is None else str(value).removesuffix(".0" if isinstance(value, float) else "")


def _ends_with_sum(values: Array) -> bool:
    above = np.nansum(values[:-1])
    return bool(above > 0 and np.isclose(values[-1], above, rtol=1e-9))


def read_csv(path: Path, required: Sequence[str], *, usual: Collection[str] = ()) -> TableRows:
    """Read a non-empty CSV file with :func:`~ksched.common.csv_files.read_text` and record its checksum."""
    rows = file_rows(path, read_text(path, required, usual=usual))
    return replace(rows, has_options=False)


def file_rows(path: Path, table: TextTable) -> TableRows:
    """Wrap the text of a file, which must have rows."""
    if not len(table.lines):
        refuse_values_as_header(table.names.values(), str(path))
        raise InputError("has no rows", where=str(path))
    left_out = {"blank line": table.blank_lines} if table.blank_lines else {}
    return TableRows(str(path), table.columns, table.names, table.lines, table.separator, SourceFile.of(path), left_out)
