"""Find the times of a table by the words of their headers, where no alias names them.

Such a column is read only if the table has no other for its meaning, and if its values suit that.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import replace
from itertools import chain

import numpy as np
import pandas as pd

from ksched.common.csv_files import column_key
from ksched.common.warning_record import Rank, WarningRecord
from ksched.errors import InputError
from ksched.traces.jobs.advice import equals_span, is_relative_deadline, is_submission, is_time, recorded_spans
from ksched.traces.jobs.consistency import without_placeholders
from ksched.traces.jobs.job_rows import JobRows
from ksched.traces.rows import Array, TableRows, matches
from ksched.traces.table_reader.cells import amounts
from ksched.traces.table_reader.factors import unit_size
from ksched.traces.table_reader.header_words import has_term, split_header
from ksched.traces.table_reader.usual_columns import Taken, assign, column_option, match_words
from ksched.traces.table_reader.vocabulary import AT_ONCE, MEANINGS, suggests

_DURATION = r"^([\d.]+ ?(ms|s|sec|m|min|h|d) ?)+$"
_MIN_ROWS_FOR_TREND = 6
_SMALL_SHARE = 0.1
"""A run time below this share of a job's lifetime is doubtful, since the job would have waited for all the rest."""


def add_times(
    rows: TableRows,
    taken: dict[str, Taken],
    ignored: Collection[str],
    chosen: Collection[str],
    units: Mapping[str, str],
) -> None:
    """Add the times among the ``ignored`` columns to those ``taken``. What the user has ``chosen`` stays as it is."""
    free = [key for key in ignored if key not in rows.conflicting]
    for meaning, choose in _CHOICES.items():
        if meaning in chosen or _ALTERNATIVES.get(meaning) in chosen:
            continue
        if column := choose(rows, taken, list(_named(rows, meaning, free, units))):
            taken[meaning] = column
            free.remove(column_key(column.column))
    if "deadline" in taken and "deadline" not in chosen:
        _settle_deadline(rows, taken, units)
    elif "deadline" in taken:
        header = taken["deadline"].column
        hint = f"if it counts from each arrival, replace the option by {column_option('relative_deadline', header)}"
        rows.refuse(matches(rows.text(header), _DURATION), header, "is a duration, not a time", hint)


def _arrival(taken: Mapping[str, Taken]) -> Taken | None:
    return taken.get("submit") or taken.get("start")


def _choose_submit(rows: TableRows, taken: Mapping[str, Taken], named: Sequence[Taken]) -> Taken | None:
    if "submit" in taken:
        return None
    # `queued` or `release` may as well be a wait, a flag or a version.
    clear = [submit for submit in named if not has_term(submit.column, "ready")]
    if "start" in taken:
        return next((submit for submit in clear if _precedes(rows, submit, taken["start"])), None)
    timed = (submit for submit in named if "queued" not in split_header(submit.column))
    timed = (submit for submit in timed if is_time(_cleaned(rows, submit), submit, None))
    return next(chain(clear, timed), None)


def _choose_start(rows: TableRows, taken: Mapping[str, Taken], named: Sequence[Taken]) -> Taken | None:
    if "start" in taken:
        return None
    return next((start for start in named if _follows(rows, start, taken.get("submit"))), None)


def _choose_end(rows: TableRows, taken: Mapping[str, Taken], named: Sequence[Taken]) -> Taken | None:
    arrival = _arrival(taken)
    if arrival is None:
        return None
    if "run" in taken and "start" not in taken:  # the end would add nothing
        return None
    # OpenStack's `deleted` is a flag beside `deleted_at`.
    if "end" in taken and _follows(rows, taken["end"], arrival):
        return None
    ends = [end for end in named if _follows(rows, end, arrival)]
    if "run" in taken:
        return next((end for end in ends if equals_span(rows, taken["run"], {**taken, "end": end})), None)
    if not ends:
        return None

    end = min(ends, key=lambda end: rows.text(end.column).null_count)
    read = {column.column for column in taken.values()}
    others = (
        Taken(MEANINGS["end"], name) for name in rows.names.values() if name not in read and suggests("end", name)
    )
    fuller = (other for other in others if rows.text(other.column).null_count < rows.text(end.column).null_count)
    if any(_follows(rows, other, arrival) for other in fuller):  # the import offers both
        return None
    return end


def _choose_run(rows: TableRows, taken: Mapping[str, Taken], named: Sequence[Taken]) -> Taken | None:
    if "run" in taken and column_key(taken["run"].column) != "length":  # which may count instructions
        return None
    run = next((run for run in named if is_duration(rows, run)), None)
    if run is None or "end" not in taken:
        return run
    if has_term(run.column, "request"):
        return None
    spans = recorded_spans(rows, taken)
    if equals_span(rows, run, taken):
        # An exact copy can show the unit of the times. A rounded one, or one for running jobs, would change them.
        is_exact = (spans > 0).all() and equals_span(rows, run, taken, tolerance=1e-9)
        return run if is_exact and "start" in taken else None
    # End minus start is the better source, unless the clock is too coarse for it.
    if "start" in taken and (spans > 0).mean() > 0.5:
        return None
    shares = _shares_of_lifetime(rows, run, taken)
    if not len(shares) or np.median(shares) >= _SMALL_SHARE:
        return run
    end = taken["end"].column
    problem = f"far below the time from submission to {end}"
    # Even in a long queue, the first jobs wait little.
    if shares.max() < _SMALL_SHARE:
        text = f"{problem}, so not read; if it is the run time, give {column_option('run', run.column)}"
        rows.warn(run.column, "doubtful-column", text)
        return None
    text = f"read as the run time, but mostly {problem}; to ignore it, give {column_option('end', end)}"
    rows.warn(run.column, "doubtful-column", text)
    return run


def _shares_of_lifetime(rows: TableRows, run: Taken, taken: Mapping[str, Taken]) -> Array:
    """Divide the run times by end minus submission, where both are known."""
    spans = recorded_spans(rows, taken)
    cleaned = _cleaned(rows, run)
    seconds = amounts(cleaned, run)[0]
    end = taken["end"]
    if run.unit and end.unit is None and matches(rows.text(end.column).drop_null(), r"^[-\d.,]+$").all():
        # Bare times may be in the run time's unit.
        seconds = np.fmax(seconds, seconds / unit_size("duration", run.unit))
    is_known = (seconds > 0) & (spans > 0)
    shares: Array = seconds[is_known] / spans[is_known]
    return shares


def _choose_deadline(rows: TableRows, taken: Mapping[str, Taken], named: Sequence[Taken]) -> Taken | None:
    if not taken.keys().isdisjoint(("deadline", "relative_deadline")):
        return None
    return next((deadline for deadline in named if _follows(rows, deadline, None)), None)


_CHOICES = {
    "submit": _choose_submit,
    "start": _choose_start,
    "end": _choose_end,
    "run": _choose_run,
    "deadline": _choose_deadline,
    "relative_deadline": _choose_deadline,
}
_ALTERNATIVES = {"end": "run", "run": "end", "deadline": "relative_deadline", "relative_deadline": "deadline"}


def _settle_deadline(rows: TableRows, taken: dict[str, Taken], units: Mapping[str, str]) -> None:
    """Read deadlines as relative to each arrival if they could not be met otherwise."""
    arrival = _arrival(taken)
    deadline = taken["deadline"]
    if arrival is None or "relative_deadline" in taken:
        return
    if not is_relative_deadline(_cleaned(rows, deadline), deadline, arrival):
        if matches(rows.text(deadline.column), r"^\d{1,7}([.,]\d*)?$").any():  # too small for a Unix time
            option = column_option("relative_deadline", deadline.column)
            rows.note(deadline.column, f"read on the clock of the arrivals; {option} counts it from each arrival")
        return
    unit = units.get("relative_deadline", "").casefold() or deadline.unit
    taken["relative_deadline"] = Taken(MEANINGS["relative_deadline"], taken.pop("deadline").column, unit)
    option = column_option("deadline", deadline.column)
    rows.note(deadline.column, f"counted from each job's arrival, since many precede it; {option} reads it as a time")


def _named(rows: TableRows, meaning: str, keys: Collection[str], units: Mapping[str, str]) -> Iterator[Taken]:
    """Yield the columns whose words name a meaning, the best first."""
    own_unit = {meaning: units[meaning]} if meaning in units else {}
    found = {key: match for key in keys if (match := match_words(rows.names[key], MEANINGS[meaning]))}
    for key in sorted(found, key=lambda key: found[key].rank[0]):
        yield assign(rows, [MEANINGS[meaning]], {meaning: rows.names[key]}, own_unit)[meaning]


def _cleaned(rows: TableRows, column: Taken) -> TableRows:
    return without_placeholders(replace(rows, notes={}), {column.meaning.name: column})


def _follows(rows: TableRows, end: Taken, arrival: Taken | None) -> bool:
    return is_time(_cleaned(rows, end), end, arrival)


def _precedes(rows: TableRows, submit: Taken, start: Taken) -> bool:
    return is_submission(_cleaned(_cleaned(rows, submit), start), submit, start)


def is_duration(rows: TableRows, run: Taken) -> bool:
    """Tell whether a column that is named like a run time has durations."""
    words = split_header(run.column)
    # `service` or `run_date` is no run time, unlike `service_ms` and `run_time`.
    if (
        run.unit is None
        and not has_term(run.column, "duration")
        and {"time", "burst", "t", "length", "realtime"}.isdisjoint(words)
    ):
        return False
    try:
        seconds = amounts(_cleaned(rows, run), run)[0]
    except InputError:
        return False
    if has_term(run.column, "run") and (seconds > 1e9).all():  # Unix times
        return False
    return bool((seconds > 0).any() and not (seconds < 0).any())


def endless_warning(jobs: JobRows, ignored: Collection[str]) -> WarningRecord | None:
    """Warn if no job ever ends, and name a column of later times if there is one."""
    is_intended = any(name in jobs.chosen and name not in jobs.taken for name in ("run", "end"))  # as in --column run=
    if jobs.has_run.any() or is_intended:
        return None
    rows = jobs.rows
    arrival = jobs.taken.get("submit") or jobs.taken["start"]
    if arrival.column == AT_ONCE and jobs.taken.keys().isdisjoint(
        ("run", "end", "time_limit")
    ):  # a list of pods to pack
        return None
    varied = (key for key in ignored if key not in rows.conflicting and len(rows.text(key).unique()) > 1)
    candidates = (Taken(MEANINGS["end"], rows.names[key]) for key in varied if _may_be_end(jobs, key))
    later = next((end.column for end in candidates if _follows(rows, end, arrival)), None)
    if later is not None:
        remedy = f"if {later} has their ends, give {column_option('end', later)}"
    elif invalid := next((end.column for end in _named(rows, "end", ignored, {})), None):
        remedy = f"if {invalid} has their ends, write times in all its cells, and give {column_option('end', invalid)}"
    elif read := jobs.taken.get("run") or jobs.taken.get("end"):
        remedy = f"{read.column} has no value; name another column with --column end=COLUMN or --column run=COLUMN"
    elif limit := jobs.taken.get("time_limit"):
        remedy = f"if they run for {limit.column}, give {column_option('run', limit.column)}"
    else:
        remedy = "unless they are services, give --column end=COLUMN or --column run=COLUMN"
    text = "no job has a run time or an end, so none ever leaves its node"
    return WarningRecord("endless-jobs", text, rank=Rank.DECISIVE, hint=remedy)


def _may_be_end(jobs: JobRows, key: str) -> bool:
    """Beside small arrival times, any large number would pass for a later time. Real ends rise with the arrivals."""
    if jobs.clock.dates or suggests("end", jobs.rows.names[key]):
        return True
    if not jobs.submit.any() or "time_limit" in jobs.taken:
        return False
    if len(jobs.submit) < _MIN_ROWS_FOR_TREND:
        return True
    try:
        values = replace(jobs.rows, notes={}).numbers(key)
    except InputError:
        return False
    return bool(pd.Series(values).rank().corr(pd.Series(jobs.submit).rank()) > 0.7)
