"""Resolve the units and meanings of a job table's columns from its redundancy.

A run time is end minus start, and a job stays within its limit. Each function notes the interpretation that the table
implies, or raises an error that names the option to set.
"""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from dataclasses import replace
from typing import NamedTuple

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc

from ksched.common.csv_files import column_key
from ksched.common.open_questions import Remedy
from ksched.errors import InputError
from ksched.traces.rows import Array, TableRows, matches
from ksched.traces.table_reader.cells import amounts, duration_readings
from ksched.traces.table_reader.factors import base_unit, unit_size
from ksched.traces.table_reader.usual_columns import Taken
from ksched.traces.table_reader.vocabulary import UNITS

_UNSET = (2**31 - 1, 2**32 - 2, 2**32 - 1)
"""What 32-bit fields hold for "no value" or "unlimited", as in Slurm's database."""
_NEVER = r"\*|\+?inf(inity)?|∞|never|9999-12-31.*"
_STILL_RUNNING = rf"{_NEVER}|open|running|ongoing|active"
_OPEN_ENDS = {"end": _STILL_RUNNING, "run": _STILL_RUNNING, "deadline": _NEVER, "relative_deadline": _NEVER}
"""By column, the words which say that a job outlives the trace, or has no deadline."""
_NEGATIVE = (-1, -99, -999, -9999)


class Recorded(NamedTuple):
    """Seconds from each row's start (or else submission) to its end, and its wait; NaN where they are unknown."""

    span: Array
    wait: Array
    resolution: float
    """The time resolution of the table, in seconds."""


def without_placeholders(rows: TableRows, taken: Mapping[str, Taken]) -> TableRows:
    """Empty the cells of times and amounts that hold a placeholder such as -1."""
    for name, one in taken.items():
        cells = rows.columns[column_key(one.column)]
        is_number = pa.types.is_integer(cells.type) or pa.types.is_floating(cells.type)
        if (one.meaning.kind in UNITS or name == "pods") and (is_number or rows.is_text(one.column)):
            marks = _NEGATIVE if one.meaning.kind == "memory" else (*_NEGATIVE, *_UNSET)
            if is_number:
                values = cells.to_numpy(zero_copy_only=False)
                found, negative = np.isin(values, marks), values < 0
            else:
                found, negative = matches(cells, rf"^({'|'.join(map(str, marks))})([.,]0+)?$"), matches(cells, r"^-\d")
            if name in _OPEN_ENDS:
                found |= np.isposinf(values) if is_number else matches(cells, rf"(?i)^({_OPEN_ENDS[name]})$")
            if found.any() and not (negative & ~found).any():
                example = rows.written(int(found.argmax()), one.column)
                rows.note(one.column, f"{example} read as unknown in {found.sum():,} of {len(rows):,} rows")
                rows = rows.with_columns({rows.names[column_key(one.column)]: pc.if_else(found, None, cells)})
    return rows


def _agree_with_wait(seconds: Array, span: Array, wait: Array) -> Array:
    """Return which durations equal end minus submission. A job that starts before its submission is no evidence."""
    return _agree(seconds, span + wait, 1.01, 1) & (wait >= 0)


def _agree(seconds: Array, expected: Array, factor: float | Array, resolution: float) -> Array:
    near = (seconds <= expected * factor) & (expected <= seconds * factor)
    return np.asarray(near | (np.abs(seconds - expected) <= resolution))


def time_units(rows: TableRows, taken: Mapping[str, Taken]) -> dict[str, Taken]:
    """Return the columns of bare relative times whose unit the run times or another time show not to be seconds."""
    quiet, scale, numbers = replace(rows, notes={}), UNITS["duration"], {}
    for name in filter(taken.__contains__, ("submit", "eligible", "start", "end", "deadline")):
        if not pa.types.is_temporal(rows.columns[column_key(taken[name].column)].type):
            with suppress(InputError):
                numbers[name] = quiet.numbers(taken[name].column)
    bare = [name for name in numbers if taken[name].unit is None]
    stated = next((name for name in numbers if base_unit(taken[name].unit) in scale), None)
    since, found = "start" if "start" in taken else "submit", {}
    if "end" in bare and since in numbers and "run" in taken and not duration_readings(rows, taken["run"]):
        span, run = numbers["end"] - numbers[since], amounts(quiet, taken["run"])[0]
        known = (span > 0) & (run > 0)
        for unit in ("s", "min", "h", "days", "ms", "us", "ns") if known.any() else ():
            if _agree(run[known], span[known] * scale[unit], 1.1, 0).mean() >= 0.9:
                found = dict.fromkeys(bare, (unit, taken["run"].column))
                break
    if not found and stated is not None:
        unit = taken[stated].unit or "s"
        scale = scale | {unit: unit_size("duration", unit)}
        for name in bare:  # of the two units, the one that keeps the times in order and closest together
            sign = 1 if list(numbers).index(name) > list(numbers).index(stated) else -1
            known = (numbers[name] > 0) & (numbers[stated] > 0)
            gaps = {
                one: sign * (numbers[name] * scale[one] - numbers[stated] * scale[unit])[known] for one in (unit, "s")
            }
            ordered = [one for one, gap in gaps.items() if (gap < 0).sum() <= 0.1 * len(gap)]
            totals = {one: float(gaps[one].sum()) for one in ordered}
            found[name] = (min(totals, key=totals.__getitem__, default="s"), taken[stated].column)
    settled = {}
    for name, (unit, source) in found.items():
        largest = np.nanmax(numbers[name], initial=0)
        is_shown_by_run = "run" in taken and source == taken["run"].column
        may_be_dates = largest * scale[unit] >= 1e9 or (largest >= 1e11 and not is_shown_by_run)
        if scale[unit] != 1 and not may_be_dates:
            rows.note(taken[name].column, f"unit {unit}, as {source} shows; --unit changes that")
            settled[name] = replace(taken[name], unit=unit)
    return settled


def with_run_unit(rows: TableRows, taken: Taken, recorded: Recorded) -> Taken:
    """Return a column of run times with the unit in which they match the recorded times.

    Raises:
        InputError: The column states no unit, and most rows contradict every unit.
    """
    readings = duration_readings(rows, taken)
    known = (recorded.span > 0) & (next(iter(readings.values()), np.nan) > 0)
    if not known.any():
        return taken
    span, wait = recorded.span[known], recorded.wait[known]
    factor = np.where(np.isnan(wait), 1.1, 2)  # without a start, a wait can imitate another unit

    def support(unit: str) -> tuple[float, float]:
        seconds = readings[unit][known]
        roughly = _agree(seconds, span, factor, recorded.resolution) | _agree_with_wait(seconds, span, wait)
        return roughly.mean(), _agree(seconds, span, 1.01, 0).mean()

    unit = max(readings, key=support)
    if support(unit)[0] >= 0.5:
        if unit != "s":
            rows.note(taken.column, f"unit {unit}, as the start and end times show")
        return replace(taken, unit=unit)
    if "s" in readings:
        could_wait = np.isnan(wait) & (readings["s"][known] <= span * 1.1 + recorded.resolution)
        if could_wait.mean() < 0.5:
            row = int(np.flatnonzero(known)[(~could_wait).argmax()])
            text = f"{rows.written(row, taken.column)} does not match the {recorded.span[row]:,.0f} s until the end"
            hint = Remedy(
                f"give --column run= to use end minus start, or {taken.unit_hint('UNIT')} to use it all the same",
                "--column run=",
            )
            raise rows.fault(row, taken.column, f"{text} in any unit, nor do most rows", hint)
    return taken


def includes_wait(seconds: Array, recorded: Recorded) -> bool:
    """Return whether run times are in fact end minus submission."""
    known = ~np.isnan(seconds + recorded.span + recorded.wait)
    seconds, span, wait = seconds[known], recorded.span[known], recorded.wait[known]
    with_wait = _agree_with_wait(seconds, span, wait)
    without = _agree(seconds, span, 1.01, recorded.resolution)
    return bool(known.any() and with_wait.mean() >= 0.9 and with_wait.sum() > without.sum())


def differs_from_recorded(seconds: Array, recorded: Recorded) -> Array:
    """Mark the run times that end minus start contradicts."""
    different = ~np.isnan(seconds + recorded.span) & ~_agree(seconds, recorded.span, 1.1, 60 + recorded.resolution)
    return np.asarray(different & (~np.isnan(recorded.wait) | (seconds > recorded.span)))


def beyond_limit(run: Array, limit: Array, factor: float = 5) -> Array:
    """Mark the jobs that ran ``factor`` times their limit and a grace period; all in seconds."""
    return np.asarray((limit > 0) & (run > factor * limit + 120))


def with_limit_unit(rows: TableRows, taken: Taken, run: Array, run_unit: str | None) -> Taken:
    """Return a column of time limits with the smallest unit in which the jobs stayed within them.

    Raises:
        InputError: The column states no unit, seconds are contradicted, and no other unit is evident.
    """
    readings = duration_readings(rows, taken)
    known = (run > 0) & (next(iter(readings.values()), np.nan) > 0)
    if "s" not in readings or not known.any():
        return taken
    run = run[known]
    fitting = [unit for unit, limit in readings.items() if beyond_limit(run, limit[known], 1.1).mean() <= 0.02]
    unit = run_unit if run_unit in ("ms", "us", "ns") and run_unit in fitting else None
    is_estimate = "estimat" in column_key(taken.column)  # many jobs outlast an estimate
    if unit is None and beyond_limit(run, readings["s"][known]).mean() > (0.9 if is_estimate else 0.1):
        unit = next((unit for unit in fitting if (run / readings[unit][known]).max() >= 0.1), None)
        if unit is None:
            text = f"column {taken.column}: read as seconds, many jobs ran far beyond their limit"
            raise InputError(text, where=rows.where, hint=taken.unit_hint("s", "min", "h"))
    if unit is not None:
        rows.note(taken.column, f"unit {unit}, as the run times show; {taken.unit_hint('UNIT')} if that is wrong")
    return replace(taken, unit=unit)
