"""DaemonSets: which nodes get a pod, and how pods are replaced."""

from __future__ import annotations

import random
from collections import Counter
from typing import Any

import pytest

from ksched.cluster.controllers.apps.daemon_census import Census
from ksched.cluster.controllers.apps.daemonset import DaemonSetController
from ksched.objects import Node, Pod
from ksched.objects.apis.apps import DaemonSet
from ksched.objects.core.node import Taint
from ksched.testing import make_node
from tests.unit.cluster.harness import SECOND, History, cluster
from tests.unit.cluster.workloads import change_image, listed, workload


class ByAffinity:
    """Binds each pod to the node that its DaemonSet made it for."""

    def __init__(self, made: Any) -> None:
        self._client = made.api.client("scheduler")
        self._client.informer(Pod, field_selector="spec.nodeName=", on_add=self._bind)

    def _bind(self, pod: Pod) -> None:
        required = pod.spec.affinity.node_affinity.required_during_scheduling_ignored_during_execution  # type: ignore[union-attr]
        (field,) = required.node_selector_terms[0].match_fields  # type: ignore[union-attr]
        self._client.bind(pod.namespace or "", pod.name, field.values[0])


def nodes_with_pods(made: Any) -> list[str]:
    return sorted(pod.spec.node_name for pod in listed(made, Pod))


def test_every_node_gets_a_pod_that_tolerates_its_troubles() -> None:
    made = cluster(scheduler=ByAffinity)
    made.client.create(workload("DaemonSet", "d"))
    made.run(10 * SECOND)
    assert nodes_with_pods(made) == ["n0", "n1"]
    made.client.create(make_node("n2", cpu=8, memory="32Gi"))
    made.run(20 * SECOND)
    assert nodes_with_pods(made) == ["n0", "n1", "n2"]
    (known,) = listed(made, DaemonSet)
    assert (known.status.desired_number_scheduled, known.status.number_available) == (3, 3)
    tolerated = {toleration.key for toleration in listed(made, Pod)[0].spec.tolerations}
    assert {"node.kubernetes.io/not-ready", "node.kubernetes.io/unschedulable"} <= tolerated


def test_a_taint_keeps_new_pods_off_and_drives_old_ones_away_only_with_no_execute() -> None:
    made = cluster(scheduler=ByAffinity)
    made.client.create(workload("DaemonSet", "d"))
    made.run(10 * SECOND)

    def taint(name: str, effect: str) -> None:
        added = (Taint(key="mine", effect=effect),)
        made.client.patch(Node, None, name, lambda node: node.replaced(spec=node.spec.replaced(taints=added)))

    taint("n0", "NoSchedule")
    taint("n1", "NoExecute")
    made.run(100 * SECOND)
    assert nodes_with_pods(made) == ["n0"]
    assert listed(made, DaemonSet)[0].status.number_misscheduled == 1


def test_the_work_for_a_new_node_does_not_grow_with_the_cluster(monkeypatch) -> None:
    made = cluster(scheduler=ByAffinity, nodes=6)
    made.client.create(workload("DaemonSet", "d"))
    made.run(10 * SECOND)
    visited = set()
    pods_on = Census.pods_on
    monkeypatch.setattr(Census, "pods_on", lambda census, node: visited.add(node) or pods_on(census, node))
    made.client.create(make_node("new", cpu=8, memory="32Gi"))
    made.run(20 * SECOND)
    assert visited == {"new"}
    assert listed(made, DaemonSet)[0].status.number_available == 7


def change_at_random(made: Any, draw: random.Random) -> None:
    """Change a node, a pod or the template."""

    def patch(obj: Any, part: str, **fields: Any) -> None:
        def change(current: Any) -> Any:
            return current.replaced(**{part: getattr(current, part).replaced(**fields)})

        made.client.patch(type(obj), obj.metadata.namespace, obj.name, change)

    nodes = listed(made, Node)
    node = draw.choice(nodes)
    changes = [
        lambda: made.client.create(make_node(f"m{draw.getrandbits(30)}", cpu=8, memory="32Gi")),
        lambda: patch(node, "spec", taints=(Taint(key="mine", effect=draw.choice(["NoSchedule", "NoExecute"])),)),
        lambda: patch(node, "spec", taints=()),
        lambda: change_image(made, listed(made, DaemonSet)[0], f"app:{draw.randrange(3)}"),
    ]
    if len(nodes) > 1:
        changes.append(lambda: made.client.delete(Node, None, node.name))
    if pods := listed(made, Pod):
        pod = draw.choice(pods)
        changes.append(lambda: made.client.delete(Pod, pod.namespace, pod.name))
        changes.append(lambda: patch(pod, "metadata", labels={}))
        changes.append(lambda: patch(pod, "metadata", owner_references=()))
    draw.choice(changes)()


@pytest.mark.slow
@pytest.mark.parametrize("surge", [0, 1])
def test_the_census_equals_one_that_is_taken_anew(monkeypatch, surge) -> None:
    def state(census: Census) -> Any:
        return census.counts, census.unsettled, census.outdated, census.by_node(), census.stranded()

    def checked(controller: Any, daemon_set: DaemonSet, digest: str) -> Any:
        is_disputed = bool(controller._censuses.of(daemon_set).disputed)
        census = yield from incremental(controller, daemon_set, digest)
        if not is_disputed:
            anew = Census(controller._context, daemon_set, (yield from controller._pods.claim(daemon_set)))
            anew.refresh(daemon_set, digest)
            assert state(census) == state(anew)
        checks[is_disputed] += 1
        return census

    checks: Counter[bool] = Counter()
    incremental = DaemonSetController._census
    monkeypatch.setattr(DaemonSetController, "_census", checked)
    made = cluster(scheduler=ByAffinity, nodes=4)
    strategy = {"type": "RollingUpdate", "rollingUpdate": {"maxSurge": surge, "maxUnavailable": 1 - surge}}
    made.client.create(workload("DaemonSet", "d", updateStrategy=strategy, minReadySeconds=5))
    draw = random.Random(surge)
    for step in range(1, 60):
        made.run(3 * step * SECOND)
        change_at_random(made, draw)
    assert checks[False] > 100
    assert checks[True] > 0


def alive(history: History) -> list[Counter[str]]:
    """After each event the number of pods on each node that are not going."""
    pods: dict[str, str] = {}
    counts = []
    for _, _, verb, key, body in history.of("pods/"):
        if verb == "delete" or "deletionTimestamp" in body["metadata"]:
            pods.pop(key, None)
        elif "nodeName" in body["spec"]:
            pods[key] = body["spec"]["nodeName"]
        counts.append(Counter(pods.values()))
    return counts


def test_an_update_goes_from_node_to_node() -> None:
    made = cluster(scheduler=ByAffinity, nodes=3)
    made.client.create(workload("DaemonSet", "d"))
    made.run(10 * SECOND)
    history = History(made)
    change_image(made, listed(made, DaemonSet)[0], "app:2")
    made.run(300 * SECOND)
    assert {pod.spec.containers[0].image for pod in listed(made, Pod)} == {"app:2"}
    settled = [count for count in alive(history) if count.total() >= 2]
    assert min(count.total() for count in settled) == 2
    assert max(max(count.values()) for count in settled) == 1


def test_with_surge_the_new_pod_comes_before_the_old_one_goes() -> None:
    made = cluster(scheduler=ByAffinity)
    strategy = {"type": "RollingUpdate", "rollingUpdate": {"maxSurge": 1, "maxUnavailable": 0}}
    made.client.create(workload("DaemonSet", "d", updateStrategy=strategy))
    made.run(10 * SECOND)
    history = History(made)
    change_image(made, listed(made, DaemonSet)[0], "app:2")
    made.run(300 * SECOND)
    assert {pod.spec.containers[0].image for pod in listed(made, Pod)} == {"app:2"}
    assert max(count.total() for count in alive(history)) == 3
