"""Manifests of workloads and nodes, without pods, as a trace."""

from collections import Counter

import pytest
import yaml

import ksched
from ksched.errors import InputError


def manifest(version, kind, name, **fields):
    return {"apiVersion": version, "kind": kind, "metadata": {"name": name}, **fields}


def workload(kind, name, cpu, pod=(), **spec):
    container = {"name": "app", "image": "app", "resources": {"limits": {"cpu": f"{cpu}m"} if cpu else {}}}
    spec["template"] = {"metadata": {"labels": {"app": name}}, "spec": {"containers": [container], **dict(pod)}}
    if kind == "Job":
        spec["template"]["spec"]["restartPolicy"] = "Never"
        return manifest("batch/v1", kind, name, spec=spec)
    return manifest("apps/v1", kind, name, spec=spec | {"selector": {"matchLabels": {"app": name}}})


@pytest.fixture
def load(tmp_path):
    def load(*objects):
        status = {"allocatable": {"cpu": "8", "memory": "8Gi", "pods": "110"}}
        nodes = [manifest("v1", "Node", f"n{number}", status=status) for number in range(4)]
        for node in nodes:
            node["metadata"]["labels"] = {"kubernetes.io/hostname": node["metadata"]["name"]}
        nodes[3]["spec"] = {"taints": [{"key": "reserved", "effect": "NoSchedule"}]}
        (tmp_path / "all.yaml").write_text(yaml.safe_dump_all([*objects, *nodes]))
        return ksched.load_trace(tmp_path / "all.yaml")

    return load


def requests(trace):
    return Counter(trace.pods["cpu_milli"].to_pylist())


def test_each_kind_gets_the_pods_of_its_controller(load):
    bare = manifest("v1", "Pod", "one-0", spec=workload("Job", "x", 700)["spec"]["template"]["spec"])
    trace = load(
        workload("Deployment", "web", 100, replicas=4),
        workload("StatefulSet", "web", 200, replicas=2, serviceName="web"),
        workload("Job", "train", 400, parallelism=5, completions=2),
        workload("Deployment", "one", 500),
        workload("Deployment", "none", 600, replicas=0),
        bare,
    )
    assert requests(trace) == {100: 4, 200: 2, 400: 2, 500: 1, 700: 1}
    assert not trace.manifest.warnings


def test_admission_sets_defaults_and_enforces_quotas(load):
    ranges = manifest("v1", "LimitRange", "l", spec={"limits": [{"type": "Container", "default": {"cpu": "300m"}}]})
    quota = manifest("v1", "ResourceQuota", "q", spec={"hard": {"requests.cpu": "1"}})
    trace = load(ranges, quota, workload("Deployment", "web", 0, replicas=5))
    assert requests(trace) == {300: 3}
    assert any("exceeded quota" in warning.text for warning in trace.manifest.warnings)
    with pytest.raises(InputError, match="web gets none: exceeded quota"):
        load(quota, workload("Deployment", "web", 2000))


def test_a_running_cluster_keeps_only_its_own_pods(load):
    spec = workload("Job", "x", 700, {"nodeName": "n0"})["spec"]["template"]["spec"]
    assert requests(load(manifest("v1", "Pod", "old", spec=spec), workload("Deployment", "web", 100))) == {700: 1}


@pytest.mark.slow
def test_replicas_keep_their_constraints_and_may_wait_for_a_later_workload(load):
    def term(app):
        selected = {"labelSelector": {"matchLabels": {"app": app}}, "topologyKey": "kubernetes.io/hostname"}
        return {"requiredDuringSchedulingIgnoredDuringExecution": [selected]}

    pod = {"affinity": {"podAffinity": term("web"), "podAntiAffinity": term("cache")}, "schedulerName": "mine"}
    trace = load(
        workload("DaemonSet", "logs", 300),
        workload("Deployment", "cache", 100, pod, replicas=4),
        workload("Deployment", "web", 200, replicas=3),
    )
    result = ksched.evaluate({"default": {}}, trace, jobs=1, progress=False)
    placed = result.results.finished[0].table("pods").dropna(subset="node")
    assert Counter(placed["cpu_milli"]) == {100: 3, 200: 3, 300: 3}


@pytest.mark.slow
def test_jobs_that_kueue_holds_take_nothing_of_a_resource_quota(load):
    version = "kueue.x-k8s.io/v1beta1"
    flavor = {"name": "plain", "resources": [{"name": "cpu", "nominalQuota": 4}]}
    groups = [{"coveredResources": ["cpu"], "flavors": [flavor]}]
    jobs = [workload("Job", f"train-{number}", 2000, suspend=True) for number in range(4)]
    for job in jobs:
        job["metadata"]["labels"] = {"kueue.x-k8s.io/queue-name": "lab"}
    trace = load(
        manifest("v1", "ResourceQuota", "team", spec={"hard": {"requests.cpu": "8"}}),
        manifest(version, "ResourceFlavor", "plain"),
        manifest(version, "ClusterQueue", "all", spec={"namespaceSelector": {}, "resourceGroups": groups}),
        manifest(version, "LocalQueue", "lab", spec={"clusterQueue": "all"}),
        *jobs,
        workload("Deployment", "web", 1000, replicas=5),
    )
    assert requests(trace) == {2000: 2, 1000: 4}
