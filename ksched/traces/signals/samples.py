"""Read the cells of one table of signals as arrays. What its columns mean is decided in ``reading``."""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import dataclass, replace
from itertools import chain
from typing import NamedTuple

import numpy as np
import pandas as pd
import pyarrow as pa
import pyarrow.compute as pc

from ksched.common.csv_files import BIDDING_ZONE, column_key
from ksched.common.readings import FIRST_ROWS, ColumnReading
from ksched.errors import InputError
from ksched.traces.rows import Array, TableRows, matches
from ksched.traces.signals import headers
from ksched.traces.signals.places import is_known_grid
from ksched.traces.signals.times import Times, find_time_columns, is_further_time, mostly, parse_times
from ksched.traces.table_reader.cells import Clock
from ksched.traces.table_reader.table_files import Table, row_pieces

_NUMBERED_PLACES = ("zone", "zone_id", "zoneid", "node", "node_id", "region_id", "regionid")
_NUMBER = r"^[-+−]?[.,]?\d[\d.,]*([eE][-+]?\d+)?$"
_NOT_AVAILABLE = "n/e"
"""ENTSO-E's spelling of a missing value."""
_DESCRIPTIONS = {"unit": "unit", "units": "unit", "currency": "currency", "signal_type": "signal", "datatype": "signal"}
"""What the columns that describe a row's value say about it."""


class Coded(NamedTuple):
    """A column as its distinct cells, and the position of each row's cell among them."""

    cells: pa.Array
    codes: Array


@dataclass(frozen=True)
class Samples:
    """The rows of a table of signals.

    Attributes:
        rows: Their places in the file and the notes on it, without any cell.
        time: The distinct cells of the time, and each row's.
        times: What these cells mean.
        places: The columns that may name a node or a zone, by header.
        values: The columns of numbers by header, with NaN for an empty cell.
        units: The column ``unit``, if there is one.
        currencies: The column ``currency``, if there is one.
        ignored: The headers of all other columns.
        readings: The records of all columns but those of ``values``.
    """

    rows: TableRows
    time: Coded
    times: Times
    places: dict[str, Coded]
    values: dict[str, Array]
    units: Coded | None
    currencies: Coded | None
    ignored: list[str]
    readings: list[ColumnReading]

    @property
    def is_dated(self) -> bool:
        """Whether the times are Unix times."""
        return self.times.is_dated

    def times_of(self, rows: Array) -> Array:
        """Return when the rows of one series begin to hold (us). They are in the order of the file."""
        codes = self.time.codes[rows]
        times_us = np.asarray(self.times.first_us[codes])
        repeated_us = self.times.repeated_us[codes]
        if (times_us != repeated_us).any():
            is_descending = times_us[0] > times_us[-1]
            is_second = pd.Series(times_us).duplicated(keep="last" if is_descending else "first")
            times_us = np.where(is_second, repeated_us, times_us)
        return self._starts(times_us, int(rows[0])) if self.times.are_ends else times_us

    def _starts(self, ends_us: Array, first_row: int) -> Array:
        """Begin each interval where the one before it ends. One that follows a gap is as long as its neighbours."""
        bounds_us, positions = np.unique(ends_us, return_inverse=True)
        if len(bounds_us) < 2:
            problem = "the only time of a series is the end of its interval, whose length is unknown"
            raise InputError(problem, where=self.rows.place(first_row), hint="give its start, in a column time")
        steps_us = np.diff(bounds_us)
        padded_us = np.pad(steps_us, 1, mode="reflect")
        lengths_us = np.minimum(steps_us, np.maximum(padded_us[:-2], padded_us[2:]))
        return np.asarray((bounds_us - np.append(lengths_us[0], lengths_us))[positions])


class _Encoder:
    """Collects the pieces of a column, and keeps each distinct cell once."""

    def __init__(self) -> None:
        self._cells: pa.Array | None = None
        self._codes: list[Array] = []

    def add(self, piece: pa.Array) -> None:
        distinct = piece.unique()
        self._cells = distinct if self._cells is None else pa.concat_arrays([self._cells, distinct]).unique()
        self._codes.append(np.array(pc.index_in(piece, value_set=self._cells)))

    def finish(self) -> Coded:
        return Coded(self._cells, np.concatenate(self._codes))


def read_samples(table: Table, clock: Clock, decimal: str | None, node_headers: Collection[str]) -> Samples:
    """Read a table. A column that is named like one of the ``node_headers`` may name a place."""
    pieces = row_pieces(table, headers.USUAL_HEADERS, called="signals", decimal=decimal)
    first = next(pieces)
    columns = find_time_columns(first)
    others = [header for key, header in first.names.items() if key and header not in (columns.main, columns.clock)]
    others = [header for header in others if not is_further_time(first, header)]
    units = {header: _Encoder() for header in others if column_key(header) in _DESCRIPTIONS}
    units = {header: encoder for header, encoder in units.items() if not _has_numbers(first, header)}
    others = [header for header in others if header not in units]
    named = [header for header in others if _is_place(first, header, node_headers)]
    places = {header: _Encoder() for header in named or [header for header in others if _has_grids(first, header)]}
    numbers: dict[str, list[Array]] = {h: [] for h in others if h not in places and _has_numbers(first, h)}
    ignored = [header for header in others if header not in places and header not in numbers]

    time = _Encoder()
    lines = []
    for piece in chain([first], pieces):
        rows = replace(piece, notes=first.notes).without_labelled_totals()
        time.add(columns.cells(rows))
        if rows.lines is not None:
            lines.append(rows.lines)
        for header, encoder in (places | units).items():
            encoder.add(rows.text(header).fill_null(header if _is_empty_zone(first, header) else ""))
        for header, parts in numbers.items():
            parts.append(_numbers(rows, header))
    values = {header: np.concatenate(numbers.pop(header)) for header in list(numbers)}
    stated = {_DESCRIPTIONS[column_key(header)]: encoder.finish() for header, encoder in units.items()}
    if "signal" in stated:
        values = _by_signal(values, stated["signal"])
    values = {header: column for header, column in values.items() if not np.isnan(column).all()}
    if not values:
        hint = "write a column such as carbon (g/kWh) or price (EUR/MWh), with numbers that have no unit"
        raise InputError("has no column of numbers beside its time", where=first.where, hint=hint)

    names = first.names | {column_key(header): header for header in values}
    rows = replace(first, columns={}, names=names, lines=None if first.lines is None else np.concatenate(lines))
    coded = time.finish()
    times = parse_times(_distinct_times(rows, columns.main, coded), columns, clock)
    coded_places = {header: encoder.finish() for header, encoder in places.items()}
    meanings = dict.fromkeys(places, "place") | {header: column_key(header) for header in units}
    meanings |= dict.fromkeys(ignored, "") | {header: "time" for header in (columns.main, columns.clock) if header}
    readings = [_reading(first, header, meaning) for header, meaning in meanings.items()]
    return Samples(
        rows, coded, times, coded_places, values, stated.get("unit"), stated.get("currency"), ignored, readings
    )


def _reading(rows: TableRows, header: str, meaning: str) -> ColumnReading:
    """Record a column from the first piece of its table."""
    values = tuple(cell or "" for cell in rows.text(header)[:FIRST_ROWS].to_pylist())
    varies = not meaning and rows.varies(header)
    return ColumnReading(table="signals", header=header, meaning=meaning, values=values, varies=varies)


def _by_signal(values: dict[str, Array], signals: Coded) -> dict[str, Array]:
    """Divide a column such as ``value`` into one for each signal that its rows name."""
    for header in filter(headers.is_vague, list(values)):
        column = values.pop(header)
        for code, name in enumerate(signals.cells.to_pylist()):
            values[name or header] = np.where(signals.codes == code, column, np.nan)
    return values


def _distinct_times(rows: TableRows, header: str, time: Coded) -> TableRows:
    """Return a row for each distinct time, with the line on which it first appears."""
    # Codes are given in the order of first appearance.
    firsts = np.searchsorted(np.maximum.accumulate(time.codes), np.arange(len(time.cells)))
    lines = firsts + 1 if rows.lines is None else rows.lines[firsts]
    return replace(rows, lines=lines).with_columns({header: time.cells})


def _has_numbers(rows: TableRows, header: str) -> bool:
    """Return whether a column is one of values. A known quantity is, so that its invalid cells are errors."""
    cells = rows.text(header).drop_null()
    if not len(cells) or mostly(rows, header, _NUMBER):
        return True
    return headers.quantity_of(header) is not None and bool(matches(cells, rf"\d|{_NOT_AVAILABLE}").any())


def _is_place(rows: TableRows, header: str, node_headers: Collection[str]) -> bool:
    if _is_empty_zone(rows, header):
        return True
    if headers.quantity_of(header) is not None:  # Energinet's PriceArea holds names
        return headers.names_place(header) and mostly(rows, header, r"^\pL[\pL\d |_-]*$")
    is_shared = column_key(header) in map(column_key, node_headers)
    if not _has_numbers(rows, header):
        return is_shared or headers.names_place(header) or column_key(header) in ("name", "id")
    # Numbered zones, unlike a PUE that changes or a column called "zone 1".
    return headers.names_place(header) and (is_shared or column_key(header) in _NUMBERED_PLACES)


def _has_grids(rows: TableRows, header: str) -> bool:
    """Return whether the cells of a column name places, whatever its header."""
    cells = rows.text(header).drop_null().unique().to_pylist() if rows.is_text(header) else []
    return bool(cells) and all(map(is_known_grid, cells))


def _is_empty_zone(rows: TableRows, header: str) -> bool:
    """Return whether a header is itself the place of all rows."""
    return header.startswith(BIDDING_ZONE) and not len(rows.text(header).drop_null())


def _numbers(rows: TableRows, header: str) -> Array:
    if not rows.is_text(header):
        return rows.numbers(header)
    cells = pc.replace_substring(rows.columns[column_key(header)], "\N{MINUS SIGN}", "-")
    cells = pc.if_else(pc.equal(cells, _NOT_AVAILABLE), "", cells)
    return rows.with_columns({header: cells}).numbers(header)
