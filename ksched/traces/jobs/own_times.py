"""Find the columns of times among a job table's own, so that they can move with their jobs."""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from copy import deepcopy
from dataclasses import replace

import numpy as np
import pyarrow as pa

from ksched.common.csv_files import column_key
from ksched.common.nouns import did_you_mean
from ksched.errors import InputError
from ksched.traces.build import US_PER_S
from ksched.traces.jobs.job_rows import JobRows
from ksched.traces.rows import Array, TableRows, matches
from ksched.traces.table_reader.cells import UNIX_S
from ksched.traces.table_reader.factors import unit_size
from ksched.traces.table_reader.usual_columns import Taken, stated_unit
from ksched.traces.table_reader.vocabulary import AT_ONCE, MEANINGS

TIME = "time"
DECLARATIONS = (TIME, "number", "text")
"""What ``--unit HEADER=`` may say of an own column. The last two keep it as it is written."""
_DATE = r"\d{4}[-/.]\d\d?[-/.]\d|\d\d?[-/. ](\d\d?|\pL{3,})[-/. ]\d{4}|\pL{3} +\d\d?,? \d{4}"


def declared_kinds(rows: TableRows, units: Mapping[str, str]) -> dict[str, str]:
    """Return the declarations among some units, by the key of their column."""
    for header in units:
        if header not in rows:
            hint = did_you_mean(header, rows.names.values()) or f"columns there: {', '.join(rows.names.values())}"
            raise InputError(f"there is no column {header!r} to give a unit", where=rows.where, hint=hint)
    return {column_key(header): kind.casefold() for header, kind in units.items()}


def own_times(jobs: JobRows, key: str, declared: str | None) -> tuple[Array, Array] | None:
    """Read a column that is declared as times or has dates: microseconds, and which cells are filled.

    Raises:
        InputError: A declared column has no times on the clock of the submissions.
    """
    if declared == TIME:
        return _read(jobs, key)
    if declared is None and _has_dates(jobs.rows, key):
        with suppress(InputError):  # then it stays text
            return _read(jobs, key)
    return None


def _has_dates(rows: TableRows, key: str) -> bool:
    cells = rows.columns[key]
    if pa.types.is_timestamp(cells.type) or pa.types.is_date(cells.type):
        return True
    return rows.is_text(key) and bool(matches(rows.text(key).drop_null()[:1], _DATE).any())


def _read(jobs: JobRows, key: str) -> tuple[Array, Array]:
    header = jobs.rows.names[key]
    taken = Taken(MEANINGS["submit"], header, _unit(jobs, header))
    clock = deepcopy(jobs.clock)  # it would describe the column among those of the import
    clock.dates = False
    times, is_present = clock.read(replace(jobs.rows, notes={}), taken)
    if is_present.any() and clock.dates != (jobs.zero >= UNIX_S * US_PER_S):
        text = f"column {header}: only {'it has' if clock.dates else 'the submissions have'} dates or Unix times"
        hint = f"write both on one clock, or give --unit {header}=number"
        raise InputError(text, where=jobs.rows.where, hint=hint)
    return times, is_present


def _unit(jobs: JobRows, header: str) -> str | None:
    """Return the unit that a header states, or else that of the submissions."""
    submit = jobs.taken.get("submit") or jobs.taken["start"]
    return stated_unit(MEANINGS["submit"], header) or submit.unit


def follows_submissions(jobs: JobRows, key: str, cells: pa.Array) -> bool:
    """Tell whether a column's numbers may be times: they lie near their rows' submissions, or rise as those do."""
    if not pa.types.is_floating(cells.type) or AT_ONCE in jobs.rows:
        return False
    unit = _unit(jobs, jobs.rows.names[key]) or jobs.clock.unit or "s"
    seconds = cells.to_numpy(zero_copy_only=False) * unit_size("time", unit)
    is_known = np.isfinite(seconds) & (seconds > 0)  # 0 and -1 often mean "none"
    if not is_known.any():
        return False
    seconds = seconds[is_known]
    submit_s = (jobs.submitted[is_known] + jobs.zero) / US_PER_S
    if np.median(np.abs(seconds - submit_s)) < abs(jobs.zero) / US_PER_S / 2:
        return True
    if not (np.ptp(seconds) and np.ptp(submit_s)):
        return False
    correlation = np.corrcoef(seconds, submit_s)[0, 1]
    slope = correlation * seconds.std() / submit_s.std()
    is_beyond_chance = correlation > max(0.3, 2 / np.sqrt(len(seconds)))
    return bool(is_beyond_chance and 0.5 < slope < 2)
