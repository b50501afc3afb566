"""Parse amounts, durations and times. Units and formats are decided per column, and ambiguous ones are refused.

Times may be dates, Unix times, spreadsheet serial dates or relative times.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from contextlib import suppress
from dataclasses import replace
from typing import Any

import numpy as np
import pandas as pd
import pyarrow as pa
import pyarrow.compute as pc

from ksched.common.csv_files import column_key
from ksched.common.open_questions import Remedy, followed_by, option_text
from ksched.common.times import parse_duration
from ksched.errors import InputError
from ksched.objects.resources import is_extended
from ksched.objects.validation.names import qualified_name
from ksched.traces.build import US_PER_S
from ksched.traces.rows import Array, TableRows, matches
from ksched.traces.table_reader.disk_units import disk_unit
from ksched.traces.table_reader.factors import base_unit, unit_size
from ksched.traces.table_reader.sacct_syntax import is_tres, tres_gpus
from ksched.traces.table_reader.usual_columns import Taken
from ksched.traces.table_reader.vocabulary import AT_ONCE, UNITS
from ksched.units import SECOND, US_PER_HOUR

_WITH_UNIT = re.compile(r"([-+]?[\d.]+(?:e[-+]?\d+)?)\s*([a-zµ%]*)")
_CLOCK = re.compile(r"(?:(\d+)(?:-| days? ?,? ?|d ))?(\d+):(\d\d(?:\.\d+)?)(?::(\d\d(?:\.\d+)?))?")
_SHORT_CLOCK = r"^\d+:\d\d(\.\d+)?$"
_RESOURCE = re.compile(r"(?!nvidia\.com/gpu$)[a-z0-9-]+(\.[a-z0-9-]+)+/[\w.-]+")
_GRES = re.compile(r"(?:^|[,/]|gres:)gpu(?::(?!\d+(?:[,(]|$))[^:,=(]+)?(?::(\d+))?(?=[,(]|$)")
_DECIMAL_SUFFIXES = "kMGT"
_METRICS_SUFFIXES = {"n": 1e-6, "u": 1e-3}
"""The metrics API writes CPU in these. In a header, they would be no units."""
NO_VALUE = ("unlimited", "infinite", "partition_limit", "invalid", "unknown")
_DEFAULT_UNIT = {"cpu": "cores", "gpu": "gpus", "duration": "s", "time": "s"}
_MAX_AMOUNT = 2.0**60
_PLAUSIBLE_PER_CORE = (2**24, 2**37)
"""Memory per core, 16 MiB to 128 GiB. A unit inferred from magnitudes must give a value in this range."""
_USUAL_PER_CORE = 2**31
UNIX_S = 1e8
"""Seconds from this value on (1973) are Unix times; smaller ones are relative."""
_UNIX_UNITS = ((1e17, "ns"), (1e14, "us"), (1e11, "ms"))
_DATE = r"\d[-/:]\d+[-/:]\d|\d\.\d\d?\.\d|\d{4}-\d\d|\d[ /-]\pL{3,}[ /-]\d|\pL{3} +\d\d?,? \d"
_DAY_MONTH = r"^(\d{1,2})[./-](\d{1,2})[./-](\d{4})"
_MONTHS, _WEEKDAYS = "jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec", "mon|tue|wed|thu|fri|sat|sun"
_MONTH_NAME = rf"(?i)\b({_MONTHS})"
_LONG_NAME = rf"(?i)\b({_MONTHS}|{_WEEKDAYS})[a-z]*"
_CLOCK_PARTS = (
    (r"(?<=:\d\d)( ?)(z\b|[+-]\d\d:?\d\d\b)", r"\1%z"),
    (r"\d\d?:(?=[\d:.]+ ?[ap]m\b)", "%I:"),
    (r"(?<![:\d])\d\d?:", "%H:"),
    (r":\d\d:\d\d\.\d+", ":%M:%S.%f"),
    (r":\d\d:\d\d", ":%M:%S"),
    (r":\d\d", ":%M"),
    (r"[ap]m\b", "%p"),
)
"""The parts of a time of day, and their directives, in the order of replacement."""
_DATE_PARTS = (*_CLOCK_PARTS, (r"\b\d{4}\b", "%Y"), (r"\b\d\d?\b", "%d"), (_MONTHS, "%b"), (_WEEKDAYS, "%a"))
"""Likewise for a date with a named month."""
_NAMES = ((rf"\b({_MONTHS})[a-z]+", "%B"), (_MONTHS, "%b"), (rf"\b({_WEEKDAYS})[a-z]+", "%A"), (_WEEKDAYS, "%a"))
_DATE_ORDERS = {0: [""], 2: ["dY", "Yd"], 3: ["dmY", "mdY", "Ymd"]}
"""By the count of a date's numbers, what they may be."""
_OFFSET = r":\d\d(\.\d+)? ?(Z|[+-]\d\d(:?\d\d)?)$"
_GO_ZONE = r" ([+-]\d{4}) ([A-Z]{3,5}|[+-]\d+)( m=[-+][\d.]+)?$"
"""Go prints a zone's name after its offset, and sometimes a monotonic clock."""
_COMPACT = {14: "%Y%m%d%H%M%S", 12: "%Y%m%d%H%M", 8: "%Y%m%d"}
_EXCEL_1970, _EXCEL_2000, _EXCEL_2050 = 25569, 36526, 54789
_FORMAT_SAMPLE = 1000
_FIRST_SUNDAY = 3
"""In days since 1 January 1970."""
_CLOCKS_CHANGE_BEFORE = 4


def amounts(
    rows: TableRows, taken: Taken, cpu: Array | None = None, memory: Array | None = None
) -> tuple[Array, Taken]:
    """Read a column in millicores, bytes, GPUs or seconds; NaN for an empty cell.

    A cell may have its own unit (``16Gi``, ``500m``, ``1-02:30:00``). ``cpu`` (millicores) is used to check a memory
    unit that has to be inferred, and ``memory`` (bytes) that of a disk. Returns the values, and ``taken`` with the unit
    that was applied.
    """
    kind, column = taken.meaning.kind, taken.column
    cells = rows.columns[column_key(column)]
    if kind == "duration" and pa.types.is_duration(cells.type):
        microseconds = cells.cast(pa.duration("us"), safe=False).cast(pa.int64())
        return microseconds.to_numpy(zero_copy_only=False) / 1e6, replace(taken, unit="s")
    if kind == "gpu" and is_tres(rows, column):
        values, unit = tres_gpus(rows, column), "gpus"
        rows.note(column, "GPUs counted as in Slurm's gres/gpu=N; types and other resources are not read")
    elif kind == "gpu" and rows.is_text(column) and matches(cells, r"(^|[,/:])gpu(:|,|$)").any():
        rows.refuse(matches(cells, "gpu[^,]*="), column, "is not written as gpu:N or gpu:TYPE:N")
        counts, codes = rows.parse(column, lambda cell: sum(float(count or 1) for count in _GRES.findall(cell)))
        values, unit = np.array([*counts, np.nan])[codes], "gpus"
        rows.note(column, "GPUs counted as in Slurm's gpu:TYPE:N; types and other resources are not read")
    elif has_units(rows, column, *NO_VALUE):
        values, unit = _with_units(rows, taken), "the units of its cells"
    else:
        values = rows.numbers(column)
        unit = taken.unit or _DEFAULT_UNIT.get(kind) or _memory_unit(rows, taken, values, cpu, memory)
        values = values * unit_size(kind, unit)
    if kind != "duration":
        rows.refuse(values > _MAX_AMOUNT, column, f"is implausibly large in {unit}", taken.unit_hint("UNIT"))
    return values, replace(taken, unit=unit)


def with_unit_of_nodes(rows: TableRows, disk: Taken, node_rows: TableRows, node_disk: Taken, largest: float) -> Taken:
    """Read bare disk requests in GiB if the nodes' bare sizes are, and all fit the ``largest`` (bytes) that way."""
    for table, taken in ((rows, disk), (node_rows, node_disk)):
        if taken.unit is not None or has_units(table, taken.column, *NO_VALUE):
            return disk
    most_of_nodes = np.nanmax(node_rows.numbers(node_disk.column), initial=0)
    is_in_gib = largest > most_of_nodes * UNITS["memory"]["mib"]
    if not is_in_gib or np.nanmax(rows.numbers(disk.column), initial=0) > most_of_nodes:
        return disk
    rows.note(disk.column, f"unit gib inferred from that of the nodes; {disk.unit_hint('UNIT')} if that is wrong")
    return replace(disk, unit="gib")


def per_unit(rows: TableRows, taken: Taken, others: Mapping[str, Array]) -> Array:
    """Return each row's CPUs or GPUs if the column is an amount for each, such as ``mem_per_cpu``; otherwise ones."""
    if taken.per is None:
        return np.ones(len(rows))
    if taken.per not in others:
        text = f"column {taken.column} is per {taken.per.upper()}, but no column counts those"
        hint = f"name it with --column {'nodes.' * taken.of_nodes}{taken.per}=COLUMN, or give --column {taken.option}="
        if not rows.has_options:
            hint = f"add a column {taken.per}"
        raise InputError(text, where=rows.where, hint=hint)
    rows.note(taken.column, f"multiplied by the number of {taken.per.upper()}s")
    return others[taken.per] / (1000 if taken.per == "cpu" else 1)


def duration_readings(rows: TableRows, taken: Taken) -> dict[str, Array]:
    """Read a column in seconds under each unit that it may have, the likeliest first; empty if it states its unit."""
    rows = replace(rows, notes={})
    if taken.unit is not None or pa.types.is_duration(rows.columns[column_key(taken.column)].type):
        return {}
    if not has_units(rows, taken.column):
        values = amounts(rows, taken)[0]
        return {unit: values * UNITS["duration"][unit] for unit in ("s", "min", "h", "days", "ms", "us", "ns")}
    if matches(rows.text(taken.column).drop_null(), _SHORT_CLOCK).all():
        return {unit: amounts(rows, replace(taken, unit=unit))[0] for unit in ("min", "h")}
    return {}


def has_units(rows: TableRows, column: str, *words: str) -> bool:
    """Return whether some cell has its own unit, or is one of the ``words``."""
    pattern = "|".join([r"(?i)\d\s*[a-zµ%]+$|\d:\d\d", *words])
    return rows.is_text(column) and bool(matches(rows.text(column), pattern).any())


def resource_columns(rows: TableRows) -> list[str]:
    """List the columns named like an extended resource, such as ``example.com/fpga``."""
    names = filter(_RESOURCE.fullmatch, rows.names.values())
    return [name for name in names if is_extended(name) and qualified_name(name) is None]


def extended(rows: TableRows, row: Array, more: Mapping[str, Array] | None = None) -> pa.Array | None:
    """Read the extended resources of the rows at the positions ``row``, and add ``more``; None if there are none."""
    columns = {name: np.nan_to_num(rows.numbers(name))[row] for name in resource_columns(rows)} | dict(more or {})
    if not columns:
        return None
    names, values = list(columns), np.column_stack(list(columns.values())).astype(np.float64)
    present = values > 0
    offsets = np.append(0, np.cumsum(present.sum(axis=1))).astype(np.int32)
    named = pa.array(names).take(pa.array(np.nonzero(present)[1]))
    return pa.ListArray.from_arrays(
        offsets, pa.StructArray.from_arrays([named, pa.array(values[present])], ["name", "qty"])
    )


def _memory_unit(rows: TableRows, taken: Taken, values: Array, cpu: Array | None, memory: Array | None) -> str:
    """Infer the unit from the median of the nonzero values."""
    given = values > 0
    if not given.any():
        return "gib"
    median = float(np.median(values[given]))
    unit = "gib" if median < 1000 else "mib" if median < 4e6 else "bytes"
    if taken.meaning.name == "disk":
        unit = disk_unit(rows, taken, values[given], unit, memory)
    if cpu is not None and (both := given & (cpu > 0)).any():
        per_core = np.median(values[both] / np.ceil(cpu[both] / 1000))
        low, high = _PLAUSIBLE_PER_CORE
        may_be_kib = unit == "bytes" and np.median(values[both] / cpu[both]) * 1000 * 1024 < high
        if may_be_kib or not low * (16 if taken.of_nodes else 1) <= per_core * UNITS["memory"][unit] < high:
            text = f"column {taken.column}: the unit of values around {median:,.12g} is ambiguous"
            raise InputError(text, where=rows.where, hint=taken.unit_hint(*_likeliest_first(per_core)))
    rows.note(taken.column, f"unit {unit} inferred from the magnitude; {taken.unit_hint('UNIT')} if that is wrong")
    return unit


def _likeliest_first(per_core: float) -> list[str]:
    """Order the units of memory by how near they bring an amount for each core to the usual one."""
    units = ("GiB", "MiB", "KiB", "bytes")
    return sorted(units, key=lambda unit: abs(np.log(per_core * unit_size("memory", unit) / _USUAL_PER_CORE)))


def _with_units(rows: TableRows, taken: Taken) -> Array:
    kind, column, text = taken.meaning.kind, taken.column, rows.numeric_text(taken.column)
    unit = taken.unit or _DEFAULT_UNIT.get(kind, "bytes")
    bare = matches(text, r"^[\d.]*[1-9][\d.]*$")
    if bare.any() and taken.unit is None:
        if kind == "memory":  # Kubernetes writes bytes without a suffix, but no request is this small
            small = bare & ~matches(text, r"^\d{8}")
            rows.refuse(small, column, "has no unit, unlike other cells", taken.unit_hint("MiB", "GiB", "bytes"))
        rows.note(column, f"numbers without a unit read as {unit}")
    short_clock = _short_clock_unit(rows, taken, text) if kind == "duration" else 0
    values, codes = rows.parse(column, lambda cell: _amount(cell.casefold(), kind, unit, short_clock), text=text)
    read = np.asarray(np.array([*values, np.nan])[codes])
    return _with_decimal_suffixes(rows, column, text, read) if kind == "memory" else read


def _with_decimal_suffixes(rows: TableRows, column: str, text: pa.Array, values: Array) -> Array:
    """Read ``1G`` as 10^9 beside ``512Mi``, and warn if only the CPUs are written as in Kubernetes."""
    if not matches(text, rf"\d[{_DECIMAL_SUFFIXES}]$").any():
        return values
    if matches(text, r"\d[KMGT]i$").any():
        rows.note(column, "k, M, G and T read as powers of 1000, as in Kubernetes quantities")
        for power, suffix in enumerate(_DECIMAL_SUFFIXES, 1):
            values = np.where(matches(text, rf"\d{suffix}$"), values / 1024**power * 1000**power, values)
    elif any(matches(rows.columns[key], r"^\d+m$").any() for key in rows.columns if "cpu" in key and rows.is_text(key)):
        rows.warn(column, "unit", "1G read as 2^30 bytes, but Kubernetes means 10^9; for that, write bytes")
    return values


def _short_clock_unit(rows: TableRows, taken: Taken, text: pa.Array) -> float:
    """Decide whether the 5 of ``5:30`` counts minutes or hours; return that unit in seconds."""
    short = matches(text, _SHORT_CLOCK)
    unit = unit_size("duration", taken.unit, 0)
    if unit not in (60, 3600):
        if not pc.any(pc.greater(pc.count_substring(text, ":"), 1)).as_py():
            rows.refuse(short, taken.column, "may be minutes:seconds or hours:minutes", taken.unit_hint("min", "h"))
        unit = 60
    if short.any():
        rows.note(taken.column, f"A:B read as {'minutes:seconds' if unit == 60 else 'hours:minutes'}")
    return unit


def _amount(cell: str, kind: str, unit: str, short_clock: float) -> float:
    if cell in NO_VALUE:
        return np.nan
    if kind == "duration" and (clock := _CLOCK.fullmatch(cell)):
        days, first, second, third = (float(part or 0) for part in clock.groups())
        leading = 3600 if clock[1] or clock[4] else short_clock
        return days * 86400 + first * leading + second * leading / 60 + third
    written = _WITH_UNIT.fullmatch(cell)
    if written and base_unit(written[2] or unit) in UNITS[kind]:
        return float(written[1]) * unit_size(kind, written[2] or unit)
    if written and kind == "cpu" and written[2] in _METRICS_SUFFIXES:
        return float(written[1]) * _METRICS_SUFFIXES[written[2]]
    if kind == "duration":
        return parse_duration(cell) / SECOND
    raise ValueError("is not a number with a known unit")


class Clock:
    """The time format and time zone of one import. Unless ``strict``, numbers are never suspected of being dates."""

    def __init__(self, time_format: str | None = None, timezone: str | None = None, *, strict: bool = True) -> None:
        self.time_format, self.timezone, self.strict = time_format, timezone, strict
        self.dates = False
        """Whether any column so far held dates or Unix times."""
        self.unit: str | None = None
        """The unit of the first column of numbers."""
        self.assumed: dict[str, str] = {}
        """The unit of each column of numbers that states none."""
        self.first_times: dict[str, tuple[Array, Array]] = {}
        """The first rows of each column that was read."""
        if timezone is not None:
            try:
                pd.Timestamp(0, tz=timezone)
            except Exception:
                raise InputError(f"there is no time zone {timezone!r}", hint="for example Asia/Shanghai") from None

    def read(self, rows: TableRows, taken: Taken, *, second: bool = False) -> tuple[Array, Array]:
        """Return (microseconds int64[n], present bool[n]).

        ``second`` selects the later of the two instants that share a local time when daylight saving ends.
        One format serves all tables of an import, so a column whose cells mostly do not fit it is read without it.
        """
        times, is_present = self._read_in_some_format(rows, taken, second)
        if not (taken.is_in_usage_table or taken.of_nodes):
            self.first_times[taken.column] = (times[:2].copy(), is_present[:2].copy())
        return times, is_present

    def _read_in_some_format(self, rows: TableRows, taken: Taken, second: bool) -> tuple[Array, Array]:
        share = _fitting_share(rows, taken.column, self.time_format) if self.time_format else 1
        if share < 0.5:
            with suppress(InputError):  # then the format is at fault, which is reported below
                times = self._read(rows, taken, None, second)
                if share:
                    rows.warn(taken.column, "time-format", f"most cells do not fit {self.time_format}, so it is unused")
                return times
        return self._read(rows, taken, self.time_format, second)

    def _read(self, rows: TableRows, taken: Taken, form: str | None, second: bool) -> tuple[Array, Array]:
        column = taken.column
        cells = rows.columns[column_key(column)]
        if pa.types.is_duration(cells.type):
            microseconds = cells.cast(pa.duration("us"), safe=False).cast(pa.int64())
            return microseconds.fill_null(0).to_numpy(), np.asarray(cells.is_valid())
        if pa.types.is_timestamp(cells.type) or pa.types.is_date(cells.type):
            return self._microseconds(pd.to_datetime(cells.to_pandas()), second)
        if rows.is_text(column):
            text = pc.if_else(matches(cells, "(?i)^unknown$"), None, rows.text(column))
            if form is None:
                text = pc.replace_substring_regex(text, _GO_ZONE, r"\1")
            if form is not None or matches(text, _DATE).any():
                return self._dates(rows, column, text, form, second)
            rows = rows.with_columns({column: text})
        values = rows.numbers(column)
        present = ~np.isnan(values)
        unit, nonzero = taken.unit, values[present & (values != 0)]
        if unit is None and self.strict and len(nonzero):
            if form := self._compact_format(rows, taken, nonzero, form):
                return self._dates(rows, column, rows.text(column), form, second)
            unit = self._serial_unit(rows, taken, values)
        largest = float(np.abs(nonzero).max(initial=0))
        unit = unit or next((unit for least, unit in _UNIX_UNITS if largest >= least), "s")
        self.unit = self.unit or unit
        if taken.unit is None and largest:
            self.assumed[column] = unit
        seconds = values * unit_size("time", unit)
        rows.refuse(np.abs(seconds) > 2**62 / US_PER_S, column, "is implausibly large")
        if unit == "excel":
            rows.note(column, "Excel serial dates, rounded to seconds")
            unix = np.where(values > 0, np.rint(seconds) - _EXCEL_1970 * 86400, np.nan)
            return self._microseconds(pd.Series(unix.astype("datetime64[s]")), second)
        is_unix = largest * unit_size("time", unit) >= UNIX_S
        self.dates |= is_unix
        if column != AT_ONCE:
            rows.note(column, f"{'Unix' if is_unix else 'relative'} times in {unit}")
        return np.rint(np.where(present, seconds, 0) * US_PER_S).astype(np.int64), present

    def _compact_format(self, rows: TableRows, taken: Taken, values: Array, given: str | None) -> str | None:
        """Return the format if all values are dates without separators, such as 20260302095900."""
        for digits, form in _COMPACT.items():
            if 1990 <= values.min() / 10 ** (digits - 4) <= values.max() / 10 ** (digits - 4) < 2100:
                if pd.to_datetime(values.astype(np.int64).astype(str), format=form, errors="coerce").isna().any():
                    return None
                if digits > 8 or given:
                    return given or form
                if self.unit is None:
                    text = f"column {taken.column}: {values[0]:.0f} may be a date or seconds"
                    hint = followed_by(taken.unit_hint("s"), f", or --time-format {form}")
                    raise InputError(text, where=rows.where, hint=hint)
        return None

    def _serial_unit(self, rows: TableRows, taken: Taken, values: Array) -> str | None:
        """Refuse values that may be serial dates with a time of day, unless an earlier column has settled that."""
        if self.unit is None and _EXCEL_2000 <= np.nanmin(values) <= np.nanmax(values) < _EXCEL_2050:
            problem = "may be an Excel serial date or seconds"
            rows.refuse(values % 1 > 0, taken.column, problem, taken.unit_hint("excel", "s"))
            rows.note(taken.column, f"whole numbers are seconds; for Excel serial dates, {taken.unit_hint('excel')}")
        return "excel" if self.unit == "excel" else None

    def _dates(
        self, rows: TableRows, column: str, text: pa.Array, form: str | None, second: bool
    ) -> tuple[Array, Array]:
        text = pc.if_else(matches(text, r"^0$|^0000-00-00"), None, text)
        if form is None:
            text = pc.replace_substring(text, " UTC", "Z")
        if form is None and matches(text, _MONTH_NAME).any():
            text = pc.replace_substring_regex(pc.replace_substring_regex(text, _LONG_NAME, r"\1"), " +", " ")
            form = _named_month(text.drop_null()[0].as_py())
        form = form or _day_month(rows, column, text) or "ISO8601"
        present = np.asarray(text.is_valid())
        zoned = present if "%z" in form.lower() else matches(text, _OFFSET)
        local = present & ~zoned
        if zoned.any() and self.timezone is None:
            hint = Remedy("give its zone with --timezone, such as UTC", "--timezone UTC")
            rows.refuse(local, column, "has no UTC offset, unlike other cells", hint)
        times, parsed = np.zeros(len(text), dtype=np.int64), present.copy()
        for part, utc in ((zoned, True), (local, False)):
            try:
                stamps = pd.to_datetime(text.filter(part).to_pandas(), format=form, errors="coerce", utc=utc)
            except (ValueError, re.error) as error:
                raise InputError(
                    f"column {column}: {error}", where=rows.where, hint=_format_hint(rows, column)
                ) from None
            times[part], parsed[part] = self._microseconds(stamps, second)
        if (present & ~parsed).any():
            rows.refuse(present & ~parsed, column, f"is not a time in the format {form}", _format_hint(rows, column))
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


def _fitting_share(rows: TableRows, column: str, form: str) -> float:
    """Return the share of a column's times that fit a format. It is 1 for an invalid format, whose use reports it."""
    cells = rows.text(column)
    cells = cells.filter(matches(cells, "[1-9]"))
    sample = cells[:: len(cells) // _FORMAT_SAMPLE + 1].to_pandas()
    try:
        fits = pd.to_datetime(sample, format=form, errors="coerce", utc=True).notna()
    except (ValueError, re.error):
        return 1
    return float(fits.mean()) if len(fits) else 0


def _format_hint(rows: TableRows, column: str) -> str:
    """Offer the formats in which all dates of a column can be read."""
    cells = rows.text(column)
    cells = cells.filter(matches(cells, "[1-9]")).unique()
    forms = _likely_formats(cells[0].as_py()) if len(cells) else ()
    options = []
    for form in forms:
        if _fitting_share(rows, column, form) < 1:  # a sample rules out most
            continue
        with suppress(ValueError, re.error):
            pd.to_datetime(cells.to_pandas(), format=form, utc=True)
            options.append(f"--time-format {form}")
    if not options:
        return "write all its cells in one format, and give that with time_format (--time-format) unless it is ISO 8601"
    choices = " or ".join(option_text([option]) for option in options)
    return Remedy(f"give its time_format: {choices}", options[0])


def _likely_formats(sample: str) -> Iterator[str]:
    """Yield a format for each usual order of the day, month and year in a date."""
    for pattern, directive in (*_CLOCK_PARTS, *_NAMES):
        sample = re.sub(pattern, directive, sample, flags=re.IGNORECASE)
    numbers = re.findall(r"\d+", sample)
    for order in _DATE_ORDERS.get(len(numbers), ()):
        form = sample
        for number, part in zip(numbers, order, strict=True):
            form = form.replace(number, "%y" if part == "Y" and len(number) == 2 else f"%{part}", 1)
        yield form


def may_be_repeated(local_us: Array) -> Array:
    """Mark the local times that may come twice, since clocks go back early on a Sunday."""
    days, hours = np.divmod(local_us // US_PER_HOUR, 24)
    return np.asarray((days % 7 == _FIRST_SUNDAY) & (hours < _CLOCKS_CHANGE_BEFORE))


def _named_month(sample: str) -> str | None:
    """Infer the format of dates such as 14 Mar 2026; None unless four digits tell the year from the day."""
    for pattern, directive in _DATE_PARTS:
        sample = re.sub(pattern, directive, sample, flags=re.IGNORECASE)
    return sample if all(sample.count(part) == 1 for part in ("%Y", "%b", "%d")) else None


def _day_month(rows: TableRows, column: str, text: pa.Array) -> str | None:
    """Infer the format of dates such as 13/02/2025; return None for other dates."""
    found = matches(text, _DAY_MONTH)
    if not found.any():
        return None
    dates = text.filter(found).to_pandas()
    day_first, month_first, _ = (dates.str.extract(_DAY_MONTH).astype(int) > 12).any()
    sample = str(dates.iloc[0])
    mark = sample.lstrip("0123456789")[0]
    if day_first == month_first and mark != ".":
        rows.refuse(found, column, "may begin with the day or with the month", _format_hint(rows, column))
    date = mark.join(("%d", "%m", "%Y") if day_first or mark == "." else ("%m", "%d", "%Y"))
    clock = sample.partition(" ")[2]
    if not clock:
        return date
    half = re.search(r"\s?[ap]m$", clock, re.IGNORECASE)
    seconds = ":%S" if clock.count(":") > 1 else ""
    fraction = ".%f" if "." in clock else ""
    return f"{date} {'%I' if half else '%H'}:%M{seconds}{fraction}{' %p' if half else ''}"
