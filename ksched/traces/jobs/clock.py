"""Parse columns of times: dates, Unix times, spreadsheet serial dates and relative times."""

from __future__ import annotations

import re
from typing import Any

import numpy as np
import pandas as pd
import pyarrow as pa
import pyarrow.compute as pc

from ksched.common.csv_files import column_key
from ksched.errors import InputError
from ksched.traces.build import US_PER_S
from ksched.traces.jobs.usual_columns import UNITS, Taken
from ksched.traces.rows import Array, Rows, matches

UNIX_S = 1e8
"""Seconds from this value on (1973) are Unix times; smaller ones are relative."""
_UNIX_UNITS = ((1e17, "ns"), (1e14, "us"), (1e11, "ms"))
_DATE = r"\d[-/:]\d+[-/:]\d|\d\.\d\d?\.\d|\d{4}-\d\d|\d[ /-]\pL{3,}[ /-]\d|\pL{3} +\d\d?,? \d"
_DAY_MONTH = r"^(\d{1,2})[./-](\d{1,2})[./-](\d{4})"
_OFFSET = r":\d\d(\.\d+)? ?(Z|[+-]\d\d(:?\d\d)?)$"
_COMPACT = {14: "%Y%m%d%H%M%S", 12: "%Y%m%d%H%M", 8: "%Y%m%d"}
_EXCEL_1970, _EXCEL_2000, _EXCEL_2050 = 25569, 36526, 54789
_FORMAT_HINT = "give the format with time_format (--time-format), such as '%d/%m/%Y %H:%M'"


class Clock:
    """The time format and time zone of one import. Unless ``strict``, numbers are never suspected of being dates."""

    def __init__(self, time_format: str | None = None, timezone: str | None = None, *, strict: bool = True) -> None:
        self.time_format, self.timezone, self.strict = time_format, timezone, strict
        self.dates = False
        """Whether any column so far held dates or Unix times."""
        self.unit: str | None = None
        """The unit of the first column of numbers."""
        if timezone is not None:
            try:
                pd.Timestamp(0, tz=timezone)
            except Exception:
                raise InputError(f"there is no time zone {timezone!r}", hint="for example Asia/Shanghai") from None

    def read(self, rows: Rows, taken: Taken, *, second: bool = False) -> tuple[Array, Array]:
        """Return (microseconds int64[n], present bool[n]).

        ``second`` selects the later of the two instants that share a local time when daylight saving ends.
        """
        column = taken.column
        cells = rows.columns[column_key(column)]
        if pa.types.is_duration(cells.type):
            microseconds = cells.cast(pa.duration("us"), safe=False).cast(pa.int64())
            return microseconds.fill_null(0).to_numpy(), np.asarray(cells.is_valid())
        if pa.types.is_timestamp(cells.type) or pa.types.is_date(cells.type):
            return self._microseconds(pd.to_datetime(cells.to_pandas()), second)
        if rows.is_text(column):
            text = pc.if_else(matches(cells, "(?i)^unknown$"), None, rows.text(column))
            if self.time_format is not None or matches(text, _DATE).any():
                return self._dates(rows, column, text, self.time_format, second)
            rows = rows.with_columns({column: text})
        values = rows.numbers(column)
        present = ~np.isnan(values)
        unit, nonzero = taken.unit, values[present & (values != 0)]
        if unit is None and self.strict and len(nonzero):
            if form := self._compact_format(rows, taken, nonzero):
                return self._dates(rows, column, rows.text(column), form, second)
            unit = self._serial_unit(rows, taken, values)
        largest = float(np.abs(nonzero).max(initial=0))
        unit = unit or next((unit for least, unit in _UNIX_UNITS if largest >= least), "s")
        self.unit = self.unit or unit
        seconds = values * UNITS["time"][unit]
        rows.refuse(np.abs(seconds) > 2**62 / US_PER_S, column, "is implausibly large")
        if unit == "excel":
            rows.note(column, "Excel serial dates, rounded to seconds")
            unix = np.where(values > 0, np.rint(seconds) - _EXCEL_1970 * 86400, np.nan)
            return self._microseconds(pd.Series(unix.astype("datetime64[s]")), second)
        is_unix = largest * UNITS["time"][unit] >= UNIX_S
        self.dates |= is_unix
        rows.note(column, f"{'Unix' if is_unix else 'relative'} times in {unit}")
        return np.rint(np.where(present, seconds, 0) * US_PER_S).astype(np.int64), present

    def _compact_format(self, rows: Rows, taken: Taken, values: Array) -> str | None:
        """Return the format if all values are dates without separators, such as 20260302095900."""
        for digits, form in _COMPACT.items():
            if 1990 <= values.min() / 10 ** (digits - 4) <= values.max() / 10 ** (digits - 4) < 2100:
                if pd.to_datetime(values.astype(np.int64).astype(str), format=form, errors="coerce").isna().any():
                    return None
                if digits > 8 or self.time_format:
                    return self.time_format or form
                if self.unit is None:
                    text = f"column {taken.column}: {values[0]:.0f} may be a date or seconds"
                    raise InputError(text, where=rows.where, hint=f"{taken.unit_hint('s')}, or --time-format {form}")
        return None

    def _serial_unit(self, rows: Rows, taken: Taken, values: Array) -> str | None:
        """Refuse values that may be serial dates with a time of day, unless an earlier column has settled that."""
        if self.unit is None and _EXCEL_2000 <= np.nanmin(values) <= np.nanmax(values) < _EXCEL_2050:
            problem = "may be an Excel serial date or seconds"
            rows.refuse(values % 1 > 0, taken.column, problem, taken.unit_hint("excel", "s"))
            rows.note(taken.column, f"whole numbers are seconds; for Excel serial dates, {taken.unit_hint('excel')}")
        return "excel" if self.unit == "excel" else None

    def _dates(self, rows: Rows, column: str, text: pa.Array, form: str | None, second: bool) -> tuple[Array, Array]:
        text = pc.if_else(matches(text, r"^0$|^0000-00-00"), None, text)
        if form is None:
            text = pc.replace_substring(text, " UTC", "Z")
        form = form or _day_month(rows, column, text) or "ISO8601"
        present = np.asarray(text.is_valid())
        zoned = present if "%z" in form.lower() else matches(text, _OFFSET)
        local = present & ~zoned
        if zoned.any() and self.timezone is None:
            rows.refuse(local, column, "has no UTC offset, unlike other cells", "give its zone with --timezone")
        times, parsed = np.zeros(len(text), dtype=np.int64), present.copy()
        for part, utc in ((zoned, True), (local, False)):
            try:
                stamps = pd.to_datetime(text.filter(part).to_pandas(), format=form, errors="coerce", utc=utc)
            except (ValueError, re.error) as error:
                raise InputError(f"column {column}: {error}", where=rows.where, hint=_FORMAT_HINT) from None
            times[part], parsed[part] = self._microseconds(stamps, second)
        rows.refuse(present & ~parsed, column, f"is not a time in the format {form}", _FORMAT_HINT)
        rows.note(column, f"dates as {form}" + (f", in {self.timezone or 'UTC (see --timezone)'}" * bool(local.any())))
        return times, present

    def _microseconds(self, stamps: Any, second: bool) -> tuple[Array, Array]:
        self.dates = True
        if self.timezone is not None and stamps.dt.tz is None:
            first = np.full(len(stamps), not second)
            stamps = stamps.dt.tz_localize(self.timezone, ambiguous=first, nonexistent="shift_forward")
        if stamps.dt.tz is not None:
            stamps = stamps.dt.tz_convert("UTC").dt.tz_localize(None)
        present = stamps.notna().to_numpy()
        return np.where(present, stamps.to_numpy("datetime64[us]").astype(np.int64), 0), present


def _day_month(rows: Rows, column: str, text: pa.Array) -> str | None:
    """Infer the format of dates such as 13/02/2025; return None for other dates."""
    found = matches(text, _DAY_MONTH)
    if not found.any():
        return None
    dates = text.filter(found).to_pandas()
    day_first, month_first, _ = (dates.str.extract(_DAY_MONTH).astype(int) > 12).any()
    sample = str(dates.iloc[0])
    mark = sample.lstrip("0123456789")[0]
    if day_first == month_first and mark != ".":
        rows.refuse(found, column, "may begin with the day or with the month", _FORMAT_HINT)
    date = mark.join(("%d", "%m", "%Y") if day_first or mark == "." else ("%m", "%d", "%Y"))
    clock = sample.partition(" ")[2]
    if not clock:
        return date
    half = re.search(r"\s?[ap]m$", clock, re.IGNORECASE)
    seconds = ":%S" if clock.count(":") > 1 else ""
    fraction = ".%f" if "." in clock else ""
    return f"{date} {'%I' if half else '%H'}:%M{seconds}{fraction}{' %p' if half else ''}"
