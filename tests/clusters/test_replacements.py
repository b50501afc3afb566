"""A plan places the pod that a controller would create, and keeps the node of a pod that would not return."""

from __future__ import annotations

import json
import subprocess
import sys

import pytest

import ksched
from ksched.features.freed_nodes.replacements import replacements_of
from ksched.objects import pod_requests
from ksched.traces import Trace
from tests.clusters.dumps import REQUIRED, Dump, apart, container, node_selector
from tests.clusters.running_dumps import ARCH, annotate, on_disruption
from tests.clusters.test_allowed_fields import filled, planted, surviving
from tests.clusters.test_dump_files import printed
from tests.clusters.test_removals import plan_of, rules

pytestmark = pytest.mark.slow
NODES = ["apps-0", "apps-1", "apps-2"]
INDEXED = {"completionMode": "Indexed", "completions": 3}


def spec(cpu=1000, **fields):
    return {"containers": [container(cpu)], **fields}


def cluster(kind="StatefulSet", running=None, template=None, **fields):
    """Build three nodes of 4 CPUs, each with one pod of a controller."""
    dump = Dump()
    dump.pool("apps", 3)
    dump.controller(kind, "db", NODES, running or spec(), template or spec(), **fields)
    return dump


def replacements(dump, folder):
    return replacements_of(ksched.load_trace(dump.write(folder)))


def drained(dump, folder, **options):
    return plan_of(dump, folder, drain=True, **options).answers["default"]


def set_revisions(dump, of_pods, current, update):
    dump.every("StatefulSet")[0]["status"] = {"currentRevision": current, "updateRevision": update}
    for pod, revision in zip(dump.every("Pod"), of_pods, strict=True):
        pod["metadata"]["labels"]["controller-revision-hash"] = revision


@pytest.mark.parametrize(
    ("template", "needed"), [(spec(), 1), (spec(3000), 2), (spec(5000), 3), (spec(**apart("db")), 3)]
)
def test_a_drain_places_the_template(tmp_path, template, needed):
    assert drained(cluster(template=template), tmp_path).value == needed


def test_the_pods_of_a_lost_node_return_with_the_template(tmp_path):
    plan = plan_of(cluster(template=spec(3500)), tmp_path, survive="node", drain=True)
    assert plan.answers["default"].value == 4
    assert "templates differ" in repr(plan_of(cluster(template=spec(3500)), tmp_path))


@pytest.mark.parametrize(("template", "millicores"), [(2000, 2500), (100, 1500)])
def test_what_a_webhook_may_have_added_is_counted_again(tmp_path, template, millicores):
    running = {"containers": [container(1000), container(500, name="proxy")], "nodeSelector": {"pool": "apps"}}
    dump = cluster("ReplicaSet", running, spec(template, nodeSelector={"disk": "ssd"}))
    created = replacements(dump, tmp_path).pods["shop/db-0"].spec
    assert pod_requests(created)["cpu"] == millicores
    assert created.node_selector == {"pool": "apps", "disk": "ssd"}


def test_a_toleration_returns_only_if_the_pod_got_it_under_the_present_template(tmp_path):
    dump = cluster(running=spec(tolerations=[{"key": "gpu", "operator": "Exists"}]))
    set_revisions(dump, "abb", "a", "b")
    pods = replacements(dump, tmp_path).pods
    assert {key: pod.spec.tolerations for key, pod in pods.items()} == {"shop/db-0": ()}


def test_pods_below_a_partition_keep_their_revision(tmp_path):
    dump = cluster(template=spec(2000), updateStrategy={"type": "RollingUpdate", "rollingUpdate": {"partition": 2}})
    set_revisions(dump, "aba", "a", "b")
    found = replacements(dump, tmp_path)
    assert list(found.pods) == ["shop/db-2"]
    assert [(node, reason.rule) for node, reason in found.reasons] == [("apps-1", "unmodelled")]


def test_admission_completes_a_replacement(tmp_path):
    dump = cluster(template=spec(0, runtimeClassName="kata"))
    dump.add("LimitRange", "usual", "shop", spec={"limits": [{"type": "Container", "default": {"cpu": "2"}}]})
    dump.add("RuntimeClass", "kata", handler="kata", overhead={"podFixed": {"cpu": "250m"}})
    assert pod_requests(replacements(dump, tmp_path).pods["shop/db-0"].spec)["cpu"] == 2250


@pytest.mark.parametrize(
    ("kind", "limit", "kept"),
    [
        ("LimitRange", {"limits": [{"type": "Container", "min": {"cpu": "3"}}]}, NODES),
        ("ResourceQuota", {"hard": {"requests.cpu": "4"}}, NODES[1:]),
        ("LimitRange", {"limits": [{"type": "Container", "default": {"cpu": "1"}}]}, NODES),
        ("LimitRange", {"limits": [{"type": "Container", "default": {"cpu": "3"}}]}, []),
        ("ResourceQuota", {"hard": {"limits.cpu": "99"}}, NODES),
        ("ResourceQuota", {"hard": {"pods": "2"}}, NODES),
        ("ResourceQuota", {"hard": {"pods": "3"}}, []),
    ],
)
def test_a_replacement_that_would_be_refused_keeps_its_node(tmp_path, kind, limit, kept):
    dump = cluster(template=spec(2000))
    dump.add(kind, "limit", "shop", spec=limit)
    assert rules(drained(dump, tmp_path)) == dict.fromkeys(kept, "no-replacement")


def test_a_pod_that_would_be_refused_does_not_survive_a_loss(tmp_path):
    dump = cluster()
    dump.add("ResourceQuota", "limit", "shop", spec={"hard": {"limits.cpu": "99"}})
    result = ksched.capacity(["default"], dump.write(tmp_path), survive="node", progress=False)
    assert any("may not survive" in text and "must specify limits.cpu" in text for text in result.warnings)


def test_a_quota_counts_in_a_process_that_has_started_no_api_server(tmp_path):
    dump = cluster()
    dump.add("ResourceQuota", "limit", "shop", spec={"hard": {"pods": "2"}})
    words = [sys.executable, "-m", "ksched", "capacity", dump.write(tmp_path), "-o", tmp_path / "out"]
    assert b"shop/limit" in subprocess.run(words, capture_output=True, check=True).stdout


def test_an_ordered_stateful_set_replaces_no_pod_after_an_unready_one(tmp_path):
    dump = cluster()
    dump.every("Pod")[1]["status"]["conditions"] = [{"type": "Ready", "status": "False"}]
    assert rules(drained(dump, tmp_path)) == {"apps-2": "no-replacement"}


def test_a_new_volume_keeps_the_node_and_the_template_counts_if_it_is_released(tmp_path):
    dump = cluster(template=spec(3000, volumes=[{"name": "new", "persistentVolumeClaim": {"claimName": "new"}}]))
    assert rules(drained(dump, tmp_path)) == dict.fromkeys(NODES, "unmodelled")
    assert drained(dump, tmp_path, release="unmodelled").value == 2


def test_a_node_that_a_template_names_stays_and_its_loss_is_not_survived(tmp_path):
    dump = cluster()
    dump.controller("ReplicaSet", "license", ["apps-2"], spec(100), spec(100, nodeName="apps-2"))
    assert [node.name for node in drained(dump, tmp_path).nodes] == ["apps-2"]
    assert list(drained(dump, tmp_path, survive="node").unsaved) == ["shop/license-0"]


def test_a_deployment_stands_in_for_its_missing_replica_set(tmp_path):
    dump = Dump()
    dump.deployment("web", dump.pool("apps", 3), 1000)
    dump.without("ReplicaSet")
    assert "return unchanged: Deployment shop/web" in repr(plan_of(dump, tmp_path, drain=True))
    dump.controller("Deployment", "web", [], None, spec(3000))
    assert drained(dump, tmp_path).value == 2


@pytest.mark.parametrize(
    ("fields", "status", "kept"),
    [
        ({}, {}, 0),
        ({"backoffLimit": 0}, {}, 3),
        ({"backoffLimit": 4}, {"failed": 2}, 1),
        ({"backoffLimit": 0, **on_disruption("Ignore")}, {}, 0),
        (on_disruption("FailJob"), {}, 3),
        ({**INDEXED, "backoffLimitPerIndex": 1}, {}, 1),
        ({**INDEXED, "backoffLimit": 2**31 - 1}, {}, 3),
        ({}, {"succeeded": 1}, 3),
    ],
)
def test_a_job_that_an_eviction_would_fail_keeps_its_node(tmp_path, fields, status, kept):
    dump = cluster("Job", spec(restartPolicy="Never"), spec(restartPolicy="Never"), parallelism=3, **fields)
    dump.every("Job")[0]["status"] = status
    annotate(dump.items[-1], "batch.kubernetes.io/job-index-failure-count", "1")
    assert list(rules(drained(dump, tmp_path)).values()) == ["job-failure"] * kept


@pytest.mark.parametrize("names_both", [False, True])
def test_a_pod_keeps_its_architecture_unless_it_names_the_other(tmp_path, names_both):
    dump = Dump()
    both = {"nodeAffinity": {REQUIRED: node_selector(ARCH, "amd64", "arm64")}}
    dump.deployment("legacy", dump.pool("x86", 1, labels={ARCH: "amd64"}), affinity=both if names_both else {})
    dump.deployment("new", dump.pool("arm", 1, 8, labels={ARCH: "arm64"}), nodeSelector={ARCH: "arm64"})
    plan = plan_of(dump, tmp_path, drain=True)
    assert plan.answers["default"].value == 2 - names_both
    assert (f"{ARCH}: Deployment shop/legacy" in repr(plan)) != names_both


def test_secrets_in_templates_do_not_reach_a_trace(tmp_path):
    dump = cluster()
    for kind in ("ReplicaSet", "Job"):
        dump.controller(kind, kind.lower(), NODES[:1], spec(), spec())
    for item in dump.items:
        if "template" in item["spec"]:
            item.update(planted(item, filled((item["apiVersion"], item["kind"]))))
    assert len(surviving(json.dumps(dump.items))) > 30
    tables = ksched.load_trace(dump.write(tmp_path)).tables()
    assert ["app:1" in text for text in tables["controllers"]["manifest"].to_pylist()] == [True] * 3
    assert not surviving(str([table.to_pylist() for table in tables.values()]))


def test_traces_and_snapshots_of_earlier_releases_say_what_they_lack(tmp_path):
    dump = cluster("Job", completionMode="NonIndexed")
    assert "lack podFailurePolicy" in repr(plan_of(dump, tmp_path))
    trace = ksched.load_trace(dump.write(tmp_path))
    tables = {name: table for name, table in trace.tables().items() if name != "controllers"}
    earlier = Trace.from_tables(trace.manifest.model_copy(update={"importer_version": "1"}), tables, "earlier")
    assert "lacks pod templates" in repr(ksched.capacity(["default"], earlier, drain=True, progress=False))


def test_pods_use_their_profile_and_both_commands_say_why_nodes_stay(tmp_path):
    dump = Dump()
    nodes = dump.pool("apps", 4)
    dump.deployment("web", nodes, schedulerName="dense")
    path = dump.write(tmp_path)
    packing = {"name": "NodeResourcesFit", "args": {"scoringStrategy": {"type": "MostAllocated"}}}
    scores = {"disabled": [{"name": "*"}], "enabled": [{"name": "NodeResourcesFit"}]}
    dense = {"schedulerName": "dense", "plugins": {"score": scores}, "pluginConfig": [packing]}
    configuration = {"apiVersion": "kubescheduler.config.k8s.io/v1", "kind": "KubeSchedulerConfiguration"}
    configuration["profiles"] = [{"schedulerName": "default-scheduler"}, dense]
    policy = tmp_path / "both.yaml"
    policy.write_text(json.dumps(configuration), encoding="utf-8")

    (on_all_nodes,) = ksched.capacity([str(policy)], path, keep="apps", progress=False).answers.values()
    assert len(set(on_all_nodes.placement.values())) == 1
    default, both = ksched.capacity(["default", str(policy)], path, progress=False).answers.values()
    assert (default.value, both.value) == (4, 1)
    options = ["-j", "1", "--only", "seed=1", "--no-figures", "-o", tmp_path / "out"]
    compared = " ".join(printed("compare", path, "--policy", policy, *options).split())
    assert "3 more nodes freed than default (3 against 0)" in compared and "on the 4 nodes" in compared
    assert "service_zone_share" not in compared
    assert f"Node apps-0 stays because of {default.reasons['apps-0'].text}" in compared
