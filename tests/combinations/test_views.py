"""What a plugin is shown equals the cluster."""

from collections import Counter

import numpy as np
import pytest

import ksched
from ksched.framework.cache import SchedulerCache
from ksched.tables import PodView
from ksched.testing import Cluster, make_node, make_pod

from .views import first_false_view

pytestmark = pytest.mark.slow


@pytest.mark.sample(7)
@pytest.mark.parametrize("seed", range(64))
def test_a_random_experiment_shows_nothing_false(seed):
    assert first_false_view(seed) is None


@pytest.mark.parametrize("seed", [119, 120], ids=["held back by a job policy", "being deleted"])
def test_waiting_pods_are_current(seed):
    assert first_false_view(seed) is None


def test_a_worker_does_not_inherit_the_node_of_its_template():
    assert first_false_view(202) is None


@pytest.mark.parametrize(
    ("owner", "method", "symptom"), [(PodView, "on_node", "node"), (SchedulerCache, "renew_pod", "conditions")]
)
def test_the_observer_finds_a_planted_fault(monkeypatch, owner, method, symptom):
    monkeypatch.setattr(owner, method, lambda self, argument: self)
    assert any(f", {symptom}" in (first_false_view(seed) or "") for seed in range(1, 12, 2))


class TwoPerNode:
    name = "TwoPerNode"

    def filter(self, cycle, pod, nodes):
        counts = Counter(other.spec.node_name for other in nodes.pods())
        return np.array([counts[name] < 2 for name in nodes.names])


class TwoWithLabel:
    name = "TwoWithLabel"
    node_local = True

    def filter(self, cycle, pod, nodes):
        return nodes.pods_matching({"ksched.dev/queue": "q"}) < 2


@pytest.mark.parametrize("full_model", [False, True])
@pytest.mark.parametrize("cap", [TwoPerNode, TwoWithLabel])
def test_pods_of_one_instant_count_on_their_nodes(cap, full_model):
    jobs = [{"submit": 0, "run": 100, "cpu": 1, "mem_gb": 1, "queue": "q"}] * 6
    nodes = [{"name": "n", "cpu": 64, "mem_gb": 64}]
    result = ksched.evaluate([cap], jobs, nodes=nodes, cluster={"full_model": full_model}, jobs=1, progress=False)
    assert sorted(result.table("jobs")["wait_s"]) == [0, 0, 100, 100, 200, 200]


class AnnotatedOpen:
    name = "AnnotatedOpen"

    def filter(self, cycle, pod, nodes):
        pods_agree = all(other.annotations["open"] == "yes" for other in nodes.pods())
        return (nodes.annotation("open") == "yes") & pods_agree


def annotated(thing, value):
    return thing.replaced(metadata=thing.metadata.replaced(annotations={"open": value}))


def test_a_changed_annotation_is_shown_and_retries_waiting_pods():
    node = make_node("n", cpu=4)
    first = make_pod("first", cpu=1)
    cluster = Cluster([annotated(node, "no")], plugins=[AnnotatedOpen])
    for waiting, blocker in [(first, node), (make_pod("second", cpu=1), first)]:
        cluster.apply(annotated(waiting, "no"))
        cluster.until(f"{waiting.name} is Unschedulable")
        cluster.run(cluster.kernel.now + 30 * 10**9)
        if blocker is first:
            blocker = cluster.until("first is Running")
        cluster.apply(annotated(blocker, "yes"))
        assert cluster.until(f"{waiting.name} is Running", within="20s").spec.node_name == "n"
