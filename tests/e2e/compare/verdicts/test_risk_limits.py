"""Policies that save nodes by what they risk, and the entry points that have to stop them."""

import io

import numpy as np
import pytest
from rich.console import Console

import ksched
from ksched.report.page.screen import one_screen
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


def test_a_stuck_pod_changes_no_bar():
    small = Replica("small", {0: (0.05, 0.25)}, cpu=0.05, submit=9, end=20_000)
    stuck = Replica("stuck", {0: (0.01, 0.25)}, memory=64, submit=10, end=20_000)
    (bar,) = answer_on(StarvesOne, small, stuck).bars
    assert (bar.gap.metric, bar.gap.service, bar.gap.limit) == ("unserved_cpu_worst", "small", pytest.approx(25))


class HoldsBackLogin:
    name = "HoldsBackLogin"

    def filter(self, cycle, pod, nodes):
        return np.full(len(nodes), pod.job != "login" or not 1000e9 <= cycle.now < 8200e9)


@pytest.mark.parametrize("count", [6, 60])
def test_an_outage_of_two_hours_is_barred_among_any_number_of_services(count):
    def replica(name, submit=0, end=172_800):
        return Replica(name, {submit: (0.01, 0.01)}, cpu=0.05, memory=0.05, submit=submit, end=end)

    healthy = [replica(f"s{n}") for n in range(count - 1)]
    trace = trace_of(replica("login", end=1001), replica("login", submit=1000), *healthy)
    answer = ksched.evaluate({"mine": HoldsBackLogin}, trace, **KEYS, replicates={"draws": 0}).answer
    (bar,) = answer.bars
    assert (bar.policy, bar.gap.value) == ("mine", pytest.approx(7200, abs=360))  # a retry takes up to 5.5 min
    victim = answer.findings[0].harms[0]
    assert (victim.service, victim.metric, victim.exceeds_limit) == ("login", "service_outage_worst", True)


class RestartsOnce:
    name = "RestartsOnce"

    def set_requests(self, pod):
        return {"cpu": 1.1 * pod.usage_history("cpu")[-1]}

    def replace_pods(self, workload):
        return [pod for pod in workload.pods if pod.request("cpu") == 2000]


class RestartsAlways(RestartsOnce):
    name = "RestartsAlways"

    def replace_pods(self, workload):
        return list(workload.pods)


@pytest.mark.parametrize(("limits", "barred"), [({}, ["always"]), ({"restarts_worst": 30}, [])])
def test_endless_restarts_are_barred_and_one_rollout_is_not(limits, barred):
    usage = dict.fromkeys(range(0, 7200, 300), (0.8, 0.25))
    trace = trace_of(*(Replica(f"s{n}", usage, cpu=2, end=7200) for n in range(4)), nodes=3)
    policies = {"once": RestartsOnce, "always": RestartsAlways}
    result = ksched.evaluate(policies, trace, **KEYS, cluster={"right_sizing": None}, risk_limits=limits)
    assert result.comparison.mean("once", result.comparison.workloads[0], "restarts_worst") == 1
    assert {bar.policy: bar.gap.metric for bar in result.answer.bars} == dict.fromkeys(barred, "restarts_worst")


@pytest.mark.parametrize(("used", "baseline"), [(0.5, "MostAllocated"), (3, "default")])
def test_the_automatic_baseline_packs_only_without_overload(used, baseline):
    trace = trace_of(*(Replica(f"s{n}", {0: (used, 0.25)}, submit=n, end=3600) for n in range(4)), nodes=4)
    keys = {key: value for key, value in KEYS.items() if key != "baseline"}
    result = ksched.evaluate({"mine": "FirstFit"}, trace, **keys)
    assert result.answer.baseline == baseline
    assert result.comparison.mean(baseline, result.comparison.workloads[0], "unserved_cpu") == 0


def test_a_barred_answer_is_short_and_names_its_victim_once():
    small = Replica("small", {0: (0.05, 0.25)}, cpu=0.05, submit=9, end=20_000)
    trace = trace_of(*services(), small, nodes=6)
    result = ksched.evaluate({"mine": StarvesOne}, trace, **KEYS)
    printed = io.StringIO()
    Console(width=80, file=printed).print(one_screen(result.comparison, 80))
    text = printed.getvalue()
    assert len(text.split()) <= 132 and len(text.splitlines()) <= 19, text  # the command adds two paths
    assert text.partition("‡")[0].count("small") == 1 and "job" not in text.lower(), text


def test_keys_change_and_lift_limits():
    assert not answer_on(RequestsNothing, risk_limits={"unserved_cpu": 51, "unserved_cpu_worst": None}).bars
    (bar,) = answer_on(RequestsNothing, risk_limits={"unserved_cpu": 49}).bars
    assert (bar.gap.metric, bar.gap.value, bar.gap.limit) == ("unserved_cpu", pytest.approx(50, abs=0.1), 49)


def test_a_sweep_names_the_best_safe_ratio(cli, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    write_trace(trace_of(*services(), nodes=6), tmp_path / "trace")
    done = cli("compare", "trace", "--policy", "Overcommit", "--arg", "ratio=1.5,2,4", "--draws", "0", "-o", "out")
    assert done.code == 0, done
    assert cli("report", "out").code == 0
    answer = ksched.compare(ksched.open_results("out")).answer
    assert [policy[-1] for policy in answer.policies] == ["2"]
    assert [bar.policy[-1] for bar in answer.bars] == ["4"]
    assert answer.matchups[-1].result.other == "VerticalPodAutoscaler"
    assert ">limit<" in next(tmp_path.glob("out/**/*trade_off*.svg")).read_text(encoding="utf-8")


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
    for policy, cause in (
        ("KRR", "sets requests"),
        (tmp_path / "past.py", "Past" if is_export else "add --prometheus"),
    ):
        done = cli(*command, *([] if is_export else ["--profile"]), str(policy))
        assert done.code == 2 and cause in done.err, done
