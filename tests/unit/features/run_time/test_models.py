"""The key ``run_time`` in experiments: the models that ship, and one's own."""

from __future__ import annotations

import pytest
import yaml

from ksched.cluster.kubelet.execution.run_time_model import Machine, RunningPod
from ksched.errors import InputError
from ksched.experiments import load_experiment
from ksched.experiments.plan import make_plan
from ksched.features.run_time.feature import run_time_model
from ksched.features.run_time.options import RunTimeOptions
from ksched.testing import make_node, make_pod
from tests.unit.experiments.small import S, columns, experiment_file, make_trace, run_one

BY_TIME = {"mode": "timestamp"}
GPU_NODES = [{"gpu_count": 1, "gpu_model": model} for model in ("V100", "K80")]


def run_times(folder, run_time, **keys):
    """Workload, node, and how long it ran, alone and by the trace."""
    output = run_one(folder, BY_TIME, run_time=run_time, **keys)
    return sorted(columns(output, "run_times", "workload", "node", "run_s", "alone_s", "work_s"))


@pytest.mark.slow
def test_a_slower_gpu_makes_pods_longer(tmp_path):
    make_trace(tmp_path, [{"gpu_count": 1, "gpu_milli": 1000}] * 2, GPU_NODES)
    found = run_times(tmp_path, {"factors": {"V100": 1, "K80": 0.25}})
    assert sorted(row[1:] for row in found) == [("n0", 10, 10, 10), ("n1", 40, 40, 10)]


@pytest.mark.parametrize(
    ("name", "text"),
    [
        ("speeds.csv", "gpu_model,app,speed\nK80,,0.25\n,,1\n"),
        ("speeds.csv", "Speeds of our cluster;;\nGPU Model;app;Speed\nK80;;0,25\n"),
        ("speeds.yaml", "k80: 0.25\n"),
        ("speeds.yaml", "- {gpu_model: K80, speed: 0.25}\n- {gpu_model: V100, speed: 1}\n"),
        ("speeds.csv", "alibabacloud.com/gpu-card-model,speed\nK80,0.25\n"),
        ("speeds.csv", "label:kubernetes.io/hostname,speed\nn1,0.25\n"),
    ],
)
@pytest.mark.slow
def test_factors_may_stand_in_a_table(tmp_path, name, text):
    make_trace(tmp_path, [{"gpu_count": 1, "gpu_milli": 1000}] * 2, GPU_NODES)
    (tmp_path / name).write_text(text)
    assert [row[2] for row in sorted(run_times(tmp_path, {"factors": name}), key=lambda row: row[1])] == [10, 40]


@pytest.mark.slow
def test_a_model_of_ones_own_is_a_class_in_a_file(tmp_path):
    make_trace(tmp_path, [{"run_us": 10 * S, "cpu_milli": 500.0}, {"run_us": 30 * S, "cpu_milli": 500.0}])
    mine = tmp_path / "mine.py"
    mine.write_text(
        "class Caches:\n"
        "    def __init__(self, each): self.each = each\n"
        "    def speed(self, pod, node, neighbours): return 1 / (1 + self.each * len(neighbours))\n"
    )
    key = {"model": "mine.py:Caches", "args": {"each": 1}}
    assert run_times(tmp_path, key) == [("w0", "n0", 20, 10, 10), ("w1", "n0", 40, 30, 30)]


@pytest.mark.slow
def test_a_run_with_another_table_is_another_run(tmp_path):
    make_trace(tmp_path, [{}])
    path = experiment_file(tmp_path, run_time={"factors": "speeds.csv"})
    found = set()
    for speed in ("0.5", "0.25", "0.5"):
        (tmp_path / "speeds.csv").write_text(f"gpu_model,speed\nK80,{speed}\n")
        found.add(make_plan(load_experiment(path)).selected[0].run_id)
    assert len(found) == 2


@pytest.mark.slow
def test_runs_without_the_key_know_nothing_of_it(tmp_path):
    make_trace(tmp_path, [{}])
    (spec,) = make_plan(load_experiment(experiment_file(tmp_path))).selected
    assert "run_time" not in spec.config["cluster"]
    assert "run_times" not in run_one(tmp_path, BY_TIME).tables


@pytest.mark.parametrize("expand", ["pods", "workloads"])
@pytest.mark.slow
def test_a_checkpoint_keeps_the_work_that_was_done_however_slowly(tmp_path, expand):
    make_trace(tmp_path, [{"run_us": 1000 * S}], [{"cpu_milli": 8000.0, "labels": [("speed", "half")]}, {}])
    crash = {"at": "1000s", "for": "2h", "node_crash": {"node": "n0"}}
    output = run_one(
        tmp_path,
        BY_TIME | {"expand": expand},
        run_time={"factors": {"half": 0.5}, "label": "speed"},
        faults={"schedule": [crash], "checkpoints": [{"every": "200s"}]},
    )
    # 1000 s at half speed are 500 s of work, of which 400 are safe.
    (first, second) = columns(output, "run_times", "node", "run_s", "work_s")
    assert first == ("n0", 1000, 500) and second == ("n1", 600, 600)
    assert columns(output, "losses", "run_s") == [(100,)]


def running(name, *, gpu="", model=None, cpu=1):
    annotations = {"alibabacloud.com/gpu-index": gpu} if gpu else {}
    annotations |= {"ksched.dev/model": model} if model else {}
    return RunningPod(make_pod(name, cpu=cpu, gpu_milli=500 if gpu else None, annotations=annotations))


def speeds(options, node, *pods):
    model, machine = run_time_model(RunTimeOptions.model_validate(options)), Machine(node, pods)
    return [model.speed(pod, machine, [other for other in pods if other is not pod]) for pod in pods]


def test_pods_are_slowed_down_by_what_their_neighbours_request():
    node = make_node("n0", cpu=4)
    found = speeds({"neighbours": {"slowdown": 1, "by": "requests"}}, node, running("a", cpu=1), running("b", cpu=2))
    assert found == [1 / 1.5, 1 / 1.25]


class OwnUse(RunningPod):
    __slots__ = ("wants",)

    def __init__(self, name, request, wants):
        super().__init__(make_pod(name, cpu=f"{request}m"))
        self.wants = wants

    def _demand(self, resource):
        return self.wants


def test_a_node_without_enough_cpu_divides_it_by_requests():
    # Of 4000: a wants less than its share and has it all; b and c divide the other 3500 by the weights 39 and 79.
    a, b, c = OwnUse("a", 1000, 500), OwnUse("b", 1000, 4000), OwnUse("c", 2000, 4000)
    assert speeds({"overload": True}, make_node("n0", cpu=4), a, b, c) == [
        1,
        pytest.approx(3500 * 39 / 118 / 4000),
        pytest.approx(3500 * 79 / 118 / 4000),
    ]
    assert speeds({"overload": True}, make_node("n0", cpu=16), a, b, c) == [1, 1, 1]


def test_measured_pairs_are_those_of_the_table(tmp_path):
    table = tmp_path / "pairs.csv"
    table.write_text("gpu_model,job,beside,speed\nV100,bert,,10\nV100,bert,resnet,6\nK80,bert,,2\nV100,resnet,,8\n")
    pairs = {"pairs": {"file": str(table), "reference": "v100"}}
    node = make_node("n0", gpus=2, labels={"alibabacloud.com/gpu-card-model": "V100"})
    bert, resnet, apart = (
        running("a", gpu="0", model="bert"),
        running("b", gpu="0", model="resnet"),
        running("c", gpu="1"),
    )
    # How fast resnet is beside bert was not measured: they take turns.
    assert speeds(pairs, node, bert, resnet, apart) == [0.6, 0.5, 1]
    old = make_node("n1", gpus=2, labels={"alibabacloud.com/gpu-card-model": "K80"})
    assert speeds(pairs, old, bert) == [0.2]
    table.write_text(table.read_text().replace("K80,bert,,2", "K80,bert,,0"))
    with pytest.raises(InputError, match="'bert' does not run on K80"):
        speeds(pairs, old, bert)


@pytest.mark.parametrize(
    ("run_time", "message"),
    [
        ({}, "it changes no pod's speed"),
        ({"factors": "none.csv"}, "none.csv"),
        ({"factors": {"V100": 0}}, "factors"),
        ({"factors": "bad.csv"}, "bad.csv:3: column speed"),
        ({"factors": "remarks.csv"}, "call it 'label:Remarks'"),
        ({"model": "mine.py:Nothing"}, "mine.py"),
        ({"model": "mine"}, "names no class"),
        ({"args": {"a": 1}}, "args are for a model of your own"),
        ({"pairs": {"file": "pairs.csv", "reference": "V10"}}, "did you mean 'v100'"),
        ({"pairs": {"file": "bad.json"}}, "bad.json: is not a throughput table"),
    ],
)
def test_mistakes_are_told_before_the_first_run(tmp_path, run_time, message):
    make_trace(tmp_path, [{}])
    (tmp_path / "bad.csv").write_text("gpu_model,speed\nK80,0.5\nV100,fast\n")
    (tmp_path / "remarks.csv").write_text("gpu_model,speed,Remarks\nK80,0.5,checked\n")
    (tmp_path / "bad.json").write_text("[1, 2]")
    (tmp_path / "pairs.csv").write_text("gpu_model,job,beside,speed\nV100,bert,,10\n")
    path = experiment_file(tmp_path, run_time=run_time)
    assert yaml.safe_load(path.read_text())["run_time"] == run_time
    with pytest.raises(InputError) as caught:
        make_plan(load_experiment(path))
    assert message in str(caught.value) + str(caught.value.hint)
