"""Tables that drop columns, never digits, to fit the terminal."""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from rich.console import Console
from rich.table import Table


def print_table(
    console: Console, header: Sequence[str], rows: Sequence[Sequence[str]], *, dispensable: Iterable[str] = ()
) -> None:
    """Print a table, dropping ``dispensable`` columns in order until it fits."""
    widths = {name: max(map(len, column)) for name, *column in zip(header, header, *rows, strict=True)}
    for name in dispensable:
        if _total(widths) <= console.width:
            break
        del widths[name]
    table = Table(*widths, box=None, pad_edge=False)
    for row in rows:
        table.add_row(*(cell for name, cell in zip(header, row, strict=True) if name in widths))
    if _total(widths) > console.width:
        console.width = _total(widths)  # lines that the terminal wraps can be read, cut numbers cannot
    console.print(table)


def _total(widths: dict[str, int]) -> int:
    return sum(widths.values()) + 2 * len(widths)


def same_in_all(header: Sequence[str], rows: Sequence[Sequence[str]]) -> list[str]:
    """Return the columns that are constant across rows."""
    return [name for name, *column in zip(header, *rows, strict=True) if len(set(column)) == 1]
