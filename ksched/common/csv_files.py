"""CSV input, plain or gzipped.

:func:`read_text` reads tables saved by people, spreadsheets, R or pandas. It detects the separator, the encoding and
the header row, and keeps line numbers for errors. For large machine-written files with known columns,
:func:`read_plain` streams typed columns and :func:`read_numbers` reads numeric logs with comments.
"""

from __future__ import annotations

import codecs
import csv
import io
import json
import math
import re
import unicodedata
from array import array
from collections import Counter
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from functools import lru_cache
from itertools import chain, islice
from pathlib import Path
from typing import TYPE_CHECKING, Any, NamedTuple

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc

from ksched.common import aligned_text
from ksched.common.files import is_zipped, opened
from ksched.errors import InputError, nearest

if TYPE_CHECKING:
    import pandas as pd

Array = np.ndarray[Any, np.dtype[Any]]

SEPARATORS = (",", ";", "\t", "|")
HEADER_WITHIN = 50
"""Lines of the file among which the header is looked for."""
BATCH = 1 << 11
KNOWN_HEADERS = 1 << 14
"""The size of the caches of functions of a header. Each header is compared with every meaning."""
SIGNATURES = {
    b"PK\x03\x04": "an Excel workbook (.xlsx) or another zip archive",
    b"\xd0\xcf\x11\xe0": "an Excel workbook (.xls)",
    b"PAR1": "a Parquet file",
}
TEXT, NUMBER, TIME, ZONED_TIME = pa.utf8(), pa.float64(), pa.timestamp("s"), pa.timestamp("s", "UTC")
NULLS = ["", "NA", "N/A", "NaN", "nan", "None", "null", "NULL"]
CUT = ("Truncated compressed stream", "zlib inflate failed", "gzip")
LINE_END = b"\n"
END = "\x03"
"""A sentinel last line: a row that contains it has an unclosed quote."""

_MAX_CELL_CHARACTERS = 2**31 - 1
"""The most that Windows allows. Python's default is too small for a list of 15,000 jobs."""
_NOT_A_TABLE = "if this is a log or a report rather than a table, convert it to CSV with a header"

BIDDING_ZONE = "BZN|"
"""ENTSO-E ends a header with the name of the zone, which has no cells."""

ROW_NAMES = "(rows)"
"""If this is among the usual columns, a first column without a header is kept under this name."""


def with_row_names(table: Any) -> Any:
    """Name a pandas index of texts, such as the zones of a square, so that it becomes a column."""
    index = getattr(table, "index", None)
    if getattr(index, "inferred_type", None) == "string" and table.index.name is None:
        return table.rename_axis(ROW_NAMES)
    return table


class Repair(NamedTuple):
    """Functions that mend a ``|``-separated table whose writer escapes nothing. Both get the column keys first."""

    lines: Callable[[Sequence[str], Iterable[str]], Iterator[str]]
    """Quotes the cells that span several lines."""
    cells: Callable[[Sequence[str], list[str]], list[str]]
    """Rejoins a row that has too many cells."""


class TextTable(NamedTuple):
    """Text columns and their original names, both by :func:`column_key`, with the first line of each row."""

    columns: dict[str, pa.Array]
    names: dict[str, str]
    lines: Array
    separator: str
    blank_lines: int


def _no_break_space(error: UnicodeError) -> tuple[str, int]:
    """Decode a stray 0xA0. Unlike a letter, it means the same in each of Windows' code pages 1250 to 1258."""
    if isinstance(error, UnicodeDecodeError) and error.object[error.start : error.end] == b"\xa0":
        return "\N{NO-BREAK SPACE}", error.end
    raise error


_WINDOWS_SPACES = "ksched.windows-spaces"
codecs.register_error(_WINDOWS_SPACES, _no_break_space)


def read_text(
    path: Path,
    required: Sequence[str],
    *,
    usual: Collection[str] = (),
    repair: Repair | None = None,
) -> TextTable:
    """Read all columns of a CSV file as text. The table may have no rows.

    Args:
        path: The file.
        required: Columns that the header must have.
        usual: Column keys that identify the header row if none are required.
        repair: How to mend the rows of a ``|``-separated table.

    Raises:
        InputError: The file is unreadable or not CSV, lacks a column, or has a row of the wrong width.
    """
    with _decoded(path) as lines:
        return read_lines(path, lines, required, usual, repair)


def read_text_pieces(path: Path, usual: Collection[str], max_cells: int) -> Iterator[TextTable]:
    """Read a file like :func:`read_text`, in consecutive tables of about ``max_cells``."""
    with _decoded(path) as lines:
        yield from _pieces(path, lines, (), usual, None, max_cells)


@contextmanager
def _decoded(path: Path) -> Iterator[Iterator[str]]:
    """Open the lines of a text file, and turn the errors of decoding and splitting them into InputError."""
    csv.field_size_limit(_MAX_CELL_CHARACTERS)
    try:
        with opened(path) as file:
            start = file.read(4)
            for signature, kind in SIGNATURES.items():
                if start.startswith(signature):
                    raise InputError(f"is {kind}, not CSV text", where=str(path), hint="save the table as CSV UTF-8")
            file.seek(0)
            with io.TextIOWrapper(file, json.detect_encoding(start), _WINDOWS_SPACES, newline="") as lines:
                yield lines
    except csv.Error as error:
        raise InputError(f"not CSV: {error}", where=str(path)) from None
    except UnicodeError as error:
        raise _not_text(path, error) from None


def _not_text(path: Path, error: UnicodeError) -> InputError:
    """Locate the first undecodable byte. Decoding is chunked, so this reads the file again."""
    place, text = str(path), f"not text: {error}"
    with opened(path) as file:
        data = file.read()
    try:
        data.decode("utf-8", _WINDOWS_SPACES)
    except UnicodeDecodeError as first:
        text = f"not UTF-8 text: byte {first.start} is {data[first.start]:#x}"
        place = f"{path}:{data.count(LINE_END, 0, first.start) + 1}"
    hint = "save it as CSV UTF-8; spreadsheets on Windows otherwise write the system's code page"
    return InputError(text, where=place, hint=hint)


def read_lines(
    path: Path, lines: Iterator[str], required: Sequence[str], usual: Collection[str], repair: Repair | None = None
) -> TextTable:
    """Read decoded lines like :func:`read_text`. Without ``required`` columns, they may be aligned with spaces."""
    return next(_pieces(path, lines, required, usual, repair, math.inf))


def _pieces(
    path: Path,
    lines: Iterator[str],
    required: Sequence[str],
    usual: Collection[str],
    repair: Repair | None,
    max_cells: float,
) -> Iterator[TextTable]:
    head = list(islice(lines, HEADER_WITHIN))
    separator, above = _layout(head, [column_key(name) for name in required] or usual, exact=bool(required))

    def is_known(name: str) -> bool:
        return column_key(name) in usual

    if not required and (aligned := aligned_text.find_header(head, is_known, SEPARATORS)) is not None:
        separator, above = "\t", aligned
        head, lines = [""] * above, map(_quoted, aligned_text.split_lines([*head[above:], *lines], is_known))
    text: Iterator[str] = chain(head, lines, [END])
    reader = _reader(text, separator)
    for _ in range(above):
        next(reader)
    header = next(reader)
    if ROW_NAMES in usual and header and not column_key(header[0]):
        header[0] = ROW_NAMES
    keys = _header(header, required, f"{path}:{reader.line_num}")
    if header == [END]:
        raise InputError("has no rows", where=str(path))
    names = {key: name.strip().strip("\ufeff") for key, name in zip(keys, header, strict=True)}
    repair = repair if separator == "|" else None
    body = _reader(repair.lines(keys, text) if repair else text, separator)
    is_doubtful = bool(usual) and not required and known_columns(keys, usual) < len(keys) / 2
    hint = f"line {reader.line_num} was read as the header; {_NOT_A_TABLE}"
    rows = _rows(body, reader.line_num, keys, path, repair, hint if is_doubtful else None)
    yield _next_piece(rows, keys, names, separator, max_cells)
    while len((piece := _next_piece(rows, keys, names, separator, max_cells)).lines):
        yield piece


def _next_piece(
    rows: Iterator[tuple[int, Sequence[str]]],
    keys: Sequence[str],
    names: dict[str, str],
    separator: str,
    max_cells: float,
) -> TextTable:
    chunks: list[list[pa.Array]] = []
    starts, blank = array("i"), 0
    while len(starts) * len(keys) < max_cells and (batch := list(islice(rows, BATCH))):
        filled = [row for _, row in batch if row]
        blank += len(batch) - len(filled)
        starts.extend(line for line, row in batch if row)
        chunks.append([pa.array(cells, pa.utf8()) for cells in zip(*filled, strict=True)])
    if not starts:
        chunks.append([pa.array([], pa.utf8())] * len(keys))
    parts = zip(*filter(None, chunks), strict=True)
    columns = {key: _stripped(pa.concat_arrays(part)) for key, part in zip(keys, parts, strict=True) if key}
    return TextTable(columns, names, np.array(starts), separator, blank)


def _rows(
    reader: Any, above: int, keys: Sequence[str], path: Path, repair: Repair | None, hint: str | None
) -> Iterator[tuple[int, Sequence[str]]]:
    """Yield the line on which each row begins, and its cells; none for a blank row. ``above`` lines precede them."""
    line, width = above + 1, len(keys)
    ends_with_zone = bool(keys) and keys[-1].startswith(column_key(BIDDING_ZONE))
    for row in reader:
        if row == [END]:
            return
        if row and row[-1].endswith(END):
            break
        if not "".join(row).strip(" \t\xa0-`"):  # also a ruler, or the end of a Markdown code block
            yield line, ()
        elif len(row) == width:
            yield line, row
        elif len(row) == width - 1 and ends_with_zone:
            yield line, [*row, ""]
        elif len(row) > width and repair and len(joined := repair.cells(keys, row)) == width:
            yield line, joined
        elif len(row) > width and not "".join(row[width:]).strip():
            yield line, row[:width]
        else:
            raise InputError(f"{len(row)} cells, the header has {width} columns", where=f"{path}:{line}", hint=hint)
        line = above + reader.line_num + 1
    raise InputError("a quote is opened and not closed", where=f"{path}:{line}")


def _quoted(cells: Iterable[str]) -> str:
    return "\t".join('"' + cell.strip().replace('"', '""') + '"' for cell in cells)


def known_columns(cells: Iterable[object], known: Collection[str]) -> int:
    """Count the cells that are ``known`` column names."""
    return sum(column_key(str(cell)) in known for cell in cells)


def _reader(lines: Iterable[str], separator: str) -> Any:
    return csv.reader(lines, delimiter=separator, skipinitialspace=True)


def _layout(head: Sequence[str], known: Collection[str], *, exact: bool) -> tuple[str, int]:
    """Return the separator and the number of rows above the header: the row with most ``known`` columns.

    Ties go to the longest row, or to the first if ``exact``.
    """
    marked = re.fullmatch(r'\ufeff?"?sep=(.)"?[\s,;]*', head[0], re.IGNORECASE) if head else None
    best, found = (SEPARATORS[0], 0), (0, 0, False)
    for separator in marked[1] if marked else SEPARATORS:
        is_below_header = False
        header_width = 0
        for above, row in enumerate(_reader(head, separator)):
            if len(row) == header_width and any(map(is_value, row)):  # data, even if a cell is a column's name
                continue
            if len(row) > 2 and all(row) and not any(map(is_value, row)):
                header_width = len(row)
            names = set(map(column_key.__wrapped__, set(row)))  # cells would only fill its cache
            if len(row) > 1 and not column_key(row[0]) and all(row[1:]) and not is_below_header:
                names.add(ROW_NAMES)
            is_below_header |= len(row) > 2 and all(row)  # a later row may begin with an empty cell
            known_names = sum(name in known for name in names)
            # Decimal commas must not make a row of numbers with another separator the longest.
            if separator == "," and not known_names and any(re.match(r"\d+[^,]*[;\t]", cell) for cell in row[1:]):
                continue
            # A spreadsheet pads a title to the width of its table.
            is_no_title = not exact and sum(map(bool, row)) > 1
            score = (known_names, 0 if exact else len(row), is_no_title)
            if score > found:
                best, found = (separator, above), score
    return best


def _header(row: Sequence[str], required: Sequence[str], where: str) -> list[str]:
    keys = [column_key(name) for name in row]
    for name in required:
        if column_key(name) not in keys:
            header = ",".join(row).strip(END) or "empty"
            words = set(column_key(name).split("_"))
            others = [cell.strip() for cell, key in zip(row, keys, strict=True) if key not in map(column_key, required)]
            near = next((o for o in others if set(column_key(o).split("_")) == words), None) or nearest(name, others)
            hint = (f"is it {near}? " if near else "") + f"expected {','.join(required):.200}"
            raise InputError(f"column {name} is missing; the header is {header:.200}", where=where, hint=hint)
    counts = Counter(keys)
    for key, name in zip(keys, row, strict=True):
        if key and counts[key] > 1:
            if 4 * sum(map(is_value, row)) > len(row):
                raise missing_header(row, where)
            raise InputError(f"column {name.strip()} appears twice", where=where)
    return keys


def refuse_values_as_header(names: Iterable[str], where: str, example: str = "") -> None:
    """Raise InputError if some name of a column is a number or a size. For tables that are of no use as they are."""
    names = list(names)
    if any(re.search(r"(^|\s)\d[\d.,]*[a-zA-Z]{0,3}($|\s)", name) for name in names):
        raise missing_header(names, where, example)


def missing_header(cells: Iterable[str], where: str, example: str = "") -> InputError:
    """Make the error for a first line that is a row of data."""
    hint = "add a first line that names the columns" + (f", such as {example}" if example else "")
    return InputError(f"has no header: its first line holds values ({', '.join(cells):.80})", where=where, hint=hint)


def is_value(cell: str) -> bool:
    """Return whether a cell begins like a number, a size or a date."""
    return re.match(r"\s*[-+]?[.,]?\d", cell) is not None


def is_numbering(cells: Iterable[str]) -> bool:
    """Return whether some cells are the header 0, 1, 2 ..., which pandas writes for columns without names."""
    filled = [cell.strip() for cell in cells if cell.strip()]
    return len(filled) > 1 and filled == [str(number) for number in range(len(filled))]


def _stripped(cells: pa.Array) -> pa.Array:
    cells = pc.utf8_trim(cells, " \t\r\n\xa0\0")
    if pc.all(pc.string_is_ascii(cells)).as_py():
        return cells
    # Before pyarrow 26, utf8_normalize decomposes accents where it is asked to compose them.
    encoded = cells.dictionary_encode()
    composed = [unicodedata.normalize("NFC", text) for text in encoded.dictionary.to_pylist()]
    return pa.array(composed, cells.type).take(encoded.indices)


@lru_cache(maxsize=KNOWN_HEADERS)
def column_key(name: str) -> str:
    """Normalize a column name's case, spaces, hyphens and underscores between words."""
    return re.sub(r"[\s_-]+", "_", unicodedata.normalize("NFKC", name).strip().strip("\ufeff")).casefold()


def read_plain(
    path: Path,
    columns: Mapping[str, pa.DataType],
    *,
    header: bool,
    wanted: Sequence[str] = (),
    keep: Callable[[pa.RecordBatch], pa.Array] | None = None,
) -> pa.Table:
    """Read typed ``columns`` (name -> :data:`TEXT`, :data:`NUMBER` ...), or the ``wanted`` ones of them.

    Without a ``header`` the file has exactly these columns in this order; with one it may have more, in any. Empty
    cells are null. ``keep`` filters each batch while streaming, so only the selected rows use memory.
    Raises InputError for a truncated file, a missing column, or a line with too many, too few or non-numeric cells.
    """
    from pyarrow import csv as arrow_csv

    zipped = is_zipped(path)
    reading = arrow_csv.ReadOptions(column_names=None if header else list(columns), block_size=1 << 22)
    converting = arrow_csv.ConvertOptions(
        column_types=dict(columns),
        include_columns=list(wanted or columns),
        null_values=NULLS,
        strings_can_be_null=True,
    )
    try:
        with pa.input_stream(str(path), compression="gzip" if zipped else None) as stream:
            if keep is None:
                table = arrow_csv.read_csv(stream, reading, convert_options=converting)
            else:
                batches = arrow_csv.open_csv(stream, reading, convert_options=converting)
                table = pa.Table.from_batches((batch.filter(keep(batch)) for batch in batches), batches.schema)
    except KeyError as error:
        hint = f"expected a header with {', '.join(columns)}"
        raise InputError(str(error.args[0]), where=str(path), hint=hint) from None
    except (pa.ArrowException, OSError) as error:
        text = str(error).splitlines()[0]
        if any(part in text for part in CUT):
            raise InputError("damaged or truncated gzip file", where=str(path), hint="fetch it again") from None
        layout = "a header with" if header else "no header and the columns"
        hint = f"expected {layout} {', '.join(columns)}"
        numeric = [name for name in wanted or columns if columns[name] == NUMBER]
        reader = csv.reader(text_lines(path))
        with suppress(csv.Error):
            names = next(reader, []) if header else list(columns)
            for cells in filter(None, reader):
                if problem := _wrong_cells(cells, names, numeric, NULLS):
                    raise InputError(problem, where=f"{path}:{reader.line_num}", hint=hint) from None
        raise InputError(f"not as expected: {text}", where=str(path), hint=hint) from None
    if not table.num_rows:
        raise InputError("has no rows" if keep is None else "has no such rows", where=str(path))
    return table


def text_lines(path: Path) -> Iterator[str]:
    """Yield the lines of a log, plain or gzipped. Its names and comments may be in any encoding."""
    with opened(path) as file:
        encoding = json.detect_encoding(file.read(4))
        file.seek(0)
        with io.TextIOWrapper(file, encoding, errors="replace") as lines:
            yield from lines


def read_numbers(path: Path, names: Sequence[str], *, comment: str, hint: str) -> tuple[pd.DataFrame, Array, list[str]]:
    """Read numbers with spaces between them as (float64 columns, the line of each row, comment lines).

    Raises InputError, with the ``hint``, for a row with too many, too few or non-numeric cells.
    """
    import pandas as pd  # slow to import, and runs do not need it

    values = array("d")
    lines = array("i")
    comments = []
    for number, line in enumerate(text_lines(path), 1):
        cells = line.partition(comment)[0].split()
        if not cells:
            comments.append(line.strip())
            continue
        try:
            row = list(map(float, cells))
        except ValueError:
            row = []
        is_doubtful = len(row) != len(names) or not math.isfinite(sum(row))
        if is_doubtful and (problem := _wrong_cells(cells, names, names, ())):
            raise InputError(problem, where=f"{path}:{number}", hint=hint)
        values.extend(row)
        lines.append(number)
    if not lines:
        raise InputError("has no rows", where=str(path))
    return pd.DataFrame(np.reshape(values, (-1, len(names))), columns=list(names)), np.array(lines), comments


def _wrong_cells(cells: Sequence[str], names: Sequence[str], numeric: Collection[str], nulls: Collection[str]) -> str:
    """Say why a row does not fit its columns; empty if it does."""
    if len(cells) != len(names):
        return f"{len(cells)} fields, expected {len(names)}"
    for name, cell in zip(names, cells, strict=True):
        if name in numeric and cell not in nulls and not is_number(cell):
            return f"{name}: {cell!r:.40} is not a number"
    return ""


def is_number(cell: str) -> bool:
    """Return whether a text is a finite number."""
    try:
        return math.isfinite(float(cell))
    except ValueError:
        return False
