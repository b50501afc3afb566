"""A comparison answers one question, and no policy wins it by idling or by a hidden advantage."""

from __future__ import annotations

import numpy as np
import pandas as pd
import pytest

import ksched
from ksched.errors import InputError
from ksched.framework import Status
from ksched.report.answer.columns import answer_column
from ksched.report.metrics.registry import shipped_metrics

pytestmark = pytest.mark.slow

NODES = [{"name": f"n{number}", "cpu": 8, "mem_gb": 32} for number in range(6)]
GROUPS = {"groups": {"spare": {"like": "n0", "start": 2, "max": 8, "price": 1}}, "scaler": "cluster-autoscaler"}


def table(run_s):
    random = np.random.default_rng(1)
    cores = random.choice([1, 2, 3, 5], 60)
    columns = {"submit": np.arange(60) * 60, "run": random.integers(run_s // 2, run_s, 60), "cpu": cores}
    return pd.DataFrame(columns | {"mem_gb": random.choice([1, 4, 12], 60)})


def evaluate(policies, run_s=400, **keys):
    return ksched.evaluate(policies, table(run_s), nodes=NODES, jobs=1, progress=False, **keys)


class Same:
    """The default profile's choices under another name."""

    name = "Same"

    def filter(self, cycle, pod, nodes):
        return np.ones(len(nodes), dtype=bool)


@pytest.mark.parametrize(
    ("expected", "keys"),
    [
        ("job_wait_mean", {"run_s": 2000}),
        ("node_hours_in_use", {}),
        ("idle_final", {"replay": {"mode": "inflate", "resource": "cpu"}}),
        ("total_cost_provisioned", {"run_s": 2000, "autoscaling": GROUPS}),
    ],
)
def test_the_workload_chooses_the_question_and_an_equal_policy_gets_no_verdict(expected, keys):
    comparison = evaluate({"default": None, "same": Same}, seed=[1, 2], **keys).comparison
    assert comparison.question.metric == answer_column(comparison).metric == expected
    assert set(comparison.frame["verdict"]) == {"equal"}
    assert str(comparison.answer).startswith("No difference")


class Hold:
    """Starts nothing before the last arrival."""

    name = "Hold"

    def pre_filter(self, cycle, pod):
        left_s = 3600 - cycle.now / 1e9
        if left_s <= 0:
            return None
        cycle.retry_after(left_s)
        return Status.unschedulable("later")


class Throttle:
    """Uses two nodes, however many jobs wait."""

    name = "Throttle"

    def filter(self, cycle, pod, nodes):
        return nodes.name_ranks < 2


class Drop:
    """Never places a large pod."""

    name = "Drop"

    def pre_filter(self, cycle, pod):
        return Status.unschedulable("too large", resolvable=False) if pod.request("cpu") >= 3000 else None


@pytest.fixture(scope="module")
def idlers():
    policies = {"packed": "MostAllocated"} | {cls.name: ["MostAllocated", cls] for cls in (Hold, Throttle, Drop)}
    return evaluate(policies, run_s=600, energy=True, replicates={"draws": 8}, replay={"horizon": "90m"})


@pytest.mark.parametrize("policy", ["Hold", "Throttle", "Drop"])
def test_idling_wins_no_metric_of_the_cluster(idlers, policy):
    metrics = idlers.comparison.metrics
    of_cluster = [name for name, own in metrics.items() if own.better != "none" and own.covers != "jobs"]
    assert {"nodes_in_use_mean", "energy", "imbalance_mean", "stranded_mean"} <= set(of_cluster)
    rows = idlers.comparison.frame.query("policy == @policy and metric in @of_cluster")
    gains = rows[np.where([metrics[name].better == "lower" for name in rows["metric"]], -1, 1) * rows["diff"] > 0]
    assert len(gains) and not gains["comparable"].any() and "better" not in set(gains["verdict"])


def test_a_loss_in_wait_is_in_the_headline():
    policies = {"packed": "MostAllocated", "held": ["MostAllocated", Hold]}
    headline = str(evaluate(policies, primary=["nodes_in_use_mean"], focus=["held"]).comparison.answer)
    assert "breaks the limit on mean slowdown" in headline and "wait" in headline


class Oracle:
    name = "Oracle"

    def score(self, cycle, pod, nodes):
        return (nodes.name_ranks + int(pod.estimated_run_s or 0)) % 7


@pytest.mark.parametrize(
    ("estimates", "sentence"),
    [
        ("run-time", "oracle read the exact run times"),
        ({"source": "run-time", "error": 0.5}, "oracle read estimates made from the true"),
    ],
)
def test_foresight_is_in_the_headline(estimates, sentence):
    result = evaluate({"blind": "FirstFit", "oracle": Oracle}, replay={"estimates": estimates})
    headline = str(result.comparison.answer)
    assert sentence in headline and "blind read" not in headline


@pytest.mark.parametrize(
    ("name", "remedy"),
    [
        ("energy", "energy: true"),
        ("preferences_met", "prefers"),
        ("idle_final.cpu", "inflate"),
        ("allocation_mean.gpu", "another part"),
        ("cost", "autoscaling"),
    ],
)
def test_an_impossible_metric_is_refused_before_the_runs(name, remedy, tmp_path):
    with pytest.raises(InputError, match=remedy):
        evaluate(["default", "FirstFit"], primary=[name], output=tmp_path / "out")
    assert not list(tmp_path.glob("out/runs/*"))


def test_a_metric_without_a_value_states_what_it_needs():
    """Otherwise asking for it would cost the runs, and end without an answer."""
    values = evaluate(["default", "FirstFit"], run_s=2000).comparison.per_run.dropna(subset="value")
    missing = set(shipped_metrics()).difference(values["metric"])
    assert {name for name in missing if not shipped_metrics()[name].needs} == {
        "unscheduled_by_reason"
    }  # its parts are reasons


class Evicted:
    name = "Evicted"

    def score(self, cycle, pod, nodes):
        return 100 * (nodes.names == "n5")


def test_work_that_the_baseline_repeats_is_not_missing_from_a_policy():
    faults = {"schedule": [{"at": "20m", "for": "10m", "node_crash": {"node": "n5"}}]}
    keys = {"faults": faults, "primary": ["nodes_in_use_mean"], "run_s": 300}
    comparison = evaluate({"crashing": Evicted, "packed": "FirstFit"}, **keys).comparison
    row = comparison.row("packed", comparison.workloads[0], "nodes_in_use_mean")
    assert row["diff"] < 0 and row["comparable"]
