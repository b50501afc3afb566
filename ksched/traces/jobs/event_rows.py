"""Join the rows of a table of events: a job's submission, perhaps its start, and its end."""

from __future__ import annotations

import re
from collections import deque
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass
from itertools import groupby
from typing import NamedTuple

import numpy as np
import pandas as pd
import pyarrow as pa

from ksched.common import nouns
from ksched.common.csv_files import column_key
from ksched.common.open_questions import Remedy
from ksched.common.shell import quoted
from ksched.errors import InputError
from ksched.traces.build import US_PER_S
from ksched.traces.jobs.job_rows import NEVER_STARTED, codes
from ksched.traces.jobs.joined_rows import JoinedRows, identity, times_of
from ksched.traces.jobs.slurm import InputTable
from ksched.traces.rows import Array, TableRows
from ksched.traces.schema import EndState
from ksched.traces.table_reader.cells import Clock
from ksched.traces.table_reader.usual_columns import Taken
from ksched.traces.table_reader.vocabulary import EVENT_HEADER, ID_HEADER, MEANINGS, Step, event_of

_MAX_KINDS = 20
_AGREEING = 0.9
"""The share of the events that must follow each other as a job's do."""
_UNKNOWN = -1
_RETRIED = (EndState.FAIL, EndState.EVICT, EndState.LOST, EndState.NODE_FAIL)
"""After these ends, the same identifier is another attempt rather than another job."""
_EACH_A_JOB = "--column event= to make each row a job"


class _Events(NamedTuple):
    """A reading of the table: the keys of the kind of event and of the identifier, and what they say of each row."""

    kind: str
    identifier: tuple[str, ...]
    job: Array
    steps: Array


@dataclass(slots=True)
class _Attempt:
    """The rows of one run of a job; -1 for an event that it lacks."""

    first: int
    number: int = 0
    start: int = -1
    end: int = -1


def join_events(table: InputTable, taken: dict[str, Taken], ignored: Collection[str], clock: Clock) -> bool:
    """Reduce a table of events to a row for each run of a job. Updates ``table`` and ``taken``.

    Returns:
        Whether it was one. A table that has run times or ends is not, unless the user names its column ``event``.

    Raises:
        InputError: The rows are events, but cannot be joined.
    """
    chosen = table.columns.get("event")
    if chosen == "" or (chosen is None and not taken.keys().isdisjoint(("run", "end"))):
        return False
    rows = table.rows
    time = taken.get("submit") or taken.get("start") or taken.get("sampled")
    kinds = [column_key(chosen)] if chosen else _kind_columns(rows, taken, ignored)
    if time is None or not kinds:
        return False
    times, has_time = times_of(rows, time, clock)
    events = _find(rows, kinds, _identifiers(rows, taken, ignored), times, is_chosen=bool(chosen))
    if events is None:
        return False

    is_end = np.isin(events.steps, (Step.STOP, Step.END, Step.DELETE))
    hint = "remove the row if the job was never deleted"
    rows.refuse(is_end & ~has_time, time.column, "is empty in the row of a deletion", hint)
    rows.refuse((events.steps == Step.START) & ~has_time, time.column, "is empty in the row of a start")
    for name in [name for name, one in taken.items() if column_key(one.column) == events.kind]:
        del taken[name]  # such as `status`, which does not say how a job ended
        table.columns[name] = ""
    for name in ("sampled", "run", "end"):
        taken.pop(name, None)
    table.counted |= {events.kind, *events.identifier}
    _Lives(rows, events, times).join(table, taken, time)
    return True


# ------------------------------------------------------------------------------------------------- recognition


def _kind_columns(rows: TableRows, taken: Mapping[str, Taken], ignored: Collection[str]) -> list[str]:
    """List the columns with few values that may tell the kinds of event, those named so first."""
    keys = [*ignored, *(column_key(taken[name].column) for name in ("state", "role") if name in taken)]
    few = [key for key in keys if key not in rows.conflicting and 2 <= len(rows.text(key).unique()) <= _MAX_KINDS]
    return sorted(few, key=lambda key: not EVENT_HEADER.search(key))


def _identifiers(rows: TableRows, taken: Mapping[str, Taken], ignored: Collection[str]) -> list[tuple[str, ...]]:
    """List the sets of columns that may identify a job: those of its name, and then the ones with the most values."""
    named = tuple(column_key(taken[name].column) for name in ("job", "task", "pod") if name in taken)
    others = [key for key in ignored if ID_HEADER.search(key) and key not in rows.conflicting]
    others += [column_key(taken[name].column) for name in ("pod", "task", "node", "container") if name in taken]
    others.sort(key=lambda key: -len(rows.text(key).unique()))
    candidates = [named, named[:1]] if "job" in taken or "pod" in taken else []
    return list(dict.fromkeys([*candidates, *((key,) for key in others)]))


def _find(
    rows: TableRows, kinds: list[str], identifiers: list[tuple[str, ...]], times: Array, *, is_chosen: bool
) -> _Events | None:
    """Return the first columns by which the rows are events."""
    for events in _readings(rows, kinds, identifiers, times):
        if is_chosen or EVENT_HEADER.search(events.kind) or _by_words(rows, events.kind) is not None:
            return events
        kind, identifier = rows.names[events.kind], rows.names[events.identifier[-1]]
        problem = f"each {identifier} recurs later with another {kind}, so the rows may be creations and deletions"
        hint = f"give --column event={quoted(kind)} to pair them, or {_EACH_A_JOB}"
        raise InputError(problem, where=rows.where, hint=Remedy(hint, f"--column event={kind}"))

    for kind in kinds:
        has_words = re.search("event|action", kind) and _by_words(rows, kind) is not None
        if is_chosen or has_words or _recurs_with_codes(rows, kind, identifiers):
            problem = f"the rows are events ({rows.names[kind]}), but no identifier pairs a creation with its deletion"
            hint = (
                "name the events submit, start, finish, fail or kill, and their identifier with --column job=COLUMN, "
                f"or give {_EACH_A_JOB}"
            )
            raise InputError(problem, where=rows.where, hint=hint)
    return None


def _readings(rows: TableRows, kinds: list[str], identifiers: list[tuple[str, ...]], times: Array) -> Iterator[_Events]:
    """Yield the readings under which most jobs begin and then end."""
    for kind in kinds:
        meanings = _meanings(rows, kind)
        if not meanings:
            continue
        for identifier in identifiers:
            if kind in identifier:
                continue
            job = identity(rows, identifier)
            for steps in meanings:
                if _alternates(job, codes(rows.text(kind)), steps, times):
                    yield _Events(kind, identifier, job, steps)


def _by_words(rows: TableRows, kind: str) -> Array | None:
    """Return the step that each row's word stands for; None unless some begin a job and others end it."""
    known, code = rows.parse(kind, lambda word: event_of(word)[0])
    if {Step.SUBMIT, Step.PLACE, Step.START}.isdisjoint(known) or {Step.STOP, Step.END, Step.DELETE}.isdisjoint(known):
        return None
    return np.array([_UNKNOWN if step is None else step for step in (*known, None)])[code]


def _meanings(rows: TableRows, kind: str) -> list[Array]:
    """List the steps that the rows may stand for. Either of two codes may come first."""
    if (steps := _by_words(rows, kind)) is not None:
        return [steps]
    if len(rows.text(kind).unique()) != 2:
        return []
    is_first = codes(rows.text(kind)) == 0
    return [np.where(creates, Step.SUBMIT, Step.DELETE) for creates in (is_first, ~is_first)]


def _alternates(job: Array, word: Array, steps: Array, times: Array) -> bool:
    """Return whether nearly every identifier begins, ends later, and does not repeat an event in between."""
    frame = pd.DataFrame({"job": job, "word": word, "time": times, "ends": steps >= Step.STOP})
    frame = frame[(steps != _UNKNOWN) & (steps != Step.CHANGE)].sort_values(["job", "time"], kind="stable")
    earlier = frame.groupby("job").shift().dropna()
    following = frame.loc[earlier.index]
    turns = following["ends"] != earlier["ends"]
    changes = following["word"] != earlier["word"]
    is_first_turn = turns & (turns.groupby(following["job"]).cumsum() == 1)
    first_turns = following[is_first_turn & (following["time"] > earlier["time"])]
    ends_most = 2 * (following["ends"] & changes).sum() >= frame["ends"].sum()
    return bool(len(first_turns) and ends_most and min(changes.mean(), first_turns["ends"].mean()) >= _AGREEING)


def _recurs_with_codes(rows: TableRows, kind: str, identifiers: list[tuple[str, ...]]) -> bool:
    """Return whether a column named as events has several codes for most identifiers, as Google's traces do."""
    if "event" not in kind or not identifiers:
        return False
    kinds = pd.Series(codes(rows.text(kind))).groupby(identity(rows, identifiers[0])).nunique()
    return bool((kinds > 1).mean() > 0.5)


# ------------------------------------------------------------------------------------------------- joining


class _Lives:
    """Follows each identifier through its events. It may be used again after an end."""

    def __init__(self, rows: TableRows, events: _Events, times: Array) -> None:
        self._rows = rows
        self._events = events
        self._times = times
        self._steps = _settled_steps(events, times)
        self._order = np.lexsort((self._steps, times, events.job))
        outcomes, self._word = rows.parse(events.kind, lambda word: event_of(word)[1])
        self._outcomes: list[EndState | None] = [*outcomes, None]
        self._attempts: list[_Attempt] = []
        self._owner = np.full(len(rows), -1)
        """Each row's position in ``_attempts``."""
        self._is_overlap = np.zeros(len(rows), dtype=bool)
        for _, own in groupby(self._order.tolist(), events.job.item):
            self._follow(own)

    def _follow(self, own: Iterator[int]) -> None:
        """Assign the rows of one identifier to attempts."""
        attempts, step_of = self._attempts, self._steps.item
        unfinished: deque[int] = deque()
        last: _Attempt | None = None
        for _, at_once in groupby(own, self._times.item):
            rows = list(at_once)
            ends = [row for row in rows if step_of(row) == Step.END]
            if unfinished and ends and (attempts[unfinished[0]].start >= 0 or step_of(rows[0]) == Step.SUBMIT):
                rows.insert(0, rows.pop(rows.index(ends[0])))  # one run ends as the next begins
            for row in rows:
                step = step_of(row)
                if step in (Step.SUBMIT, Step.START) and self._begins(row, unfinished):
                    is_retry = last is not None and self._outcome(last) in _RETRIED
                    unfinished.append(len(attempts))
                    attempts.append(_Attempt(row, last.number + 1 if last and is_retry else 0))
                    last = attempts[-1]
                if not unfinished:
                    continue
                self._owner[row] = unfinished[0 if step == Step.END else -1]
                if step == Step.END:
                    attempts[unfinished.popleft()].end = row
                elif step == Step.START and attempts[unfinished[-1]].start < 0:
                    attempts[unfinished[-1]].start = row

    def _begins(self, row: int, unfinished: deque[int]) -> bool:
        """Return whether a submission or a start is that of a further attempt, rather than the progress of one."""
        if not unfinished:
            return True
        current = self._attempts[unfinished[-1]]
        if self._steps[row] == Step.START:
            return False
        if current.start >= 0:  # a job that is queued again has stopped running
            current.end = row
            unfinished.pop()
            return True
        self._is_overlap[row] = self._word[row] == self._word[current.first]
        return bool(self._is_overlap[row])

    def _outcome(self, attempt: _Attempt) -> EndState | None:
        if attempt.end < 0:
            return EndState.RUNNING
        if self._steps[attempt.end] != Step.END:
            return EndState.EVICT
        outcome: EndState | None = self._outcomes[self._word[attempt.end]]
        return outcome

    def join(self, table: InputTable, taken: dict[str, Taken], time: Taken) -> None:
        """Replace the table's rows by one for each attempt that ran."""
        rows, attempts = self._rows, self._attempts
        self._check_unknown_words()
        outcomes = [self._outcome(attempt) for attempt in attempts]
        start, end = np.array([(attempt.start, attempt.end) for attempt in attempts]).T
        has_starts = (start >= 0).any()
        has_finished = np.array([outcome is EndState.FINISH for outcome in outcomes])
        has_run = (start >= 0) | has_finished | ~has_starts
        is_unstarted = np.append(~has_run, False)[self._owner]
        joined = JoinedRows(table, taken, np.where(is_unstarted, -1, self._owner), self._order)
        kept = self._owner[joined.first]
        start, end = start[kept], end[kept]

        taken.pop("start", None)
        joined.put("submit", joined.cells(time.column, joined.first), time.column, time.unit)
        if has_starts:
            joined.put("start", joined.cells(time.column, start), f"{time.column} of the start", time.unit)
            joined.put("end", joined.cells(time.column, end), f"{time.column} of the end", time.unit)
            self._warn(joined.first[start < 0], "finished without a start, so their wait counts as run time")
        else:
            seconds = np.where(end >= 0, (self._times[end] - self._times[joined.first]) / US_PER_S, np.nan)
            joined.put("run", seconds, f"{time.column} of the deletion minus that of the creation", "s")
            table.columns["run"] = taken["run"].column
            table.units["run"] = "s"
        if "state" not in taken and not {*outcomes} <= {EndState.FINISH, EndState.RUNNING, None}:
            states = [outcome.name.casefold() if (outcome := outcomes[number]) is not None else None for number in kept]
            joined.put("state", pa.array(states, pa.utf8()), f"last {rows.names[self._events.kind]}")
        self._name(joined, taken, np.array([attempts[number].number for number in kept]))

        paired_by = " and ".join(rows.names[key] for key in self._events.identifier)
        text = f"rows are events, paired by {paired_by}; a job without an end runs on; give {_EACH_A_JOB}"
        rows.note(self._events.kind, text)
        self._warn(np.flatnonzero(self._is_overlap), "begin again before they have ended, and are read as further jobs")
        is_end = self._steps == Step.END
        has_begun = pd.Series(self._owner >= 0).iloc[self._order].groupby(self._events.job[self._order]).cummax()
        joined.finish(
            {
                NEVER_STARTED: is_unstarted,
                "deletions, which gave the run times": is_end & (self._owner >= 0),
                "deletions without a creation": is_end & ~has_begun.sort_index().to_numpy(),
                "starts, which gave the waits": self._steps == Step.START,
                "events that neither begin nor end a run": np.ones(len(rows), dtype=bool),
            }
        )

    def _name(self, joined: JoinedRows, taken: dict[str, Taken], attempt: Array) -> None:
        """Keep the attempts of a job together, and the jobs that use one identifier apart."""
        identifier = self._events.identifier
        named = [
            name for name in ("job", "task", "pod") if name in taken and column_key(taken[name].column) in identifier
        ]
        if "attempt" not in taken and attempt.any():
            joined.put("attempt", attempt, "earlier ends")
            if not named:
                named = ["task" if "job" in taken else "job"]
                taken[named[0]] = Taken(MEANINGS[named[0]], self._rows.names[identifier[0]])
        if named:
            joined.tell_apart(named[-1], self._events.job, attempt == 0)

    def _check_unknown_words(self) -> None:
        """Refuse a word that ends jobs in an unknown way, and warn of any other unknown word."""
        rows, kind = self._rows, self._events.kind
        is_unknown = self._steps == _UNKNOWN
        if not is_unknown.any():
            return
        last_rows = dict(zip(self._owner[self._order].tolist(), self._order.tolist(), strict=True))
        leaves_open = np.zeros(len(rows), dtype=bool)
        leaves_open[[last_rows[number] for number, attempt in enumerate(self._attempts) if attempt.end < 0]] = True
        hint = "if it is an end, replace it by finish, fail or kill; otherwise remove such rows"
        for word in np.unique(self._word[is_unknown]):
            has_word = self._word == word
            if leaves_open[has_word].mean() >= _AGREEING:
                rows.refuse(has_word & leaves_open, kind, "is the last event of a job, but no known end", hint)
        words = rows.text(kind).filter(pa.array(is_unknown)).fill_null("").unique().to_pylist()
        text = f"unknown events are ignored: {nouns.first_of([*map(repr, words)], 5)}"
        rows.warn(
            kind, "unknown-events", f"{text}; if one begins or ends a run, replace it by start, finish, fail or kill"
        )

    def _warn(self, rows: Array, problem: str) -> None:
        if len(rows):
            text = f"{len(rows):,} of {len(self._attempts):,} jobs {problem}; first: {self._rows.place(int(rows[0]))}"
            self._rows.warn(self._events.kind, "event-order", text)


def _settled_steps(events: _Events, times: Array) -> Array:
    """Decide the steps whose meaning depends on the table, which leaves SUBMIT, START, END, CHANGE and unknown ones."""
    steps = events.steps.copy()
    steps[steps == Step.PLACE] = Step.SUBMIT if (steps == Step.START).any() else Step.START
    frame = pd.DataFrame({"job": events.job, "time": times, "step": steps})[
        (steps != _UNKNOWN) & (steps != Step.CHANGE)
    ]
    frame = frame.sort_values(["job", "time", "step"], kind="stable")
    by_job = frame.groupby("job")["step"]
    after_stops = by_job.shift(-1)[frame["step"] == Step.STOP]
    # A machine that is stopped keeps its place until it is deleted. If it is started again, that is no new run.
    if (steps == Step.DELETE).any() and after_stops.isin((Step.START, Step.DELETE)).mean() >= 0.5:
        restarts = frame.index[(frame["step"] == Step.START) & (by_job.shift() == Step.STOP)]
        steps[restarts] = Step.CHANGE
        steps[steps == Step.STOP] = Step.CHANGE
    if not (steps == Step.SUBMIT).any():
        steps[steps == Step.START] = Step.SUBMIT
    elif not np.isin(steps, (Step.STOP, Step.END)).any():
        # Most machines run from their creation, and only some are ever started by hand.
        is_deleted = np.isin(events.job, events.job[steps == Step.DELETE])
        is_started = np.isin(events.job, events.job[steps == Step.START])
        if is_started[is_deleted & (steps == Step.DELETE)].mean() < 0.5:
            steps[steps == Step.START] = Step.CHANGE
    steps[np.isin(steps, (Step.STOP, Step.DELETE))] = Step.END
    return steps
