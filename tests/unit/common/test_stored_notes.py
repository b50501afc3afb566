"""Sentences of earlier releases become records, and a stored record is never second-guessed."""

import json
from dataclasses import asdict

import pytest

from ksched.common.stored_notes import import_records, note_records, run_warnings
from ksched.common.warning_record import Rank, WarningRecord
from ksched.traces import from_jobs, write_trace
from ksched.traces.trace import read_manifest


@pytest.mark.parametrize(
    ("note", "expected"),
    [
        ("jobs, mem: read as GiB", {"rank": Rank.NOTE}),
        ("the named workload openb-busy is 28 days", {"kind": "named-workload", "subject": "openb-busy"}),
        ("nodes, ignored columns: a, b", {"subject": "nodes", "names": ("a", "b")}),
        ("warning: 2 of 9 jobs can never start", {"rank": Rank.NORMAL, "about": ""}),
        ("warning: in imported pods, x is dropped", {"about": "pods", "text": "x is dropped"}),
        ("warning: in the imported cluster, a; b\nc", {"about": "cluster"}),
        ("warning: plugin Mine: it reads no label", {"kind": "plugin-mistake", "rank": Rank.DECISIVE}),
        ("warning: some drifted nodes stayed to the end", {"rank": Rank.DECISIVE}),
    ],
)
def test_an_earlier_note_gets_its_fields_and_keeps_its_text(note, expected):
    (record,) = note_records([note], ())
    assert record.note == note
    assert expected.items() <= asdict(record).items()


def test_a_stored_record_counts_whatever_its_text_begins_with():
    record = WarningRecord("job-policy", "plugin architecture: a queue is empty", rank=Rank.MINOR, names=("a",))
    facts = json.loads(json.dumps({"warnings": [record.message], "records": [asdict(record)]}))
    assert run_warnings(facts) == (record,)


def test_an_earlier_run_takes_the_kind_from_its_plan():
    text = "in the imported cluster, Nodes are missing; export them"
    stored = {"kind": "missing-kind", "about": "cluster", "text": "Nodes are missing", "hint": "export them"}
    plan = {"imports": {"t": {"notes": [f"warning: {text}"], "warnings": [stored | {"note": f"warning: {text}"}]}}}
    imported = [record for _, record in import_records(plan)]
    assert run_warnings({"warnings": [text]}, imported) == (WarningRecord(**stored),)


def test_a_manifest_without_the_new_keys_says_the_same(tmp_path):
    job = {"submit": 0, "cpu": 1} | {f"other_{letter}": "x" for letter in "abcdefghijkl"}
    written = write_trace(from_jobs([job], drop_columns="*"), tmp_path / "t")
    assert read_manifest(tmp_path / "t").records == written.records
    file = tmp_path / "t" / "manifest.json"
    data = json.loads(file.read_text())
    del data["records"], data["has_proposed_nodes"]
    file.write_text(json.dumps(data))
    earlier = read_manifest(tmp_path / "t")
    assert earlier.has_proposed_nodes
    assert earlier.import_notes() == written.import_notes()
    assert "jobs: 12 ignored columns" in earlier.import_notes()


def test_commas_in_the_name_of_an_ignored_column_do_not_count():
    name = ", ".join("abcdefghijkl")
    assert (
        f"jobs, ignored columns: {name}"
        in from_jobs([{"submit": 0, "run": 1, "cpu": 1, name: "x"}], drop_columns="*").notes
    )


@pytest.mark.parametrize(("count", "is_shortened"), [(10, False), (11, True)])
def test_more_than_ten_ignored_columns_are_only_counted(count, is_shortened):
    job = {"submit": 0, "cpu": 1} | {f"other_{letter}": "x" for letter in "abcdefghijk"[:count]}
    notes = from_jobs([job], drop_columns="*").manifest.import_notes()
    assert (f"jobs: {count} ignored columns" in notes) == is_shortened
