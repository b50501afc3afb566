"""Find the columns that hold the time of a table of signals, and parse them."""

from __future__ import annotations

import re
from dataclasses import dataclass, replace
from typing import NamedTuple

import numpy as np
import pandas as pd
import pyarrow as pa
import pyarrow.compute as pc

from ksched.common.csv_files import column_key, refuse_values_as_header
from ksched.errors import InputError
from ksched.traces.rows import Array, TableRows, matches
from ksched.traces.signals import headers
from ksched.traces.signals.time_zones import StatedZone, is_standard_time, stated_zone
from ksched.traces.table_reader.cells import Clock
from ksched.traces.table_reader.usual_columns import Taken, ask_about_factor
from ksched.traces.table_reader.vocabulary import Meaning
from ksched.units import US_PER_HOUR

_TIME = Meaning("time", "time", "when a value begins to hold", ())
_DATE = r"^\d{4}[-/]\d\d[-/]\d\d|^\d\d?[./]\d\d?[./]\d{4}|^(\d\d?[ -]\pL{3,9}[ -]|\pL{3,9} \d\d?,? )\d{4}"
_CLOCK = r"\d:\d\d"
_TIME_OF_DAY = r"(?i)^\d\d?:\d\d(:\d\d)?( ?[ap]m)?( - .*)?$"
_HOUR = r"^\d\d?(\.0|:00)?$"
_INTERVAL = r"(:\d\d( \(\w+\))?) - .*"
_LABEL = re.compile(r"(.*\d) (?:\((.+)\)|(?![AP]M|UTC)([A-Z]{3,4}))")
"""A time, and the name of its zone."""
_ZONE_COLUMNS = ("time_zone", "timezone", "tz")
_ZONE_CELL = r"^(UTC|GMT|BST|[CEW]ES?T|MES?Z|[ECMP][SD]T|[+-]\d\d:\d\d)$"
_OFFSET = r":\d\d(\.\d+)? ?(Z|UTC|[+-]\d\d(:?\d\d)?)$"
_ZONE_HINT = "write the zone as in 'time (Europe/Berlin)' or 'time (UTC+01:00)'"
_AEMO_END = "settlementdate"
"""In Australia's market, this is the end of an interval. In Britain's, it is a date without a time."""
_LAST_HOUR = 24


class TimeColumns(NamedTuple):
    """The headers that together give a row's time.

    Attributes:
        main: That of the date, or of the whole time.
        clock: That of the time of day or of the hour's number, if it is separate.
        zone: That of each row's time zone, if there is one.
        is_end: Whether the time is the end of the row's interval.
        counts_hours: Whether ``clock`` has the numbers of hours.
    """

    main: str
    clock: str | None = None
    zone: str | None = None
    is_end: bool = False
    counts_hours: bool = False

    def cells(self, rows: TableRows) -> pa.Array:
        """Join the columns."""
        if self.clock is None and self.zone is None:
            rows.check_unique(self.main)
            return rows.columns[column_key(self.main)]
        cells = rows.text(self.main)
        if self.clock is not None:
            cells = pc.binary_join_element_wise(cells, rows.text(self.clock), " ")
        if self.zone is not None:
            cells = pc.binary_join_element_wise(cells, " (", rows.text(self.zone).fill_null("local"), ")", "")
        return cells


@dataclass(frozen=True)
class Times:
    """The parsed times of a table, by distinct cell.

    Attributes:
        first_us: Unix or relative time.
        repeated_us: The time of a second occurrence, which differs when daylight saving ends.
        are_ends: Whether each is the end of its row's interval.
        lacks_zone: Whether they are local times of an unknown zone.
    """

    first_us: Array
    repeated_us: Array
    is_dated: bool
    are_ends: bool = False
    lacks_zone: bool = False


def find_time_columns(rows: TableRows) -> TimeColumns:
    """Choose the columns of the time. A start is preferred to an end, unless only the end is unambiguous."""
    names = [header for key, header in rows.names.items() if key and not headers.is_publication(header)]
    dated = [header for header in names if has_dates(rows, header)]
    named = [header for header in names if headers.is_time(header)]
    if not named:
        refuse_values_as_header(names[:1] + names[-1:], rows.where, "time,carbon")
    if not dated and not named:
        hint = "name it time, and give the start of each interval as a date or in seconds"
        raise InputError(f"no column holds times; there are {', '.join(names):.200}", where=rows.where, hint=hint)
    zone = min((header for header in names if _has_zones(rows, header)), key=headers.is_end, default=None)
    if not dated:
        main = min(named, key=headers.is_end)
        return TimeColumns(main, is_end=headers.is_end(main))

    def rank(time: TimeColumns) -> tuple[bool, ...]:
        has_clock = time.clock is not None or _has_clock(rows, time.main)
        is_named = time.main in named or time.is_end
        return has_clock and is_named, _has_own_zone(rows, time.main), not time.is_end, is_named, has_clock

    best = max((_with_clock(rows, header, names) for header in dated), key=rank)
    # A column of zones says where the place is, if the time has its own zone.
    return best if _has_own_zone(rows, best.main) else best._replace(zone=zone)


def _has_own_zone(rows: TableRows, header: str) -> bool:
    return headers.is_utc(header) or bool(matches(rows.text(header), _OFFSET).any())


def _has_zones(rows: TableRows, header: str) -> bool:
    """Return whether a column names each row's time zone."""
    return column_key(header) in _ZONE_COLUMNS or mostly(rows, header, _ZONE_CELL)


def _with_clock(rows: TableRows, date: str, names: list[str]) -> TimeColumns:
    """Complete a column of dates by that of the time of day, if it has none."""
    if _has_clock(rows, date):
        is_interval = matches(rows.text(date), _INTERVAL).any()
        is_end = headers.is_end(date) or column_key(date) == _AEMO_END
        return TimeColumns(date, is_end=is_end and not is_interval)
    clocks = [header for header in names if mostly(rows, header, _TIME_OF_DAY)]
    hours = [header for header in names if headers.is_hour(header) and mostly(rows, header, _HOUR)]
    if not clocks and not hours:
        return TimeColumns(date, is_end=headers.is_end(date))
    clock = min(clocks or hours, key=headers.is_end)
    if clock in hours and (clock not in clocks or headers.is_end(clock)):
        return TimeColumns(date, clock, counts_hours=True)
    return TimeColumns(date, clock, is_end=headers.is_end(clock))


def mostly(rows: TableRows, header: str, pattern: str) -> bool:
    """Return whether most of a column's cells that are not empty match a pattern."""
    cells = rows.text(header).drop_null()
    return bool(2 * matches(cells, pattern).sum() > len(cells))


def has_dates(rows: TableRows, header: str) -> bool:
    """Return whether a column holds dates, with or without a time of day."""
    return mostly(rows, header, _DATE)


def is_further_time(rows: TableRows, header: str) -> bool:
    """Return whether a column holds times, and so neither values nor places."""
    if _has_zones(rows, header) or (headers.is_time(header) and headers.quantity_of(header) is None):
        return True
    return has_dates(rows, header) or mostly(rows, header, _TIME_OF_DAY)


def _has_clock(rows: TableRows, header: str) -> bool:
    return bool(matches(rows.text(header), _CLOCK).any())


def parse_times(distinct: TableRows, columns: TimeColumns, clock: Clock) -> Times:
    """Parse the distinct times of a table, which are joined under the main header."""
    header = columns.main
    cells = distinct.columns[column_key(header)]
    labels = np.full(len(cells), "")
    later_us = np.zeros(len(cells), dtype=np.int64)
    if pa.types.is_string(cells.type):
        cells = pc.replace_substring_regex(cells, _INTERVAL, r"\1")  # an interval counts by its start
        cells, labels = _split_labels(cells)
        if columns.counts_hours:
            cells = _starts_of_hours(distinct, columns, cells)
        later_us += US_PER_HOUR * matches(cells, r"[ T]24:00")
        cells = pc.replace_substring_regex(cells, r"([ T])24:00", r"\123:00")
    rows = distinct.with_columns({header: cells})

    zone = _zone_of_headers(rows, columns, clock)
    times = _read(rows, header, clock.time_format, zone.name or clock.timezone)
    if zone.region is not None:
        _warn_of_daylight_saving(rows, header, clock.time_format, zone, times)
    if column_key(header) == _AEMO_END and columns.is_end and clock.timezone is None:
        rows.warn(header, "time-zone", f"read in UTC; if the file is AEMO's, name the column '{header} end (AEST)'")
    for label in sorted(set(labels.tolist()) - {""}):
        times = _in_labelled_zone(rows, header, clock, times, label, labels == label)
    if columns.is_end:
        rows.note(header, "read as the end of each interval")
    has_zone = zone.name or clock.timezone or any(labels) or _has_own_zone(rows, header)
    lacks_zone = has_dates(rows, header) and not has_zone
    return Times(times.first_us + later_us, times.repeated_us + later_us, times.is_dated, columns.is_end, lacks_zone)


def _split_labels(cells: pa.Array) -> tuple[pa.Array, Array]:
    """Separate the zone from times such as ``02:00 (CEST)``."""
    may_be_labelled = matches(cells, r"\)$|:\d\d [A-Z]{3,4}$")
    labels = np.full(len(cells), "", dtype=object)
    if not may_be_labelled.any():
        return cells, labels
    texts = cells.to_pylist()
    for row in np.flatnonzero(may_be_labelled).tolist():
        if parts := _LABEL.fullmatch(texts[row]):
            texts[row] = parts[1]
            labels[row] = parts[2] or parts[3]
    return pa.array(texts, pa.utf8()), labels


def _starts_of_hours(rows: TableRows, columns: TimeColumns, cells: pa.Array) -> pa.Array:
    """Rewrite each date with the number of an hour as the start of that hour. Hours count from 0 or from 1."""
    assert columns.clock is not None
    parts = pd.Series(cells.to_pylist(), dtype=object).str.extract(r"^(.*) (\d\d?)(?:\.0|:00)?$")
    hours = parts[1].astype(float).to_numpy()
    counts_ends = headers.is_end(columns.clock)
    if not counts_ends and not headers.is_start(columns.clock) and not (hours == 0).any():
        counts_ends = bool((hours >= _LAST_HOUR).any())
        if not counts_ends:
            text = "1 read as the hour from 01:00; to settle that, name the column 'hour beginning' or 'hour ending'"
            rows.warn(columns.clock, "interval-end", text)
    if counts_ends:
        rows.note(columns.clock, "1 read as the hour that ends at 01:00")
        hours = hours - 1
    hint = "write each start as a date with its time and offset, such as 2026-10-25 02:00+01:00"
    rows.refuse(~((hours >= 0) & (hours < _LAST_HOUR)), columns.main, "is not a date with one of 24 hours", hint)
    return pa.array([f"{date} {hour:02.0f}:00" for date, hour in zip(parts[0], hours, strict=True)], pa.utf8())


def _zone_of_headers(rows: TableRows, columns: TimeColumns, clock: Clock) -> StatedZone:
    """Return the zone that the header of the time of day states, or else that of the date."""
    for header in filter(None, (columns.clock, columns.main)):
        try:
            zone = stated_zone(header, clock.timezone)
        except ValueError as error:
            east, west = (_read(rows, columns.main, clock.time_format, name) for name in ("UTC+01:00", "UTC"))
            if (east.first_us == west.first_us).all():  # the cells are not local times
                continue
            raise InputError(f"column {header}: {error}", where=rows.where, hint=_ZONE_HINT) from None
        if unknown := headers.unknown_in_brackets(zone.rest):
            rows.warn(header, "time-zone", f"'{unknown}' is not a known time zone or unit, and has no effect")
        if zone.name is not None:
            return zone
    return StatedZone(None)


def _warn_of_daylight_saving(rows: TableRows, header: str, form: str | None, zone: StatedZone, times: Times) -> None:
    """Warn if the place's clock showed another time than the abbreviation says, as with EST in July."""
    local = _read(replace(rows, notes={}), header, form, zone.region)
    if (local.first_us != times.first_us).any():
        text = f"read as {zone.name} all year; for a clock with daylight saving, write '({zone.region})' in the header"
        rows.warn(header, "time-zone", text)


def _in_labelled_zone(
    rows: TableRows, header: str, clock: Clock, times: Times, label: str, is_labelled: Array
) -> Times:
    """Replace the times of the cells that name their own zone."""
    try:
        zone = stated_zone(f"({label})", clock.timezone).name
        if zone is None and label != "local":
            raise ValueError(f"{label} is not a known time zone")
    except ValueError as error:
        raise rows.fault(int(is_labelled.argmax()), header, str(error), "write an offset such as +01:00") from None
    if zone is None:
        return times
    own = _read(replace(rows, notes={}), header, clock.time_format, zone)
    first_us = own.repeated_us if is_standard_time(label) else own.first_us
    rows.note(header, "the time zone that a row names applies to it")
    return Times(
        np.where(is_labelled, first_us, times.first_us),
        np.where(is_labelled, own.repeated_us, times.repeated_us),
        times.is_dated,
    )


def _read(rows: TableRows, header: str, time_format: str | None, zone: str | None) -> Times:
    units = headers.time_units(header)
    taken = Taken(_TIME, header, units[0] if units else None, has_options=False)
    if len(units) > 1 and not matches(rows.text(header), rf"{_DATE}|{_CLOCK}").any():
        raise InputError(f"column {header} states several units", where=rows.where, hint=taken.unit_hint(*units))
    ask_about_factor(rows, taken)
    clock = Clock(time_format, zone)
    first_us, is_present = clock.read(rows, taken)
    if not is_present.all():
        raise rows.fault(int(is_present.argmin()), header, "is empty", "give each row its time")
    repeated_us = first_us if zone in (None, "UTC") else clock.read(rows, taken, second=True)[0]
    return Times(first_us, repeated_us, clock.dates)
