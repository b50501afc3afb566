"""Print tables of agreement with recordings."""

from __future__ import annotations

from collections.abc import Iterable


def print_table(title: str, rows: Iterable[tuple[str, int, int]], what: str) -> None:
    from rich.table import Table

    from ksched.common.terminal import Console

    table = Table(box=None, header_style="bold")
    table.add_column(title)
    for column in ("agree", what, "%"):
        table.add_column(column, justify="right")
    for name, agreeing, compared in rows:
        style = None if agreeing == compared else "bold red"
        table.add_row(name, f"{agreeing:,}", f"{compared:,}", percent(agreeing, compared), style=style)
    if table.row_count:
        console = Console(highlight=False)
        console.print(table)
        console.print()


def percent(agreeing: int, compared: int) -> str:
    """Format a percentage with two decimals, never rounding up to 100."""
    return f"{agreeing * 10_000 // max(compared, 1) / 100:.2f}"
