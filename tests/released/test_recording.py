"""A file that a release's ``ksched record`` wrote is still imported whole."""

from io import StringIO
from pathlib import Path

import pandas as pd
import pytest

import ksched
from ksched.traces.replaying.remarks import remarks
from tests.released.imported_traces import placements

FOLDER = Path(__file__).parent / "0.5.0" / "imported"
COLUMNS = {
    "nodes": ["name", "cpu_milli", "memory_b", "labels", "t_add", "t_remove"],
    "pods": ["name", "cpu_milli", "node_id", "t_start", "t_end", "end_state"],
}


@pytest.mark.slow
def test_a_stored_recording_is_imported_and_replayed_as_it_was(tmp_path):
    then = ksched.load_trace(FOLDER / "recording")
    now = ksched.load_trace("recording", data=FOLDER / "recording.jsonl")
    for table, columns in COLUMNS.items():
        assert now.table(table).select(columns).to_pylist() == then.table(table).select(columns).to_pylist()
    # The pods of a Job now arrive together, and not milliseconds apart.
    assert now.pods["t_submit"].to_pylist() == pytest.approx(then.pods["t_submit"].to_pylist(), abs=100_000)
    assert any("0.5.0 began this recording" in note for note in now.notes)
    assert [any(warning.kind == "old-history" for warning in remarks(one, "timestamp")) for one in (then, now)] == [
        True,
        False,
    ]
    assert any("gap" in note for note in now.notes)
    ksched.traces.write_trace(now, tmp_path / "recording")
    replayed = placements(tmp_path / "recording", tmp_path)
    # Tie-breaks follow the pods' names, which the corrected Job changes. So nodes are not compared.
    tables = pd.read_csv(StringIO(replayed)), pd.read_csv(FOLDER / "recording.csv")
    ends = [table.groupby(["policy", "job"])["t_finished_us"].max().fillna(0).to_dict() for table in tables]
    assert ends[0] == pytest.approx(ends[1], abs=100_000)


def test_a_stored_recording_keeps_its_queues_and_jobs():
    folder = Path(__file__).parent / "0.6.0" / "imported"
    now = ksched.load_trace("recording", data=folder / "recording.jsonl.gz")
    assert now.content_hash == ksched.load_trace(folder / "recording").content_hash


def test_a_stored_recording_keeps_its_node_pools_and_budgets():
    folder = Path(__file__).parent / "0.10.0" / "imported"
    now = ksched.load_trace("recording", data=folder / "recording.jsonl.gz")
    assert now.content_hash == ksched.load_trace(folder / "recording").content_hash
    assert {"NodePool", "PodDisruptionBudget"} <= set(now.table("objects")["kind"].to_pylist())
