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

from ksched.common.csv_files import column_key, refuse_values_as_header
from ksched.errors import InputError
from ksched.traces.jobs.cells import Clock
from ksched.traces.jobs.table_files import Table, row_pieces
from ksched.traces.jobs.usual_columns import Taken
from ksched.traces.jobs.vocabulary import Meaning
from ksched.traces.rows import Array, Rows, matches
from ksched.traces.signals import headers

_TIME = Meaning("time", "time", "when a value begins to hold", ())
_DATE = r"^\d{4}-\d\d-\d\d|^\d\d?[./]\d\d?[./]\d{4}"
_TIME_OF_DAY = r"(?i)^\d\d?:\d\d(:\d\d)?( ?[ap]m)?$"
_NUMBER = r"^[-+−]?[.,]?\d[\d.,]*([eE][-+]?\d+)?$"
_NOT_AVAILABLE = "n/e"
"""ENTSO-E's spelling of a missing value."""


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
        times_us: Unix or relative time, by distinct cell.
        repeated_us: The time of each distinct cell's second occurrence, which differs when daylight saving ends.
        places: The columns that may name a node or a zone, by header.
        values: The columns of numbers by header, with NaN for an empty cell.
        ignored: The headers of all other columns.
    """

    rows: Rows
    time: Coded
    times_us: Array
    repeated_us: Array
    is_dated: bool
    places: dict[str, Coded]
    values: dict[str, Array]
    ignored: list[str]

    def times_of(self, rows: Array) -> Array:
        """Return the times of the rows of one series (us), which are in the order of the file."""
        codes = self.time.codes[rows]
        times_us = self.times_us[codes]
        is_ambiguous = times_us != self.repeated_us[codes]
        if not is_ambiguous.any():
            return np.asarray(times_us)
        is_descending = times_us[0] > times_us[-1]
        is_second = pd.Series(codes).duplicated(keep="last" if is_descending else "first")
        return np.where(is_second, self.repeated_us[codes], times_us)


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
    time_headers = _time_headers(first)
    others = [header for key, header in first.names.items() if key and header not in time_headers]
    others = [header for header in others if not _is_further_time(first, header)]
    places = {header: _Encoder() for header in others if _is_place(first, header, node_headers)}
    numbers: dict[str, list[Array]] = {h: [] for h in others if h not in places and _has_numbers(first, h)}
    ignored = [header for header in others if header not in places and header not in numbers]

    time = _Encoder()
    lines = []
    for piece in chain([first], pieces):
        rows = replace(piece, notes=first.notes).without_labelled_totals()
        time.add(_time_cells(rows, time_headers))
        if rows.lines is not None:
            lines.append(rows.lines)
        for header, encoder in places.items():
            encoder.add(rows.text(header).fill_null(""))
        for header, parts in numbers.items():
            parts.append(_numbers(rows, header))
    values = {header: np.concatenate(numbers.pop(header)) for header in list(numbers)}
    values = {header: column for header, column in values.items() if not np.isnan(column).all()}
    if not values:
        hint = "write a column such as carbon (g/kWh) or price (EUR/MWh), with numbers that have no unit"
        raise InputError("has no column of numbers beside its time", where=first.where, hint=hint)

    rows = replace(first, columns={}, lines=None if first.lines is None else np.concatenate(lines))
    coded = time.finish()
    times_us, repeated_us, is_dated = _parse_times(rows, time_headers[0], coded, clock)
    coded_places = {header: encoder.finish() for header, encoder in places.items()}
    return Samples(rows, coded, times_us, repeated_us, is_dated, coded_places, values, ignored)


def _time_headers(rows: Rows) -> list[str]:
    """Find the column of the time, or those of the date and the time of day."""
    names = [header for key, header in rows.names.items() if key]
    starts = [header for header in names if not headers.is_end(header)]
    dated = [header for header in starts if _has_dates(rows, header)]
    named = [header for header in starts if headers.is_time(header)]
    if not named:
        refuse_values_as_header(names[:1] + names[-1:], rows.where, "time,carbon")
    if not dated and not named:
        hint = "name it time, and give the start of each interval as a date or in seconds"
        raise InputError(f"no column holds times; there are {', '.join(names):.200}", where=rows.where, hint=hint)
    if not dated:
        return named[:1]
    # A local time may be ambiguous.
    time = max(dated, key=lambda header: (headers.time_zone(header) == "UTC", header in named))
    if matches(rows.text(time), r"\d:\d\d").any():
        return [time]
    clocks = [header for header in starts if _mostly(rows, header, _TIME_OF_DAY)]
    return [time, *clocks[:1]]


def _mostly(rows: Rows, header: str, pattern: str) -> bool:
    cells = rows.text(header).drop_null()
    return bool(2 * matches(cells, pattern).sum() > len(cells))


def _has_dates(rows: Rows, header: str) -> bool:
    return _mostly(rows, header, _DATE)


def _is_further_time(rows: Rows, header: str) -> bool:
    if headers.is_time(header) and headers.quantity_of(header) is None:
        return True
    return _has_dates(rows, header) or _mostly(rows, header, _TIME_OF_DAY)


def _has_numbers(rows: Rows, header: str) -> bool:
    """Return whether a column is one of values. A known quantity is, so that its invalid cells are errors."""
    cells = rows.text(header).drop_null()
    if not len(cells) or _mostly(rows, header, _NUMBER):
        return True
    return headers.quantity_of(header) is not None and bool(matches(cells, rf"\d|{_NOT_AVAILABLE}").any())


def _is_place(rows: Rows, header: str, node_headers: Collection[str]) -> bool:
    if headers.quantity_of(header) is not None:
        return False
    is_shared = column_key(header) in map(column_key, node_headers)
    if not _has_numbers(rows, header):
        return is_shared or headers.names_place(header) or column_key(header) in ("name", "id")
    # Numbered zones, unlike a PUE that changes or a column called "zone 1".
    return headers.names_place(header) and (is_shared or column_key(header) in ("zone", "zone_id", "node", "node_id"))


def _time_cells(rows: Rows, time_headers: list[str]) -> pa.Array:
    header = time_headers[0]
    if len(time_headers) > 1:
        return pc.binary_join_element_wise(*map(rows.text, time_headers), " ")
    rows.check_unique(header)
    return rows.columns[column_key(header)]


def _numbers(rows: Rows, header: str) -> Array:
    if not rows.is_text(header):
        return rows.numbers(header)
    cells = pc.replace_substring(rows.columns[column_key(header)], "\N{MINUS SIGN}", "-")
    cells = pc.if_else(pc.equal(cells, _NOT_AVAILABLE), "", cells)
    return rows.with_columns({header: cells}).numbers(header)


def _parse_times(rows: Rows, header: str, time: Coded, clock: Clock) -> tuple[Array, Array, bool]:
    """Parse each distinct time once. Return the fields ``times_us``, ``repeated_us`` and ``is_dated`` of Samples."""
    cells = time.cells
    if pa.types.is_string(cells.type):  # an interval counts by its start
        cells = pc.replace_substring_regex(cells, r"(:\d\d)( \(\w+\))? - .*", r"\1")
    # Codes are given in the order of first appearance.
    firsts = np.searchsorted(np.maximum.accumulate(time.codes), np.arange(len(cells)))
    lines = firsts + 1 if rows.lines is None else rows.lines[firsts]
    distinct = replace(rows, lines=lines).with_columns({header: cells})
    taken = Taken(_TIME, header, headers.time_unit(header), has_options=False)
    zone = headers.time_zone(header) or clock.timezone

    own = Clock(clock.time_format, zone)
    try:
        times_us, is_present = own.read(distinct, taken)
    except InputError:
        if clock.time_format is None:
            raise
        own = Clock(None, zone)  # the format may be that of the jobs only
        times_us, is_present = own.read(distinct, taken)
    if not is_present.all():
        raise distinct.fault(int(is_present.argmin()), header, "is empty", "give each row its time")
    repeated_us = times_us if zone in (None, "UTC") else own.read(distinct, taken, second=True)[0]
    return times_us, repeated_us, own.dates
