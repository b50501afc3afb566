"""Readers of research schedulers' job lists: units, GPUs over several nodes, deadlines; and the real lists."""

from __future__ import annotations

import json
import subprocess
import sys
from pathlib import Path

import pytest

from ksched.errors import InputError
from ksched.traces import load_trace

S = 1_000_000
LISTS = {
    "tiresias": """job_id,num_gpu,submit_time,iterations,model_name,duration,interval
0,12,0,6,vgg19,60,3
1,1,30,6,vgg19,9,3""",
    "muri": """job_id,num_gpu,submit_time,iterations,model_name,batch_size,duration,interval,iteration_time,priority
0,12,0,6,dqn,1,60000,1,1,1
1,1,30000,6,dqn,1,9000,1,1,0""",
    "chronus": """job_id,user,num_gpu,submit_time,model_name,duration,expect_time_list,best_effort,job_type
0,u,12,0,vgg,1,2-3,0,soft
1,u,1,0.5,vgg,0.15,1,1,best""",
    "elasticflow": """job_id,submit_time,real_iteration,model_name,ddl,batch_size,num_gpu,real_duration,duration
0,0,6,vgg,120,1,12,60,60
1,30,6,vgg,40,1,1,9,9""",
    "shockwave": """LM|python3|lm|--steps|1|9|12|gns|1|-1.0|60|0
LM|python3|lm|--steps|1|9|1|gns|1|2.0|9|30""".replace("|", "\t"),
    "gavel": """LM|python3|lm|--steps|1|600|12|1|-1.0|0
LM|python3|lm|--steps|1|9|1|1|-1.0|30
LM|python3|lm|--steps|1|9|2|1|-1.0|40""".replace("|", "\t"),
}


def column(trace, table: str, name: str) -> list:
    return trace.table(table).column(name).to_pylist()


def written(folder: Path, name: str) -> Path:
    path = folder / f"{name}.list"
    path.write_text(LISTS[name] + "\n")
    rates = {
        "('LM', 12)": {"null": 10.0},
        "('LM', 1)": {"null": 1.0, "('LM', 1)": [0.5, 0.5]},
        "('LM', 2)": {"null": 0},
    }
    (folder / "simulation_throughputs.json").write_text(json.dumps({"v100": rates}))
    return path


@pytest.mark.parametrize("name", LISTS)
def test_a_job_of_many_gpus_has_pods_on_several_nodes_and_times_are_seconds(tmp_path: Path, name: str) -> None:
    trace = load_trace(name, data=written(tmp_path, name))
    assert column(trace, "pods", "gpu_count") == [8, 4, 1]
    assert column(trace, "pods", "t_submit") == [0, 0, 30 * S]
    assert column(trace, "pods", "run_us") == [60 * S, 60 * S, 9 * S]
    assert column(trace, "workloads", "gang_min") == [2, 1]


@pytest.mark.parametrize(("name", "due"), [("chronus", [120 * S, None]), ("elasticflow", [120 * S, 40 * S])])
def test_deadlines_are_times_of_the_trace(tmp_path: Path, name: str, due: list) -> None:
    assert column(load_trace(name, data=written(tmp_path, name)), "workloads", "deadline") == due


def test_a_list_of_tiresias_runs_on_the_cluster_described_beside_it(tmp_path: Path) -> None:
    written(tmp_path, "tiresias").rename(tmp_path / "jobs.csv")
    for name, row in {"n4g4": "2,2,4,40,256", "n2g8": "1,2,8,40,256"}.items():
        (tmp_path / f"{name}.csv").write_text(
            f"num_switch,num_node_p_switch,num_gpu_p_node,num_cpu_p_node,mem_p_node\n{row}"
        )
    trace = load_trace("tiresias:jobs@n4g4", data=tmp_path)
    assert column(trace, "nodes", "rack") == ["switch-0", "switch-0", "switch-1", "switch-1"]
    assert column(trace, "pods", "gpu_count") == [4, 4, 4, 1]


@pytest.mark.slow
def test_throughputs_of_gavel_tell_run_times_and_what_does_not_work(tmp_path: Path) -> None:
    path = written(tmp_path, "gavel")
    trace = load_trace("gavel", data=path)
    assert trace.manifest.drops == {"no throughput on v100": 1}
    assert column(trace, "profiles", "gpus") == [12, 1, 2]
    with pytest.raises(InputError, match="no throughputs on 't4'"):
        load_trace("gavel:gavel@t4", data=path)
    path.write_text(LISTS["gavel"].replace("600", "many"))
    with pytest.raises(InputError, match="steps: 'many' is not a number"):
        load_trace("gavel", data=path)


@pytest.mark.slow
def test_jobs_of_gavel_may_run_on_gpus_of_all_kinds(tmp_path: Path) -> None:
    path = written(tmp_path, "gavel")
    rates = json.loads((tmp_path / "simulation_throughputs.json").read_text())["v100"]
    (tmp_path / "simulation_throughputs.json").write_text(
        json.dumps({"k80": rates, "v100": rates, "v100_spread": rates})
    )
    trace = load_trace("gavel:gavel@mixed", data=path)
    assert column(trace, "pods", "gpu_models") == [["k80", "v100"]] * 4
    assert column(trace, "pods", "gpu_count") == [4, 4, 4, 1]
    assert [(row["gpu_model"], row["count"] * row["gpu_count"]) for row in trace.nodes.to_pylist()] == [
        ("k80", 36),
        ("v100", 36),
    ]


@pytest.mark.slow
def test_a_process_for_runs_reads_the_same_trace(tmp_path: Path) -> None:
    path = written(tmp_path, "gavel")
    # The last job has no throughput, so the rows that are left do not count from 0 to their number.
    path.write_text("\n".join(reversed(LISTS["gavel"].splitlines())) + "\n")
    script = f"""
from pathlib import Path
from ksched.experiments.worker_process import start_small
start_small()
from ksched.traces import load_trace
print(load_trace("gavel", data=Path({str(path)!r})).content_hash)
"""
    done = subprocess.run([sys.executable, "-c", script], capture_output=True, text=True, timeout=120)
    assert done.stdout.strip() == load_trace("gavel", data=path).content_hash, done.stderr


def test_a_workload_without_run_times_is_replayed_by_filling_the_cluster(tmp_path: Path) -> None:
    path = tmp_path / "workload-6.csv"
    path.write_text("name,time,application,num_replicas,batch_size\ncifar10-0,3,cifar10,2,128\nbert-1,9,bert,1,12\n")
    trace = load_trace("pollux", data=path)
    assert trace.manifest.replay_mode == "inflate"
    assert column(trace, "pods", "gpu_count") == [2, 1]


@pytest.mark.sample(2)
@pytest.mark.data
@pytest.mark.parametrize(
    ("name", "jobs"),
    [
        ("tiresias:60_job", 60),
        ("muri:trace1", 1494),
        ("elasticflow:philly_103959", 876),
        ("chronus:trace_job_Philly_SLO", 30940),
        ("gavel:103959", 986),
    ],
)
@pytest.mark.slow
def test_every_job_of_a_real_list_is_read_or_counted(name: str, jobs: int) -> None:
    trace = load_trace(name)
    assert trace.workloads.num_rows + sum(trace.manifest.drops.values()) == jobs
