"""A user's power model, against closed forms, on the direct path and in the full model."""

from __future__ import annotations

import math
from random import Random

import pandas as pd
import pytest
import yaml
from typer.testing import CliRunner

import ksched
import ksched.gym
from ksched.cli.app import app
from ksched.errors import InputError, KschedError
from tests.unit.features.usage.traces import Replica, replay, trace_of

pytestmark = pytest.mark.slow

WATT_SECOND = 1 / 3.6e6
SOCKETS = '100 + 70 * np.ceil(2 * nodes.requested("cpu") / nodes.allocatable("cpu"))'
BUSY_GPUS = "50 * ((nodes.devices.free >= 0) & (nodes.devices.free < 1000)).sum(axis=1)"
NODE = {"name": "a", "cpu": 8, "mem_gb": 64}


@pytest.fixture
def model(tmp_path):
    def write(watts, **options):
        path = tmp_path / "mine.py"
        init = "    def __init__(self, base=0):\n        self.base = base\n"
        path.write_text(f"import numpy as np\nclass Mine:\n{init}    def watts(self, nodes):\n        return {watts}\n")
        return {"model": f"{path}:Mine", **options}

    return write


def evaluate(jobs, nodes, energy, policies=("default",), **keys):
    policies = policies if isinstance(policies, dict) else {name: name for name in policies}
    keys = {"defaults": "fixed", "jobs": 1, "progress": False} | keys
    return ksched.evaluate(policies, pd.DataFrame(jobs), nodes=pd.DataFrame(nodes), energy=energy, **keys)


def job(submit, run, cpu=1, **more):
    return {"submit_s": submit, "run_s": run, "cpu_cores": cpu, "mem_gb": 1, **more}


def value(result, metric):
    return result.summary([metric]).iloc[0].item()


def steps(result):
    return [(row.node, row.t_us / 1e6, row.watts) for row in result.table("node_watts").itertuples()]


@pytest.fixture(params=[False, True], ids=["direct", "full"])
def cluster(request):
    return {"full_model": request.param}


def test_sockets_give_energy_carbon_and_price(model, cluster):
    jobs = [job(0, 100, 1), job(10, 20, 1), job(40, 20, 4), job(60, 10, 4)]
    energy = model(f"self.base + {SOCKETS}", args={"base": 10}, carbon=500, price=2)
    result = evaluate(jobs, [NODE | {"pue": 1.5}], energy, cluster=cluster)
    assert steps(result) == [("a", 0, 180), ("a", 40, 250), ("a", 70, 180), ("a", 100, 110)]
    kwh = 1.5 * (180 * 70 + 250 * 30) * WATT_SECOND
    expected = {"energy": kwh, "carbon": kwh / 2, "energy_price": 2 * kwh, "job_energy": kwh - 165 * 100 * WATT_SECOND}
    assert {name: value(result, name) for name in expected} == pytest.approx(expected)


@pytest.mark.parametrize("policy", ["default", "Fifo"])
def test_random_jobs_on_many_nodes_equal_a_sum_over_seconds(model, cluster, policy):
    rng = Random(1)
    nodes = [NODE | {"name": f"n{number}", "gpu": 2, "fans": rng.randrange(50)} for number in range(70)]
    jobs = [job(rng.randrange(40) * bool(n), rng.randint(1, 30), rng.randint(1, 6), gpu=n % 3) for n in range(150)]
    squared = '(nodes.requested("alibabacloud.com/gpu-milli") / 1000) ** 2'
    watts = f'{SOCKETS} + nodes.column("fans") * nodes.in_use + {BUSY_GPUS} + {squared}'
    result = evaluate(jobs, nodes, model(watts), [policy], cluster=cluster)
    pods = list(result.table("pods").itertuples())
    total = 0
    for second in range(max(pod.t_end_us for pod in pods) // 10**6):
        running = [pod for pod in pods if pod.t_scheduled_us <= second * 10**6 < pod.t_end_us]
        for node in nodes:
            own = [pod for pod in running if pod.node == node["name"]]
            gpus = sum(pod.gpu_count for pod in own)
            if own:
                total += 100 + 70 * math.ceil(sum(pod.cpu_milli for pod in own) / 4000)
                total += node["fans"] + 50 * gpus + gpus**2
    assert value(result, "energy") == pytest.approx(total * WATT_SECOND)


@pytest.mark.parametrize(("selection", "busy"), [("best_fit", 1), ("worst_fit", 2)])
def test_shares_count_on_the_devices_that_they_got(model, cluster, selection, busy):
    policy = {"filter": ["GpuShare"], "args": {"GpuShare": {"deviceSelection": selection}}}
    jobs = [job(0, 100, gpu=0.5), job(50, 50, gpu=0.25)]
    result = evaluate(jobs, [NODE | {"gpu": 2}], model(BUSY_GPUS), {"p": policy}, cluster=cluster)
    assert value(result, "energy") == pytest.approx(50 * (50 + 50 * busy) * WATT_SECOND)


def test_gpus_of_claims_count_too(model):
    jobs = [job(0, 100, gpu=1), job(10, 20, gpu=2), job(30, 30, gpu=1)]
    result = evaluate(jobs, [NODE | {"gpu": 4}], model(BUSY_GPUS), replay={"gpus": "claims"}, kubernetes="1.35")
    assert value(result, "energy") == pytest.approx(50 * (100 + 2 * 20 + 30) * WATT_SECOND)


def test_the_model_reads_served_usage_without_delay(model):
    trace = trace_of(Replica("web", {0: (1, 1), 100: (3, 1), 107: (9, 1), 110: (0, 1)}, end=200))
    result = replay(trace, energy=model('(nodes.usage("cpu") / 1000) ** 2'))
    assert value(result, "energy") == pytest.approx((100 + 7 * 9 + 3 * 16) * WATT_SECOND)


def test_a_signal_counts_until_each_run_ends(model, cluster):
    nodes = [NODE | {"speed": 1, "cpu": 64}, NODE | {"name": "b", "speed": 4, "cpu": 2}]
    signals = pd.DataFrame({"time": [0, 10, 50, 1000], "heat": [1, 2, 3, 4]})
    energy = model('nodes.signal("heat") * (1 + nodes.requested("pods"))')
    result = evaluate([job(0, 100)], nodes, energy, ("default", "MostAllocated"), signals=signals, cluster=cluster)
    until_25, until_100 = 10 + 2 * 15, 10 + 2 * 40 + 3 * 50
    expected = [2 * until_100 * WATT_SECOND, 2 * until_25 * WATT_SECOND]
    assert result.summary(["energy"])["energy"].tolist() == pytest.approx(expected)


def test_empty_nodes_are_switched_off(model, cluster):
    energy = model(SOCKETS)
    result = evaluate([job(0, 10), job(50, 10)], [NODE, NODE | {"name": "b"}], energy, cluster=cluster)
    assert value(result, "energy") == pytest.approx(170 * 20 * WATT_SECOND)


def test_a_crashed_node_draws_nothing(model):
    faults = {"schedule": [{"at": "20s", "for": "30s", "node_crash": {"node": "b"}}]}
    jobs = [job(0, 100, node_selector="kubernetes.io/hostname=a", labels="app=hot")]
    energy = model('100 + 7 * nodes.pods_matching({"app": "hot"})', switch_off_empty=False)
    result = evaluate(jobs, [NODE, NODE | {"name": "b"}], energy, cluster={"faults": faults})
    assert value(result, "energy") == pytest.approx((107 * 100 + 100 * 70) * WATT_SECOND)


def test_rewards_searches_and_flags_follow_the_model(model, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    model(SOCKETS)
    pd.DataFrame([job(0, 100), job(50, 50, 4)]).to_csv("jobs.csv", index=False)
    pd.DataFrame([NODE]).to_csv("nodes.csv", index=False)
    energy = {"model": "mine.py:Mine"}
    expected = pytest.approx((170 + 240) * 50 * WATT_SECOND)
    with ksched.Objective("jobs.csv", nodes="nodes.csv", metric="energy", energy=energy) as objective:
        assert objective("MostAllocated").value == expected

    experiment = {"name": "e", "trace": {"jobs": "jobs.csv", "nodes": "nodes.csv"}, "defaults": "fixed"}
    (tmp_path / "experiment.yaml").write_text(yaml.safe_dump(experiment | {"energy": energy}))
    environment = ksched.gym.make("experiment.yaml", reward="energy")
    environment.reset(seed=0)
    assert -sum(environment.step(0)[1] for _ in range(2)) == expected

    (tmp_path / "plain.yaml").write_text(yaml.safe_dump(experiment | {"energy": True}))
    commands = {
        "set": "plain.yaml --set energy.model=mine.py:Mine",
        "flag": "jobs.csv --nodes nodes.csv --draws 0 --policy BestFit --rival none --energy model=mine.py:Mine",
    }
    for output, words in commands.items():
        done = CliRunner().invoke(app, f"compare {words} -j 1 --no-figures -o {output}")
        assert done.exit_code == 0, done.output
        rows = pd.read_csv(f"{output}/report/tables/per_run.csv")
        assert rows.loc[rows["metric"] == "energy", "value"].iloc[0] == expected


@pytest.mark.parametrize(("options", "empty_watts"), [({}, 0), ({"switch_off_empty": False}, 100)])
def test_a_packing_problem_has_a_final_power(model, options, empty_watts):
    jobs = [{"cpu_cores": 3, "mem_gb": 1}] * 2
    energy = model(SOCKETS + " ** 2", **options)
    result = evaluate(jobs, [NODE, NODE | {"name": "b"}], energy, ("default", "MostAllocated"))
    assert result.summary(["power_final"])["power_final"].tolist() == [2 * 170, empty_watts + 380]


def test_power_aware_expects_what_the_model_gives(model, cluster):
    # The second job fits into the first socket of b, and would wake that of a, whose curve is the flatter one.
    nodes = [NODE | {"idle_watts": 0, "max_watts": 10}, NODE | {"name": "b", "idle_watts": 0, "max_watts": 99}]
    jobs = [job(0, 100, node_selector="kubernetes.io/hostname=b"), job(1, 10, 3), job(2, 10, 4)]
    watts = f'{SOCKETS} + 9 * (nodes.requested("cpu") > 4000)'
    result = evaluate(jobs, nodes, model(watts, switch_off_empty=False), ["PowerAware"], cluster=cluster)
    assert result.table("pods")["node"].tolist() == ["b", "b", "a"]


@pytest.mark.parametrize(("selection", "node"), [("best_fit", "b"), ("worst_fit", "a")])
def test_power_aware_expects_the_device_that_the_pod_would_get(model, selection, node):
    nodes = [NODE | {"gpu": 2, "factor": 1}, NODE | {"name": "b", "gpu": 2, "factor": 2}]
    jobs = [job(0, 100, gpu=0.5, node_selector="kubernetes.io/hostname=b"), job(1, 10, gpu=0.25)]
    policy = {"score": {"PowerAware": 1}, "filter": ["GpuShare"], "args": {"GpuShare": {"deviceSelection": selection}}}
    result = evaluate(jobs, nodes, model(f'nodes.column("factor") * {BUSY_GPUS}'), {"p": policy})
    assert result.table("pods")["node"].tolist() == ["b", node]


def test_another_model_is_another_run(model, tmp_path):
    for watts in (10, 200):
        result = evaluate([job(0, 10)], [NODE], model(f"np.full(len(nodes), {watts})"), output=tmp_path / "out")
        assert value(result, "energy") == pytest.approx(watts * 10 * WATT_SECOND)


@pytest.mark.parametrize(
    ("watts", "message"),
    [
        ("100", r"gave the shape \(\) instead"),
        ("None", "gave None instead"),
        ("np.ones((len(nodes), 1))", r"gave the shape \(\d+, 1\)"),
        ("nodes.names", "no array of numbers"),
        ("nodes.max_watts", "gave nan for node a"),
        ('1 / nodes.requested("cpu")', "gave inf for node a"),
        ('1 - nodes.requested("cpu")', "gave -999 for node"),
        ("nodes.watts", "raised AttributeError"),
        ('nodes.usage_mean("cpu")', "reads other nodes"),
        ('np.full(len(nodes), nodes.allocatable("cpu").sum())', "for it alone"),
    ],
)
def test_a_faulty_model_is_named(model, watts, message):
    with pytest.raises(KschedError, match=f"Mine.watts .*{message}"):
        evaluate([job(0, 10)], [NODE, NODE | {"name": "b"}], model(watts))


def test_a_model_reads_the_speed_1_on_a_node_without_rows(model):
    speeds = pd.DataFrame({"node": "a", "time_s": [100, 200], "speed": [0, 0.5]})
    energy = model('100 * nodes.signal("speed")', switch_off_empty=False)
    keys = {"signals": speeds, "replay": {"horizon": "300s"}}
    result = evaluate([job(0, 150)], [NODE, NODE | {"name": "b"}], energy, ["FirstFit"], **keys)
    assert value(result, "energy") == pytest.approx((100 * 100 + 50 * 100 + 100 * 300) * WATT_SECOND)


def test_power_aware_follows_a_model_that_reads_whether_a_node_is_in_use(model, cluster):
    nodes = [NODE, NODE | {"name": "b"}]
    energy = model("100 + 200 * nodes.in_use", switch_off_empty=False)
    result = evaluate([job(0, 100)] * 4, nodes, energy, ["PowerAware"], cluster=cluster)
    assert value(result, "energy") == pytest.approx((300 + 100) * 100 * WATT_SECOND)


@pytest.mark.parametrize(("option", "expected"), [("pue=1.5", "the key 'overhead'"), ("co2=1", "unknown key 'co2'")])
def test_an_unknown_key_of_the_flag_is_named(tmp_path, monkeypatch, option, expected):
    monkeypatch.chdir(tmp_path)
    pd.DataFrame([job(0, 100)]).to_csv("jobs.csv", index=False)
    pd.DataFrame([NODE]).to_csv("nodes.csv", index=False)
    done = CliRunner().invoke(app, f"compare jobs.csv --nodes nodes.csv --energy {option} --dry-run")
    assert isinstance(done.exception, InputError)
    assert str(done.exception).startswith("--energy: ")
    assert expected in str(done.exception)
