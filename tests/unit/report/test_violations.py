"""A policy that breaks a rule of the experiment never wins, unless the experiment studies that rule."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

import ksched
from ksched.benchmark.measurements import DEFAULT, Measurements
from ksched.errors import InputError
from ksched.experiments.study.flags import TraceStudy
from ksched.report.analysis.judge import judge
from ksched.report.analysis.limits import NO_LIMITS
from ksched.report.analysis.measures import Measures, PolicyRecord
from ksched.report.analysis.rules import Rules, Violation
from ksched.traces import write_trace
from ksched_plugins.kubernetes.taint_toleration import TaintToleration
from tests.clusters.test_recorded_queues import FLAVOR, LOCAL, history, queue, quota
from tests.unit.experiments.small import experiment_file, make_trace
from tests.unit.report.answers import finding

pytestmark = pytest.mark.slow


@pytest.fixture(autouse=True)
def in_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


class Lenient:
    name = "Lenient"

    def permit(self, cycle, pod, node_name):
        return None


class Pretending(Lenient):
    keeps_gangs = True


class Tolerant(TaintToleration):
    name = "Tolerant"

    def filter(self, cycle, pod, nodes):
        return None


def table(jobs, nodes):
    jobs = [{"job": f"j{i}", "submit": i, "run": 100, "cpu": 4, "mem_gb": 1} | job for i, job in enumerate(jobs)]
    nodes = [{"name": f"n{i}", "cpu": 4, "mem_gb": 8} | node for i, node in enumerate(nodes)]
    return {"workload": jobs, "nodes": nodes}


def without(*plugins):
    return {"disable": list(plugins)}


def kueue(**queues):
    args = {"clusterQueues": queues, "quotaCheckStrategy": "IgnoreUndeclared"}
    return {"plugins": ["Kueue"], "args": {"Kueue": args}}


PAIR = {"pods": 2, "gang_min": 2}
GANG = table([{"run": 1000, "pods": 1}, PAIR], [{}, {}])
SURVIVOR = table([PAIR | {"run": 1000, "priority": 0}, {"run": 500, "pods": 1, "priority": 9}], [{}, {}])
TAINT = table([{}, {}], [{}, {"taints": "team=a:NoSchedule"}])
SSD = table([{"node_selector": "disk=ssd"}] * 2, [{"labels": "disk=ssd"}, {}])
MODEL = table([{"gpu": 1, "gpu_model": "A"}] * 2, [{"gpu": 1, "gpu_model": model} for model in "AB"])
APART = table([{"num_nodes": 2, "cpu": 2}], [{"cpu": 64, "mem_gb": 64}, {}])
APART = {"workload": ksched.traces.from_jobs(APART["workload"], APART["nodes"], totals=["none"])}
SHARES = table([{"cpu": 1, "gpu": 0.6}] * 3, [{"gpu": 2}])
RACK = table(
    [{"pods": 1}, PAIR | {"labels": "kueue.x-k8s.io/podset-required-topology=rack"}],
    [{"rack": "a", "cpu": 5}, {"rack": "a"}, {"rack": "b"}],
)
TEAMS = table([{"cpu": 1, "queue": name} for name in "aabb"], [{}])
LENDING = quota(1) | {"cohort": "all"}
IN_RACKS = {"plugins": ["TopologyAware"], "args": {"TopologyAware": {"levels": ["rack", "node"]}}}
SLOW = {"cluster": {"preset": "realistic"}}
SNAPSHOT = {"replay": {"mode": "snapshot"}}
INFLATE = {"replay": {"mode": "inflate"}}
CASES = {
    "no gang plugin": (GANG, {}, without("Coscheduling"), "gangs", "1 gang ran below its quorum, first j1"),
    "a false declaration": (GANG | SLOW, {}, Pretending, "gangs", "1 gang"),
    "a survivor": (SURVIVOR, {}, without("Coscheduling"), "gangs", "first j0"),
    "taints": (TAINT, {}, without("TaintToleration"), "constraints", "on n1: rejected by TaintToleration"),
    "a replaced filter": (
        TAINT | SLOW,
        {},
        without("TaintToleration") | {"filter": [Tolerant]},
        "constraints",
        "1 pod",
    ),
    "a snapshot": (GANG | SNAPSHOT, {}, without("Coscheduling"), "gangs", "its gang has 1 of 2 pods"),
    "selectors": (SSD | SNAPSHOT, {}, without("NodeAffinity"), "constraints", "NodeAffinity"),
    "GPU models": (MODEL | INFLATE, {}, without("NodeAffinity"), "constraints", "NodeAffinity"),
    "pods per node": (APART, {}, without("OnePodPerNode"), "constraints", "1 pod was"),
    "GPU shares": (SHARES, {}, without("GpuShare"), "gpu-devices", "1 pod was"),
    "a rack": (RACK, IN_RACKS, {}, "topology", "another rack"),
    "a queue": (TEAMS, kueue(a=quota(1), b=quota(2)), {}, "quotas", "queue a held 2 cores, 1 above its quota of 1"),
    "a cohort": (TEAMS, kueue(a=LENDING, b=LENDING), {}, "quotas", "cohort all held 4 cores, 2 above its quota of 2"),
}


def compared(baseline, mine, **keys):
    return ksched.evaluate({"base": baseline, "mine": mine}, jobs=1, progress=False, **keys).comparison


def gaps(comparison, policy="mine"):
    return list(comparison.shortfalls(policy, comparison.workloads[0]).values())


@pytest.mark.parametrize(("keys", "baseline", "mine", "rule", "evidence"), CASES.values(), ids=CASES)
def test_a_policy_that_breaks_a_rule_does_not_win(keys, baseline, mine, rule, evidence):
    comparison = compared(baseline, mine, **keys)
    (violation,) = gaps(comparison)
    assert violation.rule == rule
    assert evidence in violation.evidence
    assert violation.evidence in finding(comparison)
    assert not any(hasattr(gap, "rule") for gap in gaps(comparison, "base"))
    assert not comparison.frame.query("better == 'lower' and diff < 0")["comparable"].any()


WEB = {"labelSelector": {"matchLabels": {"app": "web"}}, "topologyKey": "kubernetes.io/hostname"}
CONTAINER = {"name": "c", "image": "c", "resources": {"requests": {"cpu": "1", "memory": "1Gi"}}}
SPECS = {
    "InterPodAffinity": {"affinity": {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [WEB]}}},
    "PodTopologySpread": {"topologySpreadConstraints": [WEB | {"maxSkew": 1, "whenUnsatisfiable": "DoNotSchedule"}]},
    "NodePorts": {"containers": [CONTAINER | {"ports": [{"containerPort": 80, "hostPort": 80}]}]},
}


def dump(spec):
    """Write a cluster with two pending pods, which fit only on the first of two nodes."""
    items = []
    for name, cpu in (("large", "8"), ("tiny", "100m")):
        metadata = {"name": name, "labels": {"kubernetes.io/hostname": name}}
        size = {"cpu": cpu, "memory": "8Gi", "pods": "9"}
        items.append({"apiVersion": "v1", "kind": "Node", "metadata": metadata, "status": {"allocatable": size}})
    for name in "ab":
        pod = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name, "labels": {"app": "web"}}}
        items.append(pod | {"spec": {"containers": [CONTAINER]} | spec})
    Path("cluster.json").write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": items}))
    return ksched.load_trace("kubectl", data="cluster.json")


@pytest.mark.parametrize("plugin", SPECS)
def test_constraints_between_pods_are_checked(plugin):
    text = finding(compared({}, without(plugin), workload=dump(SPECS[plugin])))
    assert f"1 pod was bound against a hard constraint, first default/b on large: rejected by {plugin}" in text


def test_an_experiment_can_study_a_rule():
    assert "mine has 90% lower" in finding(compared({}, without("Coscheduling"), studies=["gangs"], **GANG))
    with pytest.raises(InputError, match="there is no rule 'gang'"):
        compared({}, {}, studies=["gang"], **GANG)


@pytest.mark.parametrize("policy", [Lenient, without("TaintToleration", "NodeAffinity")])
def test_a_change_without_effect_breaks_no_rule(policy):
    comparison = compared({}, policy, **GANG)
    assert gaps(comparison) == []
    assert comparison.row("mine", comparison.workloads[0], "job_completion_mean")["diff"] == 0


def test_recorded_quotas_bind_the_baseline_too_unless_they_are_under_study(tmp_path):
    trace = history(FLAVOR, LOCAL, queue())
    (violation,) = gaps(compared(without("Kueue"), {}, workload=trace), "base")
    assert violation == ("quotas", "queue team held 4 cores, 3 above its quota of 1")
    write_trace(trace, tmp_path / "trace")
    experiment = ksched.experiments.load_experiment("trace", study=TraceStudy(quotas=("team:cpu=2",)))
    assert experiment.document.data["studies"] == ["quotas"]


@pytest.mark.parametrize(("studies", "value"), [([], float("inf")), (["quotas"], 0)])
def test_an_objective_keeps_the_quotas_of_its_baseline(studies, value):
    with ksched.Objective(baseline=kueue(a=LENDING, b=LENDING), studies=studies, **TEAMS) as objective:
        outcome = objective({})
    assert outcome.value == value
    assert studies or "cohort all held 4 cores" in outcome.error


@pytest.mark.parametrize(("studies", "best"), [([], 1), (["quotas"], 2)])
def test_tuning_keeps_the_quotas_of_its_baseline(tmp_path, studies, best):
    make_trace(tmp_path, [{}, {}], [{}, {}], queue="a")
    axes = {"policy": {"base": kueue(a=quota(1)), "mine": kueue(a=quota("${cpus}"))}, "seed": [1]}
    tune = {"arguments": {"cpus": {"choices": [1, 2]}}, "goal": "job_wait_mean", "trials": 2, "train": {"seed": [2]}}
    trace = {"path": "trace", "replay": {"mode": "timestamp"}}
    file = experiment_file(tmp_path, axes=axes, trace=trace, tune=tune, studies=studies)
    assert ksched.tune(file, jobs=1).best == ({"cpus": best},)


SPLIT = Violation("gangs", "2 gangs")
SPLITTING = PolicyRecord({"1": Measures(rules=Rules(violations=(SPLIT,)))})


def test_a_scorecard_gives_no_speedup():
    measured = Measurements(
        {DEFAULT: [100], "mine": [10]}, {DEFAULT: PolicyRecord({"1": Measures()}), "mine": SPLITTING}
    )
    assert measured.violation("mine") == SPLIT
    assert measured.speedup("mine") == pytest.approx(float("nan"), nan_ok=True)


def test_policies_that_both_break_a_rule_are_comparable():
    assert judge(SPLITTING, SPLITTING, None, NO_LIMITS) is None
