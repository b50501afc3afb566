"""The keys ``limits`` and ``risk_limits`` reach the judge from every entry point, also with a user's metric."""

from pathlib import Path

import pandas as pd
import pytest
import yaml

import ksched
from ksched.errors import InputError

pytestmark = pytest.mark.slow
GOAL = "nodes_in_use_mean"
NODES = [{"name": name, "cpu": 4, "mem_gb": 16} for name in "abcd"]
JOBS = [{"submit": 25 * number, "run": 99, "cpu": 1, "mem_gb": 1} for number in range(12)]
"""Four jobs run at a time. The default profile gives each its own node, and one node could hold them all."""
OWN = '''
import numpy as np

from ksched.report import metric


@metric("on_a", title="Jobs on node a", unit="%", better="lower")
def on_a(run):
    """Whether each job ran on the first node."""
    return 100 * (run.pods["node"] == "a")


@metric("decisions_for_a", title="Decisions for node a", unit="", better="lower")
def decisions_for_a(run):
    """Number of decisions that chose the first node."""
    return (run.decisions["node"] == "a").sum()


@metric("short_wait", title="Wait of short jobs", unit="s", better="lower")
def short_wait(run):
    """The wait of each job that runs for less than a minute."""
    jobs = run.job_records
    return jobs["wait_s"][jobs["jct_s"] - jobs["wait_s"] < 60]


class OnlyOn:
    name = "OnlyOn"

    def __init__(self, count=1):
        self.names = ["a", "b", "c", "d"][:count]

    def filter(self, cycle, pod, nodes):
        return np.isin(nodes.names, self.names)
'''
ON_A = "own.py:on_a"
PACKED = "default+own.py:OnlyOn"
ONE_REPLAY = {"nodes": NODES, "replicates": {"draws": 0}, "seed": 1}
OWN_LIMITS = pytest.mark.parametrize(
    ("key", "broken", "kept"),
    [("limits", 99, 100), ("risk_limits", "299%", "300%"), ("limits", "baseline", 100), ("risk_limits", 74, 75)],
)
"""The first node gets 25% of the jobs under the default profile, and all of them under ``OnlyOn``."""
WIDE_JOBS = [job | {"cpu": 2} for job in JOBS]
"""These queue on one node."""


@pytest.fixture(autouse=True)
def own_file(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "own.py").write_text(OWN)


def broken_keys(jobs, **keys):
    keys = {"primary": [GOAL], "jobs": 1, "progress": False, **ONE_REPLAY, **keys}
    result = ksched.evaluate({"default": "default", "mine": PACKED}, jobs, **keys)
    return [bar.gap.key for bar in result.answer.bars if bar.policy == "mine"]


@OWN_LIMITS
def test_evaluate_limits_an_own_metric(key, broken, kept):
    assert broken_keys(JOBS, **{key: {ON_A: broken}}) == [f"{key}.{ON_A}"]
    assert broken_keys(JOBS, **{key: {ON_A: kept}}) == []


@pytest.mark.parametrize("declared", [{"metrics": [ON_A]}, {"primary": [GOAL, ON_A]}])
def test_a_limit_may_use_the_name_of_a_declared_metric(declared):
    assert broken_keys(JOBS, limits={"on_a": 99}, **declared) == ["limits.on_a"]


def test_evaluate_changes_a_default_limit_and_repeats_no_run():
    assert broken_keys(WIDE_JOBS, output="out") == ["risk_limits.slowdown_mean"]
    runs = {path: path.stat().st_mtime_ns for path in Path("out/runs").glob("*/pods.parquet")}
    assert broken_keys(WIDE_JOBS, output="out", risk_limits={"slowdown_mean": None}) == []
    assert runs == {path: path.stat().st_mtime_ns for path in Path("out/runs").glob("*/pods.parquet")}


@pytest.mark.parametrize("key", ["limits", "risk_limits"])
def test_a_limit_on_an_unknown_metric_is_refused_before_the_runs(key):
    with pytest.raises(InputError, match=f"{key}.on_b: there is no metric"):
        broken_keys(JOBS, output="out", **{key: {"on_b": 1}})
    assert not Path("out/runs").exists()


def outcome(jobs, **keys):
    with ksched.Objective(jobs, metric=GOAL, baseline="default", isolate=False, **ONE_REPLAY, **keys) as objective:
        return objective(PACKED)


@OWN_LIMITS
@pytest.mark.sample(2)
def test_an_objective_limits_an_own_metric(key, broken, kept):
    assert f"`{key}.on_a` sets that limit" in outcome(JOBS, metrics=[ON_A], **{key: {"on_a": broken}}).error
    assert outcome(JOBS, **{key: {ON_A: kept}}).value == 1


def test_an_objective_changes_a_default_limit():
    assert "`risk_limits.slowdown_mean` sets that limit" in outcome(WIDE_JOBS).error
    assert outcome(WIDE_JOBS, risk_limits={"slowdown_mean": None}).value == 1


def best_count(jobs, **keys):
    """Tune the number of nodes that may be used."""
    pd.DataFrame(jobs).to_csv("jobs.csv", index=False)
    pd.DataFrame(NODES).to_csv("nodes.csv", index=False)
    mine = {"filter": ["own.py:OnlyOn"], "args": {"OnlyOn": {"count": "${count}"}}}
    experiment = {
        "name": "search",
        "trace": {"jobs": "jobs.csv", "nodes": "nodes.csv"},
        "axes": {"seed": [2], "policy": {"default": {}, "mine": mine}},
        "tune": {"goal": GOAL, "trials": 3, "train": {"seed": [1]}, "arguments": {"count": [1, 2, 4]}},
    }
    Path("search.yaml").write_text(yaml.safe_dump(experiment | keys, sort_keys=False))
    (best,) = ksched.tune("search.yaml", "out", jobs=1).best
    return best["count"]


@pytest.mark.parametrize(
    ("jobs", "keys", "count"),
    [
        (JOBS, {}, 1),
        (JOBS, {"limits": {ON_A: 60}}, 2),
        (JOBS, {"risk_limits": {ON_A: "10%"}}, 4),
        (WIDE_JOBS, {}, 2),
        (WIDE_JOBS, {"risk_limits": {"slowdown_mean": None}}, 1),
    ],
)
def test_tuning_chooses_the_best_candidate_within_the_limits(jobs, keys, count):
    assert best_count(jobs, **keys) == count


def test_a_search_in_which_every_candidate_breaks_a_limit_names_it():
    with pytest.raises(InputError, match=r"limit on jobs on node a.*`limits\.own\.py:on_a` sets"):
        best_count(JOBS, limits={ON_A: 10})


def return_of_packing(**keys):
    """Play an episode in which every pod goes to the first node."""
    gym = pytest.importorskip("ksched.gym", reason="needs the extra rl")
    env = gym.make(JOBS, nodes=NODES, reward=GOAL, **keys)
    env.reset(seed=1)
    total = 0.0
    ends = [False]
    while not any(ends):
        _, reward, *ends, _ = env.step(0)
        total += reward
    return total


@OWN_LIMITS
def test_the_gym_penalizes_a_broken_limit_on_an_own_metric(key, broken, kept):
    assert return_of_packing(**{key: {ON_A: broken}}) < -10
    assert return_of_packing(**{key: {ON_A: kept}}) == -1


def test_the_gym_can_limit_a_metric_of_the_decisions():
    assert return_of_packing(limits={"own.py:decisions_for_a": 11}) < -10
    assert return_of_packing(limits={"own.py:decisions_for_a": 12}) == -1


def test_a_value_for_some_jobs_is_averaged_and_tested_on_the_periods_of_one_replay():
    """Every ten minutes, a long job and three short ones arrive for a node that runs one at a time."""
    bursts = [{"submit": 600 * (n // 4) + n % 4, "run": 100 if n % 4 < 2 else 10, "cpu": 4} for n in range(400)]
    keys = {"nodes": NODES[:1], "primary": ["own.py:short_wait"], "defaults": "auto", "rivals": []}
    keys["baseline"] = {"policy": "default"}
    result = ksched.evaluate({"default": "fcfs", "mine": "shortest-oracle"}, bursts, jobs=1, progress=False, **keys)
    assert len(result.sweep.plan.runs) == 2
    comparison = result.comparison
    row = comparison.row("mine", comparison.workloads[0], "short_wait")
    assert (row["baseline"], row["value"]) == pytest.approx((202.5, 102.5))
    assert (row["verdict"], row["n"]) == ("better", 12)
