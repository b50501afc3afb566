"""What a result directory promises: whole runs or none, one experiment, one writer a run, the same bytes."""

from __future__ import annotations

import json
import os
import sys
from contextlib import nullcontext
from types import SimpleNamespace

import pyarrow as pa
import pytest

from ksched.common.result_directory.layout import SCHEMA_VERSION
from ksched.errors import InputError
from ksched.experiments.store import Claimed, ResultStore
from ksched.runs.recording.columns import write_table
from tests.unit.messages import pattern

from .fakes import open_store

TABLE = {"pods": pa.table({"pod": ["a", "b"], "t": [1, 2]})}


def test_a_run_is_missing_then_done(tmp_path):
    store = open_store(tmp_path / "r")
    assert store.state("aa") == "missing"
    with store.claim("aa"):
        store.commit("aa", {"run_id": "aa"}, TABLE)
    assert store.state("aa") == "done"
    facts = json.loads((store.root / "runs/aa/run.json").read_text())
    assert facts["files"]["pods.parquet"]["bytes"] == (store.root / "runs/aa/pods.parquet").stat().st_size


def test_a_success_replaces_the_failure_before_it(tmp_path):
    run_id = "a" * 16
    store = open_store(tmp_path / "r")
    store.commit_failure(run_id, {"error": "x"}, "Traceback ...")
    assert store.state(run_id) == "failed"
    assert (store.root / f"runs/{run_id}.failed/traceback.txt").read_text() == "Traceback ..."
    store.commit(run_id, {"run_id": run_id}, TABLE)
    assert store.state(run_id) == "done"
    assert not (store.root / f"runs/{run_id}.failed").exists()


def test_a_run_with_a_truncated_file_is_computed_again(tmp_path):
    store = open_store(tmp_path / "r")
    store.commit("aa", {"run_id": "aa"}, TABLE)
    os.truncate(store.root / "runs/aa/pods.parquet", 10)
    assert store.state("aa") == "missing"
    store.commit("aa", {"run_id": "aa"}, TABLE)
    assert store.state("aa") == "done"


@pytest.mark.skipif(sys.platform == "win32", reason="runs are not locked on Windows")
def test_a_claim_keeps_others_out_and_ends_with_its_holder(tmp_path):
    store = open_store(tmp_path / "r")
    with store.claim("aa"), pytest.raises(Claimed), ResultStore(store.root).claim("aa"):
        pass
    with store.claim("aa"):
        pass


@pytest.mark.skipif(sys.platform == "win32", reason="runs are not locked on Windows")
def test_a_claim_clears_what_a_dead_process_left(tmp_path):
    store = open_store(tmp_path / "r")
    (store.partial / "aaaaaaaaaaaaaaaa.host.123.4").mkdir()
    (store.partial / "bbbbbbbbbbbbbbbb.host.123.4").mkdir()
    with store.claim("aaaaaaaaaaaaaaaa"):
        pass
    assert [p.name for p in store.partial.iterdir()] == ["bbbbbbbbbbbbbbbb.host.123.4"]


def test_kept_runs_follow_a_renamed_axis_value(tmp_path):
    store = open_store(tmp_path / "r")
    store.commit("aa", {"run_id": "aa", "axes": {"policy": "old"}, "config": {}}, TABLE)
    store.relabel(SimpleNamespace(run_id="aa", axes={"policy": "new"}, trace={}, config={}))
    assert json.loads((store.root / "runs/aa/run.json").read_text())["axes"] == {"policy": "new"}
    assert store.state("aa") == "done"


def test_a_directory_of_another_experiment_is_refused(tmp_path):
    open_store(tmp_path / "r")
    with pytest.raises(InputError, match=pattern("'fake'", "'other'")):
        ResultStore.create(tmp_path / "r", experiment="other", plan={}, source="")


def test_a_directory_of_another_schema_is_refused(tmp_path):
    store = open_store(tmp_path / "r")
    (store.root / "plan.json").write_text('{"experiment": "fake", "schema_version": 0}')
    with pytest.raises(InputError, match="schema version 0"):
        open_store(tmp_path / "r")


def test_a_directory_with_other_files_is_refused(tmp_path):
    (tmp_path / "thesis.tex").write_text("x")
    with pytest.raises(InputError, match="holds other files and no results"):
        open_store(tmp_path)


def test_a_file_in_the_way_is_refused(tmp_path):
    (tmp_path / "r").write_text("x")
    with pytest.raises(InputError, match="not a directory"):
        open_store(tmp_path / "r")


def test_a_place_where_nothing_can_be_written_is_one_message():
    with pytest.raises(InputError, match="cannot write results"):
        ResultStore.create(
            __import__("pathlib").Path("/proc/nowhere/r"), experiment="x", plan={"experiment": "x"}, source=""
        )


def test_a_full_disk_leaves_finished_runs_whole_and_says_so(tmp_path, monkeypatch):
    store = open_store(tmp_path / "r")
    store.commit("aa", {"run_id": "aa"}, TABLE)

    def full(path, table):
        path.write_bytes(b"half")
        raise OSError(28, "No space left on device", str(path))

    monkeypatch.setattr("ksched.experiments.store.write_table", full)
    with pytest.raises(InputError, match=pattern("No space left on device", "finished runs")):
        store.commit("bb", {"run_id": "bb"}, TABLE)
    assert [p.name for p in store.runs.iterdir()] == ["aa"]
    assert list(store.partial.iterdir()) == []
    assert store.state("aa") == "done"


def test_parquet_bytes_ignore_chunks_and_metadata(tmp_path):
    whole = pa.table({"t": [1, 2, 3], "s": ["a", "b", "a"]})
    pieces = pa.concat_tables([whole.slice(0, 1), whole.slice(1)]).replace_schema_metadata({"written": "today"})
    write_table(tmp_path / "a", whole)
    write_table(tmp_path / "b", pieces)
    assert (tmp_path / "a").read_bytes() == (tmp_path / "b").read_bytes()


@pytest.mark.parametrize("name", ["until.json", "tables/runs.parquet"])
@pytest.mark.parametrize(("content", "is_torn"), [(b"", True), (b"\0\0", True), (b'{"cut', True), (b"notes", False)])
def test_a_file_under_a_fixed_name_is_replaced_only_if_it_is_torn(tmp_path, name, content, is_torn):
    store = ResultStore.create(
        tmp_path, experiment="e", plan={"experiment": "e", "schema_version": SCHEMA_VERSION}, source=""
    )
    (tmp_path / name).parent.mkdir(exist_ok=True)
    (tmp_path / name).write_bytes(content)
    with nullcontext() if is_torn else pytest.raises(InputError):
        store.check_owner("e")


@pytest.mark.parametrize(
    ("files", "is_free"),
    [
        (["inputs/a"], True),
        (["runs/a"], False),
        (["runs/a", "locks/.ksched"], True),
        (["runs"], False),
        (["other/a"], False),
    ],
)
def test_a_directory_without_a_plan_may_hold_only_what_ksched_began(tmp_path, files, is_free):
    for name in files:
        (tmp_path / name).parent.mkdir(exist_ok=True)
        (tmp_path / name).touch()
    with nullcontext() if is_free else pytest.raises(InputError, match="holds other files"):
        ResultStore(tmp_path).check_owner("e")
