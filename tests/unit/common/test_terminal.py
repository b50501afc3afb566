"""Tables in narrow terminals."""

from __future__ import annotations

from rich.console import Console

from ksched.common.terminal import print_table, same_in_all

HEADER = ["policy", "cluster", "seed", "cost"]
ROWS = [["default", "cluster", "1", "16.164"], ["pack", "cluster", "1", "18.906"]]


def printed(width: int) -> list[list[str]]:
    console = Console(width=width)
    with console.capture() as capture:
        print_table(console, HEADER, ROWS, dispensable=same_in_all(HEADER, ROWS))
    return [line.split() for line in capture.get().splitlines()]


def test_a_table_loses_only_what_is_the_same_in_all_rows_and_no_digit() -> None:
    assert printed(80)[0] == HEADER
    assert printed(24)[0] == ["policy", "seed", "cost"]
    assert printed(5) == [["policy", "cost"], ["default", "16.164"], ["pack", "18.906"]]
