"""A further policy or metric, or another entry point, changes no run of a study and none of its values."""

from pathlib import Path

import numpy as np
import pandas as pd
import pytest
import yaml

import ksched
import ksched.gym
from ksched.report import metric
from ksched.traces import from_jobs, write_trace
from tests.e2e.entry_points.test_same_defaults import JOBS, SAMPLES, SIZES, rewards_of

pytestmark = pytest.mark.slow

NODES = pd.DataFrame({"name": ["n0", "n1", "n2", "n3"], "cpu": 8, "mem_gb": 32})
ODD = np.arange(len(JOBS)) % 2
KINDS = {
    # The jobs, the nodes, and further keys.
    "priorities": (JOBS.assign(priority=100 * ODD), NODES[:2], {}),
    "an unfit job": (JOBS.assign(cpu=JOBS.cpu.mask(JOBS.index == 5, 9), cpu_used_cores=0.5), NODES[:2], {}),
    "some time limits": (JOBS.assign(time_limit_s=(2 * JOBS.run_s).where(ODD == 1)), NODES[:2], {}),
    "watts": (JOBS, NODES.assign(idle_watts=60, max_watts=[200, 260, 320, 380]), {}),
    "deadlines": (JOBS.assign(deadline_s=JOBS.submit_s + 500), NODES[:2], {}),
    "gangs": (JOBS.assign(pods=SIZES, gang_min=SIZES), NODES[:3], {}),
    "preferences": (JOBS.assign(prefers=np.where(ODD, "disk=ssd", "")), NODES.assign(disk=["hdd", "ssd"] * 2), {}),
    "a workflow": (JOBS.assign(submit_s=0, after=["", "", "", *JOBS.job[:-3]]), NODES[:2], {}),
    "speeds": (JOBS, NODES.assign(speed=[1, 1.5, 3, 1]), {}),
    "a history": (SAMPLES, NODES, {}),
    "an autoscaler": (JOBS, NODES[:1], {"autoscaling": {"groups": {"pool": {"like": "n0", "min": 1, "max": 3}}}}),
}
PAIR = {"default": {}, "mine": "MostAllocated"}


class OneNode:
    name = "OneNode"

    def filter(self, cycle, pod, nodes):
        return nodes.names == "n0"


@metric("longest_wait", title="Longest wait", unit="s", better="lower")
def longest_wait(run):
    return float(run.replicas["wait_s"].max())


@pytest.fixture
def keys(kind, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    jobs, nodes, further = KINDS[kind]
    write_trace(from_jobs(jobs, nodes), Path("trace"))
    return {"cluster": further} if further else {}


def values_of_pair(policies, **keys):
    result = ksched.evaluate(policies, "trace", output="out", jobs=1, progress=False, **keys)
    rows = result.comparison.per_run.query("policy in @PAIR and metric != 'longest_wait'").dropna(subset="value")
    return rows.set_index(["run_id", "metric", "part"])["value"].to_dict()


@pytest.mark.sample(4)
@pytest.mark.parametrize("kind", KINDS)
def test_further_policies_and_metrics_change_nothing(kind, keys):
    others = {"queue": "Fifo", "suspends": "srtf", "slow": OneNode}
    if kind == "an unfit job":
        others["sets requests"] = "VerticalPodAutoscaler"
    alone = values_of_pair(PAIR, **keys)
    beside = values_of_pair(PAIR | others, metrics=[longest_wait], **keys)
    assert {run_id for run_id, _, _ in beside} == {run_id for run_id, _, _ in alone}
    assert {key: beside[key] for key in alone} == alone


@pytest.mark.sample(2)
@pytest.mark.parametrize("kind", ["priorities", "an autoscaler", "some time limits", "a history"])
def test_a_search_and_an_episode_have_the_model_of_a_comparison(kind, keys):
    goal = "nodes_in_use_mean"
    result = ksched.evaluate({"default": {}}, "trace", primary=[goal], jobs=1, progress=False, **keys)
    (run,) = result.results.finished

    policies = {"default": {}, "mine": {"score": {"NodeResourcesFit": "${weight}"}}}
    tune = {"arguments": {"weight": [2]}, "goal": goal, "trials": 1, "train": {"seed": [3]}}
    experiment = {"name": "e", "trace": "trace", "axes": {"policy": policies, "seed": [1]}, "tune": tune, **keys}
    Path("search.yaml").write_text(yaml.safe_dump(experiment))
    ksched.tune("search.yaml", "tuned", jobs=1)
    for searched in ksched.open_results("tuned-search").finished:
        assert [searched.config[key] for key in ("cluster", "replay")] == [
            run.config[key] for key in ("cluster", "replay")
        ]

    rewards = rewards_of(ksched.gym.make("trace", policy="default", reward=goal, **keys))
    assert -sum(rewards) == pytest.approx(result.summary(goal)[goal]["default"])
