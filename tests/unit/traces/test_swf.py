"""The reader of the Parallel Workloads Archive's logs: on short logs with known faults, and on real ones."""

from __future__ import annotations

import gzip
from pathlib import Path

import pytest

from ksched.errors import InputError
from ksched.traces import load_trace
from ksched.traces.analysis.load import missing_requests
from ksched.traces.schema import EndState
from tests.unit.messages import Mentions, count_of

HEADER = """; Computer: IBM SP2
; UnixStartTime: 843480031
; MaxRecords: 3
; MaxNodes: 4
; MaxProcs: 18
; Queue: 1 night
"""
REST = "1 7 8 9 1 -1 -1 -1"
"""Status, user, group, executable, queue, partition, preceding job, think time."""


def log(folder: Path, *jobs: str, header: str = HEADER) -> Path:
    path = folder / "small.swf"
    path.write_text(header + "".join(f" {job}\n" for job in jobs))
    return path


def column(trace, table: str, name: str) -> list:
    return trace.table(table).column(name).to_pylist()


@pytest.mark.slow
def test_a_job_fills_nodes_and_its_pods_start_together(tmp_path: Path) -> None:
    path = log(tmp_path, f"1 100 5 60 10 -1 -1 10 90 -1 {REST}", "2 130 -1 8 1 -1 -1 1 -1 -1 0 7 8 9 0 -1 1 -1")
    trace = load_trace("swf", data=path)
    assert column(trace, "nodes", "cpu_milli") == [4000.0, 5000.0]
    assert column(trace, "nodes", "count") == [2, 2]
    assert column(trace, "pods", "cpu_milli") == [4000.0, 4000.0, 2000.0, 1000.0]
    assert column(trace, "pods", "t_start") == [5_000_000] * 3 + [None]
    assert column(trace, "workloads", "gang_min") == [3, 1]
    assert column(trace, "workloads", "queue") == ["night", "0"]
    assert column(trace, "workloads", "requested_runtime_us") == [90_000_000, None]
    assert column(trace, "workloads", "deps") == [None, [0]]
    assert trace.manifest.epoch_unix_us == (843480031 + 100) * 1_000_000


@pytest.mark.slow
def test_processors_can_be_put_together_on_larger_nodes(tmp_path: Path) -> None:
    path = log(tmp_path, f"1 100 5 60 10 -1 -1 10 90 -1 {REST}")
    trace = load_trace("swf:small@8", data=path)
    assert column(trace, "nodes", "cpu_milli") == [8000.0, 2000.0]
    assert column(trace, "nodes", "count") == [2, 1]
    assert column(trace, "pods", "cpu_milli") == [8000.0, 2000.0]
    with pytest.raises(InputError, match="'8x' is not a number of processors"):
        load_trace("swf:small@8x", data=path)


@pytest.mark.slow
def test_parts_of_a_checkpointed_job_are_not_counted_beside_the_whole(tmp_path: Path) -> None:
    whole, part = "5 0 0 30 2 -1 -1 2 -1 -1", "6 40 0 10 2 -1 -1 2 -1 -1"
    rest = "1 1 1 -1 -1 -1 -1"
    jobs = (f"{whole} 1 {rest}", f"{whole} 2 {rest}", f"{whole} 3 {rest}", f"{part} 2 {rest}", f"{part} 4 {rest}")
    trace = load_trace("swf", data=log(tmp_path, *jobs))
    assert column(trace, "workloads", "name") == ["5", "6"]
    assert column(trace, "pods", "run_us") == [30_000_000, 20_000_000]
    assert column(trace, "workloads", "final_state") == [EndState.FINISH, EndState.FAIL]
    assert list(trace.manifest.drops.items()) == [(Mentions("checkpointed"), 2)]
    assert count_of(trace.manifest.changes, "checkpointed") == 2


@pytest.mark.slow
def test_what_is_left_out_or_changed_is_counted(tmp_path: Path) -> None:
    jobs = (
        f"1 0 0 5 -1 -1 -1 2 -1 -1 {REST}",  # no allocated processors
        "2 1 -1 -1 2 -1 -1 2 -1 -1 5 1 1 -1 -1 -1 -1 -1",
        f"3 2 0 -1360000000 2 -1 -1 2 -1 -1 {REST}",
        f"1 3 0 5 0 -1 -1 -1 -1 -1 {REST}",
        f"1 4 0 5.5 1 -1 -1 1 -1 -1 {REST}",
    )
    trace = load_trace("swf", data=log(tmp_path, *jobs))
    assert column(trace, "workloads", "name") == ["1", "1-2"]
    assert column(trace, "pods", "run_us") == [5_000_000, 5_500_000]
    assert trace.manifest.drops == {"cancelled before it ran": 1, "no run time": 1, "no number of processors": 1}
    assert sorted(trace.manifest.changes.items()) == [
        (Mentions("NUMBER-2"), 1),
        (Mentions("processors", "requested"), 1),
        (Mentions("header", "3", "5"), 1),
    ]


@pytest.mark.slow
def test_the_largest_job_counts_where_the_header_is_wrong_about_the_machine(tmp_path: Path) -> None:
    trace = load_trace("swf", data=log(tmp_path, f"1 0 0 5 64 -1 -1 64 -1 -1 {REST}", header=""))
    assert column(trace, "nodes", "count") == [64]
    assert len(trace.manifest.changes) == 2


@pytest.mark.slow
def test_a_log_of_more_pods_than_memory_holds_is_refused(tmp_path: Path) -> None:
    header = "; MaxNodes: 40000\n; MaxProcs: 40000\n"
    jobs = [f"{number} 0 0 5 40000 -1 -1 -1 -1 -1 {REST}" for number in range(300)]
    path = log(tmp_path, *jobs, header=header)
    with pytest.raises(InputError, match="12,000,000 pods"):
        load_trace("swf", data=path)
    assert load_trace("swf:small@1000", data=path).pods.num_rows == 12_000


@pytest.mark.slow
def test_a_damaged_line_is_named(tmp_path: Path) -> None:
    good = f"1 0 0 5 1 -1 -1 1 -1 -1 {REST}"
    for bad, text in (("2 0 0 5", "4 fields, expected 18"), (good.replace("5", "5s", 1), "run: '5s' is not a number")):
        with pytest.raises(InputError, match=text) as caught:
            load_trace("swf", data=log(tmp_path, good, bad))
        assert caught.value.where == f"{tmp_path / 'small.swf'}:8"
    (tmp_path / "cut.swf.gz").write_bytes(gzip.compress(good.encode())[:20])
    with pytest.raises(InputError, match="gzip"):
        load_trace("swf", data=tmp_path / "cut.swf.gz")


@pytest.mark.data
@pytest.mark.slow
def test_the_log_of_kth_has_as_many_jobs_as_its_header_says() -> None:
    trace = load_trace("swf:KTH-SP2-1996-2.1-cln")
    assert trace.workloads.num_rows + sum(trace.manifest.drops.values()) == 28_476
    assert trace.manifest.changes == {}


def test_a_log_that_knows_no_memory_misses_none(tmp_path: Path) -> None:
    trace = load_trace("swf", data=log(tmp_path, f"1 0 0 5 1 -1 -1 1 -1 -1 {REST}"))
    assert missing_requests(trace) == {}


@pytest.mark.slow
def test_the_advice_on_too_many_pods_names_an_option_that_works(tmp_path: Path) -> None:
    jobs = [f"{job} 100 5 60 64000 -1 -1 64000 90 -1 {REST}" for job in range(1, 158)]
    path = log(tmp_path, *jobs, header="; MaxProcs: 64000\n")
    with pytest.raises(InputError, match="10,048,000 pods") as refused:
        load_trace("swf", data=path)
    variant = refused.value.hint.partition("--list ")[2].replace("NAME", "small")
    assert load_trace(f"swf:{variant}", data=path).pods.num_rows == 157_000
