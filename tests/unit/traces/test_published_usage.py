"""The usage of public data sets, on made-up rows in their published columns."""

import json

import pandas as pd
import pytest

from ksched.traces import load_trace
from ksched.traces.formats import raw_files
from tests.unit.traces.job_tables import GIB, S, column, noted, series
from tests.unit.traces.test_google_traces import google_2011

pytestmark = pytest.mark.slow


@pytest.mark.parametrize("width", [19, 20])
def test_each_attempt_of_2011_gets_its_own_samples(tmp_path, width):
    folder = google_2011(tmp_path) / "clusterdata-2011-2" / "task_usage"
    folder.mkdir()
    samples = [(720, 750, 1, 0.125), (800, 850, 1, 0.25), (850, 900, 1, 0.5), (800, 900, 9, 0.5)]
    lines = [
        f"{t0 * S},{t1 * S},{job},0,7,{cpu},0.0625,0,0,0,0.125" + ",0" * (width - 11) for t0, t1, job, cpu in samples
    ]
    (folder / "part-00000-of-00500.csv").write_text("\n".join(lines))
    trace = load_trace("google-2011", data=tmp_path)
    assert series(trace) == {1: [(120, 8000)], 2: [(200, 16000), (250, 32000)]}
    assert column(trace.table("usage"), "mem_mean", GIB) == [16] * 3
    assert column(trace.table("usage"), "mem_max", GIB) == [32] * 3
    assert noted(trace, "usage of tasks")


def test_instances_of_2019_get_their_samples(tmp_path):
    instance = {
        "collection_id": "400000000005",
        "instance_index": "0",
        "resource_request": {"cpus": 0.5, "memory": 0.5},
    }
    events = [{"time": time * S, "type": kind} for time, kind in ((700, 0), (900, 3), (1500, 6))]
    samples = [
        {"start_time": time * S, "end_time": (time + 300) * S, "average_usage": {"cpus": cpu, "memory": 0.25}}
        for time, cpu in ((900, 0.125), (1200, 0.25))
    ]
    for name, rows in (("instance_events", events), ("instance_usage", samples)):
        (tmp_path / f"{name}-0.json").write_text("\n".join(json.dumps(instance | row) for row in rows))
    assert series(load_trace("google-2019", data=tmp_path)) == {0: [(200, 8000), (500, 16000)]}


def test_azure_has_samples_as_far_as_its_readings_go_and_otherwise_means(tmp_path, monkeypatch):
    (tmp_path / "vmtable.csv").write_text("a,s,d,0,3000,90,20,80,Unknown,4,8\nb,s,d,900,1500,90,50,80,Unknown,2,8\n")
    (tmp_path / "vm_cpu_readings-file-1-of-195.csv").write_text("0,a,1,99,10\n300,a,1,99,75\n")
    assert series(load_trace("azure-vm", data=tmp_path)) == {0: [(0, 400), (300, 3000), (600, 800)], 1: [(900, 1000)]}
    monkeypatch.setattr(raw_files, "MAX_USAGE_BYTES", 10)
    trace = load_trace("azure-vm", data=tmp_path)
    assert series(trace) == {0: [(0, 800)], 1: [(900, 1000)]}
    assert noted(trace, "only one value")
    assert noted(trace, "not read")


def test_fragments_of_opendc_follow_each_other(tmp_path):
    tasks = {"id": [1, 2], "submission_time": [1000, 61_000], "duration": 9000, "cpu_count": [2, 4]}
    pd.DataFrame(tasks | {"cpu_capacity": 4000, "mem_capacity": 64}).to_parquet(tmp_path / "x_tasks.parquet")
    fragments = {"id": [1, 2, 1], "duration": [3000, 9000, 6000], "cpu_usage": [1000, 1000, 4000]}
    pd.DataFrame(fragments).to_parquet(tmp_path / "x_fragments.parquet")
    assert series(load_trace("opendc", data=tmp_path)) == {0: [(0, 500), (3, 2000)], 1: [(60, 1000)]}


def test_each_worker_of_pai_has_its_mean(tmp_path):
    files = {
        "task_table": "j,worker,2,Terminated,10,70,600,29,100,V100",
        "job_table": "j,i,u,Terminated,10,70",
        "machine_spec": "m,V100,96,512,8",
        "sensor_table": "j,worker,w1,i,m,g,150,9,2,3,1,1,0,0,0,0\nj,worker,w2,i,m,g,400,9,4,5,1,1,0,0,0,0",
    }
    for name, text in files.items():
        (tmp_path / f"pai_{name}.csv").write_text(text + "\n")
    trace = load_trace("alibaba-pai-2020", data=tmp_path)
    assert series(trace) == {0: [(0, 1500)], 1: [(0, 4000)]}
    assert column(trace.table("usage"), "mem_mean", GIB) == [2, 4]
