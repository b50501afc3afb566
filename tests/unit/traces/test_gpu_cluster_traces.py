"""Traces of clusters that train models: Philly, Helios, Acme, PAI. Rows are made up from the published columns."""

from __future__ import annotations

import json
import os
from pathlib import Path
from typing import Any

import pytest

from ksched.errors import InputError
from ksched.traces import Trace
from ksched.traces.formats.helios import virtual_clusters
from ksched.traces.schema import EndState
from ksched.traces.sources import read_format
from tests.unit.messages import Mentions, count_of

S = 1_000_000


def read(name: str, tmp_path: Path, files: dict[str, str], variant: str = "") -> Trace:
    for file, text in files.items():
        path = tmp_path / file
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)
    return read_format(name, variant, tmp_path)


def rows(trace: Trace, *columns: str) -> list[tuple[Any, ...]]:
    return [tuple(row.values()) for row in trace.pods.select(columns).to_pylist()]


def data() -> Path:
    """The folder with the real files."""
    return Path(os.environ["KSCHED_DATA"])


def attempt(start: str | None, end: str | None, **machines: int) -> dict[str, Any]:
    detail = [{"ip": name, "gpus": [f"gpu{i}" for i in range(gpus)]} for name, gpus in machines.items()]
    return {"start_time": start, "end_time": end, "detail": detail}


def job(name: str, status: str, submitted: str, *attempts: dict[str, Any]) -> dict[str, Any]:
    return {"jobid": name, "status": status, "vc": "aa", "user": "u", "submitted_time": submitted, "attempts": attempts}


PHILLY = {
    "cluster_machine_list": "machineId, number of GPUs, single GPU mem\nm1,8, 24GB\nm2,2, 12GB\nm3,8, 24GB\n",
    "cluster_job_log": json.dumps(
        [
            job("plain", "Pass", "2017-10-07 01:00:00", attempt("2017-10-07 01:01:00", "2017-10-07 03:01:00", m1=8)),
            job(
                "again",
                "Failed",
                "2017-11-05 01:49:00",
                attempt("2017-11-05 01:50:00", "2017-11-05 01:10:00", m1=1),
                attempt("2017-11-05 01:15:00", "2017-11-05 01:16:00", m1=1, m3=1),
                attempt("2017-11-05 01:20:00", "2017-11-05 04:00:00", m2=1),
            ),
            job("running", "Killed", "2017-12-21 09:00:00", attempt("2017-12-21 10:00:00", "None", m1=8, m3=8)),
            job("never ran", "Killed", "2017-12-21 09:30:00"),
            job("odd", "Pass", "2017-12-22 09:00:00", attempt("2017-12-22 10:00:00", "2017-12-22 09:59:00", m2=8)),
        ]
    ),
}


@pytest.mark.slow
def test_philly_jobs_with_attempts_and_machines(tmp_path: Path) -> None:
    made = read("philly", tmp_path, PHILLY)
    assert rows(made, "workload_id", "index", "attempt", "gpu_count", "node_id", "run_us", "end_state") == [
        (0, 0, 0, 8, 0, 7200 * S, EndState.FINISH),
        (1, 0, 0, 1, 0, 1200 * S, None),
        (1, 0, 1, 1, 1, 9600 * S, EndState.FAIL),
        (2, 0, 0, 8, 0, None, EndState.KILL),
        (2, 1, 0, 8, 2, None, EndState.KILL),
    ]
    assert made.workloads.column("gang_min").to_pylist() == [1, 1, 2]
    assert made.nodes.column("gpu_mem_b").to_pylist()[1] == 12 << 30
    assert sorted(made.manifest.drops.items()) == [
        (Mentions("earlier attempts"), 1),
        (Mentions("end", "before", "start"), 1),
        (Mentions("jobs", "without", "attempt"), 1),
    ]


@pytest.mark.parametrize(("lacks", "message"), [("cluster_machine_list", "there is no cluster_machine_list.csv beside"),
                                               ("cluster_job_log", "there are no files of philly")])  # fmt: skip
def test_a_file_of_several_is_missing(lacks: str, message: str, tmp_path: Path) -> None:
    with pytest.raises(InputError, match=message):
        read("philly", tmp_path, {name: text for name, text in PHILLY.items() if name != lacks})


@pytest.mark.parametrize(("content", "message"), [(b"\x1f\x8b\x08 cut", "gzip"), (b"[{", "damaged or truncated"),
                                                  (b"version https://git-lfs.github.com/spec/v1", "Git LFS"),
                                                  (b"{}", "is not Philly's log")])  # fmt: skip
def test_a_download_that_is_none(content: bytes, message: str, tmp_path: Path) -> None:
    (tmp_path / "cluster_job_log").write_bytes(content)
    with pytest.raises(InputError, match=message):
        read("philly", tmp_path, {"cluster_machine_list": PHILLY["cluster_machine_list"]})


@pytest.mark.slow
@pytest.mark.data
def test_philly_as_selected_for_pollux() -> None:
    made = read_format("philly", "pollux", data())
    assert (made.workloads.num_rows, made.nodes.num_rows) == (82_247, 552)
    assert sum(made.nodes.column("gpu_count").to_pylist()) == 2490


HELIOS = {
    "Venus/cluster_log.csv": """\
job_id,user,vc,gpu_num,cpu_num,node_num,state,submit_time,start_time,end_time,duration,queue
1,u1,vcA,1,4,1,COMPLETED,2020-06-01 10:00:00,2020-06-01 10:00:00,2020-06-01 11:00:00,3600,0
2,u2,vcA,16,64,2,FAILED,2020-06-01 10:05:00,2020-06-01 10:06:00,2020-06-01 10:07:00,60,60
3,u3,vcB,3,4,2,CANCELLED,2020-06-01 10:06:00,2020-06-01 10:06:00,2020-06-01 10:06:00,0,0
""",
    "Venus/cluster_gpu_number.csv": "date,vcA,vcB,total\n2020-05-31,24,8,32\n2020-06-01,16,8,24\n2020-06-02,8,16,24\n",
}  # fmt: skip


@pytest.mark.slow
def test_helios_jobs_on_virtual_clusters_that_change_by_day(tmp_path: Path) -> None:
    made = read("helios", tmp_path, HELIOS)
    assert rows(made, "workload_id", "gpu_count", "cpu_milli", "run_us", "constraint_set") == [
        (0, 1, 4000, 3600 * S, 0), (1, 8, 32000, 60 * S, 0), (1, 8, 32000, 60 * S, 0), (2, 2, 2000, 0, 1),
        (2, 2, 2000, 0, 1),
    ]  # fmt: skip
    midnight = 14 * 3600 * S
    nodes = made.nodes.select(["node_id", "name", "partition", "t_add", "t_remove"]).to_pylist()
    assert [tuple(node.values()) for node in nodes] == [
        (0, "vca-0", "vcA", None, None), (1, "vca-1", "vcA", None, midnight), (2, "vcb-0", "vcB", None, None),
        (3, "vcb-1", "vcB", midnight, None),
    ]  # fmt: skip
    assert count_of(made.manifest.changes, "GPUs", "pods", "rounded up") == 1


@pytest.mark.data
def test_helios_virtual_clusters_as_published() -> None:
    path = data() / "traces/helios-2020-derived/Earth_gpu_number.csv"
    nodes = virtual_clusters(path)
    assert len(nodes[nodes["join"].isna()]) * 8 == 784
    assert len(nodes[nodes["leave"].isna()]) * 8 == int(path.read_text().split()[-1].rpartition(",")[2])


SEREN = """job_id,user,node_num,gpu_num,cpu_num,type,state,submit_time,start_time,end_time,duration,queue,gpu_time
11,u1,1,8,128,Other,FAILED,2023-03-01 00:10:00+08:00,2023-03-01 00:10:30+08:00,2023-03-01 00:12:30+08:00,120,30,960.0
"""
KALOS = """job_id,user,node_num,gpu_num,cpu_num,mem_per_pod_GB,type,state,submit_time,start_time,end_time,duration
dlc1,u9,2,16,240,1000,Pretrain,FAILED,2023-05-17 11:00:00+00:00,2023-05-17 11:00:10+00:00,2023-05-17 11:00:18+00:00,18
"""


@pytest.mark.slow
def test_acme_run_times_from_start_to_end(tmp_path: Path) -> None:
    files = {"data/job_trace/trace_seren.csv": SEREN, "data/job_trace/trace_kalos.csv": KALOS}
    seren, kalos = (read("acme", tmp_path, files, cluster) for cluster in ("seren", "kalos"))
    assert rows(seren, "gpu_count", "cpu_milli", "memory_b", "run_us") == [(8, 128_000, None, 120 * S)]
    assert rows(kalos, "gpu_count", "cpu_milli", "memory_b", "run_us") == [(8, 120_000, 1000 << 30, 8 * S)] * 2
    assert seren.manifest.epoch_unix_us == 1677600600 * S
    assert sum(trace.nodes.column("count")[0].as_py() * 8 for trace in (seren, kalos)) == 4704


PAI = {
    "pai_job_table.csv": "j1,i1,u1,Terminated,1000.0,5000.0\nj2,i2,u2,Running,1300.0,\n",
    "pai_task_table.csv": """\
j1,worker,2.0,Terminated,1010.0,5000.0,600.0,29.296875,50.0,T4
j1,ps,1.0,Terminated,1010.0,5000.0,600.0,29.296875,,MISC
j2,worker,1.0,Running,1310.0,,1200.0,,150.0,P100
""",
    "pai_machine_spec.csv": "m1,CPU,96,512,0\nm2,T4,96,512,2\nm3,P100,64,512,2\n",
    "pai_group_tag_table.csv": "i2,u2,P100,g,bert\ni1,u1,,g,\n",
}


@pytest.mark.slow
def test_pai_percents_roles_and_models_asked_for(tmp_path: Path) -> None:
    made = read("alibaba-pai-2020", tmp_path, PAI)
    assert rows(made, "workload_id", "role", "cpu_milli", "gpu_count", "gpu_milli", "gpu_models", "run_us") == [
        (0, "worker", 6000, 1, 500, None, 3990 * S), (0, "worker", 6000, 1, 500, None, 3990 * S),
        (0, "ps", 6000, 0, 0, None, 3990 * S), (1, "worker", 12000, 2, 1000, ["P100"], None),
    ]  # fmt: skip
    assert made.nodes.column("gpu_model").to_pylist() == [None, "T4", "P100"]
    assert count_of(made.manifest.changes, "GPUs", "rounded up", "whole") == 1
    (tmp_path / "pai_machine_spec.csv").unlink()
    (tmp_path / "pai_machine_spec.tar.gz").touch()
    with pytest.raises(InputError, match="there is no pai_machine_spec") as error:
        read_format("alibaba-pai-2020", "", tmp_path)
    assert "tar xf" in str(error.value.hint)


@pytest.mark.data
def test_pai_machines_as_published(tmp_path: Path) -> None:
    spec = data() / "traces/alibaba-gpu-v2020-pai/pai_machine_spec.csv.gz"
    (tmp_path / spec.name).write_bytes(spec.read_bytes())
    made = read("alibaba-pai-2020", tmp_path, {name: text for name, text in PAI.items() if "machine" not in name})
    assert (made.nodes.num_rows, sum(made.nodes.column("gpu_count").to_pylist())) == (1897, 6742)
