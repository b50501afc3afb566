"""Policies that save nodes by what they risk, and the entry points that have to stop them."""

from typing import get_args

import numpy as np
import pytest

import ksched
from ksched.question import RiskName
from ksched.report.analysis.risks import Risk, risk_metrics
from ksched.traces import write_trace
from tests.unit.features.usage.traces import Replica, trace_of

pytestmark = pytest.mark.slow
KEYS = {"baseline": "FirstFit", "defaults": "auto", "rivals": [], "seed": 1, "jobs": 1, "progress": False}


def services():
    """Eight services use half of their requests, so that a ratio of 2 fills two nodes exactly."""
    large = [Replica(f"large{n}", {-9000: (1, 0.25)}, cpu=2, submit=n, end=20_000) for n in range(8)]
    return [*large, Replica("last", {19_000: (0, 0)}, cpu=0, submit=19_000, end=20_000)]


class RequestsNothing:
    name = "RequestsNothing"

    def set_requests(self, pod):
        return {"cpu": 0, "memory": 0}


class StarvesOne:
    name = "StarvesOne"

    def set_requests(self, pod):
        return {"cpu": 0 if pod.job == "small" else pod.request("cpu") / 2}


class KeepsPending:
    name = "KeepsPending"

    def filter(self, cycle, pod, nodes):
        return np.full(len(nodes), pod.job not in ("large0", "large1") or cycle.now > 1500e9)


def answer_on(policy, *further, **keys):
    result = ksched.evaluate({"mine": policy}, trace_of(*services(), *further, nodes=6), **KEYS | keys)
    return ksched.compare(result.results).answer


def test_the_key_knows_every_risk():
    assert set(get_args(RiskName)) == set(risk_metrics())


@pytest.mark.parametrize(
    ("cheat", "metric"),
    [(RequestsNothing, "unserved_cpu"), (StarvesOne, "unserved_cpu_worst"), (KeepsPending, "unserved_cpu")],
)
def test_a_cheat_is_exposed(cheat, metric):
    answer = answer_on(cheat, Replica("small", {0: (0.05, 0.25)}, cpu=0.05, submit=9, end=20_000))
    result = answer.findings[0].result
    assert result.value < result.other_value and not result.is_comparable
    assert [(bar.policy, bar.gap.metric) for bar in answer.bars] == [("mine", metric)]
    assert f"risk_limits.{metric}" in str(answer)


def test_keys_change_and_lift_limits():
    assert not answer_on(RequestsNothing, risk_limits={"unserved_cpu": 51, "unserved_cpu_worst": None}).bars
    (bar,) = answer_on(RequestsNothing, risk_limits={"unserved_cpu": 49}).bars
    assert bar.gap == Risk("unserved_cpu", pytest.approx(50, abs=0.1), 49)


def test_a_sweep_names_the_best_safe_ratio(cli, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    write_trace(trace_of(*services(), nodes=6), tmp_path / "trace")
    done = cli("compare", "trace", "--policy", "Overcommit", "--arg", "ratio=1.5,2,4", "--draws", "0", "-o", "out")
    assert done.code == 0, done
    answer = ksched.compare(ksched.open_results("out")).answer
    assert [policy[-1] for policy in answer.policies] == ["2"]
    assert [bar.policy[-1] for bar in answer.bars] == ["4"]
    assert answer.findings[0].rival.other == "VerticalPodAutoscaler"
    assert "risk limit" in next(tmp_path.glob("out/**/*trade_off*.svg")).read_text(encoding="utf-8")


def test_a_search_rejects_a_risky_candidate():
    with ksched.Objective(trace_of(*services(), nodes=6), baseline="FirstFit", defaults="auto") as objective:
        assert objective("Overcommit").value == pytest.approx(2, abs=0.01)
        assert "unserved CPU demand" in objective(RequestsNothing).error


def test_tuning_chooses_a_safe_ratio(tmp_path):
    write_trace(trace_of(*services(), nodes=6), tmp_path / "trace")
    (tmp_path / "tune.yaml").write_text(
        "{name: t, trace: trace, usage: {}, defaults: fixed, axes: {seed: [2], policy: {base: MostAllocated, "
        "mine: {profile: Overcommit+MostAllocated, args: {Overcommit: {ratio: '${ratio}'}}}}}, "
        "tune: {goal: nodes_in_use_mean, trials: 3, train: {seed: [1]}, arguments: {ratio: [1.5, 4, 2]}}}"
    )
    assert ksched.tune(tmp_path / "tune.yaml", tmp_path / "out", jobs=1).best == ({"ratio": 2},)


def test_a_policy_without_requests_gets_the_baselines():
    baseline = {"profile": "Overcommit+MostAllocated", "args": {"Overcommit": {"ratio": 1.6}}}
    policies = {"base": baseline, "score": "FirstFit", "own": "KRR", "given": {"profile": "FirstFit", "requests": []}}
    result = ksched.evaluate(policies, trace_of(*services(), nodes=6), **KEYS | {"baseline": "base"})
    requests = {run.axes["policy"]: run.table("pods")["cpu_milli"][0] for run in result.results.finished}
    assert requests == {"base": 1250, "score": 1250, "own": 1000, "given": 2000}


def test_without_usage_there_is_no_verdict():
    assert str(answer_on("Overcommit", cluster={"usage": None})).startswith("No winner: this replay has no usage")


@pytest.mark.parametrize("command", [["scheduler", "--kubeconfig", "absent"], ["extender"], ["profile", "export"]])
def test_a_real_cluster_gets_neither_requests_nor_histories(cli, command, tmp_path):
    (tmp_path / "past.py").write_text(
        "class Past:\n    name = 'Past'\n    def score(self, cycle, pod, nodes):\n"
        "        return nodes.usage_history('cpu').max(axis=1)\n"
    )
    is_export = "export" in command
    for policy, cause in (("KRR", "sets requests"), (tmp_path / "past.py", "Past" if is_export else "past usage")):
        done = cli(*command, *([] if is_export else ["--profile"]), str(policy))
        assert done.code == 2 and cause in done.err, done
