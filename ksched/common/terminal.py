"""Terminal output that loses nothing: names are printed literally, and tables drop columns, never digits, to fit."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import TYPE_CHECKING, Any

import rich.console
from rich.padding import Padding
from rich.table import Table
from rich.text import Text

if TYPE_CHECKING:
    from rich.status import Status


class Console(rich.console.Console):
    """A console that interprets neither markup (``pack[cpu]``) nor emoji codes (``gpu:a:1``). Style with ``Text``."""

    def __init__(self, **options: Any) -> None:
        super().__init__(markup=False, emoji=False, **options)

    def status(self, status: rich.console.RenderableType, **options: Any) -> Status:
        """Show a spinner; rich would parse its text as markup regardless of the console's setting."""
        return super().status(Text(status) if isinstance(status, str) else status, **options)


def plain_table(*texts: str, numbers: Iterable[str] = ()) -> Table:
    """Start a borderless table with columns of texts, then right-aligned ones. Long cells are folded."""
    table = Table(box=None, pad_edge=False, padding=(0, 2, 0, 0), header_style="dim")
    for heading in texts:
        table.add_column(heading, overflow="fold")
    for heading in numbers:
        table.add_column(heading, justify="right", overflow="fold")
    return table


def indented(content: rich.console.RenderableType, spaces: int = 2) -> Padding:
    """Indent every line of ``content``."""
    return Padding(content, (0, 0, 0, spaces), expand=False)


def print_table(
    console: rich.console.Console,
    header: Sequence[str],
    rows: Sequence[Sequence[str]],
    *,
    dispensable: Iterable[str] = (),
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
