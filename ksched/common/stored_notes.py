"""Recover records and values from the sentences that earlier releases stored.

No other module searches ksched's own sentences. The texts here are those that these releases wrote, so they stay as
they are when a message is reworded.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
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


def has_proposed_nodes(changes: Iterable[str]) -> bool:
    """Return whether the changes in a manifest of 0.10.0 or earlier say that its nodes are not the real ones."""
    return any(change.startswith("nodes: none given, proposed") for change in changes)


def applied_edits(edits: Sequence[str]) -> dict[str, Any]:
    """Return the key ``applied`` for a manifest of 0.9.0 or earlier."""
    load = 1.0
    for edit in edits:
        if match := re.match(r"load (\d+(\.\d+)?(e[+-]\d+)?):", edit):
            load *= float(match[1])
    return {
        "is_as_recorded": all(edit.startswith(("from ", "prices")) for edit in edits),
        "load": load,
        "is_cell": any(edit.startswith("cell ") for edit in edits),
        "is_draw": any(edit.startswith("draw ") for edit in edits),
        # "nodes 50%" keeps some of the nodes, and "nodes machines.csv" replaces them.
        "has_other_nodes": any(re.match(r"nodes (?![\d.]+%?:)", edit) for edit in edits),
        "has_synthetic_requests": any(edit.startswith("requested run times: ") for edit in edits),
        "warnings": tuple(edit for edit in edits if "no node of these kinds is left" in edit),
    }
