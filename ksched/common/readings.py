"""How the first rows of a user's table were read, as traces and plans store it and as commands print it."""

from __future__ import annotations

import sys
import textwrap
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any

from ksched.common.options import Options

_WIDTH = 80
_MAX_CELL = 24
_GAP = "  "
_printed: set[Reading] = set()


class ReadColumn(Options):
    """A column's ``header``, its ``meaning`` with the unit, and its first ``values`` after the conversion.

    ``option`` is the name under which ``--unit`` changes a unit that is only assumed; otherwise it is empty.
    """

    header: str
    meaning: str
    values: tuple[str, ...]
    option: str = ""


class Reading(Options):
    """The ``columns`` of the table ``name``, whose file has the checksum ``sha256``.

    ``is_of_nodes`` marks the node table.
    """

    name: str
    sha256: str = ""
    columns: tuple[ReadColumn, ...]
    is_of_nodes: bool = False


def distinct(readings: Iterable[Reading]) -> list[Reading]:
    """Keep the first of the tables that have the same headers and were read in the same way."""
    firsts: dict[object, Reading] = {}
    for reading in readings:
        firsts.setdefault(tuple((column.header, column.meaning) for column in reading.columns), reading)
    return list(firsts.values())


def stored_readings(plan: Mapping[str, Any]) -> list[Reading]:
    """Return the readings in a plan.json."""
    imports = plan.get("imports", {}).values()
    return [Reading.model_validate(reading) for imported in imports for reading in imported.get("readings", ())]


def print_readings(readings: Iterable[Reading], known: Iterable[Reading] = ()) -> None:
    """Print to standard error the readings that the user has not seen, in this process or as ``known``."""
    _printed.update(known)
    unseen = [reading for reading in readings if reading not in _printed]
    sys.stderr.writelines(f"{line}\n" for line in reading_lines(distinct(unseen)))
    _printed.update(unseen)


def reading_lines(readings: Sequence[Reading]) -> list[str]:
    """Lay out some readings for a terminal. The columns of a wide table continue in further blocks."""
    from rich.cells import cell_len  # a worker reads a trace's readings, but never prints them

    lines = []
    for reading in readings:
        labels = _padded([reading.name, "read as", *[""] * len(reading.columns[0].values)])
        block = labels
        for column in reading.columns:
            cells = _padded([column.header, column.meaning, *column.values])
            if cell_len(block[0] + _GAP + cells[0]) > _WIDTH:
                lines += block
                block = labels
            block = [line + _GAP + cell for line, cell in zip(block, cells, strict=True)]
        lines += block
    return [*(line.rstrip() for line in lines), *_legend(readings)]


def _padded(texts: Sequence[str]) -> list[str]:
    from rich.cells import cell_len, set_cell_size

    cells = [" ".join(text.split()) for text in texts]
    cells = [cell if cell_len(cell) <= _MAX_CELL else f"{set_cell_size(cell, _MAX_CELL - 3)}..." for cell in cells]
    width = max(map(cell_len, cells))
    return [set_cell_size(cell, width) for cell in cells]


def _legend(readings: Sequence[Reading]) -> Iterator[str]:
    options = dict.fromkeys(column.option for reading in readings for column in reading.columns if column.option)
    if options:
        text = f"? marks an assumed unit. To change one: --unit NAME=UNIT, for {', '.join(options)}"
        yield from textwrap.wrap(text, _WIDTH)
