"""The count of a workload's replicas in exports, which are partial and have states that ``play`` cannot produce."""

import pytest
import yaml

import ksched
from ksched.experiments.inspection.manifests import replicas
from ksched.framework.extensions.extenders import Extender
from tests.unit.experiments.inspection.test_replicas_against_play import containers, manifest, node, remarks, workload
from tests.unit.messages import Mentions


def exported(obj, **status):
    meta = obj["metadata"] | {"uid": f"{obj['kind']}-{obj['metadata']['name']}", "namespace": "default"}
    return obj | {"metadata": meta, "status": status}


def pods(number, kind="ReplicaSet", owner="web-abc", app="web", on="a"):
    reference = {"apiVersion": "apps/v1", "kind": kind, "name": owner, "uid": "absent", "controller": True}
    for index in range(number):
        pod = exported(manifest("Pod", f"{owner}-{index}", spec={"nodeName": on, "containers": containers(1)}))
        pod["metadata"] |= {"labels": {"app": app}, "ownerReferences": [reference]}
        yield pod


def quota(limit):
    return manifest("ResourceQuota", "team", spec={"hard": {"pods": limit}})


@pytest.mark.slow
def test_hundreds_of_replicas_are_counted():
    nodes = [node(name, 100) for name in "abcdef"]
    assert remarks(*nodes, workload("Deployment", 650))[0] == Mentions("0 of 650", "600 more", "6 Insufficient cpu")


@pytest.mark.parametrize(("limit", "value"), [("MAX_PODS", 10), ("MAX_VISITS", 1000)])
def test_a_count_that_stops_early_says_so(limit, value, monkeypatch):
    monkeypatch.setattr(replicas, limit, value)
    assert remarks(node("a", 100), workload("StatefulSet", 50))[0] == Mentions("0 of 50", "at least")


def test_a_quota_keeps_the_usage_of_pods_that_were_not_exported():
    used = exported(quota(5), hard={"pods": 5}, used={"pods": 2})
    assert remarks(node("a", 20), used, workload("Deployment", 12))[0] == Mentions("3 more", "exceeded quota: team")


@pytest.mark.parametrize(("unavailable", "expected"), [(0, "0 more"), (1, "the other 3")])
def test_a_rollout_under_a_full_quota_must_remove_a_pod_first(unavailable, expected):
    changed = workload("Deployment", 3, image="app:2", strategy={"rollingUpdate": {"maxUnavailable": unavailable}})
    assert remarks(node("a", 8), quota(3), *pods(3), changed)[0] == Mentions("0 of 3 new pods", expected)


def test_a_rollout_needs_neither_replica_sets_nor_replicas():
    before = exported(workload("Deployment", 4))
    counted, stalled = remarks(node("a", 6), before, *pods(4), workload("Deployment", None, cpu=3))[:2]
    assert counted == Mentions("0 of 4 new pods", "1 more")
    assert stalled == Mentions("2 of 4 old pods")


@pytest.mark.parametrize(
    ("kind", "owner"),
    [("Deployment", ()), *((kind, (kind, "web")) for kind in ("StatefulSet", "ReplicaSet", "Job"))],
)
def test_scaling_up_keeps_the_existing_pods(kind, owner):
    given = [node("a", 5), exported(workload(kind, 2)), *pods(2, *owner), workload(kind, 9)]
    assert remarks(*given)[0] == Mentions("2 of 9 pods", "3 more")


def test_a_change_can_repair_a_stateful_set_with_a_pending_pod():
    changed = workload("StatefulSet", 2, cpu="100m", podManagementPolicy="Parallel")
    assert remarks(node("a", "500m"), *pods(2, "StatefulSet", "web", on=None), changed)[0] == Mentions("the other 2")


def test_unready_nodes_and_pods_of_absent_owners_stay():
    unready = node("b", 8, taints=[{"key": "node.kubernetes.io/not-ready", "effect": "NoSchedule"}])
    others = pods(3, owner="db-abc", app="db")
    assert remarks(node("a", 4), unready, *others, workload("Deployment", 5))[0] == Mentions("1 more (1 on a)")


def test_preempted_pods_are_named():
    urgent = workload("Deployment", 3, pod_spec={"priorityClassName": "unlisted", "priority": 5})
    counted, preempted = remarks(node("a", 4), *pods(3, owner="db-abc", app="db"), urgent)[:2]
    assert counted == Mentions("the other 3")
    assert preempted == Mentions("preempt 2 pods", "db-abc")


@pytest.mark.parametrize("named", [{}, {"storageClassName": "fast"}])
def test_claims_count_against_a_quota_even_if_no_storage_class_is_given(named):
    spec = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}, **named}
    stateful = workload("StatefulSet", 5, volumeClaimTemplates=[{"metadata": {"name": "data"}, "spec": spec}])
    storage = manifest("ResourceQuota", "disks", spec={"hard": {"requests.storage": "2Gi"}})
    assert remarks(node("a", 8), storage, stateful)[0] == Mentions("2 more", "exceeded quota: disks")


def test_replicas_share_a_claim_that_is_provisioned_for_the_first():
    fields = {"provisioner": "rancher.io/local-path", "volumeBindingMode": "WaitForFirstConsumer"}
    local = manifest("StorageClass", "local", "storage.k8s.io/v1", **fields)
    spec = {
        "accessModes": ["ReadWriteOnce"],
        "resources": {"requests": {"storage": "1Gi"}},
        "storageClassName": "local",
    }
    claim = manifest("PersistentVolumeClaim", "data", spec=spec)
    web = workload(
        "Deployment", 3, pod_spec={"volumes": [{"name": "d", "persistentVolumeClaim": {"claimName": "data"}}]}
    )
    assert remarks(node("a", 8), local, claim, web)[0] == Mentions("the other 3")


def configuration(folder, **fields):
    heading = {"apiVersion": "kubescheduler.config.k8s.io/v1", "kind": "KubeSchedulerConfiguration"}
    (folder / "profile.yaml").write_text(yaml.safe_dump(heading | fields))
    return ksched.load_configuration(folder / "profile.yaml")


@pytest.mark.parametrize(("scheduler", "expected"), [("default-scheduler", "2 more"), ("lax", "the other 4")])
def test_replicas_use_the_profile_that_they_name(scheduler, expected, tmp_path):
    lax = {"schedulerName": "lax", "plugins": {"multiPoint": {"disabled": [{"name": "NodeUnschedulable"}]}}}
    both = configuration(tmp_path, profiles=[{"schedulerName": "default-scheduler"}, lax])
    web = workload("Deployment", 4, pod_spec={"schedulerName": scheduler})
    assert remarks(node("a", 2), node("b", 2, unschedulable=True), web, configuration=both)[0] == Mentions(expected)


def test_an_extender_is_not_asked_to_bind(tmp_path, monkeypatch):
    monkeypatch.setattr(Extender, "_call", lambda *arguments: pytest.fail("the extender was called"))
    binding = configuration(tmp_path, extenders=[{"urlPrefix": "http://extender.invalid", "bindVerb": "bind"}])
    assert remarks(node("a", 2), workload("Deployment", 2), configuration=binding)[0] == Mentions("the other 2")
