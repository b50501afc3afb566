"""Record how each column of the user's tables was read, and print these records.

An import writes one :class:`ColumnReading` for each column of the tables of jobs, nodes, signals and usage. Traces and
plans store them. The import's table, the summary and the page all print from them.
"""

from __future__ import annotations

import sys
import textwrap
from collections import Counter
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from typing import Any, Literal

from pydantic import Field

from ksched.common.csv_files import column_key
from ksched.common.import_options import EVERY_COLUMN
from ksched.common.nouns import first_of
from ksched.common.options import Options

TableKind = Literal["jobs", "nodes", "signals", "usage"]

FIRST_ROWS = 2
"""The number of values that the record of a column has."""
_WIDTH = 80
_MAX_CELL = 24
_MAX_ALIKE = 8
"""A printed table has at most this many columns with one meaning."""
_MAX_NAMED = 10
_GAP = "  "
_printed: set[Reading] = set()


class ColumnReading(Options):
    """How one column was read."""

    header: str = Field(description="Its header, as written.")
    meaning: str = Field(description="What ksched takes it for; empty for an own column.")
    values: tuple[str, ...] = Field(description="Its first values after the conversion.")
    table: TableKind = Field(default="jobs", description="The kind of its table.")
    unit: str = Field(default="", description="The unit in which it was read, if it has one.")
    is_unit_assumed: bool = Field(default=False, description="Whether no header, cell or option states that unit.")
    option: str = Field(default="", description="The name under which `--unit` changes an assumed unit.")
    varies: bool = Field(default=False, description="Whether it is an own column with more than one value.")
    is_idle: bool = Field(default=False, description="Whether its meaning cannot take effect with the other tables.")
    signal: str = Field(default="", description="The name of the signal that it gives, if any.")

    @property
    def label(self) -> str:
        """Its meaning as it is printed, with its unit if that was assumed."""
        if self.is_idle:
            return f"{self.meaning or 'own column'}, no effect"
        if self.is_unit_assumed:
            return f"{self.meaning}, {self.unit}?"
        if self.meaning:
            return self.meaning
        is_readable = self.table in ("jobs", "nodes") or bool(self.signal)
        return "own column" if is_readable else "not read"


class Reading(Options):
    """The ``columns`` of the table ``name``, whose file has the checksum ``sha256``.

    ``is_of_nodes`` marks the node table.
    """

    name: str
    sha256: str = ""
    columns: tuple[ColumnReading, ...]
    is_of_nodes: bool = False

    def shown_columns(self) -> list[ColumnReading]:
        """Select the columns that a printed table has: the first few with each meaning."""
        counts: Counter[str] = Counter()
        shown = []
        for column in self.columns:
            counts[column.meaning] += 1
            if counts[column.meaning] <= _MAX_ALIKE:
                shown.append(column)
        return shown

    def omission(self) -> str:
        """Name the columns that a printed table leaves out; empty if there are none."""
        shown = set(self.shown_columns())
        headers = [column.header for column in self.columns if column not in shown]
        return f"Further columns: {first_of(headers, _MAX_NAMED)}" if headers else ""

    def with_fields(self, changes: Mapping[str, Mapping[str, Any]]) -> Reading:
        """Return a copy in which some columns, by their headers, have other values of some fields."""
        columns = tuple(column.model_copy(update=changes.get(column.header)) for column in self.columns)
        return self.model_copy(update={"columns": columns})

    def without_own(self, dropped: Collection[str]) -> Reading:
        """Leave out the columns without a meaning that the option ``drop_columns`` names."""
        keys = set(map(column_key, dropped))
        kept = []
        for column in self.columns:
            is_named = EVERY_COLUMN in dropped or column_key(column.header) in keys
            if column.meaning or not is_named:
                kept.append(column)
        return self.model_copy(update={"columns": tuple(kept)})


def distinct(readings: Iterable[Reading]) -> list[Reading]:
    """Keep the first of the tables that have the same headers and were read in the same way."""
    firsts: dict[object, Reading] = {}
    for reading in readings:
        firsts.setdefault(tuple((column.header, column.label) for column in reading.columns), reading)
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
        labels = _padded([_shortened(reading.name), "read as", *[""] * len(reading.columns[0].values)])
        block = labels
        for column in reading.shown_columns():
            # The label stays whole, since its end marks an assumed unit.
            cells = _padded([_shortened(column.header), column.label, *map(_shortened, column.values)])
            if cell_len(block[0] + _GAP + cells[0]) > _WIDTH:
                lines += block
                block = labels
            block = [line + _GAP + cell for line, cell in zip(block, cells, strict=True)]
        lines += block
        lines += textwrap.wrap(reading.omission(), _WIDTH)
    return [*(line.rstrip() for line in lines), *_legend(readings)]


def _shortened(text: str) -> str:
    from rich.cells import cell_len, set_cell_size

    cell = " ".join(text.split())
    return cell if cell_len(cell) <= _MAX_CELL else f"{set_cell_size(cell, _MAX_CELL - 3)}..."


def _padded(cells: Sequence[str]) -> list[str]:
    from rich.cells import cell_len, set_cell_size

    width = max(map(cell_len, cells))
    return [set_cell_size(cell, width) for cell in cells]


def _legend(readings: Sequence[Reading]) -> Iterator[str]:
    columns = [column for reading in readings for column in reading.columns]
    remedies = []
    if options := dict.fromkeys(column.option for column in columns if column.option):
        remedies.append(f"--unit NAME=UNIT, for {', '.join(options)}")
    if any(column.signal and column.is_unit_assumed for column in columns):
        remedies.append("for a signal, a header such as 'carbon (lb/MWh)' or 'price (EUR/MWh)'")
    if remedies:
        yield from textwrap.wrap(f"? marks an assumed unit. To change one: {'; '.join(remedies)}", _WIDTH)
