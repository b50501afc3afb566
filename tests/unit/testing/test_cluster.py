"""The cluster for tests: its example runs, and what it says when something never comes about."""

from __future__ import annotations

from pathlib import Path

import numpy as np
import pytest

from ksched.errors import InputError
from ksched.testing import Cluster, make_node, make_pod
from tests.unit.messages import Mentions

WEB = """
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  replicas: REPLICAS
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec: {containers: [{name: web, image: "web:1"}]}
"""


class Last:
    """Prefers the last node."""

    name = "Last"

    def score(self, cycle, pod, nodes):
        return nodes.rows * 100


def test_nodes_come_from_manifests_and_a_policy_is_a_profile_or_a_plugin(tmp_path: Path) -> None:
    (tmp_path / "nodes.yaml").write_text(
        "\n---\n".join(
            f"{{apiVersion: v1, kind: Node, metadata: {{name: {name}}}, status: {{allocatable: {{cpu: 4, pods: 9}}}}}}"
            for name in ("a", "b")
        )
    )
    profile = {"profiles": [{"plugins": {"score": {"disabled": [{"name": "*"}]}}}]}
    cluster = Cluster(tmp_path / "nodes.yaml", profile=profile, plugins=[Last])
    cluster.apply([make_pod(f"p{i}", cpu=1) for i in range(3)])
    cluster.until(lambda now: len(now.pods()) == 3 and all(pod.spec.node_name for pod in now.pods().values()))
    assert {pod.spec.node_name for pod in cluster.pods().values()} == {"b"}


def test_applying_again_replaces_the_object() -> None:
    cluster = Cluster(2)
    for replicas in (1, 3):
        cluster.apply(WEB.replace("REPLICAS", str(replicas)))
        assert cluster.until("Deployment web is Available").spec.replicas == replicas
        cluster.until(lambda now, wanted=replicas: len(now.pods()) == wanted)


def test_time_passes_only_until_the_condition_holds() -> None:
    cluster = Cluster([make_node("n")], options={"runtime": {"pull_image": "2s"}})
    cluster.apply(make_pod("p"))
    assert cluster.until("default/p is Running").spec.node_name == "n"
    assert cluster.kernel.now == 2 * 10**9
    cluster.client.delete(type(make_pod("p")), "default", "p")
    assert cluster.until("p is Deleted")


def test_what_never_comes_about_is_said_with_the_state_of_all_pods() -> None:
    cluster = Cluster(1)
    cluster.apply([make_pod("big", cpu=64), make_pod("small")])
    with pytest.raises(AssertionError) as failure:
        cluster.until("big is Running", within="10m")
    first, big, small = str(failure.value).splitlines()
    assert first == Mentions("'big is Running'", "not", "10m")
    assert big.startswith("  default/big is Pending on no node: 0/1 nodes are available: 1 Insufficient cpu.")
    assert small == "  default/small is Running on n0"
    with pytest.raises(AssertionError, match="there are no pods"):
        Cluster(0).until("p is Running")


@pytest.mark.parametrize(
    ("wrong", "message"),
    [("web-0 Running", "valid condition"), ("Jobb a is Complete", "did you mean Job?")],
)
def test_a_condition_that_makes_no_sense_is_said_at_once(wrong: str, message: str) -> None:
    with pytest.raises(InputError) as refused:
        Cluster(1).until(wrong)
    assert message in str(refused.value)


def test_an_object_that_the_api_server_refuses_is_said() -> None:
    with pytest.raises(InputError, match=r"refused Pod default/p: Invalid \(422\)"):
        Cluster(1).apply("{apiVersion: v1, kind: Pod, metadata: {name: p}, spec: {containers: []}}")


def test_an_object_that_was_read_back_can_be_applied():
    cluster = Cluster(1)
    cluster.apply(make_pod("web"))
    stale = cluster.until("web is Running")
    cluster.apply(stale.replaced(metadata=stale.metadata.replaced(labels={"tier": "back"})))
    cluster.apply(stale.replaced(metadata=stale.metadata.replaced(labels={"tier": "front"})))
    changed = cluster.pods()["default/web"]
    assert (changed.metadata.uid, changed.metadata.labels) == (stale.metadata.uid, {"tier": "front"})
    other = Cluster(1)
    other.apply(changed)
    assert other.until("web is Running").spec.node_name == "n0"


class WidestFirst:
    name = "WidestFirst"

    def queue_sort_key(self, pod, queued_at):
        return -pod.request("cpu")


def test_a_plugin_may_order_the_queue():
    cluster = Cluster([make_node("closed", unschedulable=True)], plugins=[WidestFirst])
    cluster.apply([make_pod("narrow", cpu=1), make_pod("wide", cpu=2)])
    cluster.run(20 * 10**9)
    cluster.apply(make_node("open", pods=1))
    assert cluster.until("wide is Running").spec.node_name == "open"


class OldNodes:
    name = "OldNodes"

    def score(self, cycle, pod, nodes):
        age_s = [cycle.seconds_since(node.metadata.creation_timestamp) for node in nodes.objects]
        return np.array(age_s) + (nodes.label("typo") == "x")


def test_mistakes_are_warned_of_once_and_a_node_ages_from_its_arrival(capsys):
    cluster = Cluster([make_node("first")], plugins=[OldNodes])
    cluster.run(90 * 10**9)
    late = make_node("late")
    cluster.apply(late.replaced(metadata=late.metadata.replaced(creation_timestamp="2020-01-01T00:00:00Z")))
    for name in "abc":
        cluster.apply(make_pod(name))
        assert cluster.until(f"{name} is Running").spec.node_name == "first"
    printed = capsys.readouterr().err.splitlines()
    assert [sum(word in line for line in printed) for word in ('"typo"', "creationTimestamp")] == [1, 1]
