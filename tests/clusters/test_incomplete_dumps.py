"""A dump gets a drain script only if it shows the whole cluster, and what the script evicts is sure to return."""

import json

import pytest

import ksched
from ksched.common.documents import pieces
from ksched.errors import InputError
from ksched.objects import Pod, PodDisruptionBudget
from ksched.traces import load_trace, write_trace
from ksched.traces.kubernetes.dump_files import completeness_mark
from tests.clusters.dumps import Dump, container
from tests.clusters.running_dumps import SAFE_TO_EVICT, annotate
from tests.clusters.test_removals import half_empty, plan_of
from tests.e2e.conftest import cli as cli

pytestmark = pytest.mark.slow


def exported(*, budgets=True):
    """Build four nodes with kubelets, whose pods in two namespaces need two."""
    dump = Dump()
    nodes = dump.pool("apps", 4)
    for node in dump.every("Node"):
        node["status"]["nodeInfo"] = {"kubeletVersion": "v1.34.3"}
    dump.deployment("web", nodes, cpu=1500)
    dump.deployment("dns", nodes[:1], namespace="kube-system")
    if budgets:
        dump.budget("web", maxUnavailable=1)
    return dump


def without(dump, **metadata):
    """Remove the objects that have this name or namespace."""
    dump.items = [item for item in dump.items if not metadata.items() <= item["metadata"].items()]
    return dump


def filtered_pods():
    dump = exported()
    dump.deployment("db", ["apps-3"], namespace="data")
    dump.items.pop()
    dump.items[-1]["status"] = {"replicas": 1, "readyReplicas": 1}
    return dump


def reporting(kind, name, **status):
    """Add an object of the service db, which reports three ready pods, whereas the dump has one."""
    dump = exported()
    dump.deployment("db", ["apps-3"], namespace="data")
    if kind == "Deployment":
        dump.add(kind, name, "data", spec=dump.every("ReplicaSet")[-1]["spec"])
    if kind == "PodDisruptionBudget":
        dump.budget(name, "data", maxUnavailable=1)
    dump.every(kind)[-1]["status"] = status
    return dump


@pytest.mark.parametrize(
    ("build", "problem"),
    [
        (lambda: without(exported(), namespace="kube-system"), "all Pods are of namespace shop"),
        (lambda: without(exported(), namespace="shop"), "all Pods are of namespace kube-system"),
        (lambda: without(exported(), name="apps-3"), "apps-3"),
        (filtered_pods, "ReplicaSet data/db-7c9"),
        (lambda: reporting("ReplicaSet", "db-7c9", replicas=3, readyReplicas=3), "ReplicaSet data/db-7c9"),
        (lambda: reporting("Deployment", "db", replicas=3, readyReplicas=3), "Deployment data/db"),
        (lambda: reporting("PodDisruptionBudget", "db", currentHealthy=3), "PodDisruptionBudget data/db"),
    ],
)
def test_a_part_of_a_cluster_is_refused(tmp_path, build, problem):
    for options in ({}, {"drain": True}, {"target": "job_wait_p95<=1m"}):
        with pytest.raises(InputError, match=problem) as caught:
            plan_of(build(), tmp_path, **options)
        assert "ksched snapshot" in caught.value.hint
        assert "--whole-cluster" in caught.value.hint
    assert plan_of(build(), tmp_path, whole_cluster=True).answers["default"].value <= 2


def test_a_script_needs_the_budgets_or_the_statement_that_there_are_none(cli, tmp_path):
    script = tmp_path / "plan" / "drain.sh"
    command = ("capacity", str(tmp_path / "cluster.json"), "--drain", "-o", str(script.parent))
    exported(budgets=False).write(tmp_path)
    assert cli(*command).complains("no PodDisruptionBudgets", "poddisruptionbudgets,", "--no-budgets")
    assert not script.exists()
    assert cli(*command, "--no-budgets").code == 0
    assert script.read_text().count("kubectl drain") == 2

    half_empty().write(tmp_path)  # an invented cluster
    assert "there is no drain script" in cli(*command).out
    assert not script.exists()


def test_a_budget_that_cannot_be_read_is_missing(tmp_path):
    dump = exported()
    dump.add("PodDisruptionBudget", "dns", "kube-system")["apiVersion"] = "policy/v9"
    with pytest.raises(InputError, match="kube-system/dns"):
        plan_of(dump, tmp_path, drain=True)


def test_budgets_count_even_if_no_pod_needs_them(tmp_path):
    dump = exported(budgets=False)
    dump.budget("idle", "empty", maxUnavailable=1)
    assert plan_of(dump, tmp_path, drain=True).has_script


@pytest.mark.parametrize("is_long", [False, True])
def test_marks_show_that_nothing_is_missing_also_after_an_import(tmp_path, monkeypatch, is_long):
    dump = without(exported(budgets=False), namespace="kube-system")
    dump.items += [completeness_mark(Pod), completeness_mark(PodDisruptionBudget)]
    path = dump.write(tmp_path)
    if is_long:
        monkeypatch.setattr(pieces, "LONG", 100)
        lines = ",\n".join(json.dumps(item, separators=(",", ":")) for item in dump.items)
        path.write_text(f'{{"apiVersion": "v1", "kind": "List", "items": [\n{lines}\n]}}\n')
    write_trace(load_trace(path), tmp_path / "trace")
    plan = ksched.capacity(["default"], tmp_path / "trace", drain=True, progress=False)
    assert (plan.has_script, len(plan.answers["default"].drain_steps)) == (True, 2)


def bare_pod_that_is_safe_to_evict(dump):
    annotate(dump.pod("bare", "apps-4"), SAFE_TO_EVICT, "true")


def gated_template(dump):
    dump.deployment("gated", ["apps-4"])
    dump.every("ReplicaSet")[-1]["spec"]["template"]["spec"]["schedulingGates"] = [{"name": "example.org/quota"}]


def labelled_group(dump):
    dump.deployment("gang", ["apps-4"], labels={"scheduling.x-k8s.io/pod-group": "gang"})


def built_in_group(dump):
    spec = {"containers": [container()], "schedulingGroup": {"podGroupName": "gang"}}
    dump.controller("StatefulSet", "gang", ["apps-4"], spec, spec)


@pytest.mark.parametrize(
    ("change", "rule"),
    [
        (bare_pod_that_is_safe_to_evict, "unmanaged-pod"),
        (gated_template, "unmodelled"),
        (labelled_group, "unmodelled"),
        (built_in_group, "unmodelled"),
    ],
)
def test_a_pod_that_may_not_return_keeps_its_node_and_no_other(tmp_path, change, rule):
    dump = Dump()
    dump.deployment("web", dump.pool("apps", 5)[:2] * 2, cpu=800)
    change(dump)
    answer = plan_of(dump, tmp_path, drain=True).answers["default"]
    assert {name: reason.rule for name, reason in answer.reasons.items()} == {"apps-4": rule}
    assert len(answer.drain_steps) >= 3
    assert "apps-4" in plan_of(dump, tmp_path, drain=True, release=rule).answers["default"].drain_steps


def test_a_pod_with_a_dropped_claim_keeps_its_node(tmp_path):
    dump = half_empty()
    dump.deployment("llm", ["apps-3"], resourceClaims=[{"name": "gpu", "resourceClaimName": "missing"}])
    assert plan_of(dump, tmp_path, drain=True).answers["default"].reasons["apps-3"].rule == "unmodelled"
