"""Pods that have to go when a node runs short of memory or disk, in upstream's order."""

from __future__ import annotations

from typing import Any

import pytest

from ksched.objects.core.node import Node
from ksched.objects.machinery.meta import condition_of
from ksched.sim import SECOND
from ksched.testing import make_node
from tests.unit.cluster.harness import History, cluster
from tests.unit.cluster.kubelet.stories import manifest


class Crowd:
    """Pods (name -> request, use from 5 s on, priority) on a node with 10 Gi of memory and 100 Gi of disk."""

    def __init__(self, pods: dict[str, tuple[str, str, int]], what: str = "memory") -> None:
        self.cluster = made = cluster(scheduler=None, nodes=0)
        made.client.create(make_node("n0", cpu=100, memory="10Gi", resources={"ephemeral-storage": "100Gi"}))
        made.run(0)
        self.history = History(made)
        resource = "memory" if what == "memory" else "ephemeral-storage"
        for name, (request, use, priority) in pods.items():
            pod = manifest(
                f"{{containers: [{{name: main, resources: {{requests: {{{resource}: '{request}'}}}}}}], "
                f"does: {{main: {{{what}: {{5s: '{use}'}}}}}}}}",
                name,
            )
            made.client.create(pod.replaced(spec=pod.spec.replaced(node_name="n0", priority=priority)))

    def evicted(self, until: int) -> list[tuple[str, float]]:
        self.cluster.run(until * SECOND)
        found = {}
        for time, _, _, key, body in self.history.of("pods/"):
            if body and body["status"].get("reason") == "Evicted":
                found.setdefault(key.rpartition("/")[2], time)
        return list(found.items())

    def node(self) -> Node:
        return self.cluster.kubelets["n0"].capacity.node


def test_pods_are_evicted_by_usage_over_request_then_priority_then_how_much_more() -> None:
    pods = {
        "fits": ("4Gi", "3Gi", 0),
        "important": ("1Gi", "3Gi", 100),
        "greedy": ("1Gi", "3Gi", 0),
        "modest": ("1Gi", "2Gi", 0),
        "late": ("0", "1Gi", 0),
    }
    # 12 Gi are used; without greedy 9 Gi are
    assert Crowd(pods).evicted(600) == [("greedy", 10)]
    # 14 Gi: after greedy, the one with 1 Gi more than requested goes that came first
    pods["fits"] = ("8Gi", "5Gi", 0)
    crowd = Crowd({name: (request if name != "fits" else "4Gi", use, p) for name, (request, use, p) in pods.items()})
    assert [name for name, _ in crowd.evicted(600)] == ["greedy", "fits"]


def test_the_nodes_condition_and_taint_follow_and_last_five_minutes() -> None:
    crowd = Crowd({"a": ("1Gi", "11Gi", 0)})
    crowd.cluster.run(16 * SECOND)

    def pressure() -> tuple[Any, list[str]]:
        condition = condition_of(crowd.node().status.conditions, "MemoryPressure")
        return condition and condition.status, [taint.key or "" for taint in crowd.node().spec.taints]

    assert pressure() == ("True", ["node.kubernetes.io/memory-pressure"])
    best_effort = manifest("{containers: [{name: main}]}", "b")
    crowd.cluster.client.create(best_effort.replaced(spec=best_effort.spec.replaced(node_name="n0")))
    crowd.cluster.run(17 * SECOND)
    status = crowd.history.of("pods/default/b")[-1][4]["status"]
    assert (status["phase"], status["reason"]) == ("Failed", "Evicted")
    assert status["message"] == "Pod was rejected: The node had condition: [MemoryPressure]. "
    crowd.cluster.run(320 * SECOND)
    assert pressure() == ("False", [])


def test_a_shortage_that_comes_back_is_not_left_for_five_minutes() -> None:
    crowd = Crowd({"a": ("1Gi", "11Gi", 0)})
    crowd.evicted(60)
    pod = manifest(
        "{containers: [{name: main, resources: {requests: {memory: 1Gi}}}], does: {main: {memory: 12Gi}}}", "b"
    )
    crowd.cluster.client.create(pod.replaced(spec=pod.spec.replaced(node_name="n0", priority=0)))
    crowd.evicted(72)
    assert crowd.history.of("pods/default/b")[-1][4]["status"]["phase"] == "Failed"


@pytest.mark.slow
def test_an_evicted_pod_says_why() -> None:
    crowd = Crowd({"a": ("1Gi", "11Gi", 0)})
    crowd.evicted(100)
    status = crowd.history.of("pods/default/a")[-1][4]["status"]
    assert status["phase"] == "Failed"
    assert status["message"] == (
        "The node was low on resource: memory. Threshold quantity: 100Mi, available: -924Mi. "
        "Container main was using 11Gi, request is 1Gi, has larger consumption of memory. "
    )
    disruption = next(c for c in status["conditions"] if c["type"] == "DisruptionTarget")
    assert (disruption["status"], disruption["reason"]) == ("True", "TerminationByKubelet")


def test_a_full_disk_is_relieved_in_the_same_way() -> None:
    crowd = Crowd({"a": ("10Gi", "50Gi", 0), "b": ("10Gi", "40Gi", 0)}, "disk")
    assert crowd.evicted(100) == [("a", 10)]


@pytest.mark.parametrize(("cut_s", "healed_s", "expected"), [(3, 400, "False"), (3, 100, "True"), (20, 100, "True")])
def test_a_node_shows_its_present_pressure_after_a_partition(cut_s, healed_s, expected) -> None:
    crowd = Crowd({"a": ("1Gi", "11Gi", 0)})
    crowd.cluster.run(cut_s * SECOND)
    crowd.cluster.kubelets.cut_off("n0")
    crowd.cluster.run(healed_s * SECOND)
    crowd.cluster.kubelets.reconnect("n0")
    crowd.cluster.run((healed_s + 20) * SECOND)
    assert condition_of(crowd.node().status.conditions, "MemoryPressure").status == expected
    assert len(crowd.node().spec.taints) == (expected == "True")
