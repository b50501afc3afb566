"""When the cluster-autoscaler adds and removes nodes."""

from __future__ import annotations

import pytest

from ksched.features.autoscaling.cluster_autoscaler.scale_down import SAFE_TO_EVICT, Drainability, verdict
from ksched.framework.listers import Listers
from ksched.objects import Node
from ksched.objects.manifests import parse
from ksched.runs.scaler_options.cluster_autoscaler import ClusterAutoscalerOptions
from ksched.sim import SECOND
from ksched.testing import make_node, make_pod
from tests.unit.features.autoscaling.scaled import Scaled

MINUTE = 60


def groups(**changes):
    return {"a": {"resources": {"cpu": 4, "memory": "16Gi"}, "max": 3, "start_up": "60s"} | changes}


def test_pods_without_a_node_get_one_at_the_next_look_that_finds_them_old_enough():
    scaled = Scaled(groups(), scaler="cluster-autoscaler")
    scaled.run(9)
    scaled.add("p0", "p1", "p2", cpu=2)
    scaled.run(19)
    assert scaled.cloud.size("a") == 0, "at 10 s the pods are new: more may come"
    scaled.run(20)
    assert (scaled.cloud.size("a"), scaled.nodes) == (2, [])
    scaled.run(79)
    assert scaled.nodes == []
    scaled.run(81)
    assert scaled.nodes == ["a-0", "a-1"]
    scaled.run(90)
    assert None not in scaled.places.values()
    scaled.run(600)
    assert scaled.cloud.size("a") == 2, "nodes on their way count"


def test_no_group_grows_beyond_its_max_or_for_pods_it_cannot_help():
    scaled = Scaled(groups(max=2), scaler="cluster-autoscaler")
    scaled.add("large", cpu=5)
    scaled.add(*(f"p{i}" for i in range(5)), cpu=4)
    scaled.add("worthless", cpu=1, priority=-11)
    scaled.run(10 * MINUTE)
    assert scaled.nodes == ["a-0", "a-1"]
    assert sum(node is not None for node in scaled.places.values()) == 2


def test_the_machine_of_a_node_that_somebody_deletes_is_paid_for_no_longer():
    scaled = Scaled(groups(start=2), scaler="cluster-autoscaler")
    scaled.run(30)
    scaled.cluster.client.delete(Node, None, "a-0", grace_seconds=0)
    scaled.run(60)
    assert scaled.cloud.size("a") == 1
    assert [machine.returned for machine in scaled.cloud.machines] == [30 * SECOND, None]


def test_an_empty_node_goes_once_it_was_unneeded_for_ten_minutes():
    scaled = Scaled(groups(min=1, start=3), scaler="cluster-autoscaler")
    scaled.run(10 * MINUTE + 15)
    assert len(scaled.nodes) == 3, "unneeded since 10 s, and longer than ten minutes at 620 s"
    scaled.run(10 * MINUTE + 26)
    assert scaled.nodes == ["a-2"], "together, and not below the minimum"
    scaled.run(60 * MINUTE)
    assert scaled.nodes == ["a-2"]


def test_somebody_may_delete_a_node_that_is_about_to_go():
    options = {"kind": "cluster-autoscaler", "node_delete_delay_after_taint": "30s"}
    scaled = Scaled(groups(min=1, start=3), scaler=options)
    scaled.run(10 * MINUTE + 21)
    scaled.cluster.client.delete(Node, None, "a-0", grace_seconds=0)
    scaled.run(12 * MINUTE)
    assert scaled.nodes == ["a-2"]


def test_a_hardly_used_node_is_drained_when_its_pods_fit_elsewhere():
    scaled = Scaled(groups(start=2), scaler="cluster-autoscaler")
    scaled.add("p0", "p1", "p2", cpu=1)
    scaled.run(1)
    assert len(set(scaled.places.values())) == 2
    scaled.run(12 * MINUTE)
    assert scaled.nodes == sorted(set(scaled.places.values())) and len(scaled.nodes) == 1


@pytest.mark.parametrize(
    ("pod", "stays"),
    [
        pytest.param({"owned": False}, True, id="no controller"),
        pytest.param({"owned": False, "annotations": {SAFE_TO_EVICT: "true"}}, False, id="no controller, but safe"),
        pytest.param({"annotations": {SAFE_TO_EVICT: "false"}}, True, id="not safe"),
        pytest.param({"volumes": [{"name": "v", "emptyDir": {}}]}, True, id="local storage"),
        pytest.param({"volumes": [{"name": "v", "emptyDir": {"medium": "Memory"}}]}, False, id="memory"),
        pytest.param({"cpu": 3}, True, id="used enough"),
    ],
)
def test_what_keeps_a_node(pod, stays):
    scaled = Scaled(groups(start=1), nodes=[make_node("other", cpu=8)], scaler="cluster-autoscaler")
    scaled.add("p", **({"cpu": 1, "node_name": "a-0"} | pod))
    scaled.run(12 * MINUTE)
    assert ("a-0" in scaled.nodes) is stays


def test_a_disruption_budget_keeps_a_node():
    budget = {
        "apiVersion": "policy/v1",
        "kind": "PodDisruptionBudget",
        "metadata": {"name": "b", "namespace": "default"},
        "spec": {"selector": {"matchLabels": {"app": "x"}}, "minAvailable": 1},
    }
    pod = make_pod("p", labels={"app": "x"})
    owner = {"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": "r", "uid": "1", "controller": True}
    pod = parse(pod.to_dict() | {"metadata": pod.to_dict()["metadata"] | {"ownerReferences": [owner]}})
    options = ClusterAutoscalerOptions()
    for allowed, expected in ((0, Drainability.BLOCKS), (1, Drainability.MOVES)):
        objects = Listers([parse(budget | {"status": {"disruptionsAllowed": allowed}})])
        assert verdict(pod, objects, options) is expected


def test_a_node_that_takes_too_long_is_given_up_and_its_group_left_alone():
    options = {"kind": "cluster-autoscaler", "max_node_provision_time": "2m"}
    scaled = Scaled(groups(start_up="1h"), scaler=options)
    scaled.add("p", cpu=1)
    scaled.run(3 * MINUTE)
    first, *_ = scaled.cloud.machines
    assert (first.ordered, first.returned) == (10 * 10**9, 130 * 10**9)
    assert scaled.cloud.size("a") == 0 and scaled.scaling.may_help
    scaled.run(8 * MINUTE)
    assert [machine.ordered // 10**9 for machine in scaled.cloud.machines] == [10, 430], "after five minutes"
