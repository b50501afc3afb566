"""Without an optional argument, every entry point simulates the same study and judges it by the same metric."""

from pathlib import Path

import numpy as np
import pandas as pd
import pytest
import yaml

import ksched
import ksched.gym
from ksched.runs import simulation

pytestmark = pytest.mark.slow

COUNT = 24
OTHER = "job_completion_mean"
DRAW = np.random.default_rng(5)
JOBS = pd.DataFrame(
    {
        "job": [f"j{number}" for number in range(COUNT)],
        "submit_s": np.cumsum(DRAW.integers(1, 25, COUNT)),
        "run_s": DRAW.integers(100, 400, COUNT),
        "cpu": DRAW.integers(1, 5, COUNT),
        "mem_gb": 1,
    }
)
SIZES = DRAW.choice([1, 2, 3], COUNT)
SAMPLES = pd.DataFrame(
    [
        (time, f"s{pod // 2}-{pod % 2}", f"s{pod // 2}", f"n{pod % 4}", "1", "1Gi", "300m", "500Mi")
        for time in pd.date_range("2026-03-02 09:00", periods=5, freq="15min")
        for pod in range(8)
    ],
    columns=["time", "pod", "service", "node", "cpu_request", "memory_request", "cpu_usage", "memory_usage"],
)
BURSTS = pd.concat([JOBS.assign(job=JOBS.job + f"-{day}", submit_s=JOBS.submit_s + 21600 * day) for day in range(9)])
KINDS = {
    # The jobs, the number of nodes, the policy, and the metric that the manual gives such a study.
    "plain": (JOBS, 2, "BestFit", "job_wait_mean"),
    "no waits": (JOBS.assign(submit_s=8 * JOBS.submit_s), 6, "BestFit", "nodes_in_use_mean"),
    "at once": (JOBS.drop(columns="submit_s"), 2, "BestFit", "job_wait_mean"),
    "usage": (JOBS.assign(cpu_used_cores=2 * JOBS.cpu), 4, "BestFit", "unserved_cpu"),
    "workflow": (JOBS.assign(submit_s=0, after=["", "", "", *JOBS.job[:-3]]), 2, "BestFit", "makespan"),
    "images": (JOBS.assign(image=JOBS.cpu.map("app{}".format), image_size_mb=3000), 6, "BestFit", "startup_mean"),
    "suspensions": (JOBS, 2, "srtf", OTHER),
    "recorded start": (SAMPLES, 4, "BestFit", "nodes_in_use_mean"),
    "gangs": (JOBS.assign(pods=SIZES, gang_min=SIZES), 3, "BestFit", "job_wait_mean"),
    "endless": (JOBS.drop(columns="run_s"), 4, "BestFit", "unscheduled_pods"),
    "periodic": (BURSTS, 2, "BestFit", "job_wait_mean"),
}


def value_in(directory, policy, metric):
    rows = ksched.compare(ksched.open_results(directory)).summary()
    values = rows[(rows.policy == policy) & (rows.metric == metric)]["mean"]
    return pytest.approx(values.item() if len(values) else np.nan, nan_ok=True)


def primary_in(directory):
    return yaml.safe_load(Path(directory, "experiment.yaml").read_text())["primary"][0]


def rewards_of(env, seed=42):
    _, info = env.reset(seed=seed)
    rewards = []
    is_over = False
    while not is_over:
        _, reward, has_ended, is_cut_off, info = env.step(info.get("preferred", 0))
        rewards.append(reward)
        is_over = has_ended or is_cut_off
    return rewards


def import_trace(cli, jobs, count, *options, **columns):
    jobs.to_csv("jobs.csv", index=False)
    nodes = {"name": [f"n{number}" for number in range(count)], "cpu": 8, "mem_gb": 32, **columns}
    pd.DataFrame(nodes).to_csv("nodes.csv", index=False)
    assert cli("traces", "import", "jobs.csv", "--nodes", "nodes.csv", *options, "-o", "trace").code == 0


@pytest.mark.parametrize("kind", KINDS)
def test_every_entry_point_has_the_metric_and_values_of_the_command(cli, kind):
    jobs, count, policy, metric = KINDS[kind]
    import_trace(cli, jobs, count, *(("--column", "image_size=image_size_mb") if kind == "images" else ()))
    once = ("--rival", "none", "--draws", "0", "-j", "1", "--no-figures")
    assert cli("compare", "trace", "--policy", policy, *once, "-o", "command").code == 0
    assert primary_in("command") == metric
    value = value_in("command", policy, metric)
    other = value_in("command", policy, OTHER)

    Path("study.yaml").write_text(f"name: study\ntrace: trace\naxes: {{policy: {{{policy}: {policy}}}}}\n")
    ksched.run_experiment("study.yaml", "file", jobs=1, progress=False)
    result = ksched.evaluate(policy, "trace", jobs=1, progress=False)
    for directory in ("file", result.directory):
        assert primary_in(directory) == metric
        assert value_in(directory, policy, metric).expected == value
        assert value_in(directory, policy, OTHER).expected == other

    # An episode draws the order of jobs without arrival times, as each of several seeds does.
    shuffled = ksched.evaluate({policy: policy}, "trace", seed=[42, 43], jobs=1, progress=False).comparison.per_run
    of_seed = shuffled[(shuffled.metric == metric) & (shuffled.seed.astype(int) == 42)]["value"].item()
    assert (of_seed == value) == (kind != "at once")
    assert -sum(rewards_of(ksched.gym.make("trace", policy=policy))) == pytest.approx(of_seed)

    # An objective knows no candidate yet, so only its baseline can show that jobs are suspended.
    with ksched.Objective("trace", baseline=policy if kind in ("usage", "suspensions") else None) as objective:
        assert f"minimize {metric} " in repr(objective)
        assert objective(policy).value == value


@pytest.mark.parametrize("kind", ["plain", "no waits", "workflow", "suspensions"])
def test_the_steps_of_an_episode_pay_nearly_all_of_its_return(cli, kind):
    jobs, count, policy, _ = KINDS[kind]
    import_trace(cli, jobs, count)
    *steps, last = rewards_of(ksched.gym.make("trace", policy=policy))
    assert max(steps) <= 0
    assert last <= 1e-9
    assert sum(steps) < 0.5 * (sum(steps) + last)


@pytest.mark.parametrize("kind", ["plain", "no waits", "endless", "suspensions"])
def test_evaluate_makes_no_further_replay(cli, monkeypatch, kind):
    jobs, count, policy, _ = KINDS[kind]
    import_trace(cli, jobs, count)
    made = []

    def simulate(spec, *args, **keys):
        made.append(spec.axes["policy"])
        return simulation.simulate(spec, *args, **keys)

    monkeypatch.setattr("ksched.experiments.study.running.simulate", simulate)
    ksched.evaluate(policy, "trace", output="out", jobs=1, progress=False)
    assert made == ["default", policy]


def test_fixed_defaults_and_a_stored_file_without_the_key_choose_nothing(cli):
    import_trace(cli, pd.DataFrame({"submit_s": [0, 1], "run_s": 100, "cpu": 4, "cpu_used_cores": 8}), 1)
    chosen = ksched.evaluate({"a": {}}, "trace", jobs=1, progress=False)
    assert chosen.summary(OTHER).iloc[0, 0] == pytest.approx(199)  # both run at half speed for 198 s
    ksched.evaluate({"a": {}}, "trace", defaults="fixed", output="out", jobs=1, progress=False)
    stored = Path("out/experiment.yaml")
    stored.write_text(stored.read_text().replace("defaults: fixed\n", "").replace("path: trace", "path: ../trace"))
    ksched.run_experiment(stored, "again", jobs=1, progress=False)
    assert value_in("out", "a", OTHER) == 100
    assert value_in("again", "a", OTHER) == 100


def test_capacity_replays_usage_too(cli):
    import_trace(cli, pd.DataFrame({"submit_s": [0, 1], "run_s": 100, "cpu": 4, "cpu_used_cores": 8}), 3)
    keys = {"target": f"{OTHER}<=110s", "around": 0, "jobs": 1, "progress": False, "seed": 1}
    assert ksched.capacity({"a": {}}, "trace", **keys).answers["a"].value == 2
    assert ksched.capacity({"a": {}}, "trace", defaults="fixed", **keys).answers["a"].value == 1
