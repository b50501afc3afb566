"""A cached workload or cell equals the one that is built, and is built again if anything about it changed."""

from unittest.mock import Mock

import pytest

from ksched.traces import replicates, sources
from ksched.traces.named import workload_cache
from tests.unit.traces.mirror import PHILLY_JOBS, PHILLY_MACHINES

pytestmark = pytest.mark.slow

CELL = '{"cell": [1, 2]}'


@pytest.fixture
def load(tmp_path, monkeypatch):
    """Load philly-busy from invented files, as a new process would."""
    monkeypatch.setenv("KSCHED_CACHE", str(tmp_path / "cache"))
    monkeypatch.setattr(sources, "build_workload", Mock(wraps=sources.build_workload))
    monkeypatch.setattr(replicates, "edit_trace", Mock(wraps=replicates.edit_trace))
    (tmp_path / "philly_jobs_pollux.csv").write_bytes(PHILLY_JOBS)
    (tmp_path / "cluster_machine_list").write_bytes(PHILLY_MACHINES)

    def load(edits=""):
        sources._built_workload.cache_clear()
        trace = replicates.build_trace("philly-busy", edits, tmp_path)
        return trace.content_hash, trace.manifest, trace.where, trace.tables()

    return load


def entries(tmp_path):
    return {path: path.read_bytes() for path in tmp_path.glob("cache/workloads/*/*")}


def test_a_workload_and_its_cells_are_built_once(load):
    parts = ["", CELL, '{"cell": [2, 2]}']
    built = [load(edits) for edits in parts]
    assert len({content_hash for content_hash, *_ in built}) == 3
    assert [load(edits) for edits in parts] == built
    assert (sources.build_workload.call_count, replicates.edit_trace.call_count) == (1, 2)
    assert load('{"cell": [1, 2], "load": 2}')[0] != built[1][0]


@pytest.mark.parametrize("damage", [lambda data: data[:-9], lambda data: data.replace(b"philly", b"chilly")])
def test_a_damaged_entry_is_rebuilt(load, tmp_path, damage):
    built = load(CELL)
    intact = entries(tmp_path)
    for path, data in intact.items():
        path.write_bytes(damage(data))
    assert load(CELL) == built
    assert sources.build_workload.call_count == 2
    assert load(CELL) == built
    assert sources.build_workload.call_count == 2


@pytest.mark.parametrize("changed", ["jobs", "machines", "code"])
def test_outdated_entries_are_replaced(load, tmp_path, monkeypatch, changed):
    load(CELL)
    outdated = entries(tmp_path)
    if changed == "jobs":
        (tmp_path / "philly_jobs_pollux.csv").write_bytes(PHILLY_JOBS.replace(b",600,", b",700,"))
    elif changed == "machines":  # the reader prefers this name
        (tmp_path / "cluster_machine_list.csv").write_bytes(PHILLY_MACHINES.replace(b"24GB", b"32GB"))
    else:
        monkeypatch.setattr(workload_cache, "code_digest", lambda: "edited")
    load()
    assert sources.build_workload.call_count == 2
    (entry,) = entries(tmp_path)
    assert entry not in outdated


def test_an_unwritable_cache_changes_nothing(load, tmp_path, monkeypatch):
    built = load(CELL)
    monkeypatch.setenv("KSCHED_CACHE", str(tmp_path / "cluster_machine_list"))  # not a directory
    assert load(CELL) == built
