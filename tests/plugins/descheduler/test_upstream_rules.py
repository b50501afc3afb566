"""Refused evictions, invalid arguments and the finer rules of the strategies, as in descheduler 0.36."""

from __future__ import annotations

import pytest

from ksched.objects import ManifestWarning, Node, Pod, Taint
from ksched.sim import SECOND
from ksched.testing import Cluster, make_node, make_pod
from tests.plugins.descheduler.test_descheduler_policy import cluster, evicted, kube, policy, profile, set_status
from tests.unit.features.autoscaling.scaled import JOB, Scaled
from tests.unit.features.autoscaling.scenarios import played

LOW = "LowNodeUtilization"
HIGH = "HighNodeUtilization"
TAINTS = "RemovePodsViolatingNodeTaints"
APART = "RemovePodsViolatingInterPodAntiAffinity"
SPREAD = "RemovePodsViolatingTopologySpreadConstraint"
RESTARTS = "RemovePodsHavingTooManyRestarts"
HALF = {"thresholds": {"cpu": 20}, "targetThresholds": {"cpu": 50}}
GUARDED = {"guarded": "yes"}
BUDGET = kube(
    "PodDisruptionBudget", "none", "policy/v1", spec={"selector": {"matchLabels": GUARDED}, "minAvailable": 9}
)
WEB = {"app": "web"}
ANTI = "requiredDuringSchedulingIgnoredDuringExecution"


def apart(key, **more):
    return {"podAntiAffinity": {ANTI: [{"labelSelector": {"matchLabels": WEB}, "topologyKey": key, **more}]}}


def taint(scaled, name, *taints):
    scaled.cluster.client.patch(Node, None, name, lambda node: node.replaced(spec=node.spec.replaced(taints=taints)))


@pytest.mark.parametrize("limit", ["Total", "PerNode", "PerNamespace"])
def test_a_refused_eviction_does_not_count_towards_a_limit(limit):
    scaled = cluster(profile(), objects=[BUDGET], **{f"maxNoOfPodsToEvict{limit}": 2})
    for name in "abcde":
        scaled.add(name, node_name="n0", labels=GUARDED if name in "ac" else {})
    assert evicted(scaled) == ["b", "d"]


@pytest.mark.parametrize(("more", "expected"), [({}, "cde"), ({"evictionLimits": {"node": 2}}, "cd")])
def test_a_refused_pod_still_counts_on_its_node(more, expected):
    scaled = cluster(profile(LOW, HALF | more), objects=[BUDGET])
    scaled.add("a", "b", cpu=1, node_name="n0", labels=GUARDED)
    scaled.add(*"cdefgh", cpu=1, node_name="n0")
    assert evicted(scaled) == list(expected)


def test_pods_that_a_limit_holds_back_use_no_headroom():
    scaled = cluster(profile(LOW, HALF), maxNoOfPodsToEvictPerNode=1)
    scaled.add(*(f"a{number}" for number in range(10)), cpu=1, node_name="n0")
    scaled.add(*(f"b{number}" for number in range(9)), cpu=1, node_name="n1")
    assert evicted(scaled) == ["a0", "b0"]


def test_the_other_pod_of_a_conflict_goes_if_the_first_is_refused():
    scaled = cluster(profile(APART, {}), objects=[BUDGET])
    scaled.add("a", node_name="n0", labels=WEB | GUARDED, affinity=apart("zone"))
    scaled.add("b", node_name="n0", labels=WEB, affinity=apart("zone"))
    assert evicted(scaled) == ["b"]


class Counting:
    """A generator that does not follow its evictions, and so sees one state of the cluster."""

    name = "Counting"

    def balance(self, nodes, cycle):
        for pod in nodes.pods():
            if sum(not other.terminating for other in cycle.pods_on("n0")) == 9:
                yield pod


def test_a_generator_runs_to_its_end_unless_it_follows_an_eviction():
    scaled = Scaled({}, nodes=[make_node("n0")], descheduler={"strategies": {f"{__file__}:Counting": None}})
    scaled.add(*"abcdefghi", node_name="n0")
    assert len(evicted(scaled)) == 9


@pytest.mark.parametrize(
    ("name", "args", "message"),
    [
        (LOW, HALF | {"thresholds": {"cpu": 70}}, "thresholds.cpu must not exceed"),
        (LOW, HALF | {"thresholds": {"memory": 20}}, "the same resources"),
        (LOW, HALF | {"targetThresholds": {"cpu": 150}}, "targetThresholds.cpu is 150"),
        (HIGH, {"thresholds": {"cpu": -5}}, "thresholds.cpu is -5"),
        (HIGH, {"thresholds": {}}, "names no resource"),
        (RESTARTS, {"podRestartThreshold": 0}, "at least 1"),
        (TAINTS, {"includedTaints": ["a"], "excludedTaints": ["b"]}, "not both"),
        ("RemovePodsViolatingNodeAffinity", {}, "nodeAffinityType"),
        ("PodLifeTime", {"maxPodLifeTimeSeconds": -1}, "negative"),
        ("RemoveFailedPods", {"minPodLifetimeSeconds": -1}, "negative"),
        (LOW, {"thresholds": {"cpu": 0}, "targetThresholds": {"cpu": 100}}, ""),
        (LOW, HALF | {"thresholds": {"cpu": 70}, "useDeviationThresholds": True}, ""),
    ],
)
def test_arguments_that_upstream_refuses_run_with_a_warning(capsys, name, args, message):
    Cluster(2, options={"autoscaling": {"descheduler": policy(profile(name, args))}}).run(301 * SECOND)
    printed = capsys.readouterr().err
    assert message in printed
    assert printed.count(f"would refuse the arguments of {name}") == bool(message)


def test_a_scenario_has_that_warning_too(tmp_path):
    with pytest.warns(ManifestWarning, match="names no resource"):
        played(tmp_path, {"for": "6m"}, policy(profile(HIGH, {"thresholds": {}})))


def test_utilization_is_a_share_of_allocatable_not_of_capacity():
    nodes = [make_node(name, cpu=10) for name in ("n0", "n1")]
    capacity = make_node("large", cpu=40).status.capacity
    nodes = [node.replaced(status=node.status.replaced(capacity=capacity)) for node in nodes]
    scaled = Scaled({}, nodes=nodes, descheduler=policy(profile(LOW, HALF)))
    scaled.add(*"abcdefg", cpu=1, node_name="n0")
    assert evicted(scaled) == ["a", "b"]


def test_the_mean_leaves_out_nodes_without_the_resource():
    gpu = "example.org/gpu"
    nodes = [make_node("n0", resources={gpu: 10}), make_node("n1", resources={gpu: 10}), make_node("n2")]
    args = {"thresholds": {gpu: 10}, "targetThresholds": {gpu: 10}, "useDeviationThresholds": True}
    scaled = Scaled({}, nodes=nodes, descheduler=policy(profile(LOW, args)))
    scaled.add(*"abcdefgh", requests={gpu: 1}, node_name="n0")
    assert evicted(scaled) == ["a", "b", "c"], "the mean is 40%, so five may stay"


def test_a_soft_taint_keeps_a_node_from_being_a_destination():
    scaled = cluster(profile(LOW, HALF))
    scaled.add(*"abcdefg", cpu=1, node_name="n0")
    for name in ("n1", "n2"):
        taint(scaled, name, Taint(key="spare", effect="PreferNoSchedule"))
    assert evicted(scaled) == []


@pytest.mark.parametrize(("included", "expected"), [(None, ["a"]), ([], []), (["new="], []), (["new"], ["a"])])
def test_included_taints(included, expected):
    scaled = cluster(profile(TAINTS, {"includedTaints": included}))
    scaled.add("a", node_name="n0")
    taint(scaled, "n0", Taint(key="new", value="", effect="NoSchedule"))
    assert evicted(scaled) == expected


@pytest.mark.parametrize(
    "affinity", [apart("missing"), apart("zone", namespaceSelector={"matchLabels": {"no": "such"}})]
)
def test_anti_affinity_needs_no_label_on_one_node_and_ignores_namespace_selectors(affinity):
    scaled = cluster(profile(APART, {}))
    scaled.add("a", "b", node_name="n0", labels=WEB, affinity=affinity)
    assert evicted(scaled) == ["a"]


def test_duplicates_share_any_owner_and_may_differ_in_init_containers():
    scaled = cluster(profile("RemoveDuplicates", {}))
    for name in "ab":
        pod = make_pod(name, node_name="n0", initContainers=[{"name": "init", "image": name}]).to_dict()
        pod["metadata"]["ownerReferences"] = [JOB | {"controller": False}]
        scaled.cluster.client.create(Pod.model_validate(pod))
    assert evicted(scaled) == ["b"]


def test_restarts_are_ranked_within_each_node():
    scaled = cluster(profile(RESTARTS, {"podRestartThreshold": 1}), kubelets=False, maxNoOfPodsToEvictTotal=1)
    restarts = {"a": ("n0", 1), "b": ("n0", 2), "c": ("n1", 3)}
    for name, (node, _) in restarts.items():
        scaled.add(name, node_name=node)
    for name, (_, count) in restarts.items():
        set_status(scaled, name, {"phase": "Running", "containerStatuses": [{"name": "main", "restartCount": count}]})
    scaled.run(301)
    assert [pod.name for pod in scaled._every(Pod) if pod.metadata.deletion_timestamp] == ["b"]


def test_a_static_pod_stays():
    scaled = cluster(profile())
    scaled.add("a", node_name="n0", annotations={"kubernetes.io/config.source": "file"})
    assert evicted(scaled) == []


def spreading(**fields):
    rule = {"maxSkew": 1, "topologyKey": "zone", "whenUnsatisfiable": "DoNotSchedule"}
    rule["labelSelector"] = {"matchLabels": WEB}
    return {"labels": WEB, "topologySpreadConstraints": [rule], "node_name": "n0", **fields}


def test_spreading_counts_only_evictable_pods():
    scaled = cluster(profile(SPREAD, {}))
    scaled.add("a", **spreading())
    scaled.add("b", "c", owned=False, **spreading())
    assert evicted(scaled) == []


@pytest.mark.parametrize(
    ("first", "second"),
    [
        pytest.param({"priority": 5}, {}, id="the higher priority"),
        pytest.param({}, {"node_selector": {"zone": "a"}, "priority": 5}, id="the pod without a selector"),
        pytest.param({}, {"cpu": 8, "priority": 5}, id="the pod that fits elsewhere"),
    ],
)
def test_spreading_takes(first, second):
    scaled = cluster(profile(SPREAD, {}))
    for name in ("n1", "n2"):
        scaled.add(f"on-{name}", cpu=5, node_name=name)
    scaled.add("first", **spreading(**first))
    scaled.add("second", **spreading(**second))
    assert evicted(scaled) == ["first"]
