"""Readers of Azure's traces, on made-up rows in their published columns."""

from __future__ import annotations

import sqlite3
from contextlib import closing
from pathlib import Path

import pytest

from ksched.errors import InputError
from ksched.traces import load_trace
from ksched.traces.schema import Quality
from tests.unit.messages import Mentions

S = 1_000_000
DAY = 86_400 * S
GIB = 1 << 30


def column(trace, table: str, name: str) -> list:
    return trace.table(table).column(name).to_pylist()


def packing(folder: Path) -> Path:
    path = folder / "packing_trace_zone_a_v1.sqlite"
    with closing(sqlite3.connect(path)) as database, database:
        database.executescript("""
            CREATE TABLE vm (vmId, tenantId, vmTypeId, priority, starttime REAL, endtime REAL);
            CREATE TABLE vmType (id, vmTypeId, machineId, core, memory, hdd, ssd, nic);
            INSERT INTO vmType VALUES (1, 7, 0, 0.5, 0.25, NULL, 0.1, 0.1), (2, 7, 1, 0.25, 0.125, NULL, NULL, NULL),
                                      (3, 8, 1, 1.0, 0.5, NULL, 0.1, 0.1);
            INSERT INTO vm VALUES (1, 5, 7, 0, -3.5, 1.5), (2, 5, 7, 1, 0.5, NULL), (3, 6, 8, 0, 1, 2);
        """)
    return path


@pytest.mark.slow
def test_vms_are_packed_on_machines_of_one_type(tmp_path: Path) -> None:
    packing(tmp_path)
    trace = load_trace("azure-packing:packing_trace_zone_a_v1-1", data=tmp_path)
    assert column(trace, "pods", "cpu_milli") == [16000, 16000, 64000]
    assert column(trace, "pods", "memory_b") == [64 * GIB, 64 * GIB, 256 * GIB]
    assert column(trace, "pods", "t_submit") == [0, DAY // 2, DAY]
    assert column(trace, "pods", "run_us") == [DAY * 3 // 2, int(DAY * 89.5), DAY]
    assert column(trace, "workloads", "preemptible") == [False, True, False]
    assert column(trace, "nodes", "cpu_milli") == [64000]
    trace = load_trace("azure-packing:packing_trace_zone_a_v1-0", data=tmp_path)
    assert list(trace.manifest.drops.items()) == [(Mentions("VMs", "type of machine"), 1)]


@pytest.mark.slow
def test_only_resources_limit_the_vms_on_a_machine(tmp_path: Path) -> None:
    with closing(sqlite3.connect(packing(tmp_path))) as database, database:
        database.execute("INSERT INTO vmType VALUES (4, 9, 2, 1.0 / 240, 1.0 / 240, NULL, 1.0 / 120, 0)")
        database.executemany("INSERT INTO vm VALUES (?, 5, 9, 0, 0, 1)", [(number,) for number in range(4, 244)])
    trace = load_trace("azure-packing:packing_trace_zone_a_v1-2", data=tmp_path)
    assert column(trace, "nodes", "count") == [2]  # for their disks
    assert column(trace, "nodes", "max_pods")[0] > 240
    assert sum(column(trace, "pods", "memory_b")) <= column(trace, "nodes", "memory_b")[0]
    path = tmp_path / "vmtable.csv"
    path.write_text("a,s,d,0,600,99,5,50,Unknown,1,2\n" * 124 + "b,s,d,0,600,99,5,50,Unknown,>24,>64\n" * 3)
    trace = load_trace("azure-vm", data=path)
    assert (column(trace, "nodes", "cpu_milli"), column(trace, "nodes", "count")) == ([128_000], [2])
    assert column(trace, "nodes", "max_pods")[0] > 128


def test_a_file_that_is_no_database_is_named(tmp_path: Path) -> None:
    path = tmp_path / "packing.zip"
    path.write_bytes(b"PK\x03\x04" * 100)
    with pytest.raises(InputError, match="not a database") as caught:
        load_trace("azure-packing", data=path)
    assert caught.value.where == str(path)


@pytest.mark.slow
def test_buckets_of_vm_sizes_are_counted_where_they_are_open(tmp_path: Path) -> None:
    path = tmp_path / "vmtable.csv"
    rows = ("a,s,d,0,600,99,5,50,Unknown,4,32", "b,s,d,300,2591700,99,5,50,Interactive,>24,>64")
    path.write_text("\n".join(rows) + "\n")
    trace = load_trace("azure-vm", data=path)
    assert column(trace, "pods", "cpu_milli") == [4000, 30000]
    assert column(trace, "pods", "memory_b") == [32 * GIB, 70 * GIB]
    assert column(trace, "pods", "run_us") == [600 * S, 2591400 * S]
    assert trace.manifest.changes["cores >24, taken for 30"] == 1
    path.write_text(rows[0].replace("4,32", "four,32"))
    with pytest.raises(InputError, match="cores 'four' is not a number"):
        load_trace("azure-vm", data=path)


def functions(folder: Path) -> Path:
    names = "HashOwner,HashApp,HashFunction"
    parts = ",".join(f"percentile_Average_{part}" for part in (0, 1, 25, 50, 75, 99, 100))
    files = {
        "invocations_per_function_md": f"{names},Trigger,1,2,3\no,a,f,http,0,3,1\no,a,g,timer,1,0,0\n",
        "function_durations_percentiles": f"{names},Average,{parts}\no,a,f,100,100,100,150,200,250,300,300\n",
        "app_memory_percentiles": "HashOwner,HashApp,SampleCount,AverageAllocatedMb\no,a,9,128\n",
    }
    for name, text in files.items():
        (folder / f"{name}.anon.d01.csv").write_text(text)
    return folder


@pytest.mark.slow
def test_calls_counted_by_the_minute_are_drawn_within_it_and_marked(tmp_path: Path) -> None:
    trace = load_trace("azure-functions", data=functions(tmp_path))
    submit = [trace.manifest.t_start_us + time for time in column(trace, "pods", "t_submit")]
    assert len(submit) == 4
    assert all(time < 60 * S for time in submit[:3])
    assert all(100_000 <= run <= 300_000 for run in column(trace, "pods", "run_us"))
    assert column(trace, "pods", "memory_b") == [128 << 20] * 4
    assert column(trace, "pods", "quality") == [Quality.SYNTHESISED] * 4
    assert list(trace.manifest.drops.items()) == [(Mentions("calls", "duration"), 1)]
    assert trace.content_hash == load_trace("azure-functions", data=tmp_path).content_hash


@pytest.mark.data
def test_single_calls_of_2021_keep_their_times() -> None:
    trace = load_trace("azure-functions:Azure2021_Azure2021_200")
    assert trace.pods.num_rows == 199 - sum(trace.manifest.drops.values())
    assert not any(column(trace, "pods", "quality"))
