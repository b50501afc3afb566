"""Readers of Google's cluster traces, on made-up events in their published columns."""

from __future__ import annotations

import gzip
import json
import random
from pathlib import Path

import pyarrow as pa
import pyarrow.parquet as pq
import pytest

from ksched.errors import InputError
from ksched.traces import load_trace
from ksched.traces.schema import EndState
from tests.unit.messages import Mentions, count_of, pattern

GIB = 1 << 30
S = 1_000_000


def column(trace, table: str, name: str) -> list:
    return trace.table(table).column(name).to_pylist()


def google_2011(folder: Path) -> Path:
    files = {
        # Job 1: task 0 is evicted and tried again, in the next file; task 1 is there before the trace and stays.
        "task_events/part-00000-of-00500.csv": f"""0,2,1,1,7,0,u,2,9,,,,
0,2,1,1,7,1,u,2,9,0.5,0.25,0,0
{700 * S},,1,0,,0,u,2,9,0.125,0.1,0,1
{710 * S},,1,0,,7,u,2,9,0.25,0.125,0,1
{720 * S},,1,0,7,1,u,2,9,0.25,0.125,0,1
{730 * S},,2,0,,0,v,0,0,0.1,0.1,0,0
{740 * S},,2,0,,5,v,0,0,0.1,0.1,0,0
{750 * S},,1,0,7,2,u,2,9,0.25,0.125,0,1
""",
        "task_events/part-00001-of-00500.csv": f"""{750 * S},,1,0,,0,u,2,9,0.25,0.125,0,1
{800 * S},,1,0,8,1,u,2,9,0.25,0.125,0,1
{900 * S},,1,0,8,4,u,2,9,0.25,0.125,0,1
9223372036854775807,,1,1,7,5,u,2,9,0.5,0.25,0,0
""",
        "job_events/part-00000-of-00500.csv": "0,,1,0,u,2,n,logical\n",
        "machine_events/part-00000-of-00001.csv": f"""0,7,0,P,0.5,0.25
0,8,0,P,1,1
{760 * S},7,1,P,0.5,0.25
{790 * S},7,0,P,0.5,0.5
{795 * S},7,2,P,0.25,0.5
""",
    }
    for name, text in files.items():
        path = folder / "clusterdata-2011-2" / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)
    return folder


@pytest.mark.slow
def test_events_of_2011_are_folded_into_attempts_across_files(tmp_path: Path) -> None:
    trace = load_trace("google-2011", data=google_2011(tmp_path))
    assert column(trace, "workloads", "app") == ["logical"]
    assert column(trace, "pods", "attempt") == [0, 0, 1]
    assert column(trace, "pods", "t_start") == [0, 120 * S, 200 * S]
    assert column(trace, "pods", "t_end") == [None, 150 * S, 300 * S]
    assert column(trace, "pods", "end_state") == [EndState.RUNNING, EndState.EVICT, EndState.FINISH]
    assert column(trace, "pods", "cpu_milli") == [32000, 16000, 16000]
    assert column(trace, "pods", "memory_b") == [64 * GIB, 32 * GIB, 32 * GIB]
    assert sorted(trace.manifest.drops.items()) == [
        (Mentions("attempts", "never ran"), 1),
        (Mentions("events", "after"), 1),
    ]


@pytest.mark.slow
def test_machines_of_2011_join_and_leave(tmp_path: Path) -> None:
    trace = load_trace("google-2011", data=google_2011(tmp_path))
    names = column(trace, "nodes", "name")
    assert names == ["m7", "m7-2", "m8"]
    assert column(trace, "nodes", "t_add") == [None, 190 * S, None]
    assert column(trace, "nodes", "t_remove") == [160 * S, None, None]
    assert [names[node] for node in column(trace, "pods", "node_id")] == ["m7", "m7", "m8"]
    assert count_of(trace.manifest.changes, "machines", "later capacity") == 1


def google_2019(folder: Path) -> Path:
    def request(cpu: float) -> str:
        return f'"resource_request": {{"cpus": {cpu}, "memory": 0.25}}'

    def event(time: int, kind: str, job: int, more: str) -> str:
        return f'{{"time": "{time * S}", "type": {kind}, "collection_id": "{job}", "instance_index": 0, {more}}}\n'

    tables = {
        "instance_events-000000000000.json": event(700, "0", 5, request(0.5))
        + event(701, "2", 5, request(0.5))
        + event(702, "3", 5, f'"machine_id": "7", {request(0.5)}')
        + event(703, "3", 6, f'"machine_id": "7", "alloc_collection_id": "5", {request(0.125)}')
        + event(760, "6", 5, request(0.25)),
        "collection_events-000000000000.json": f"""{{"time": "{700 * S}", "type": 0, "collection_id": "5", "user": "u",
 "collection_logical_name": "l", "max_per_machine": 2, "start_after_collection_ids": ["5"]}}""".replace("\n", ""),
        "machine_events-000000000000.json": '{"time": "0", "machine_id": "7", "type": 1, "switch_id": "s",'
        ' "capacity": {"cpus": 1.0, "memory": 0.5}}',
    }
    cell = folder / "clusterdata_2019_e"
    cell.mkdir()
    for name, text in tables.items():
        (cell / name).write_text(text)
    return folder


@pytest.mark.slow
def test_events_of_2019_are_folded_and_room_in_alloc_sets_is_taken_once(tmp_path: Path) -> None:
    trace = load_trace("google-2019", data=google_2019(tmp_path))
    assert column(trace, "workloads", "name") == ["5"]
    assert column(trace, "workloads", "max_per_node") == [2]
    assert column(trace, "pods", "cpu_milli") == [32000]
    assert column(trace, "pods", "run_us") == [58 * S]
    assert column(trace, "nodes", "rack") == ["s"]
    assert trace.manifest.tz == "Europe/Helsinki"
    assert list(trace.manifest.drops.items()) == [(Mentions("alloc set"), 1)]


@pytest.mark.data
def test_the_sample_of_single_events_has_an_instance_a_row() -> None:
    trace = load_trace("google-2019:borg_2019_slice_306rows")
    assert trace.pods.num_rows + sum(trace.manifest.drops.values()) == 99


SUBMIT, SCHEDULE, EVICT, FINISH = 0, 3, 4, 6


def event(time_s: int, kind: int, job: int, machine: int = 7) -> dict:
    request = {"cpus": 0.125, "memory": 0.125}
    fields = {"time": time_s * S, "type": kind, "collection_id": job, "instance_index": 0, "machine_id": machine}
    return fields | {"resource_request": request}


def write_shards(folder: Path, table: str, *shards: list[dict]) -> None:
    for number, records in enumerate(shards):
        (folder / f"{table}-{number:012}.json").write_text("\n".join(map(json.dumps, records)))


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(3))
def test_the_order_of_events_and_files_of_2019_changes_no_attempt(tmp_path: Path, seed: int) -> None:
    rng = random.Random(seed)
    events = []
    expected = []
    for job in range(1, 60):
        submit = 700 if job == 1 else 700 + rng.randrange(50)
        for attempt in range(rng.randrange(1, 4)):
            wait = rng.choice([0, 0, 5])
            run = rng.choice([10, 50])
            end = submit + wait + run
            events += [event(submit, SUBMIT, job), event(submit + wait, SCHEDULE, job), event(end, EVICT, job)]
            expected.append((job, attempt, (submit + wait - 700) * S, run * S))
            submit = end + rng.choice([0, 0, 3])
    rng.shuffle(events)
    write_shards(tmp_path, "instance_events", *(events[part::4] for part in range(4)))
    trace = load_trace("google-2019", data=tmp_path)
    names = {job["workload_id"]: job["name"] for job in trace.workloads.to_pylist()}
    pods = trace.pods.to_pylist()
    found = [(int(names[pod["workload_id"]]), pod["attempt"], pod["t_start"], pod["run_us"]) for pod in pods]
    assert sorted(found) == expected


@pytest.mark.slow
def test_the_first_event_of_a_collection_and_a_machines_return_may_be_in_any_file(tmp_path: Path) -> None:
    write_shards(tmp_path, "instance_events", [event(700, SCHEDULE, 1), event(900, FINISH, 1)])
    late, early = (
        {"time": time * S, "collection_id": 1, "max_per_machine": most} for time, most in ((800, 5), (700, 2))
    )
    write_shards(tmp_path, "collection_events", [late], [early])
    machine = {"machine_id": 7, "capacity": {"cpus": 1, "memory": 1}}
    changes = [[machine | {"time": time * S, "type": kind}] for time, kind in ((800, 1), (800, 2), (0, 1))]
    write_shards(tmp_path, "machine_events", *changes)
    trace = load_trace("google-2019", data=tmp_path)
    assert column(trace, "workloads", "max_per_node") == [2]
    assert column(trace, "nodes", "t_remove") == [100 * S, None]
    assert column(trace, "nodes", "t_add") == [None, 100 * S]


@pytest.mark.slow
def test_the_codes_for_after_the_trace_and_for_a_dedicated_machine(tmp_path: Path) -> None:
    events = [event(700, SCHEDULE, 1), event(0, FINISH, 1) | {"time": 2**63 - 1}, event(700, SCHEDULE, 2, machine=-1)]
    pq.write_table(pa.Table.from_pylist(events), tmp_path / "instance_events-000000000000.parquet")
    trace = load_trace("google-2019", data=tmp_path)
    assert column(trace, "pods", "end_state") == [EndState.RUNNING]
    assert sorted(trace.manifest.drops.items()) == [(Mentions("dedicated"), 1), (Mentions("after the trace"), 1)]


@pytest.mark.slow
def test_a_gzipped_copy_counts_once_and_a_missing_file_is_refused(tmp_path: Path) -> None:
    whole = load_trace("google-2011", data=google_2011(tmp_path))
    second = tmp_path / "clusterdata-2011-2/task_events/part-00001-of-00500.csv"
    second.with_suffix(".csv.gz").write_bytes(gzip.compress(second.read_bytes()))
    assert load_trace("google-2011", data=tmp_path).content_hash == whole.content_hash
    second.rename(second.with_name("part-00003-of-00500.csv"))
    with pytest.raises(InputError, match=pattern("part-00001", "part-00003", "number 2")):
        load_trace("google-2011", data=tmp_path)
