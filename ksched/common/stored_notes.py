"""Recover warning records from the sentences that earlier releases stored, in traces and in results.

The texts here are those that these releases wrote, so they stay as they are when a message is reworded.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping
from typing import Any

from pydantic import TypeAdapter

from ksched.common.plugin_warnings import PLUGIN_MISTAKE
from ksched.common.warning_record import PREFIX, Rank, WarningRecord, inference, warning_line

_KINDS = (
    ("plugin ", PLUGIN_MISTAKE, Rank.DECISIVE),
    ("some drifted nodes stayed", "blocked-drift", Rank.DECISIVE),
    ("the run was stopped early", "stopped-early", Rank.DECISIVE),
    ("pods were scheduled faster than", "rate-limit", Rank.NORMAL),
    ("the run was slow", "slow-run", Rank.MINOR),
)
_RECORDS = TypeAdapter(list[WarningRecord])


def run_warnings(facts: Mapping[str, Any], imported: Iterable[WarningRecord] = ()) -> tuple[WarningRecord, ...]:
    """Return the warnings in a run.json. ``imported`` are those of its trace, which a run repeats."""
    notes = [warning_line(text) for text in facts.get("warnings") or ()]
    return note_records(notes, [*imported, *_RECORDS.validate_python(facts.get("records", ()))])


def import_records(plan: Mapping[str, Any]) -> Iterator[tuple[str, WarningRecord]]:
    """Yield the notes and warnings of the imports in a plan.json, each with the name of its trace."""
    for name, imported in plan.get("imports", {}).items():
        stored = _RECORDS.validate_python(imported.get("records") or imported.get("warnings", ()))
        for record in note_records(imported["notes"], stored):
            yield name, record


def note_records(notes: Iterable[str], stored: Iterable[WarningRecord]) -> tuple[WarningRecord, ...]:
    """Return a record for each note of a trace. Those of 0.10.0 or earlier, and a user's own, have no stored one."""
    known = {record.note: record for record in stored}
    return tuple(known.get(note) or _of_note(note) for note in notes)


def _of_note(note: str) -> WarningRecord:
    if note.startswith(PREFIX):
        return _of_warning(note.removeprefix(PREFIX))
    if match := re.match(r"the named workload (\S+)", note):
        return WarningRecord("named-workload", note, match[1], Rank.NOTE)
    if match := re.match(r"(\w+), ignored columns: (.*)", note, re.DOTALL):
        return WarningRecord("ignored-columns", note, match[1], Rank.NOTE, names=tuple(match[2].split(", ")))
    return inference(note)


def _of_warning(text: str) -> WarningRecord:
    if match := re.match(r"in (?:imported (pods)|the imported cluster), (.*)", text, re.DOTALL):
        return WarningRecord("unknown", match[2], about="pods" if match[1] else "cluster")
    for opening, kind, rank in _KINDS:
        if text.startswith(opening):
            return WarningRecord(kind, text, rank=rank)
    return WarningRecord("unknown", text)
