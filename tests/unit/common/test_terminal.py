"""Tables in narrow terminals, and output for terminals and files that are not UTF-8."""

from __future__ import annotations

import os
import subprocess
import sys

import pytest
from rich.console import Console

from ksched.common.encoding import plain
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


@pytest.mark.parametrize(
    ("text", "ascii_text"),
    [
        ("−1.5 – 2", "-1.5 - 2"),
        ("“a” → b…", '"a" -> b...'),
        ("Zürich", "Zurich"),
        ("中", "\\u4e2d"),
        ("a\udce9", "a\\udce9"),
    ],
)
def test_characters_an_encoding_lacks_get_a_plain_equivalent(text: str, ascii_text: str) -> None:
    assert plain(text) == ascii_text


@pytest.mark.parametrize(("encoding", "written"), [("cp1252", "-1 Zürich \\u4e2d"), ("utf-8", "−1 Zürich 中")])
@pytest.mark.slow
def test_the_command_line_writes_to_any_encoding(encoding: str, written: str) -> None:
    script = (
        "import sys, ksched.cli, ksched.cli.app as module\n"
        "def app(**_):\n    print('−1 Zürich 中'); print('−1 Zürich 中', file=sys.stderr)\n"
        "module.app = app\nksched.cli.main()\n"
    )
    environment = os.environ | {"PYTHONIOENCODING": encoding}
    done = subprocess.run([sys.executable, "-c", script], env=environment, capture_output=True, check=True)
    assert done.stdout.decode(encoding).split() == done.stderr.decode(encoding).split() == written.split()
