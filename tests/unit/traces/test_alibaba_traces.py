"""Alibaba's cluster traces of batch jobs and services. Rows are made up from the published columns."""

from __future__ import annotations

import gzip
from itertools import islice
from pathlib import Path

import pytest

from ksched.errors import InputError
from ksched.traces.schema import EndState
from ksched.traces.sources import read_format
from tests.unit.messages import Mentions, count_of
from tests.unit.traces.test_gpu_cluster_traces import S, data, read, rows

BATCH = {
    "batch_task.csv": """\
M1,2,j_1,1,Terminated,100,160,100,0.5
M2,1,j_1,1,Terminated,110,130,50,0.4
R3_1_2,1,j_1,1,Terminated,165,0,50,0.4
task_abc=,1,j_2,1,Terminated,9000,8000,50,0.4
J4_9,1,j_3,1,Failed,9000,9010,50,
M1,1,j_4,1,Waiting,0,0,50,1
""",
    "batch_instance.csv": """\
i1,M1,j_1,1,Failed,100,105,m_1,1,2,9,9,9,9
i1,M1,j_1,1,Terminated,106,160,m_2,2,2,9,9,9,9
i2,M1,j_1,1,Terminated,100,140,m_2,1,1,9,9,9,9
i3,J4_9,j_3,1,Failed,9000,9010,m_2,1,1,9,9,9,9
""",
    "machine_meta.csv": "m_1,0,7,a,96,100,USING\nm_1,50,7,a,96,100,USING\nm_2,0,8,a,96,100,USING\n",
}


def test_batch_tasks_wait_for_those_in_their_names(tmp_path: Path) -> None:
    made = read("alibaba-2018", tmp_path, BATCH, "tasks")
    workloads = made.workloads.select(["name", "t_submit", "n_pods", "deps"]).to_pylist()
    assert [tuple(workload.values()) for workload in workloads] == [
        ("j_1-M1", 0, 2, None), ("j_1-M2", 0, 1, None), ("j_1-R3_1_2", 0, 1, [0, 1]), ("j_3-J4_9", 8900 * S, 1, None),
    ]  # fmt: skip
    assert rows(made, "cpu_milli", "memory_b", "run_us")[3:] == [
        (500, round(0.4 * 2**30), None),
        (500, None, 10 * S),
    ]
    assert made.manifest.drops == {"jobs that never started": 1, "end is before the start": 1}
    assert count_of(made.manifest.changes, "dependencies", "no such job") == 1
    assert made.nodes.column("rack").to_pylist() == ["7", "8"]


@pytest.mark.slow
def test_batch_instances_of_some_hours_with_attempts_and_machines(tmp_path: Path) -> None:
    made = read("alibaba-2018", tmp_path, BATCH, "instances@0-1")
    assert rows(made, "index", "attempt", "t_submit", "run_us", "cpu_milli", "node_id", "end_state") == [
        (0, 0, 0, 5 * S, 1000, 0, EndState.FAIL),
        (1, 0, 0, 40 * S, 1000, 1, EndState.FINISH),
        (0, 1, 6 * S, 54 * S, 1000, 1, EndState.FINISH),
    ]
    with pytest.raises(InputError, match="is not a range of hours"):
        read_format("alibaba-2018", "tasks@monday", tmp_path)


@pytest.mark.parametrize("code", [-1, 101])
def test_invalid_shares_of_2018_are_unknown_and_their_rows_stay(tmp_path: Path, code: int) -> None:
    files = {
        "batch_task.csv": f"M1,2,j_1,1,Terminated,100,160,101,0.5\nM2,1,j_1,1,Terminated,100,160,50,{code}\n",
        "batch_instance.csv": f"""\
i1,M1,j_1,1,Terminated,100,160,m_1,1,1,101,101,{code},{code}
i2,M1,j_1,1,Terminated,100,160,m_1,1,1,-1,-1,0.25,0.25
i3,M2,j_1,1,Terminated,100,160,m_1,1,1,20,20,0.25,0.25
""",
        "machine_meta.csv": f"m_1,0,7,a,96,{code},USING\nm_1,9,7,a,96,80,USING\nm_2,0,7,a,96,{code},USING\n",
    }
    made = read("alibaba-2018", tmp_path, files, "instances")
    assert rows(made, "cpu_milli", "memory_b") == [(1010, 2**29), (1010, 2**29), (500, None)]
    usage = made.table("usage").sort_by("subject_id")
    assert usage["cpu_mean"].to_pylist() == [1010, None, 200]
    assert usage["mem_mean"].to_pylist() == [None, 2**28, 2**28]
    assert made.nodes["memory_b"].to_pylist() == [80 * 2**30, 100 * 2**30]
    assert count_of(made.manifest.changes, "plan_mem", "invalid") == 1


@pytest.mark.slow
@pytest.mark.data
def test_an_hour_of_2018_as_the_package_spar_has_it(tmp_path: Path) -> None:
    folder = data() / "traces/alibaba-v2018-sample"
    with gzip.open(folder / "sample_instances.csv.gz", "rt") as file:
        text = "".join(islice(file, 20_000))
    with gzip.open(folder / "sample_tasks.csv.gz", "rt") as file:
        tasks = file.read()
    made = read("alibaba-2018", tmp_path, {"sample_instances.csv": text, "sample_tasks.csv": tasks})
    assert made.pods.num_rows == 20_000
    assert sum(made.workloads.column("n_pods").to_pylist()) == 20_000
    assert made.manifest.drops == {}


DAY = {
    "batch_task.csv": """\
-10,50,1,1,1,Terminated,50,0.01
100,160,1,2,2,Terminated,100,0.02
200,210,2,1,1,Running,50,0.01
0,0,3,1,0,Waiting,,
""",
    "batch_instance.csv": """\
101,105,1,2,7,Failed,1,2,1.1,0.4,0.1,0.1
106,160,1,2,8,Terminated,2,2,1.1,0.4,0.1,0.1
104,150,1,2,8,Terminated,1,1,1.1,0.4,0.1,0.1
60000,60010,,,8,Terminated,1,1,1.1,0.4,0.1,0.1
""",
    "server_event.csv": "0,7,add,,64,0.5,1\n0,8,add,,64,1,1\n50,8,softerror,agent,,,\n",
}


def test_tasks_of_2017_from_creation_to_their_last_change(tmp_path: Path) -> None:
    made = read("alibaba-2017", tmp_path, DAY, "tasks")
    assert rows(made, "workload_id", "t_submit", "run_us", "cpu_milli", "memory_b", "censor_left") == [
        (0, 0, 50 * S, 500, 2**30, True), (0, 100 * S, 60 * S, 1000, 2**31, False),
        (0, 100 * S, 60 * S, 1000, 2**31, False), (1, 200 * S, None, 500, 2**30, False),
    ]  # fmt: skip
    assert made.manifest.drops == {"jobs that never started": 1, "errors of machines": 1}
    assert made.nodes.column("memory_b").to_pylist() == [50 * 2**30, 100 * 2**30]


@pytest.mark.slow
def test_instances_of_2017_by_their_last_try(tmp_path: Path) -> None:
    made = read("alibaba-2017", tmp_path, DAY, "instances")
    assert rows(made, "t_submit", "t_start", "run_us", "node_id") == [
        (0, 6 * S, 54 * S, 1), (0, 4 * S, 46 * S, 1),
    ]  # fmt: skip
    assert sorted(made.manifest.drops.items()) == [
        (Mentions("earlier tries"), 1),
        (Mentions("errors"), 1),
        (Mentions("job", "name"), 1),
    ]


@pytest.mark.slow
def test_tables_of_one_name_are_told_apart_by_their_rows(tmp_path: Path) -> None:
    both = {f"{year}/{name}": text for year, files in (("a", BATCH), ("b", DAY)) for name, text in files.items()}
    assert read("alibaba-2018", tmp_path, both, "tasks").nodes.num_rows == 2
    assert read("alibaba-2017", tmp_path, both, "tasks").workloads.num_rows == 2


SPOT = {
    "job_info_df.csv": """\
job_name,organization,gpu_model,cpu_request,gpu_request,worker_num,submit_time,duration,job_type
1,13,A10,20,1,1,0,2764799,HP
2,57,A100-SXM4-80GB,15,1,2,9589663,41060,Spot
3,57,A10,4,0.5,1,9589670,60,HP
"""
}


@pytest.mark.slow
@pytest.mark.data
def test_spot_jobs_may_be_evicted_and_running_ones_were_there_before(tmp_path: Path) -> None:
    (tmp_path / "node_info_df.csv.gz").write_bytes(
        (data() / "traces/alibaba-spot-gpu-2026/node_info_df.csv.gz").read_bytes()
    )
    made = read("alibaba-spot-2026", tmp_path, SPOT)
    assert rows(made, "workload_id", "cpu_milli", "gpu_milli", "gpu_models", "censor_left") == [
        (0, 20_000, 1000, ["A10"], True), (1, 15_000, 1000, ["A100-SXM4-80GB"], False),
        (1, 15_000, 1000, ["A100-SXM4-80GB"], False), (2, 4000, 500, ["A10"], False),
    ]  # fmt: skip
    assert made.workloads.column("preemptible").to_pylist() == [False, True, False]
    assert (made.nodes.num_rows, sum(made.nodes.column("gpu_count").to_pylist())) == (4278, 10_412)


DLRM = {
    "disaggregated_DLRM_trace.csv": """\
instance_sn,role,app_name,cpu_request,cpu_limit,gpu_request,gpu_limit,rdma_request,rdma_limit,memory_request,\
memory_limit,disk_request,disk_limit,max_instance_per_node,creation_time,scheduled_time,deletion_time
i0,HN,a,12,12,1,1,25,25,120.0,120.0,640.0,800.0,8,,,
i1,CN,a,64,64,0,0,1,1,320.0,320.0,255.0,300.0,-1,100.0,110.0,200.0
i2,CN,a,64,64,0,0,1,1,320.0,320.0,255.0,300.0,-1,,,150.0
"""
}


def test_instances_cut_off_by_the_trace_and_network_shares(tmp_path: Path) -> None:
    made = read("alibaba-dlrm-2025", tmp_path, DLRM)
    assert rows(made, "workload_id", "t_submit", "run_us", "censor_left", "censor_right", "constraint_set") == [
        (0, 0, None, True, True, 0), (1, 0, 150 * S, True, False, 1), (1, 100 * S, 90 * S, False, False, 1),
    ]  # fmt: skip
    assert made.pods.column("extended").to_pylist()[0] == [{"name": "ksched.dev/rdma-percent", "qty": 25}]
    assert made.workloads.column("max_per_node").to_pylist() == [8, None]


@pytest.mark.slow
@pytest.mark.data
def test_instances_of_2025_as_published() -> None:
    made = read_format("alibaba-dlrm-2025", "", data())
    roles = made.pods.column("role").to_pylist()
    assert (roles.count("CN"), roles.count("HN")) == (16_485, 7386)
