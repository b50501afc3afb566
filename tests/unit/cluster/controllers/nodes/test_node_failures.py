"""What becomes of pods when their machine fails: controllers replace theirs, a bare pod is lost."""

from __future__ import annotations

from typing import Any

import pytest

from ksched.objects.core.node import Node
from ksched.objects.core.pod import Pod
from ksched.objects.machinery.meta import condition_of
from ksched.testing import Cluster, make_pod

DEPLOYMENT = """
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  replicas: 2
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      containers: [{name: main, image: web}]
"""


def started(*manifests: Any) -> Cluster:
    cluster = Cluster(nodes=3)
    for manifest in manifests:
        cluster.apply(manifest)
    cluster.run(cluster.kernel.now + 10**9)
    return cluster


def pods(cluster: Cluster) -> dict[str, Pod]:
    found: list[Pod] = []
    cluster.client.list(Pod, lambda result, error: found.extend(result.items))
    cluster.run(cluster.kernel.now)
    return {pod.name: pod for pod in found}


def node(cluster: Cluster, name: str) -> Node:
    found: list[Node] = []
    cluster.client.get(Node, None, name, lambda result, error: found.append(result))
    cluster.run(cluster.kernel.now)
    return found[0]


def seconds(cluster: Cluster, count: int) -> None:
    cluster.run(cluster.kernel.now + count * 10**9)


def test_a_deployment_replaces_what_a_failed_machine_takes_along_and_a_bare_pod_stays_lost() -> None:
    cluster = started(DEPLOYMENT, make_pod("bare", cpu=1))
    before = pods(cluster)
    machine = before["bare"].spec.node_name
    assert machine is not None
    on_machine = {name for name, pod in before.items() if pod.spec.node_name == machine}
    cluster.kubelets.fail(machine)

    seconds(cluster, 60)
    failed = node(cluster, machine)
    ready = condition_of(failed.status.conditions, "Ready")
    assert ready is not None and (ready.status, ready.reason) == ("Unknown", "NodeStatusUnknown")
    assert [(taint.key, taint.effect) for taint in failed.spec.taints] == [
        ("node.kubernetes.io/unreachable", "NoSchedule"),
        ("node.kubernetes.io/unreachable", "NoExecute"),
    ]
    assert set(pods(cluster)) == set(before), "pods tolerate this for five minutes"

    seconds(cluster, 310)
    after = pods(cluster)
    running = [pod for pod in after.values() if pod.metadata.deletion_timestamp is None]
    assert len(running) == 2 and all(pod.spec.node_name != machine for pod in running)
    assert {name for name, pod in after.items() if pod.metadata.deletion_timestamp} == on_machine

    cluster.client.delete(Node, None, machine)
    seconds(cluster, 60)
    assert "bare" not in pods(cluster)
    assert len(pods(cluster)) == 2


def test_a_machine_that_is_back_in_time_starts_its_pods_again() -> None:
    cluster = started(make_pod("bare", cpu=1))
    machine = pods(cluster)["bare"].spec.node_name
    assert machine is not None
    cluster.kubelets.fail(machine)
    seconds(cluster, 100)
    assert condition_of(pods(cluster)["bare"].status.conditions, "Ready").status == "False"  # type: ignore[union-attr]
    cluster.kubelets.recover(machine)
    seconds(cluster, 20)
    pod = pods(cluster)["bare"]
    assert condition_of(pod.status.conditions, "Ready").status == "True"  # type: ignore[union-attr]
    assert pod.status.container_statuses[0].restart_count == 1
    assert node(cluster, machine).spec.taints == ()


def test_pods_of_a_node_that_is_deleted_are_collected() -> None:
    cluster = started(DEPLOYMENT)
    before = pods(cluster)
    machine = next(iter(before.values())).spec.node_name
    cluster.client.delete(Node, None, machine or "")
    seconds(cluster, 60)
    after = pods(cluster)
    assert len(after) == 2
    assert all(pod.spec.node_name != machine for pod in after.values())


def test_when_all_machines_fail_at_once_no_pod_is_evicted() -> None:
    cluster = started(DEPLOYMENT)
    for name in ("n0", "n1", "n2"):
        cluster.kubelets.fail(name)
    seconds(cluster, 600)
    assert all(pod.metadata.deletion_timestamp is None for pod in pods(cluster).values())


def test_a_node_whose_kubelet_never_reports_is_given_up_after_a_minute() -> None:
    cluster = Cluster(nodes=1, options={"apiserver": {"admission": "strict"}, "kubelet": {"enabled": False}})
    seconds(cluster, 50)
    assert node(cluster, "n0").status.conditions == ()
    seconds(cluster, 20)
    ready = condition_of(node(cluster, "n0").status.conditions, "Ready")
    assert ready is not None and (ready.status, ready.reason) == ("Unknown", "NodeStatusNeverUpdated")


def test_a_node_that_is_given_up_although_its_machine_works_says_that_it_is_ready() -> None:
    cluster = started(make_pod("bare", cpu=1))
    cluster.kubelets.fail("n0")
    seconds(cluster, 1)
    cluster.kubelets.recover("n0")
    seconds(cluster, 1)

    def give_up(found: Node) -> Node:
        ready = [c.replaced(status="Unknown", reason="NodeStatusUnknown") for c in found.status.conditions]
        return found.replaced(status=found.status.replaced(conditions=tuple(ready)))

    cluster.client.patch(Node, None, "n0", give_up, subresource="status")
    seconds(cluster, 10)
    ready = condition_of(node(cluster, "n0").status.conditions, "Ready")
    assert ready is not None and ready.status == "True"


def test_a_machine_may_fail_while_its_kubelet_hangs_and_is_back_when_both_are_over() -> None:
    cluster = started()
    for fault in ("fail", "stall", "recover"):
        getattr(cluster.kubelets, fault)("n0")
        seconds(cluster, 60)
    assert condition_of(node(cluster, "n0").status.conditions, "Ready").status == "Unknown"  # type: ignore[union-attr]
    cluster.kubelets.resume("n0")
    seconds(cluster, 60)
    assert condition_of(node(cluster, "n0").status.conditions, "Ready").status == "True"  # type: ignore[union-attr]


@pytest.mark.parametrize("cause", ["taint", "node deletion"])
def test_a_pod_that_reuses_the_name_of_a_disrupted_pod_is_not_deleted(cause: str) -> None:
    cluster = Cluster(nodes=3, options={"apiserver": {"response": "1s"}})
    cluster.apply(make_pod("bare", cpu=1))
    seconds(cluster, 20)
    old = cluster.pods()["default/bare"]
    replaced = []

    def replace_once_marked(event: Any) -> None:
        if condition_of(event.object.status.conditions, "DisruptionTarget") and not replaced:
            replaced.append(True)
            cluster.client.delete(Pod, "default", "bare", grace_seconds=0)
            cluster.kernel.call_later(1000, cluster.client.create, make_pod("bare", cpu=1))

    cluster.api.observe(Pod, replace_once_marked)
    cluster.kubelets.fail(old.spec.node_name)
    if cause == "node deletion":
        cluster.client.delete(Node, None, old.spec.node_name)
    seconds(cluster, 500)

    new = cluster.pods()["default/bare"]
    assert new.metadata.uid != old.metadata.uid
    assert (new.status.phase, new.metadata.deletion_timestamp) == ("Running", None)
