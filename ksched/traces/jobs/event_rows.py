"""Pair the rows of a table of events, which has one row for a job's creation and one for its deletion."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Iterator, Mapping
from copy import copy
from dataclasses import replace
from typing import NamedTuple

import numpy as np
import pandas as pd
import pyarrow as pa

from ksched.common.csv_files import column_key
from ksched.errors import InputError
from ksched.traces.build import US_PER_S
from ksched.traces.jobs.cells import Clock
from ksched.traces.jobs.job_rows import codes
from ksched.traces.jobs.slurm import InputTable
from ksched.traces.jobs.usual_columns import Taken
from ksched.traces.rows import Array, Rows, matches

_EVENT_HEADER = re.compile(r"type|event|action|^op(eration|code)?$|kind|stat(us|e)|^(is_?)?(delet|creat|arriv|depart)")
_ID_HEADER = re.compile(r"id$|name$|^(vm|instance|server|guest|pod|job|task|request)(_?(no|nr|num|number|key))?$")
_WORD = r"(?i)(^|[^a-z]|vm|instance)"
_WORD_PAIRS = (
    (
        rf"{_WORD}(creat|arriv|add|alloc|submit|spawn|provision|deploy)",
        rf"{_WORD}(delet|del$|depart|remov|terminat|destroy|dealloc|deprovision|free|releas|leave)",
    ),
    (rf"{_WORD}(start|boot|launch|begin|run)", rf"{_WORD}(stop|end|finish|exit|shut)"),
)
"""Words for a creation and for a deletion. The second pair counts only where the first is absent, since a machine that
exists may also be stopped and started."""
_MOST_KINDS = 12
_AGREEING = 0.9
"""The share of the recurring identifiers that must begin with one code, for that to be the creation."""


class _Events(NamedTuple):
    """The keys of the columns with the kind of event and the identifier, and which rows create or delete a job."""

    kind: str
    identifier: str
    creates: Array
    deletes: Array


def pair_events(table: InputTable, taken: Mapping[str, Taken], ignored: Collection[str], clock: Clock) -> bool:
    """Reduce a table of events to its creations, with a run time for those that are deleted.

    Returns:
        Whether it was one. A table that has run times or ends is not, unless the user names its column ``event``.

    Raises:
        InputError: The rows are events, but cannot be paired.
    """
    chosen = table.columns.get("event")
    if chosen == "" or (chosen is None and not taken.keys().isdisjoint(("run", "end"))):
        return False
    rows = table.rows
    time = taken.get("submit") or taken["start"]
    kinds = [column_key(chosen)] if chosen else _kind_columns(rows, taken, ignored)
    if not kinds:
        return False
    times, has_time = copy(clock).read(replace(rows, notes={}), time)
    events = _find(rows, kinds, _identifier_columns(rows, taken, ignored), times, is_chosen=bool(chosen))
    if events is None:
        return False

    hint = "remove the row if the job was never deleted"
    rows.refuse(events.deletes & ~has_time, time.column, "is empty in the row of a deletion", hint)
    seconds, is_paired = _lifetimes(rows, events, times)
    derived = f"{time.column} of the deletion minus that of the creation"
    text = f"rows are events, paired by {rows.names[events.identifier]}; a job without a deletion runs on"
    rows.note(rows.names[events.kind], f"{text}; --column event= makes each row a job")
    rows = rows.with_columns({derived: pa.array(seconds, from_pandas=True)})
    reasons = {
        "deletions, which gave the run times": is_paired,
        "deletions without a creation": events.deletes & ~is_paired,
        "events other than a creation or a deletion": ~events.creates & ~events.deletes,
    }
    remaining = np.arange(len(rows))
    for reason, dropped in reasons.items():
        rows = rows.without(dropped[remaining], reason)
        remaining = remaining[~dropped[remaining]]

    table.rows = rows
    table.columns |= {"run": derived, "event": "", time.meaning.name: time.column}
    table.units["run"] = "s"
    table.counted |= {events.kind, events.identifier}
    for name, column in taken.items():
        if column_key(column.column) == events.kind:  # such as `status`, which does not say how a job ended
            table.columns[name] = ""
    return True


def _kind_columns(rows: Rows, taken: Mapping[str, Taken], ignored: Collection[str]) -> list[str]:
    """List the columns with few values that may tell creations from deletions, those named so first."""
    keys = [*ignored, *(column_key(taken[name].column) for name in ("state", "role") if name in taken)]
    few = [key for key in keys if key not in rows.conflicting and 2 <= len(rows.text(key).unique()) <= _MOST_KINDS]
    return sorted(few, key=lambda key: not _EVENT_HEADER.search(key))


def _identifier_columns(rows: Rows, taken: Mapping[str, Taken], ignored: Collection[str]) -> list[str]:
    """List the columns that may identify a job: that of its name, and then those with the most values."""
    others = [key for key in ignored if _ID_HEADER.search(key) and key not in rows.conflicting]
    others += [column_key(taken[name].column) for name in ("task", "node") if name in taken]
    others.sort(key=lambda key: -len(rows.text(key).unique()))
    return [column_key(taken["job"].column), *others] if "job" in taken else others


def _find(rows: Rows, kinds: list[str], identifiers: list[str], times: Array, *, is_chosen: bool) -> _Events | None:
    """Return the first pair of columns by which the rows are events."""
    for events in _readings(rows, kinds, identifiers, times):
        if is_chosen or _EVENT_HEADER.search(events.kind) or _has_words(rows, events.kind):
            return events
        kind, identifier = rows.names[events.kind], rows.names[events.identifier]
        problem = f"each {identifier} recurs later with another {kind}, so the rows may be creations and deletions"
        hint = f"give --column event={kind} to pair them, or --column event= to make each row a job"
        raise InputError(problem, where=rows.where, hint=hint)

    for kind in kinds:
        has_two_kinds = _has_words(rows, kind) and re.search("event|action", kind) is not None
        if is_chosen or has_two_kinds or _recurs_with_codes(rows, kind, identifiers):
            problem = f"the rows are events ({rows.names[kind]}), but no identifier pairs a creation with its deletion"
            hint = (
                "keep these two kinds of event and name their identifier with --column job=COLUMN, or give "
                "--column event= to make each row a job"
            )
            raise InputError(problem, where=rows.where, hint=hint)
    return None


def _readings(rows: Rows, kinds: list[str], identifiers: list[str], times: Array) -> Iterator[_Events]:
    """Yield the pairs of columns under which most jobs are created and then deleted."""
    for kind in kinds:
        for identifier in identifiers:
            if identifier == kind:
                continue
            for creates, deletes in _meanings(rows, kind):
                if _alternates(codes(rows.text(identifier)), creates, deletes, times):
                    yield _Events(kind, identifier, creates, deletes)


def _by_words(rows: Rows, kind: str) -> tuple[Array, Array] | None:
    """Return the rows that words call creations, and deletions; None unless there are both."""
    cells = rows.text(kind)
    deletes = _first_match(cells, (deletion for _, deletion in _WORD_PAIRS), np.ones(len(rows), dtype=bool))
    creates = _first_match(cells, (creation for creation, _ in _WORD_PAIRS), ~deletes)
    return (creates, deletes) if creates.any() and deletes.any() else None


def _first_match(cells: pa.Array, patterns: Iterable[str], among: Array) -> Array:
    for pattern in patterns:
        found = matches(cells, pattern) & among
        if found.any():
            break
    return np.asarray(found)


def _has_words(rows: Rows, kind: str) -> bool:
    return _by_words(rows, kind) is not None


def _meanings(rows: Rows, kind: str) -> Iterator[tuple[Array, Array]]:
    """Yield the rows that may be creations, with those that are then deletions. Either of two codes may come first."""
    cells = rows.text(kind)
    if named := _by_words(rows, kind):
        yield named
    elif len(cells.unique()) == 2:
        is_first = codes(cells) == 0
        yield is_first, ~is_first
        yield ~is_first, is_first


def _alternates(jobs: Array, creates: Array, deletes: Array, times: Array) -> bool:
    """Return whether the events of nearly every identifier are a creation, its deletion, and so on."""
    frame = pd.DataFrame({"job": jobs, "time": times, "deletes": deletes})[creates | deletes]
    frame = frame.sort_values(["job", "time"], kind="stable")
    earlier = frame.groupby("job").shift().dropna()
    following = frame.loc[earlier.index]
    is_later = following["time"] > earlier["time"]
    changes = following["deletes"] != earlier["deletes"]
    is_second = frame.groupby("job").cumcount().loc[earlier.index] == 1
    firsts = following["deletes"][is_second & is_later]
    ends_most = 2 * (following["deletes"] & changes).sum() >= deletes.sum()
    return bool(len(firsts) and ends_most and changes.mean() >= _AGREEING and firsts.mean() >= _AGREEING)


def _recurs_with_codes(rows: Rows, kind: str, identifiers: list[str]) -> bool:
    """Return whether a column named as events has several codes for most identifiers, as Google's traces do."""
    if "event" not in kind or not identifiers:
        return False
    kinds = pd.Series(codes(rows.text(kind))).groupby(codes(rows.text(identifiers[0]))).nunique()
    return bool((kinds > 1).mean() > 0.5)


def _lifetimes(rows: Rows, events: _Events, times: Array) -> tuple[Array, Array]:
    """Return the seconds from each creation to its deletion (else NaN), and which rows are such deletions.

    An identifier may be used again after its deletion.
    """
    frame = pd.DataFrame({"job": codes(rows.text(events.identifier)), "time": times}).sort_values("time", kind="stable")
    creations = frame[events.creates[frame.index]]
    deletions = frame[events.deletes[frame.index]]
    # A job that was created before the table begins has only its deletion.
    first_creation = deletions["job"].map(creations.groupby("job")["time"].min())
    deletions = deletions[deletions["time"] >= first_creation]
    numbered = [part.assign(use=part.groupby("job").cumcount()).reset_index() for part in (creations, deletions)]
    pairs = numbered[0].merge(numbered[1], on=["job", "use"], suffixes=("_created", "_deleted"))

    seconds = np.full(len(rows), np.nan)
    seconds[pairs["index_created"]] = (pairs["time_deleted"] - pairs["time_created"]) / US_PER_S
    rows.refuse(seconds < 0, rows.names[events.identifier], "is deleted twice before it is created again")
    is_paired = np.zeros(len(rows), dtype=bool)
    is_paired[pairs["index_deleted"]] = True
    return seconds, is_paired
