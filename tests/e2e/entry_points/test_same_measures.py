"""Every entry point counts the same jobs and periods, and a node that cannot matter changes nothing."""

import numpy as np
import pandas as pd
import pytest
import yaml

import ksched
import ksched.gym
from ksched.report.analysis.panel import rank

pytestmark = pytest.mark.slow

BY_SPEED = """
import numpy as np

class BySpeed:
    name = "BySpeed"

    def __init__(self, sign: int = 1):
        self.sign = sign

    def score(self, cycle, pod, nodes):
        return 50 + self.sign * np.rint(10 * nodes.column("speed"))
"""
QUIET = {"jobs": 1, "progress": False}


def tables(seed):
    """Draw pipelines of two jobs, and nodes that differ in speed and power."""
    draw = np.random.default_rng(seed)
    jobs = pd.DataFrame({"job": [f"j{number}" for number in range(16)], "cpu": draw.integers(1, 3, 16)})
    jobs["submit"] = draw.integers(0, 200, 8).cumsum().repeat(2)
    jobs["run"] = draw.integers(100, 900, 16)
    jobs["after"] = jobs["job"].shift().where(jobs.index % 2 == 1)
    nodes = pd.DataFrame({"name": list("abc"), "cpu": 4, "mem_gb": 8, "speed": [0.5, 1, 2]})
    return jobs, nodes.assign(idle_watts=draw.integers(50, 150, 3), max_watts=draw.integers(200, 500, 3))


@pytest.mark.parametrize(
    ("seed", "metric", "replicates"),
    [(1, "energy", None), (2, "carbon", {"windows": 2}), (3, "job_completion_mean", {"windows": 2, "warm_up": "100s"})],
)
def test_all_entry_points_agree_on_the_difference_between_two_policies(tmp_path, seed, metric, replicates):
    jobs, nodes = tables(seed)
    if metric == "carbon":  # whose daily values follow the hour of the dates
        jobs["submit"] = pd.Timestamp("2026-02-10 12:50") + pd.to_timedelta(jobs["submit"], unit="s")
    jobs.to_csv(tmp_path / "jobs.csv", index=False)
    nodes.to_csv(tmp_path / "nodes.csv", index=False)
    (tmp_path / "speed.py").write_text(BY_SPEED)
    reference = f"{tmp_path / 'speed.py'}:BySpeed"
    fast, slow = ({"score": {reference: 1}, "args": {"BySpeed": {"sign": sign}}} for sign in (1, -1))
    trace = {"jobs": str(tmp_path / "jobs.csv"), "nodes": str(tmp_path / "nodes.csv"), "replicates": replicates}
    keys = {"energy": {"carbon": list(range(100, 340, 10))}, "defaults": "fixed"}

    result = ksched.evaluate({"fast": fast, "slow": slow}, trace, primary=[metric], **keys, **QUIET)
    difference = result.comparison.row("slow", result.comparison.workloads[0], metric)["diff"]
    assert abs(difference) > 1e-3
    assert result.summary(metric)[metric].diff().iloc[-1] == pytest.approx(difference)

    for baseline in (fast, slow):
        with ksched.Objective(trace, metric=metric, baseline=baseline, **keys) as objective:
            assert objective(slow).metrics[metric] - objective(fast).metrics[metric] == pytest.approx(difference)

    experiment = {"name": "alike", "trace": trace, **keys, "axes": {"policy": {"fast": fast}}}
    (tmp_path / "fast.yaml").write_text(yaml.safe_dump(experiment))
    rewards = [episode_reward(tmp_path / "fast.yaml", metric, choose) for choose in (np.max, np.min)]
    if replicates is None or "warm_up" not in replicates:  # a search is also charged for the jobs of a warm-up
        assert rewards[0] - rewards[1] == pytest.approx(difference)
        experiment["axes"]["policy"]["tuned"] = {"score": {reference: 1}, "args": {"BySpeed": {"sign": "${sign}"}}}
        experiment["trace"] = {"jobs": str(tmp_path / "other.csv"), "nodes": trace["nodes"]}
        tables(seed + 10)[0].to_csv(tmp_path / "other.csv", index=False)
        train = {"seed": [1, 2] if replicates else [42], "trace": {"all": trace}}
        experiment["tune"] = {"goal": metric, "arguments": {"sign": {"choices": [-1]}}, "train": train}
        (tmp_path / "tune.yaml").write_text(yaml.safe_dump(experiment, sort_keys=False))
        trials = ksched.tune(tmp_path / "tune.yaml", tmp_path / "out", trials=1, jobs=1).trials
        assert trials[metric].iloc[0] == pytest.approx(difference)


def episode_reward(experiment, metric, choose):
    """Let an agent take the first or the last feasible node, which is the slowest or the fastest."""
    env = ksched.gym.make(experiment, reward=metric)
    _, info = env.reset(seed=42)
    is_over = False
    while not is_over:
        _, reward, is_over, _, info = env.step(choose(np.flatnonzero(info["action_mask"])))
    return reward


@pytest.mark.parametrize("seed", range(2))
def test_a_node_that_no_job_fits_changes_no_jobs_times(seed):
    jobs, nodes = tables(seed)
    jobs = jobs.assign(length=1000 * jobs.pop("run"))
    nodes = nodes.assign(mips=1000 * nodes.pop("speed"))
    tiny = nodes[:1].assign(name="z", cpu=0.5, mips=np.random.default_rng(seed).integers(10, 50_000))
    crash = {"at": "500s", "for": "60s", "node_crash": {"node": "c"}}
    keys = {"faults": {"schedule": [crash], "checkpoints": [{"every": "100s"}]}, "replay": {"estimates": "run-time"}}
    times = []
    for cluster in (nodes, pd.concat([nodes, tiny])):
        result = ksched.evaluate(["default", "BestFit", "mct"], jobs, nodes=cluster, **keys, **QUIET)
        times.append(result.table("jobs")[["policy", "job", "t_start_us", "t_end_us"]])
    pd.testing.assert_frame_equal(*times)


def test_a_node_that_no_job_fits_changes_no_plan_of_a_delay():
    jobs = pd.DataFrame({"submit": [0], "run": 3600, "cpu": 4})
    nodes = pd.DataFrame({"name": ["large", "tiny"], "cpu": [4, 1], "zone": ["DE", "PL"]})
    carbon = pd.DataFrame({"hour": range(12), "DE carbon": 300, "PL carbon": 900})
    carbon.loc[2, "DE carbon"] = 100
    carbon.loc[6, "PL carbon"] = 100
    trace = ksched.traces.from_jobs(jobs, nodes, signals=carbon)
    result = ksched.evaluate(["CarbonDelay"], trace, replay={"estimates": "run-time"}, **QUIET)
    assert result.table("jobs")["wait_s"].tolist() == [7200]


def test_a_job_counts_by_its_arrival_although_a_dependency_releases_it_later():
    stages = [(f"{name}{number}", 20 * number, run) for number in range(6) for name, run in (("a", 600), ("b", 3600))]
    jobs = pd.DataFrame(stages, columns=["job", "submit", "run"]).assign(cpu=1)
    jobs["after"] = jobs["job"].shift().where(jobs.index % 2 == 1)
    nodes = [{"name": "n", "cpu": 16, "mem_gb": 8}]
    whole = ksched.evaluate("BestFit", jobs, nodes=nodes, replicates={"draws": 2}, **QUIET)
    assert whole.summary(["makespan", "job_completion_mean"]).iloc[0].tolist() == [100 + 4200, 2100]
    halves = ksched.evaluate("BestFit", jobs, nodes=nodes, replicates={"periods": 2}, **QUIET)
    assert sorted(halves.table("jobs", policy="default", seed="1")["job"]) == ["a0", "a1", "a2", "b0", "b1", "b2"]
    per_run = halves.comparison.per_run.query("metric == 'job_completion_mean'")
    assert per_run["value"].tolist() == [2100] * 4


@pytest.mark.parametrize(("scaler", "minimum"), [(None, 1), ("cluster-autoscaler", 0)])
def test_the_energy_of_a_run_does_not_depend_on_a_slower_one(tmp_path, scaler, minimum):
    (tmp_path / "speed.py").write_text(BY_SPEED)
    reference = f"{tmp_path / 'speed.py'}:BySpeed"
    fast, slow = ({"score": {reference: 1}, "args": {"BySpeed": {"sign": sign}}} for sign in (1, -1))
    nodes = pd.DataFrame(
        {"name": ["s", "f"], "cpu": 1, "mem_gb": 8, "speed": [1, 2], "idle_watts": 100, "max_watts": 100}
    )
    groups = {"s": {"like": "s", "min": 1, "max": 1}, "f": {"like": "f", "min": minimum, "start": 1, "max": 1}}
    autoscaling = {"groups": groups, "scaler": scaler}
    job = [{"job": "a", "submit": 0, "run": 360, "cpu": 1}]
    keys = {"autoscaling": autoscaling, "energy": {"switch_off_empty": False}}
    result = ksched.evaluate({"fast": fast, "slow": slow}, job, nodes=nodes, **keys, **QUIET)
    # The fast run has both nodes for 180 s, however long the slow one takes. A node uses 0.005 kWh in that time.
    assert result.summary("energy")["energy"]["fast"] == pytest.approx(0.01)


PACKS_ONE_TABLE = """
class Packs:
    name = "Packs"

    def __init__(self, table: str = "short"):
        self.table = table

    def score(self, cycle, pod, nodes):
        free = nodes.free("cpu") / nodes.allocatable("cpu")
        return 1 - free if pod.column("table") == self.table else free
"""


def test_over_tables_of_unequal_length_a_mean_ranks_policies_as_its_total_does(tmp_path):
    """Packing saves two nodes for one hour on the short table, and one node for nine hours on the long one."""
    for name, jobs, hours in (("short", 3, 1), ("long", 2, 9), ("other", 2, 2)):
        rows = [{"submit": 0, "run": 3600 * hours, "cpu": 1, "mem_gb": 1, "table": name}] * jobs
        pd.DataFrame(rows).to_csv(tmp_path / f"{name}.csv", index=False)
    pd.DataFrame({"name": list("abc"), "cpu": 4, "mem_gb": 8}).to_csv(tmp_path / "nodes.csv", index=False)
    (tmp_path / "packs.py").write_text(PACKS_ONE_TABLE)
    reference = f"{tmp_path / 'packs.py'}:Packs"

    def packs(table):
        return {"score": {reference: 1}, "args": {"Packs": {"table": table}}}

    def trace_of(*names):
        return {"jobs": [str(tmp_path / f"{name}.csv") for name in names], "nodes": str(tmp_path / "nodes.csv")}

    metric = "nodes_in_use_mean"
    node_hours = {"short": 1 * 1 + 2 * 9, "long": 3 * 1 + 1 * 9}
    nodes = {table: total / (1 + 9) for table, total in node_hours.items()}
    policies = {table: packs(table) for table in node_hours}
    both = trace_of("short", "long")

    result = ksched.evaluate(policies, both, primary=[metric], defaults="fixed", **QUIET)
    assert (2 * result.summary("node_hours_in_use")["node_hours_in_use"]).to_dict() == pytest.approx(node_hours)
    ranking = rank(ksched.open_results(result), list(policies), ksched.report.all_metrics()[metric], "")
    assert ranking.winners == ["long"]
    with ksched.Objective(both, metric=metric, baseline=packs("short"), defaults="fixed") as objective:
        assert {table: objective(policy).value for table, policy in policies.items()} == pytest.approx(nodes)

    as_workloads = {name: trace_of(name) for name in ("short", "long")}
    experiment = {
        "name": "lengths",
        "defaults": "fixed",
        "trace": trace_of("other"),
        "axes": {"policy": {"short": packs("short"), "tuned": packs("${table}")}},
        "tune": {"goal": metric, "arguments": {"table": ["long"]}, "train": {"trace": as_workloads}},
    }
    (tmp_path / "tune.yaml").write_text(yaml.safe_dump(experiment, sort_keys=False))
    trials = ksched.tune(tmp_path / "tune.yaml", tmp_path / "out", trials=1, jobs=1).trials
    assert trials[metric].iloc[0] == pytest.approx(nodes["long"] - nodes["short"])
