"""A DeschedulerPolicy and the arguments of its plugins have upstream's meaning."""

from __future__ import annotations

import pandas as pd
import pytest
import yaml

from ksched import evaluate, run_experiment
from ksched.errors import InputError
from ksched.objects import ManifestWarning, Pod
from ksched.objects.manifests import parse
from ksched.testing import make_node, make_pod, node_affinity, term
from tests.unit.features.autoscaling.scaled import Scaled
from tests.unit.features.autoscaling.scenarios import played, spread, workload

BALANCING = (
    "LowNodeUtilization",
    "HighNodeUtilization",
    "RemoveDuplicates",
    "RemovePodsViolatingTopologySpreadConstraint",
)
OLD = {"maxPodLifeTimeSeconds": 10}
PREFIX = "descheduler.alpha.kubernetes.io/"


def profile(name="PodLifeTime", args=OLD, evictor=None):
    return {
        "name": "test",
        "pluginConfig": [{"name": name, "args": args}, {"name": "DefaultEvictor", "args": evictor}],
        "plugins": {"balance" if name in BALANCING else "deschedule": {"enabled": [name]}},
    }


def policy(*profiles, **keys):
    return {"apiVersion": "descheduler/v1alpha2", "kind": "DeschedulerPolicy", "profiles": list(profiles), **keys}


def cluster(*profiles, objects=(), kubelets=True, **keys):
    nodes = [make_node(f"n{i}", cpu=10, labels={"zone": "abc"[i]}) for i in range(3)]
    return Scaled({}, nodes=[*nodes, *map(parse, objects)], kubelets=kubelets, descheduler=policy(*profiles, **keys))


def evicted(scaled):
    scaled.run(340)
    return sorted(scaled.evicted)


def set_status(scaled, name, status):
    new = parse(make_pod().to_dict() | {"status": status}).status
    scaled.run(299)
    scaled.cluster.client.patch(Pod, "default", name, lambda pod: pod.replaced(status=new), subresource="status")


def kube(kind, name, version="v1", labels=None, **fields):
    return {"apiVersion": version, "kind": kind, "metadata": {"name": name, "labels": labels or {}}, **fields}


def claim(name):
    spec = {"storageClassName": name, "accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
    return kube("PersistentVolumeClaim", name, spec=spec)


def mounting(name):
    return {"volumes": [{"name": "v", "persistentVolumeClaim": {"claimName": name}}]}


OBJECTS = [claim("fast"), claim("slow"), kube("PriorityClass", "high", "scheduling.k8s.io/v1", value=5)]
FAST = {"extraEnabled": ["PodsWithPVC"], "config": {"PodsWithPVC": {"protectedStorageClasses": [{"name": "fast"}]}}}
SCRATCH = {"volumes": [{"name": "v", "emptyDir": {"medium": "Memory"}}]}
CACHE = {"matchExpressions": [{"key": "tier", "operator": "In", "values": ["cache"]}]}


@pytest.mark.parametrize(
    ("evictor", "pod", "goes"),
    [
        ({}, SCRATCH, False),
        ({"evictLocalStoragePods": True}, SCRATCH, True),
        ({"podProtections": {"defaultDisabled": ["PodsWithLocalStorage"], "extraEnabled": None}}, SCRATCH, True),
        ({"ignorePvcPods": True}, mounting("slow"), False),
        ({"podProtections": FAST}, mounting("slow"), True),
        ({"podProtections": FAST}, mounting("fast"), False),
        ({"ignorePodsWithoutPDB": True}, {}, False),
        ({"priorityThreshold": {"value": 5}}, {"priority": 5}, False),
        ({"priorityThreshold": {"name": "high"}}, {"priority": 5}, False),
        ({"priorityThreshold": {"name": "high"}}, {"priority": 4}, True),
        ({"priorityThreshold": {"value": 5}, "evictSystemCriticalPods": True}, {"priority": 5}, True),
        ({"labelSelector": CACHE}, {"labels": {"tier": "cache"}}, True),
        ({"labelSelector": CACHE}, {}, False),
        ({"labelSelector": CACHE}, {"annotations": {PREFIX + "evict": ""}}, True),
        ({"namespaceLabelSelector": CACHE}, {"annotations": {PREFIX + "evict": ""}}, False),
        ({"nodeFit": True, "nodeSelector": "zone=b"}, {}, True),
        ({"nodeFit": True, "nodeSelector": "zone=a"}, {}, False),
        ({"minReplicas": 2}, {}, False),
        ({"minPodAge": "6m"}, {}, False),
        ({"minPodAge": "4m"}, {}, True),
        ({}, {"annotations": {PREFIX + "prefer-no-eviction": ""}}, True),
        ({"noEvictionPolicy": "Mandatory"}, {"annotations": {PREFIX + "prefer-no-eviction": ""}}, False),
    ],
)
def test_arguments_of_the_default_evictor(evictor, pod, goes):
    scaled = cluster(profile(evictor=evictor), objects=OBJECTS)
    scaled.add("p", node_name="n0", **pod)
    assert evicted(scaled) == ["p"] * goes


@pytest.mark.parametrize(
    ("keys", "profiles", "expected"),
    [
        ({}, [profile(args=OLD | {"namespaces": {"include": ["other"]}})], []),
        ({}, [profile(args=OLD | {"namespaces": {"exclude": ["other"]}, "labelSelector": CACHE})], ["b"]),
        ({}, [profile(args=OLD | {"ownerKinds": {"exclude": ["Job"]}})], []),
        ({}, [profile(evictor={"minReplicas": 9}), profile(evictor={"labelSelector": CACHE})], ["b"]),
        ({"nodeSelector": "zone in (b,c)"}, [profile()], ["c"]),
        ({"maxNoOfPodsToEvictPerNode": 1}, [profile()], ["a", "c"]),
        ({"maxNoOfPodsToEvictTotal": 1}, [profile(), profile()], ["a"]),
        ({}, [profile("RemoveDuplicates", {})], ["b"]),
        ({}, [profile("RemoveDuplicates", {"namespaces": {"exclude": ["default"]}})], []),
    ],
)
def test_which_pods_and_nodes_a_policy_covers(keys, profiles, expected):
    scaled = cluster(*profiles, **keys)
    scaled.add("a", node_name="n0")
    scaled.add("b", node_name="n0", labels={"tier": "cache"})
    scaled.add("c", node_name="n1")
    assert evicted(scaled) == expected


def container(restarts=0, **state):
    return [{"name": "c0", "restartCount": restarts, "state": state}]


COMPLETED = {"type": "Initialized", "status": "True", "reason": "PodCompleted"}
DONE = {"phase": "Succeeded", "conditions": [COMPLETED | {"lastTransitionTime": "2000-01-01T00:00:00Z"}]}
KILLED = container(terminated={"reason": "OOMKilled", "exitCode": 137})
LOOPING = {"phase": "Running", "containerStatuses": container(5, waiting={"reason": "CrashLoopBackOff"})}
YOUNG = {"minPodLifetimeSeconds": 60}


@pytest.mark.parametrize(
    ("name", "args", "status", "goes"),
    [
        ("PodLifeTime", {"states": ["Succeeded"]}, DONE, True),
        ("PodLifeTime", {"states": ["Failed"]}, DONE, False),
        ("PodLifeTime", {"states": ["CrashLoopBackOff"]}, LOOPING, True),
        ("PodLifeTime", {"conditions": [COMPLETED | {"minTimeSinceLastTransitionSeconds": 60}]}, DONE, True),
        ("PodLifeTime", {"conditions": [COMPLETED | {"minTimeSinceLastTransitionSeconds": 10**10}]}, DONE, False),
        ("PodLifeTime", {"exitCodes": [137]}, {"phase": "Failed", "containerStatuses": KILLED}, True),
        ("RemoveFailedPods", {}, {"phase": "Failed"}, False),
        (
            "RemoveFailedPods",
            YOUNG | {"reasons": ["OOMKilled"]},
            {"phase": "Failed", "containerStatuses": KILLED},
            True,
        ),
        ("RemoveFailedPods", YOUNG | {"exitCodes": [1]}, {"phase": "Failed", "containerStatuses": KILLED}, False),
        ("RemoveFailedPods", YOUNG | {"exitCodes": [137]}, {"phase": "Failed", "initContainerStatuses": KILLED}, False),
        (
            "RemoveFailedPods",
            YOUNG | {"exitCodes": [137], "includingInitContainers": True},
            {"phase": "Failed", "initContainerStatuses": KILLED},
            True,
        ),
        ("RemovePodsHavingTooManyRestarts", {"podRestartThreshold": 5, "states": ["CrashLoopBackOff"]}, LOOPING, True),
        (
            "RemovePodsHavingTooManyRestarts",
            {"podRestartThreshold": 5, "states": ["CrashLoopBackOff"]},
            {"phase": "Running", "containerStatuses": container(5, running={})},
            False,
        ),
    ],
)
def test_strategies_that_read_the_status(name, args, status, goes):
    scaled = cluster(profile(name, args), kubelets=False, gracePeriodSeconds=0)
    scaled.add("p", node_name="n0")
    set_status(scaled, "p", status)
    assert evicted(scaled) == ["p"] * goes


@pytest.mark.parametrize(("kind", "expected"), [("required", ["required"]), ("preferred", ["preferred"])])
def test_node_affinity_type(kind, expected):
    args = {"nodeAffinityType": [f"{kind}DuringSchedulingIgnoredDuringExecution"]}
    scaled = cluster(profile("RemovePodsViolatingNodeAffinity", args))
    scaled.add("required", node_name="n0", affinity=node_affinity(term("zone In a,b")))
    scaled.add("selector", node_name="n0", node_selector={"zone": "a"})
    scaled.add("preferred", node_name="n1", affinity=node_affinity(preferred=[(1, term("zone In c"))]))
    scaled.add("content", node_name="n2", affinity=node_affinity(preferred=[(1, term("zone In c"))]))
    scaled.run(1)
    node = make_node("n0")
    scaled.cluster.client.patch(
        type(node), None, "n0", lambda now: now.replaced(metadata=now.metadata.replaced(labels={}))
    )
    assert evicted(scaled) == expected


LOW = {"thresholds": {"cpu": 20}, "targetThresholds": {"cpu": 50}}


@pytest.mark.parametrize(
    ("args", "moved"),
    [
        (LOW | {"evictionLimits": {"node": 2}}, 2),
        (LOW | {"evictableNamespaces": {"exclude": ["default"]}}, 0),
        ({"thresholds": {"cpu": 10}, "targetThresholds": {"cpu": 10}, "useDeviationThresholds": True}, 5),
    ],
)
def test_arguments_of_low_node_utilization(args, moved):
    scaled = cluster(profile("LowNodeUtilization", args))
    scaled.add(*"abcdefghi", cpu=1, node_name="n0")
    assert len(evicted(scaled)) == moved, "the mean is 30%, so ten points above it leave four pods"


def test_only_pods_that_request_a_thresholded_resource_move():
    args = {"thresholds": {"cpu": 20}, "evictionModes": ["OnlyThresholdingResources"]}
    scaled = cluster(profile("HighNodeUtilization", args))
    scaled.add("busy", cpu=5, node_name="n0")
    scaled.add("cpu", cpu=1, node_name="n1")
    scaled.add("memory", memory="1Gi", node_name="n1")
    assert evicted(scaled) == ["cpu"]


@pytest.mark.parametrize(("fit", "moved"), [(True, 0), (False, 2)])
def test_topology_balance_node_fit(fit, moved):
    scaled = cluster(profile("RemovePodsViolatingTopologySpreadConstraint", {"topologyBalanceNodeFit": fit}))
    scaled.add(*"abc", cpu=1, node_name="n0", labels={"app": "x"}, **spread("x", "zone"))
    for name in ("n1", "n2"):
        scaled.add(f"fills-{name}", cpu=10, node_name=name)
    assert len(evicted(scaled)) == moved


@pytest.mark.parametrize("form", ["manifest", "inline", "file", "file with interval"])
def test_a_policy_works_in_every_place(tmp_path, form):
    document = policy(profile(), gracePeriodSeconds=0)
    (tmp_path / "policy.yaml").write_text(yaml.safe_dump(document))
    written = {
        "inline": document,
        "file": "policy.yaml",
        "file with interval": {"policy": "policy.yaml", "interval": "4m"},
    }
    header = {"for": "6m"} | ({"autoscaling": {"descheduler": written[form]}} if form in written else {})
    record = played(tmp_path, header, workload("app", 1, 1), *[document] * (form == "manifest"))
    assert [pod.created_ns / 60e9 for pod in record.pods.values()] == [0, 4 if "interval" in form else 5]


@pytest.mark.slow
def test_an_experiment_stores_the_policy_and_not_its_path(tmp_path):
    (tmp_path / "rules.yaml").write_text(yaml.safe_dump(policy(profile(evictor={"labelSelector": CACHE}))))
    trace = {"generate": {"nodes": 6, "pods": 5}, "replay": {"mode": "timestamp", "horizon": "20m"}}
    experiment = {"name": "e", "trace": trace, "autoscaling": {"descheduler": "rules.yaml"}}
    (tmp_path / "e.yaml").write_text(yaml.safe_dump(experiment))
    run_experiment(tmp_path / "e.yaml", tmp_path / "out", jobs=1, progress=False)
    (stored,) = (path.read_text() for path in (tmp_path / "out").glob("runs/*/run.json"))
    assert "maxPodLifeTimeSeconds" in stored and "rules.yaml" not in stored


@pytest.mark.parametrize(
    ("wrong", "line", "message"),
    [
        (
            profile("LowNodeUtilization", LOW | {"metricsUtilization": {"source": "Prometheus"}}),
            "metricsUtilization:",
            "not modelled: write",
        ),
        (profile(args={"maxPodLifetimeSeconds": 1}), "maxPodLifetimeSeconds:", "did you mean 'maxPodLifeTimeSeconds'"),
        (profile(evictor={"nodeFits": True}), "nodeFits:", "did you mean 'nodeFit'"),
        (profile(args=OLD | {"namespaces": {"include": ["a"], "exclude": ["b"]}}), "namespaces:", "not both"),
        (profile("PodLifetime"), "name: PodLifetime", "PodLifeTime"),
        (profile() | {"plugins": {"balance": {"enabled": ["PodLifeTime"]}}}, "balance:", "under 'deschedule'"),
    ],
)
def test_a_fault_is_reported_with_its_line(tmp_path, wrong, line, message):
    with pytest.raises(InputError, match=message) as caught:
        played(tmp_path, {"for": "1m"}, policy(wrong))
    number = int(caught.value.where.rpartition(":")[2])
    assert line in (tmp_path / "play.yaml").read_text().splitlines()[number - 1]


@pytest.mark.parametrize("version", ["v1alpha1", "v1alpha2"])
@pytest.mark.parametrize("route", ["manifest", "key", "file"])
def test_the_layout_of_v1alpha1_is_called_outdated(tmp_path, version, route):
    strategies = {"RemoveDuplicates": {"enabled": True}}
    old = {"apiVersion": f"descheduler/{version}", "kind": "DeschedulerPolicy", "strategies": strategies}
    (tmp_path / "old.yaml").write_text(yaml.safe_dump(old))
    documents = {
        "manifest": [{"for": "1m"}, old],
        "key": [{"autoscaling": {"descheduler": old}}],
        "file": [{"autoscaling": {"descheduler": "old.yaml"}}],
    }
    with pytest.raises(InputError, match=r"outdated layout.*v1alpha2.*`strategies` with `profiles`"):
        played(tmp_path, *documents[route])


def test_a_scenario_has_one_policy_from_its_start(tmp_path):
    with pytest.raises(InputError, match="whole scenario"):
        played(tmp_path, {"for": "5m"}, {"at": "1m"}, policy(profile()))
    with pytest.raises(InputError, match="configures the descheduler too"):
        played(tmp_path, {"autoscaling": {"descheduler": policy(profile())}}, policy(profile()))


def test_a_policy_without_strategies_gets_a_warning(tmp_path):
    with pytest.warns(ManifestWarning, match="enables no strategy"):
        played(tmp_path, {"for": "6m"}, policy(profile() | {"plugins": None}))


@pytest.mark.slow
def test_a_replay_of_bare_pods_is_refused_since_the_descheduler_moves_none():
    jobs = pd.DataFrame({"job": ["a"], "submit": 0, "run": 400, "cpu": 1, "mem_gb": 1})
    nodes = pd.DataFrame({"name": ["n0", "n1"], "cpu": 4, "mem_gb": 8})
    keys = {"autoscaling": {"descheduler": policy(profile())}, "nodes": nodes, "jobs": 1}
    with pytest.raises(InputError, match="expand: workloads"):
        evaluate({"default": {}}, jobs, replay={"expand": "pods", "horizon": "6m"}, **keys)
    result = evaluate({"default": {}}, jobs, replay={"expand": "workloads", "horizon": "6m"}, **keys)
    assert len(result.table("pods")) > 1
