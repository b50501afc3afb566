"""What a plugin is shown equals the cluster."""

from collections import Counter

import numpy as np
import pandas as pd
import pytest

import ksched
from ksched.framework.cache import SchedulerCache
from ksched.framework.queue_view import OtherPodsView
from ksched.tables import PodView
from ksched.testing import Cluster, make_node, make_pod

from .views import first_false_view

pytestmark = pytest.mark.slow


@pytest.mark.sample(3, release=8)
@pytest.mark.parametrize("seed", range(64))
def test_a_random_experiment_shows_nothing_false(seed):
    assert first_false_view(seed) is None


@pytest.mark.parametrize("seed", [119, 120], ids=["held back by a job policy", "being deleted"])
def test_waiting_pods_are_current(seed):
    assert first_false_view(seed) is None


@pytest.mark.parametrize("seed", [13, 46], ids=["losing its node", "being bound"])
def test_an_assumed_pod_is_shown_on_its_node_and_pending(seed):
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


@pytest.fixture
def compared_listings(monkeypatch):
    """Compare every ``cycle.queue`` with a listing that visits each pod, and count the kinds of pod that were shown."""
    shown = Counter()
    queued = OtherPodsView.queued

    def held_back(reports):
        ids = [] if reports._order is None else np.array(reports._order[0])[reports._order[1]].tolist()
        ranks = {number: rank for rank, number in enumerate(ids)}
        jobs = reports._planner.store.by_key.values()
        for job in sorted(jobs, key=lambda job: (ranks.get(job.id, len(ranks)), -job.row.priority, job.id)):
            for pod in job.held_back():
                shown["held back"] += 1
                yield pod, "unschedulable", reports.attempts.get(pod.uid, 0), round(job.row.submit_s * 1e9)

    def compared(view, now, placing):
        found = queued(view, now, placing)
        if view.queue is not None:
            waiting = [(place, entry) for place, entry in view.queue.waiting() if entry.pod.uid != placing]
            shown.update(f"bundled, {place}" for place, entry in waiting if entry.slot >= 0)
            expected = [(entry.pod, place, entry.attempts, entry.first_seen) for place, entry in waiting]
            if reports := getattr(view.not_admitted, "__self__", None):
                expected += held_back(reports)
            expected = [(pod, place, attempts, (now - since) / 1e9) for pod, place, attempts, since in expected]
            assert list(zip(found.pods, found.place, found.attempts, found.waited_s, strict=True)) == expected
            assert found.request("cpu").tolist() == [pod.requests.get("cpu", 0) for pod in found.pods]
        return found

    monkeypatch.setattr(OtherPodsView, "queued", compared)
    return shown


class ReadsTheQueue:
    name = "ReadsTheQueue"

    def score(self, cycle, pod, nodes):
        return (nodes.name_ranks + len(cycle.queue)) % 7


@pytest.mark.sample(2)
@pytest.mark.parametrize("full_model", [False, True])
@pytest.mark.parametrize("order", [None, "ShortestJobFirst", "ShortestRemainingTime"])
def test_the_queue_follows_a_backlog(compared_listings, order, full_model):
    random = np.random.default_rng(5)
    jobs = {"submit": random.uniform(0, 60, 330).round(1), "run": random.integers(2, 12, 330), "mem_gb": 1}
    jobs |= {"cpu": random.choice([1, 2, 3], 330), "priority": random.choice([0, 0, 0, 10], 330)}
    policy = [ReadsTheQueue, *filter(None, [order])]
    options = {"replay": {"estimates": "run-time"}, "cluster": {"full_model": full_model}}
    nodes = [{"name": name, "cpu": 8, "mem_gb": 64} for name in "ab"]
    ksched.evaluate({"mine": policy}, pd.DataFrame(jobs), nodes=nodes, jobs=1, progress=False, **options)
    assert compared_listings["held back" if order else "bundled, backoff"] > 1000


@pytest.mark.sample(2, release=6)
@pytest.mark.parametrize("seed", range(100, 124))
def test_the_queue_follows_a_random_experiment(compared_listings, seed):
    assert first_false_view(seed) is None


class NotesTheQueue:
    name = "NotesTheQueue"

    def observe(self, objects):
        self.objects = objects

    def score(self, cycle, pod, nodes):
        self.objects.record(estimates=" ".join(map(str, cycle.queue.estimated_run_s)))
        return nodes.name_ranks


@pytest.mark.parametrize("plain", ["0", "1"])
def test_the_queue_is_in_the_order_of_the_plan_that_is_carried_out(monkeypatch, plain):
    monkeypatch.setenv("KSCHED_PLAIN", plain)
    random = np.random.default_rng(1)
    jobs = {"submit": random.exponential(6, 300).cumsum().round(), "run": random.integers(10, 200, 300)}
    jobs["cpu"] = random.choice([1, 2, 4], 300)
    nodes = [{"name": name, "cpu": 8, "mem_gb": 64} for name in "abcd"]
    policies = {"mine": [NotesTheQueue, "ShortestJobFirst"]}
    options = {"nodes": nodes, "replay": {"estimates": "run-time"}, "jobs": 1, "progress": False}
    result = ksched.evaluate(policies, pd.DataFrame(jobs), **options)
    queues = [list(map(float, text.split())) for text in result.table("plugin_values")["estimates"]]
    assert max(map(len, queues)) > 10
    assert [queue for queue in queues if queue != sorted(queue)] == []
