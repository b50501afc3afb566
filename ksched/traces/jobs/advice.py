"""Suggest columns for the meanings that a table lacks, and doubt the columns and units that it was read with.

A suggestion has to be safe to follow, so a column is offered only if both its name and its values suit the meaning.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import replace

import numpy as np

from ksched.common.csv_files import column_key
from ksched.common.open_questions import Remedy, answer_of, followed_by, option_text
from ksched.common.warning_record import Rank, WarningRecord
from ksched.errors import InputError
from ksched.traces.build import US_PER_S
from ksched.traces.jobs.consistency import without_placeholders
from ksched.traces.jobs.job_rows import REQUESTS, JobRows
from ksched.traces.jobs.usage_amounts import AmbiguousUsage
from ksched.traces.rows import Array, TableRows, matches
from ksched.traces.table_reader.cells import Clock, amounts, has_units
from ksched.traces.table_reader.header_words import split_header, words_of
from ksched.traces.table_reader.priorities import is_priority
from ksched.traces.table_reader.usual_columns import Taken, assign, column_option, stated_unit
from ksched.traces.table_reader.vocabulary import (
    ALLOCATED,
    CAPACITY,
    INEXACT_RUN,
    MEANINGS,
    PLACE,
    REQUESTED,
    UNITS,
    USAGE,
    USED,
    has_word_for,
    suggests,
)

_SIZES = ("memory", "disk")
_TIMES = ("submit", "start", "end")
_MAX_OFFERED = 3
_MAX_PER_JOB = {"cpu": 4096, "gpu": 512}
"""The largest median that a column of cores or GPUs is believed to have."""
_MIN_ALIKE = 10
_HUGE_NODE = 1_000_000
"""In millicores: what one core becomes if its 1000 millicores are read as cores."""
_SMALL_REQUEST = 50_000
"""Likewise for 50 millicores."""
_WIDEST_USUAL_JOB = 8
"""In nodes."""
_COUNTING_WORDS = {"cpus", "vcpu", "vcpus", "core", "cores", "processors", "procs", "num", "count"}


def suggestions(
    subject: str, rows: TableRows, lacking: Iterable[str], ignored: Collection[str], taken: Mapping[str, Taken]
) -> Iterator[WarningRecord]:
    """Yield a warning with the best candidates among the ``ignored`` keys, for each meaning that has some.

    A start or an end is offered only if it follows the first time that is read, and a submission if it precedes it.
    """
    first_time = taken.get("submit") or taken.get("start")
    for name in lacking:
        candidates = ignored
        if name == "run" and "end" in taken:
            candidates = [key for key in ignored if _is_other_run_time(rows, key, taken)]
        option = f"nodes.{name}" if subject == "nodes" else name
        if offer := _offer(option, rows, candidates, first_time):
            text = f"{subject}: no column is read as {name}; {offer}"
            yield WarningRecord("missing-column", text, name, names=answer_of(offer))


def _is_other_run_time(rows: TableRows, key: str, taken: Mapping[str, Taken]) -> bool:
    if not suggests("run", rows.names[key]) or re.search(INEXACT_RUN, key):
        return False
    return not equals_span(rows, _as(rows, "run", key), taken)


def _as(rows: TableRows, name: str, key: str) -> Taken:
    """Return a column as ``--column`` would read it."""
    return assign(rows, [MEANINGS[name]], {name: rows.names[key]}, {})[name]


def recorded_spans(rows: TableRows, taken: Mapping[str, Taken]) -> Array:
    """Return the seconds from each row's start, or else its submission, to its end; NaN where they are unknown."""
    since = taken.get("start") or taken.get("submit")
    unknown = np.full(len(rows), np.nan)
    if since is None:
        return unknown
    rows = without_placeholders(replace(rows, notes={}), {"end": taken["end"], "start": since})
    try:
        begins, has_begin = Clock().read(rows, since)
        ends, has_end = Clock().read(rows, taken["end"])
    except InputError:
        return unknown
    return np.where(has_begin & has_end, (ends - begins) / US_PER_S, unknown)


def equals_span(rows: TableRows, run: Taken, taken: Mapping[str, Taken], tolerance: float = 0.05) -> bool:
    """Tell whether a column of durations repeats end minus start, in some unit."""
    spans = recorded_spans(rows, taken)
    try:
        seconds = amounts(replace(rows, notes={}), run)[0]
    except InputError:
        return False
    known = (seconds > 0) & (spans >= 0)
    if not known.any():
        return False
    factors = {1 / factor for factor in UNITS["duration"].values()} | set(UNITS["duration"].values())
    return any(np.isclose(seconds[known] * factor, spans[known], tolerance, 0).mean() > 0.8 for factor in factors)


def is_relative_deadline(rows: TableRows, deadline: Taken, arrival: Taken) -> bool:
    """Tell whether a column of deadlines has durations, because as times many would precede their job's arrival."""
    rows = replace(rows, notes={})
    clock = Clock()
    if (deadline.unit is None) != (arrival.unit is None):  # then they are taken to have the same
        deadline = replace(deadline, unit=None)
        arrival = replace(arrival, unit=None)
    try:
        due, has_deadline = clock.read(rows, deadline)
    except InputError:
        return _suitable_unit(rows, "run", column_key(deadline.column)) is not None  # such as 2h
    if clock.dates:
        return False
    try:
        arrived = clock.read(rows, arrival)[0]
    except InputError:  # dates in a format that the user has to give
        return True
    has_deadline = has_deadline & (due > 0)
    return bool((due < arrived)[has_deadline].sum() > 0.1 * has_deadline.sum())


def offer_submission(rows: TableRows, ignored: Collection[str]) -> str | None:
    """Name the option that reads a submission time or a start; None if no column suits either."""
    return _offer("submit", rows, ignored) or _offer("start", rows, ignored)


def missing_submission(rows: TableRows, taken: Mapping[str, Taken], ignored: Collection[str]) -> InputError:
    """Build the error for a table that has neither a submission time nor a start."""
    hint = offer_submission(rows, ignored)
    if hint is not None and taken.keys().isdisjoint(("end", "sampled", *USED)):
        hint = followed_by(hint, "; to submit all jobs at once, give --column submit=")
    if hint is None:
        remedies = []
        if "sampled" in taken:
            remedies.append(f"if {taken['sampled'].column} is, give {column_option('submit', taken['sampled'].column)}")
        elif ignored:
            remedies.append("if one has it, give --column submit=COLUMN")
        if not taken:
            remedies.append("add a header if there is none")
        elif "end" in taken:
            remedies.append("to submit all jobs at once, give --column submit= --column end=")
        elif taken.keys().isdisjoint(USED):
            remedies.append("to submit all jobs at once, give --column submit=")
        else:
            remedies.append("a list of pods takes its times from --usage FILE, and a log of usage needs a column time")
        hint = f"{'; '.join(remedies)}; found: {', '.join(rows.names.values())}"
    return InputError("no column is read as the submission time", where=rows.where, hint=hint)


def _offer(option: str, rows: TableRows, ignored: Collection[str], first_time: Taken | None = None) -> str | None:
    """Name the options that read the best candidate for a meaning; None if no column suits it."""
    name = option.removeprefix("nodes.")
    named = [key for key in ignored if suggests(name, rows.names[key])]
    if option in REQUESTS:
        named = [key for key in named if not _describes_place(rows, key)]
    named.sort(key=lambda key: (not re.search(REQUESTED, key), not re.search(ALLOCATED, key)))
    if name == "run":
        named.sort(key=lambda key: re.search(INEXACT_RUN, key) is not None)
    if name in _TIMES:
        named.sort(key=lambda key: rows.text(key).null_count > len(rows) / 2)
        columns = (Taken(MEANINGS[name], rows.names[key]) for key in named)
        if name == "submit" and first_time is not None:
            units = {column.column: "" for column in columns if is_submission(rows, column, first_time)}
        else:
            units = {column.column: "" for column in columns if is_time(rows, column, first_time)}
    elif name == "priority":
        units = {rows.names[key]: "" for key in named if is_priority(rows, key)}
    elif name == "deadline":
        units = {rows.names[key]: "" for key in named if _has_deadlines(rows, key)}
    elif name == "price":
        units = {rows.names[key]: "" for key in named if matches(rows.text(key), r"^\W*\d").any()}
    elif name in ("pods", "count"):
        units = {rows.names[key]: "" for key in named if _is_count(rows, key)}
    else:
        units = {rows.names[key]: unit for key in named if (unit := _suitable_unit(rows, name, key)) is not None}
    if not units:
        return None
    (best, unit), *others = units.items()
    if name == "deadline" and first_time and is_relative_deadline(rows, _as(rows, name, column_key(best)), first_time):
        option = "relative_deadline"
    answer = [f"--column {option}={best}"]
    if unit:
        answer.append(f"--unit {option}={unit}")
    text = f"if {best} is, give {option_text(answer)}"
    if name not in REQUESTS:
        others = others[: _MAX_OFFERED - 1]
    if others:
        text += f" (also possible: {', '.join(column for column, _ in others)})"
    return Remedy(text, *answer)


def other_requests(rows: TableRows, ignored: Collection[str], names: Iterable[str] = REQUESTS) -> list[str]:
    """Offer the ``ignored`` columns whose header has one of these resources, but that do not look like requests."""
    offers = []
    for name in names:
        named = [key for key in ignored if has_word_for(name, rows.names[key]) and key not in rows.conflicting]
        if unlikely := [rows.names[key] for key in named if _offer(name, rows, [key]) is None]:
            offers.append(f"also named like {name}, for --column {name}=COLUMN: {', '.join(unlikely)}")
    return offers


def _has_deadlines(rows: TableRows, key: str) -> bool:
    """Tell whether a column has times, or durations such as ``2m``."""
    if is_time(rows, _as(rows, "deadline", key), None):
        return True
    return has_units(rows, key) and _suitable_unit(rows, "run", key) is not None


def _describes_place(rows: TableRows, key: str) -> bool:
    """Tell whether a job's column is about where it ran. If none names a place, a capacity may be the job's own."""
    words = words_of(rows.names[key])
    if not any(re.search(PLACE, words_of(name)) for name in rows.names.values()):
        words = words.replace("capacity", "")
    return re.search(CAPACITY, words) is not None


def _is_count(rows: TableRows, key: str) -> bool:
    """Tell whether a column has positive whole numbers, and not only ones."""
    cells = rows.text(key).drop_null()
    return bool(matches(cells, r"^[1-9]\d{0,5}(\.0+)?$").all() and not matches(cells, r"^1(\.0+)?$").all())


def is_time(rows: TableRows, column: Taken, first_time: Taken | None) -> bool:
    """Tell whether a column has times rather than flags or durations, which would precede ``first_time``."""
    rows, clock = replace(rows, notes={}), Clock()
    try:
        times, present = clock.read(rows, column)
        are_dates = clock.dates
        first = times
        if first_time is not None:  # a column without a unit is taken to have that of the first time
            first = clock.read(rows, first_time if column.unit else replace(first_time, unit=None))[0]
    except InputError:  # the import asks for the format of such dates
        return bool(matches(rows.text(column.column).drop_null(), r"\d[-/.]\d+[-/.]\d").sum() > len(rows) / 10)
    present = present & (times != 0)
    is_varied = are_dates or (times[present] > US_PER_S).any()
    return bool(present.any() and is_varied and (times >= first)[present].mean() > 0.9)


def is_submission(rows: TableRows, column: Taken, start: Taken) -> bool:
    """Tell whether a column has times on the clock of the ``start``, which precede it."""
    if column_key(column.column) in rows.conflicting or not is_time(rows, start, column):
        return False
    clocks = (Clock(), Clock())
    try:
        times, present = clocks[0].read(replace(rows, notes={}), column)
        clocks[1].read(replace(rows, notes={}), start)
    except InputError:
        return is_time(rows, column, None)
    are_days = clocks[0].dates and not (times[present] % (86_400 * US_PER_S)).any()
    return bool(present.any() and clocks[0].dates == clocks[1].dates and not are_days)


def _suitable_unit(rows: TableRows, name: str, key: str) -> str | None:
    """Return the unit that a candidate needs, "" if it needs none, and None if its values do not suit the meaning."""
    taken = Taken(MEANINGS[name], rows.names[key], "mib" if name in _SIZES else None)
    try:
        values = amounts(replace(rows, notes={}), taken)[0] / (1000 if name == "cpu" else 1)
    except InputError:
        return None
    if (values < -1).any() or not len(values := values[values > 0]):
        return None
    if name not in _MAX_PER_JOB:
        if name == "disk" and (values == 2**20).all():  # a flag
            return None
        return "" if name in _SIZES or np.median(values) < 1e8 else None
    is_round = np.isclose(values * 20, np.round(values * 20))
    if is_round.mean() < 0.5 and not re.search(REQUESTED, key):  # measured, not asked for
        return None
    unit = _scaled_unit(name, values)
    if re.search(r"percent|%", key):
        return "" if stated_unit(MEANINGS[name], key) else "%"
    if "milli" in key:
        return "" if name == "cpu" or stated_unit(MEANINGS[name], key) else "milli"
    return None if unit == "?" else unit


def _scaled_unit(name: str, values: Array) -> str:
    """Tell the unit of positive numbers that should be cores or GPUs: "" if they are, and "?" if it is unclear."""
    median = float(np.median(values))
    step = 50 if name == "cpu" else 25
    if median >= step and (values % step == 0).mean() > 0.7 and (values % (step / 5) == 0).mean() > 0.9:
        return "%" if median < 500 else "?"
    return "?" if median > _MAX_PER_JOB[name] else ""


def _is_scaled(name: str, values: Array) -> bool:
    """Tell whether positive numbers are unlikely to count cores or GPUs. Large jobs ask for round numbers."""
    is_irregular = np.median(values) > 32 and (values % 2 != 0).mean() > 0.25
    return bool(is_irregular or _scaled_unit(name, values))


def doubts(jobs: JobRows, units: Mapping[str, str], *, has_samples: bool) -> Iterator[WarningRecord]:
    """Warn of columns that measure usage, and of units that give implausible values. ``units`` are those given."""
    for name in ("cpu", "memory", "gpu"):
        if (taken := jobs.taken.get(name)) is None:
            continue
        key = taken.column.casefold()
        is_usage = re.search("time|hour" if re.search(REQUESTED, key) else USAGE, key)
        if name in jobs.chosen and is_usage and not key.endswith(f"({name})"):  # as a computed column does
            text = f"{taken.column} is read as the request of {name}, but is named like usage or a time"
            yield WarningRecord("usage-as-request", text, taken.column)
        elif name in jobs.chosen and re.search("capacity|allocatable", key):
            text = f"{taken.column} is read as the request of {name}, but is named like the size of a node"
            yield WarningRecord("doubtful-column", text, taken.column)
        if name in _MAX_PER_JOB and name not in units and taken.unit in ("cores", "gpus"):
            values = getattr(jobs, name) / (1000 if name == "cpu" else 1)
            if (values > 0).any() and _is_scaled(name, values[values > 0]):
                what, others = ("cores", ("%", "millicores")) if name == "cpu" else ("GPUs", ("%", "milli"))
                usual = f"{np.median(values[values > 0]):,.0f} {what}"
                text = f"the median request is {usual} ({taken.column}); if it has another unit"
                yield WarningRecord("unit", f"{text}, {taken.unit_hint(*others)}", taken.column)
    is_dated = jobs.clock.dates and "submit" in jobs.taken and "submit" not in jobs.chosen
    # Pods that already run when a measurement begins all have its first time.
    if is_dated and not has_samples and len(jobs.submit) >= _MIN_ALIKE and not np.ptp(jobs.submit):
        text = f"all jobs are submitted at one time ({jobs.taken['submit'].column}), as in a snapshot of a queue"
        text += ", which has no run times; export finished jobs, or give --column submit=COLUMN"
        yield WarningRecord("one-submission-time", text)
    yield from _limit_is_usage(jobs)
    yield from _zero_run_times(jobs)
    run, seconds = jobs.taken.get("run"), jobs.run[jobs.has_run & (jobs.run > 0)] / US_PER_S
    yield from _brief_lives(jobs, seconds, units)
    is_confirmed = bool(np.isfinite(jobs.recorded[0]).any()) and jobs.clock.dates
    if run is not None and run.unit == "s" and "run" not in units and len(seconds) and not is_confirmed:
        is_named, median = re.search(r"sec|[_ (]s\)?$", run.column.casefold()), float(np.median(seconds))
        if not is_named and not 1 <= median <= 30 * 86_400:
            hint = run.unit_hint(*(("h", "min") if median < 1 else ("ms", "us")))
            hint += "" if jobs.clock.dates else ", and likewise --unit submit=UNIT"
            text = f"the median run time is {median:,.3g} s ({run.column}); if it has another unit, {hint}"
            yield WarningRecord("unit", text, run.column)


def _zero_run_times(jobs: JobRows) -> Iterator[WarningRecord]:
    runs = jobs.run[jobs.has_run]
    zeros = int((runs == 0).sum())
    if 2 * zeros <= len(runs):
        return
    source = jobs.taken.get("run") or jobs.taken["end"]
    text = f"jobs: {zeros:,} of {len(runs):,} run times are zero ({source.column}), so these jobs occupy no node"
    text += "; if another column has the run time, give --column run=COLUMN"
    yield WarningRecord("zero-run-times", text, source.column, Rank.DECISIVE)


def _brief_lives(jobs: JobRows, seconds: Array, units: Mapping[str, str]) -> Iterator[WarningRecord]:
    """Warn of relative times without a unit by which most jobs end within a second, as fractions of days do."""
    end = jobs.taken.get("end")
    if "run" in jobs.taken or end is None or end.unit is not None or "end" in units or jobs.clock.dates:
        return
    if len(seconds) >= _MIN_ALIKE and (median := float(np.median(seconds))) < 1:
        options = " ".join(f"--unit {name}=days" for name in _TIMES if name in jobs.taken)
        text = f"the median run time is {median:.3g} s; if the times are in days, give {options}"
        yield WarningRecord("unit", text, end.column)


def names_cores(header: str) -> bool:
    """Tell whether a header says that it counts cores, as ``num_cpus`` does and ``cpu`` does not."""
    return not _COUNTING_WORDS.isdisjoint(split_header(header))


def _assumes_cores(column: Taken | None, given: Collection[str]) -> bool:
    return column is not None and column.unit == "cores" and column.option not in given


def check_millicores(jobs: JobRows, node_cpu: Taken | None, largest: float, given: Collection[str]) -> None:
    """Refuse columns such as ``cpu`` whose values speak for millicores; see :func:`millicore_doubts`."""
    requests = jobs.cpu[jobs.cpu > 0]
    usual = float(np.median(requests)) if len(requests) else 0
    is_scaled = bool(len(requests) and _scaled_unit("cpu", requests / 1000))
    suspects = []
    if node_cpu is None:
        if largest >= _HUGE_NODE and is_scaled:
            suspects.append((jobs.taken.get("cpu"), f"the median request is {usual / 1000:,.0f} cores"))
    else:
        has_huge_nodes = largest >= _HUGE_NODE and not names_cores(node_cpu.column)
        if has_huge_nodes:
            suspects.append((node_cpu, f"a node has {largest / 1000:,.0f} cores"))
        # A job that spans nodes exceeds one too, but seldom by so much or with such round numbers.
        exceeds_nodes = usual > largest * (1 if is_scaled else _WIDEST_USUAL_JOB)
        if usual >= _SMALL_REQUEST and (exceeds_nodes or (has_huge_nodes and _assumes_cores(node_cpu, given))):
            suspects.append((jobs.taken.get("cpu"), f"the median request is {usual / 1000:,.0f} cores"))

    problems = {}
    for column, problem in suspects:
        if column is not None and _assumes_cores(column, given) and not names_cores(column.column):
            problems[column.option] = f"{problem} ({column.column})"
    if problems:
        milli, cores = ([f"--unit {option}={unit}" for option in problems] for unit in ("millicores", "cores"))
        hint = Remedy(f"give {option_text(milli)}, or confirm it with {option_text(cores)}", *milli)
        text = f"without a unit, {' and '.join(problems.values())}"
        raise InputError(text, where=jobs.rows.where, hint=hint)


def millicore_doubts(
    jobs: JobRows, node_cpu: Taken | None, largest: float, given: Collection[str]
) -> Iterator[WarningRecord]:
    """Warn of a column read in cores that gives huge nodes. ``given`` are the options that named a unit.

    ``node_cpu`` is None if the nodes are proposed, and ``largest`` is the largest node in millicores.
    """
    job_cpu = jobs.taken.get("cpu")
    most_requested = float(np.nanmax(jobs.cpu, initial=0))
    suspects = [(node_cpu, largest, "a node has")]
    if node_cpu is None:
        suspects.append((job_cpu, largest, "the proposed nodes have"))
    elif most_requested > largest or largest >= _HUGE_NODE:
        suspects.append((job_cpu, most_requested, "a pod requests"))
    for taken, millicores, subject in suspects:
        if taken and _assumes_cores(taken, given) and millicores >= _HUGE_NODE:
            text = f"{subject} {millicores / 1000:,.0f} cores; if the column {taken.column} is in millicores"
            yield WarningRecord("unit", f"{text}, {taken.unit_hint('millicores')}", taken.column)


def _limit_is_usage(jobs: JobRows) -> Iterator[WarningRecord]:
    """Warn of a column such as ``walltime`` that has the time used, from which policies would know each run time."""
    known = jobs.has_run & (jobs.run > 0) & (jobs.limit > 0)
    run, limit = jobs.run[known] / US_PER_S, jobs.limit[known]
    if "time_limit" not in jobs.chosen and len(np.unique(run)) >= _MIN_ALIKE:
        multiple = np.round(limit / run)  # of the job's nodes or cores
        if ((multiple > 0) & np.isclose(limit, multiple * run, rtol=1e-6)).mean() > 0.9:
            text = f"{jobs.taken['time_limit'].column} is read as the time limit, but is a multiple of each run time"
            text += "; if it is the time used, give --column time_limit="
            yield WarningRecord("limit-is-run-time", text, jobs.taken["time_limit"].column, Rank.DECISIVE)


@contextmanager
def offering_requests(rows: TableRows, ignored: Collection[str]) -> Iterator[None]:
    """Add to the refusal of usage without requests how to read those from one of the ``ignored`` columns."""
    try:
        yield
    except AmbiguousUsage as error:
        if (name := error.lacked_request) is None:
            raise
        offer = _offer(name, rows, ignored) or f"if a column has it, give --column {name}=COLUMN"
        choices = [offer, *other_requests(rows, ignored, [name]), f"or {error.hint}"]
        error.hint = Remedy(f"no column is read as the request of {name}; {'; '.join(choices)}", *answer_of(offer))
        raise
