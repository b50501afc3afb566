"""Amounts, times and durations from the cells of a column, as people write them."""

from __future__ import annotations

import re
from collections.abc import Callable
from typing import Any

import numpy as np
import pandas as pd
import pyarrow as pa
import pyarrow.compute as pc

from ksched.common.csv_files import column_key
from ksched.errors import InputError
from ksched.traces.build import US_PER_S
from ksched.traces.jobs.usual_columns import UNITS, Taken
from ksched.traces.rows import Array, Rows

_WITH_UNIT = re.compile(r"([-+]?[\d.]+(?:e[-+]?\d+)?)\s*([a-zµ%]+)", re.IGNORECASE)
_CLOCK = re.compile(r"(?:(\d+)(?:-| days? ,? ?|d ))?(\d+):(\d\d)(?::(\d\d(?:\.\d+)?))?")
_RESOURCE = re.compile(r"(?!nvidia\.com/gpu$)[a-z0-9-]+(\.[a-z0-9-]+)+/[\w.-]+")
_ENDLESS = ("unlimited", "infinite", "partition_limit")
_DAY_MONTH = r"^(\d{1,2})[./-](\d{1,2})[./-](\d{4})"
_UNIX_UNITS = ((1e17, "ns"), (1e14, "us"), (1e11, "ms"))
"""From these amounts on a number is the time since 1970 in that unit, not in seconds."""
UNIX_S = 1e8
"""From here on (1973) seconds are taken for those since 1970, below for those of a clock of the trace's own."""
_DEFAULT_UNIT = {"cpu": "cores", "gpu": "gpus", "duration": "s", "time": "s"}


def amounts(rows: Rows, taken: Taken) -> tuple[Array, str]:
    """A column of amounts as (float64[n], unit): in millicores, bytes, GPUs or seconds, NaN where the cell is empty.

    A cell may have a unit of its own (``16Gi``, ``500m``, ``1-02:30:00``); the others have the column's, and where that
    has none either, memory is judged by its size.
    """
    kind, column = taken.meaning.kind, taken.column
    if rows.is_text(column) and _any_match(rows.text(column), r"\d\s*[a-zA-Zµ%]+$|\d:\d\d"):
        factor = UNITS[kind][taken.unit or _DEFAULT_UNIT.get(kind, "b")]
        return _by_cell(rows, column, lambda cell: _amount(cell, kind, factor)), "as written"
    values = _elapsed(rows, column) if kind == "duration" else None
    if values is not None:
        return values, "s"
    values = rows.numbers(column)
    unit = taken.unit or _DEFAULT_UNIT.get(kind) or _memory_unit(values)
    return values * UNITS[kind][unit], unit


def extended(rows: Rows) -> pa.Array | None:
    """Amounts of further resources, in the columns called as Kubernetes calls them: ``example.com/fpga``."""
    names = [name for name in rows.names.values() if _RESOURCE.fullmatch(name)]
    if not names:
        return None
    values = np.column_stack([np.nan_to_num(rows.numbers(name)) for name in names])
    there = values > 0
    offsets = np.append(0, np.cumsum(there.sum(axis=1))).astype(np.int32)
    named = pa.array(names).take(pa.array(np.nonzero(there)[1]))
    return pa.ListArray.from_arrays(
        offsets, pa.StructArray.from_arrays([named, pa.array(values[there])], ["name", "qty"])
    )


def _memory_unit(values: Array) -> str:
    """Of a column that says nothing: no pod asks for a thousand GiB on average, nor for a few bytes."""
    middle = float(np.nanmedian(values)) if np.isfinite(values).any() else 0.0
    return "gib" if middle < 1000 else "mib" if middle < 4e6 else "bytes"


def _any_match(text: pa.Array, pattern: str) -> bool:
    return pc.any(pc.match_substring_regex(text, pattern)).as_py() is True


def _by_cell(rows: Rows, column: str, parse: Callable[[str], float | None]) -> Array:
    """``parse`` called once for each distinct cell; None is a cell that means nothing."""
    encoded = rows.text(column).dictionary_encode()
    values = [parse(cell) for cell in encoded.dictionary.to_pylist()]
    for code, value in enumerate(values):
        if value is None:
            row = pc.index(encoded.indices, pa.scalar(code, encoded.indices.type)).as_py()
            raise rows.fault(row, column, f"{rows.written(row, column)!r} is not a number with a known unit")
    found = pa.array(values, pa.float64()).take(encoded.indices)
    return np.asarray(pc.fill_null(found, np.nan).to_numpy(zero_copy_only=False))


def _amount(cell: str, kind: str, factor: float) -> float | None:
    if kind == "duration" and cell.casefold() in _ENDLESS:
        return float("nan")
    clock = _CLOCK.fullmatch(cell) if kind == "duration" else None
    if clock:
        days, hours, minutes, seconds = (float(part or 0) for part in clock.groups())
        return days * 86400 + hours * 3600 + minutes * 60 + seconds
    written = _WITH_UNIT.fullmatch(cell)
    unit = written[2].casefold() if written else ""
    try:
        return float(written[1]) * UNITS[kind][unit] if written else float(cell) * factor
    except (KeyError, ValueError):
        return None


def _elapsed(rows: Rows, column: str) -> Array | None:
    """Seconds of a column of Arrow durations (pandas' timedeltas), None for any other."""
    values = rows.columns[column_key(column)]
    if not pa.types.is_duration(values.type):
        return None
    microseconds = values.cast(pa.duration("us")).cast(pa.int64()).cast(pa.float64())
    return np.asarray(pc.fill_null(pc.divide(microseconds, 1e6), np.nan))


# ---------------------------------------------------------------------------------------------------------- times


class Clock:
    """How the times of one table are written: a format for dates, the time zone of those that name none."""

    def __init__(self, time_format: str | None = None, timezone: str | None = None) -> None:
        self.time_format = time_format
        self.timezone = timezone
        self.dates = False
        """Whether any column so far held dates or the time since 1970."""
        if timezone is not None:
            try:
                pd.Timestamp(0, tz=timezone)
            except Exception:
                raise InputError(f"there is no time zone {timezone!r}", hint="for example Asia/Shanghai") from None

    def read(self, rows: Rows, taken: Taken, *, second: bool = False) -> tuple[Array, Array]:
        """A column of times as (microseconds int64[n], present bool[n]).

        Where clocks were put back an hour, local times come twice: the first is meant, or the ``second``.
        """
        column = taken.column
        if rows.is_text(column):
            text = rows.text(column)
            if self.time_format is not None or _any_match(text, r"\d[-/.:]\d+[-/.:]\d|\d{4}-\d\d"):
                return self._dates(rows, column, text.to_pandas(), second)
        elif pa.types.is_temporal(rows.columns[column_key(column)].type):
            return self._stamps(rows.columns[column_key(column)].to_pandas(), second)
        values = rows.numbers(column)
        present = ~np.isnan(values)
        largest = float(np.nanmax(np.abs(values))) if present.any() else 0.0
        unit = taken.unit or next((unit for least, unit in _UNIX_UNITS if largest >= least), "s")
        seconds = values * UNITS["time"][unit]
        self.dates |= largest * UNITS["time"][unit] >= UNIX_S
        for row in np.flatnonzero(np.abs(seconds) > 2**62 / US_PER_S):
            raise rows.fault(int(row), column, f"{rows.written(int(row), column)} is absurdly large")
        return np.rint(np.where(present, seconds, 0) * US_PER_S).astype(np.int64), present

    def _dates(self, rows: Rows, column: str, text: Any, second: bool) -> tuple[Array, Array]:
        zoned = text.str.contains(r"(?:Z|[+-]\d\d:?\d\d)$", na=False).any()
        form = self.time_format or _day_month(text) or "ISO8601"
        stamps = pd.to_datetime(text, format=form, errors="coerce", utc=bool(zoned))
        wrong = np.flatnonzero(stamps.isna() & text.notna())
        if len(wrong):
            row = int(wrong[0])
            hint = "give the format with time_format (--time-format), as '%d.%m.%Y %H:%M'"
            raise rows.fault(row, column, f"{rows.written(row, column)!r} is no time as {form}", hint)
        return self._stamps(stamps, second)

    def _stamps(self, stamps: Any, second: bool) -> tuple[Array, Array]:
        self.dates = True
        if self.timezone is not None and stamps.dt.tz is None:
            first = np.full(len(stamps), not second)
            stamps = stamps.dt.tz_localize(self.timezone, ambiguous=first, nonexistent="shift_forward")
        if stamps.dt.tz is not None:
            stamps = stamps.dt.tz_convert("UTC").dt.tz_localize(None)
        present = stamps.notna().to_numpy()
        return np.where(present, stamps.to_numpy("datetime64[us]").astype(np.int64), 0), present


def _day_month(text: Any) -> str | None:
    """The order of day and month in dates such as 13/02/2025, if one cell tells it; None for other dates."""
    parts = text.str.extract(_DAY_MONTH).dropna()
    if parts.empty:
        return None
    first, middle = parts[0].astype(int), parts[1].astype(int)
    sample = str(text.dropna().iloc[0])
    mark = sample[len(re.match(r"\d+", sample)[0])]  # type: ignore[index]
    if (first > 12).any() == (middle > 12).any() and mark != ".":
        raise InputError(
            f"{sample!r} may begin with the day or with the month",
            hint="give the format with time_format (--time-format), as '%d/%m/%Y %H:%M'",
        )
    day_first = mark == "." or bool((first > 12).any())
    date = mark.join(("%d", "%m", "%Y") if day_first else ("%m", "%d", "%Y"))
    clock = sample.partition(" ")[2]
    if not clock:
        return date
    half = re.search(r"\s?[ap]m$", clock, re.IGNORECASE)
    seconds = ":%S" if clock.count(":") > 1 else ""
    fraction = ".%f" if "." in clock else ""
    return f"{date} {'%I' if half else '%H'}:%M{seconds}{fraction}{' %p' if half else ''}"
