"""Readers of the workloads of OpenDC and Batsim: on small ones, and on real ones."""

from __future__ import annotations

import json
from pathlib import Path

import pyarrow as pa
import pyarrow.parquet as pq
import pytest

from ksched.errors import InputError
from ksched.traces import load_trace
from ksched.traces.schema import EndState
from tests.unit.messages import Mentions, pattern

S = 1_000_000


def column(trace, table: str, name: str) -> list:
    return trace.table(table).column(name).to_pylist()


@pytest.mark.parametrize(("memory", "bytes_of_one"), [(4096, 1 << 20), (256 << 10, 1 << 10), (4 << 20, 1 << 10)])
def test_memory_of_opendc_is_in_mib_or_kib(tmp_path: Path, memory: int, bytes_of_one: int) -> None:
    path = tmp_path / "small_tasks.parquet"
    tasks = {"id": [1, 2], "submission_time": [1_000_000, 1_060_000], "duration": [5000, 9000], "cpu_count": [2, 4]}
    pq.write_table(pa.table(tasks | {"mem_capacity": [memory] * 2}), path)
    trace = load_trace("opendc", data=path)
    assert column(trace, "pods", "memory_b") == [memory * bytes_of_one] * 2
    assert column(trace, "pods", "run_us") == [5 * S, 9 * S]
    assert column(trace, "pods", "t_submit") == [0, 60 * S]


def opendc(folder: Path, **columns):
    """Read three tasks of a minute that arrive together."""
    tasks = {"id": [1, 2, 3], "submission_time": [1_700_000_000_000] * 3, "duration": [60_000] * 3}
    tasks |= {"cpu_count": [2, 2, 4], "cpu_capacity": [4000.0] * 3, "mem_capacity": [1024] * 3}
    pq.write_table(pa.table(tasks | columns), folder / "tasks.parquet")
    return load_trace("opendc", data=folder)


@pytest.mark.parametrize(
    "columns",
    [
        {"parents": [[], [1], [1, 2]], "children": [[2, 3], [3], []]},
        {"parents": [None, [1], [1, 2]]},
        {"children": [[2, 3], [3], None]},
        {"id": ["a", "b", "c"], "parents": [[], ["a"], ["a", "b"]]},
    ],
)
def test_tasks_of_opendc_wait_for_their_parents(tmp_path: Path, columns: dict) -> None:
    assert column(opendc(tmp_path, **columns), "workloads", "deps") == [None, [0], [0, 1]]


@pytest.mark.parametrize("cores", [[2, 2, 2], [2, 2, 4]])
def test_gpus_of_opendc_are_requested_and_offered(tmp_path: Path, cores: list[int]) -> None:
    trace = opendc(tmp_path, cpu_count=cores, gpu_count=[0, None, 3])
    assert column(trace, "pods", "gpu_count") == [0, 0, 3]
    assert max(column(trace, "nodes", "gpu_count")) >= 3


@pytest.mark.slow
@pytest.mark.parametrize("kind", [pa.int64(), pa.timestamp("ms", "UTC"), pa.timestamp("ns")])
def test_times_of_opendc_may_be_timestamps_and_a_deadline_of_minus_one_is_none(tmp_path: Path, kind) -> None:
    begin = 1_700_000_000_000
    times = pa.array([begin, begin + 1500, begin + 2000], pa.timestamp("ms")).cast(kind)
    fragments = {"id": [2, 2], "duration": [20_000, 40_000], "cpu_usage": [1000.0, 4000.0]}
    pq.write_table(pa.table(fragments), tmp_path / "fragments.parquet")
    trace = opendc(tmp_path, submission_time=times, deadline=[-1, None, begin + 90_000])
    assert column(trace, "pods", "t_submit") == [0, 1.5 * S, 2 * S]
    assert column(trace, "workloads", "deadline") == [None, None, 90 * S]
    assert column(trace, "usage", "cpu_mean") == [500, 2000]


@pytest.mark.data
def test_tasks_of_surf_have_a_node_each() -> None:
    trace = load_trace("opendc:surf_week")
    assert trace.pods.num_rows == 6295
    assert column(trace, "nodes", "cpu_milli") == [16000]


def batsim(folder: Path, **profiles: dict) -> Path:
    jobs = [
        {"id": name, "subtime": number, "walltime": 30, "res": 2, "profile": name}
        for number, name in enumerate(profiles)
    ]
    path = folder / "workload.json"
    path.write_text(json.dumps({"nb_res": 4, "jobs": jobs, "profiles": profiles}))
    return path


@pytest.mark.slow
def test_profiles_of_batsim_tell_run_times_until_the_wall_time(tmp_path: Path) -> None:
    wait = {"type": "delay", "delay": 10}
    twice = {"type": "SequentialCompositionProfile", "repeat": 2, "seq": ["wait"]}
    long = {"type": "composed", "seq": ["twice", "twice"]}
    compute = {"type": "ptask", "cpu": [1e9], "com": [0]}
    trace = load_trace("batsim", data=batsim(tmp_path, wait=wait, twice=twice, long=long, compute=compute))
    assert column(trace, "pods", "run_us") == [10 * S, 10 * S, 20 * S, 20 * S, 30 * S, 30 * S]
    assert column(trace, "workloads", "final_state") == [EndState.FINISH, EndState.FINISH, EndState.TIMEOUT]
    assert column(trace, "workloads", "gang_min") == [2, 2, 2]
    assert list(trace.manifest.drops.items()) == [(Mentions("profile", "ptask"), 1)]


def test_a_profile_of_batsim_that_fails_ends_its_sequence(tmp_path: Path) -> None:
    good = {"type": "delay", "delay": 2}
    bad = {"type": "delay", "delay": 3, "ret": 1}
    stops = {"type": "composed", "repeat": 4, "seq": ["good", "bad", "good"]}
    older = {"type": "composed", "nb": 4, "seq": ["good"]}
    trace = load_trace("batsim", data=batsim(tmp_path, good=good, bad=bad, stops=stops, older=older))
    assert column(trace, "pods", "run_us")[::2] == [2 * S, 3 * S, 5 * S, 8 * S]
    assert column(trace, "workloads", "final_state") == [EndState.FINISH, EndState.FAIL, EndState.FAIL, EndState.FINISH]


def test_a_profile_of_batsim_that_contains_itself_has_no_run_time(tmp_path: Path) -> None:
    wait = {"type": "delay", "delay": 2}
    endless = {"type": "composed", "seq": ["wait", "endless"]}
    trace = load_trace("batsim", data=batsim(tmp_path, wait=wait, endless=endless))
    assert column(trace, "pods", "run_us") == [2 * S, 2 * S]


def test_a_job_of_batsim_without_its_fields_is_named(tmp_path: Path) -> None:
    path = batsim(tmp_path, wait={"type": "delay", "delay": 10})
    path.write_text(path.read_text().replace('"res"', '"hosts"'))
    with pytest.raises(InputError, match=pattern("job 1", "'res'")):
        load_trace("batsim", data=path)


@pytest.mark.parametrize("hosts", ["NaN", '"n/a"', "-2"])
def test_the_hosts_of_batsim_are_a_number(tmp_path: Path, hosts: str) -> None:
    path = batsim(tmp_path, wait={"type": "delay", "delay": 10})
    path.write_text(path.read_text().replace('"nb_res": 4', f'"nb_res": {hosts}'))
    with pytest.raises(InputError, match="nb_res"):
        load_trace("batsim", data=path)


def test_a_profile_that_is_not_defined_is_refused(tmp_path: Path) -> None:
    path = batsim(tmp_path, wait={"type": "delay", "delay": 10}, other={"type": "delay", "delay": 5})
    path.write_text(path.read_text().replace('"profile": "other"', '"profile": "61"'))
    with pytest.raises(InputError, match=pattern("job 2", "'61'", "not defined")):
        load_trace("batsim", data=path)
