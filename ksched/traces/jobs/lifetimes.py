"""Find the arrivals and departures of a table whose headers are not among the usual ones, as in tables of machines.

Such a column is read only if the table has no other for its meaning, and if its values suit that.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from dataclasses import replace

from ksched.common.warning_record import Rank, WarningRecord
from ksched.errors import InputError
from ksched.traces.jobs.advice import is_submission, is_time
from ksched.traces.jobs.cells import amounts
from ksched.traces.jobs.consistency import without_placeholders
from ksched.traces.jobs.job_rows import JobRows
from ksched.traces.jobs.usual_columns import Taken, assign, bare_name
from ksched.traces.jobs.vocabulary import MEANINGS, is_named_as, suggests
from ksched.traces.rows import Rows


def further_times(
    rows: Rows, taken: Mapping[str, Taken], ignored: Collection[str], chosen: Collection[str], units: Mapping[str, str]
) -> dict[str, Taken]:
    """Return the arrival, and the end or lifetime, that the ``ignored`` columns add to those ``taken``.

    The meanings that the user has ``chosen`` stay as they are.
    """
    found: dict[str, Taken] = {}
    arrival = taken.get("submit") or taken.get("start")
    if arrival is None and "submit" not in chosen:
        arrival = next(_named(rows, "submit", ignored, units), None)
        if arrival is not None:
            found["submit"] = arrival
    elif "submit" not in {*taken, *chosen}:
        earlier = (
            submit for submit in _named(rows, "submit", ignored, units) if _precedes(rows, submit, taken["start"])
        )
        if submit := next(earlier, None):
            found["submit"] = submit
    if arrival is None or "run" in taken or {"end", "run"}.intersection(chosen):
        return found
    # OpenStack's `deleted` is a flag beside `deleted_at`.
    if "end" in taken and _follows(rows, taken["end"], arrival):
        return found

    ends = [end for end in _named(rows, "end", ignored, units) if _follows(rows, end, arrival)]
    if ends:
        end = min(ends, key=lambda end: rows.text(end.column).null_count)
        others = (Taken(MEANINGS["end"], rows.names[key]) for key in ignored if suggests("end", rows.names[key]))
        fuller = (other for other in others if rows.text(other.column).null_count < rows.text(end.column).null_count)
        if not any(_follows(rows, other, arrival) for other in fuller):  # otherwise the import offers both
            found["end"] = end
    elif run := next((run for run in _named(rows, "run", ignored, units) if _is_duration(rows, run)), None):
        found["run"] = run
    return found


def _named(rows: Rows, meaning: str, keys: Collection[str], units: Mapping[str, str]) -> Iterator[Taken]:
    own_unit = {meaning: units[meaning]} if meaning in units else {}
    for key in keys:
        if is_named_as(meaning, bare_name(rows.names[key], MEANINGS[meaning])):
            yield assign(rows, [MEANINGS[meaning]], {meaning: rows.names[key]}, own_unit)[meaning]


def _cleaned(rows: Rows, column: Taken) -> Rows:
    return without_placeholders(replace(rows, notes={}), {column.meaning.name: column})


def _follows(rows: Rows, end: Taken, arrival: Taken) -> bool:
    return is_time(_cleaned(rows, end), end, arrival)


def _precedes(rows: Rows, submit: Taken, start: Taken) -> bool:
    return is_submission(_cleaned(_cleaned(rows, submit), start), submit, start)


def _is_duration(rows: Rows, run: Taken) -> bool:
    try:
        seconds = amounts(_cleaned(rows, run), run)[0]
    except InputError:
        return False
    return bool((seconds > 0).any() and not (seconds < 0).any())


def endless_warning(jobs: JobRows, ignored: Collection[str]) -> WarningRecord | None:
    """Warn if no job ever ends, and name a column of later times if there is one."""
    is_intended = any(name in jobs.chosen and name not in jobs.taken for name in ("run", "end"))  # as in --column run=
    if jobs.has_run.any() or is_intended:
        return None
    rows = jobs.rows
    arrival = jobs.taken.get("submit") or jobs.taken["start"]
    varied = (key for key in ignored if key not in rows.conflicting and len(rows.text(key).unique()) > 1)
    candidates = (Taken(MEANINGS["end"], rows.names[key]) for key in varied)
    later = next((end.column for end in candidates if _follows(rows, end, arrival)), None)
    if later is None:  # one invalid cell hides a column's times, and reading it names that cell
        later = next((end.column for end in _named(rows, "end", ignored, {})), None)
    if later is not None:
        remedy = f"if {later} has their ends, give --column end={later}"
    elif read := jobs.taken.get("run") or jobs.taken.get("end"):
        remedy = f"{read.column} has no value; name another column with --column end=COLUMN or --column run=COLUMN"
    else:
        remedy = "unless they are services, give --column end=COLUMN or --column run=COLUMN"
    text = f"jobs: no job has a run time or an end, so none ever leaves its node; {remedy}"
    return WarningRecord("endless-jobs", text, rank=Rank.DECISIVE)
