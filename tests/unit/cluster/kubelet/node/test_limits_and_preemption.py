"""Allocatable memory, storage and pod-level limits, and the admission of critical pods."""

from __future__ import annotations

import pytest

from ksched.objects import Quantity
from ksched.sim import SECOND
from ksched.testing import Cluster, make_node, make_pod

BEHAVIOR = "ksched.dev/containers"


def container(name="c", **resources):
    return {"name": name, "image": "c", "resources": resources}


def states(cluster, seconds=30):
    cluster.run(cluster.kernel.now + seconds * SECOND)
    return {pod.name: pod.status.reason or pod.status.phase for pod in cluster.pods().values()}


@pytest.mark.parametrize(("used", "state"), [("12Gi", "Running"), ("12289Mi", "Evicted")])
def test_pods_may_use_the_allocatable_memory_and_no_more(used, state):
    node = make_node("n", memory="12Gi")
    capacity = {**node.status.allocatable, "memory": Quantity.parse("16Gi")}
    cluster = Cluster([node.replaced(status=node.status.replaced(capacity=capacity))])
    cluster.apply(make_pod("p", annotations={BEHAVIOR: f"{{c: {{memory: {used}}}}}"}, containers=[container()]))
    assert states(cluster) == {"p": state}


@pytest.mark.parametrize(
    ("written", "message"),
    [
        ("{a: {disk: 1Gi}, b: {disk: 2Gi}}", None),
        ("{a: {disk: 2Gi}}", 'Container a exceeded its local ephemeral storage limit "1Gi". '),
        ("{b: {disk: 4Gi}}", "Pod ephemeral local storage usage exceeds the total limit of containers 3Gi. "),
    ],
)
def test_ephemeral_storage_limits(written, message):
    cluster = Cluster([make_node("n", resources={"ephemeral-storage": "100Gi"})])
    containers = [container(name, limits={"ephemeral-storage": limit}) for name, limit in (("a", "1Gi"), ("b", "2Gi"))]
    cluster.apply(make_pod("p", annotations={BEHAVIOR: written}, containers=containers))
    assert states(cluster) == {"p": "Evicted" if message else "Running"}
    assert cluster.pods()["default/p"].status.message == message


def test_a_pod_level_memory_limit_kills_a_container():
    cluster, spec = Cluster(1), {"resources": {"limits": {"memory": "1Gi"}}, "restartPolicy": "Never"}
    cluster.apply(make_pod("p", annotations={BEHAVIOR: "{c: {memory: 2Gi}}"}, containers=[container()], **spec))
    assert cluster.until("p is Failed").status.container_statuses[0].state.terminated.reason == "OOMKilled"


def critical(name, cpu, **fields):
    return make_pod(name, cpu=cpu, node_name="n0", priorityClassName="system-node-critical", **fields)


@pytest.mark.parametrize(
    ("cpu", "victims"), [("400m", {"small"}), (1, {"large"}), (2, {"small", "large"}), (3, {"guaranteed", "large"})]
)
def test_a_critical_pod_displaces_few_and_small_pods_of_the_lowest_class(cpu, victims):
    cluster = Cluster(1)
    guaranteed = make_pod("guaranteed", containers=[container(limits={"cpu": 2, "memory": "1Gi"})])
    cluster.apply([guaranteed, make_pod("small", cpu="500m"), make_pod("large", cpu="1500m"), make_pod("idle")])
    states(cluster)
    cluster.apply(critical("agent", cpu))
    assert {name: state for name, state in states(cluster).items() if state != "Running"} == dict.fromkeys(
        victims, "Preempting"
    )


def test_a_critical_pod_starts_once_its_victim_has_stopped():
    cluster = Cluster(1)
    slow = {"annotations": {BEHAVIOR: "{c: {stop: 20s}}"}, "containers": [container(requests={"cpu": 4})]}
    cluster.apply(make_pod("slow", **slow))
    states(cluster)
    cluster.apply(critical("agent", 1))
    cluster.until("agent is Running")
    assert cluster.kernel.now == 50 * SECOND


def test_a_critical_pod_displaces_nobody_in_vain():
    cluster = Cluster(1)
    cluster.apply([critical("first", 2), make_pod("plain", cpu=2)])
    states(cluster)
    cluster.apply([critical("large", 3), critical("elsewhere", 1, node_selector={"disk": "ssd"})])
    rejected = {"large": "UnexpectedAdmissionError", "elsewhere": "NodeAffinity"}
    assert states(cluster) == {"first": "Running", "plain": "Running", **rejected}
