"""Export a table of the page as a CSV file for a spreadsheet: unrounded numbers, each kind in a column of its own."""

from __future__ import annotations

import csv
import io
import math
import re
from collections.abc import Iterator, Sequence

from ksched.report.export.load_curves import as_text
from ksched.report.page.tables import Matrix
from ksched.report.page.values import Amount, Phrase, Value

_MONTH = "jan(uary)?|feb(ruary)?|mar(ch)?|apr(il)?|may|june?|july?|aug(ust)?|(sept?|nov|dec)(ember)?|oct(ober)?"
_CONVERTED = re.compile(rf"['#].*|\s*(true|false)\s*|(?=.*\d)([\W\d]|{_MONTH}|(?<=\d)([etz]|\s?[ap]m?))+", re.I | re.S)
"""Text that a spreadsheet would alter: a quotation, an error such as #N/A, a boolean, or a number, date or time."""

_Column = tuple[str, Sequence[float | str]]
"""A heading, and either numbers or texts. A missing one is ""."""


def table_csv(table: Matrix) -> bytes:
    """Format a table with the rows of the page. Columns without any value are left out."""
    columns: list[_Column] = [(table.corner or "name", [title.strip() for title, _ in table.rows])]
    for position, heading in enumerate(table.columns):
        columns += _columns(heading, [cells[position].whole for _, cells in table.rows])
    lines = zip(*([heading, *cells] for heading, cells in columns), strict=True)
    text = io.StringIO()
    # Gnumeric guesses the separator, and would take the minus sign that follows a quoted name for it.
    writer = csv.writer(text, quoting=csv.QUOTE_ALL, lineterminator="\n")
    writer.writerows([_escaped(cell) if isinstance(cell, str) else cell for cell in line] for line in lines)
    # Without the byte-order mark, Excel would assume the system's encoding.
    return text.getvalue().encode("utf-8-sig")


def _columns(heading: str, values: Sequence[Value]) -> Iterator[_Column]:
    """Spread values over columns, with one for each part of a phrase."""
    if any(isinstance(value, Phrase) for value in values):
        rows = [value.parts if isinstance(value, Phrase) else {"": value} for value in values]
        for name in dict.fromkeys(name for parts in rows for name in parts):
            yield from _columns(f"{heading}: {name}" if name else heading, [parts.get(name, "") for parts in rows])
        return
    amounts = [value if isinstance(value, Amount) and math.isfinite(value.number) else None for value in values]
    numbers: list[float | str] = [amount.number if amount else "" for amount in amounts]
    units = {amount.unit for amount in amounts if amount}
    if len(units) > 1:
        yield heading, numbers
        yield f"{heading}: unit", [amount.unit if amount else "" for amount in amounts]
    elif units:
        (unit,) = units
        yield f"{heading} ({unit})" if unit else heading, numbers
    texts = [value if isinstance(value, str) else "" for value in values]
    if any(texts):
        yield heading, texts


def _escaped(text: str) -> str:
    """Put an apostrophe before a text that would not stay text."""
    return f"'{text}" if _CONVERTED.fullmatch(text) else as_text(text)
