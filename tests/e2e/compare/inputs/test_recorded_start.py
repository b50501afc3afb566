"""Job policies and Kueue know the pods that a recorded start puts on their nodes without asking them."""

import pytest

import ksched
from tests.clusters.test_recorded_queues import FLAVOR, kueue, queue
from tests.e2e.recordings import Recording

pytestmark = pytest.mark.slow

HOUR_US = 3600 * 10**6


def replayed(history, policy):
    """List each pod's node, and the hours of its start and end."""
    result = ksched.evaluate({"mine": policy}, history, replay={"start": "recorded"}, jobs=1, progress=False)
    pods = result.table("pods").dropna(subset="node")
    hours = (pods[["t_scheduled_us", "t_end_us"]] / HOUR_US).round(1)
    return sorted(zip(pods["node"].astype(str), hours["t_scheduled_us"], hours["t_end_us"], strict=True))


def two_nodes():
    recording = Recording()
    recording.node("a", 4)
    recording.node("b", 4)
    return recording


def queued(pod):
    pod["metadata"]["labels"] = {"kueue.x-k8s.io/queue-name": "default"}


@pytest.mark.parametrize(("quota", "start"), [(3, 1), (2, 2), (1, 3)])
def test_running_pods_stay_and_use_their_quota_even_if_they_exceed_it(tmp_path, quota, start):
    recording = two_nodes()
    local = kueue("LocalQueue", "default", clusterQueue="team")
    local["metadata"]["namespace"] = "shop"
    for manifest in (FLAVOR, local, queue(quota)):
        recording.add("LISTED", 0, manifest)
    recording.pod("old-0", "b", -1, 2, edit=queued)
    recording.pod("old-1", "b", -1, 3, edit=queued)
    recording.pod("new", "a", 1, 2, edit=queued)
    assert replayed(recording.trace(tmp_path, 8), "FirstFit") == [("a", start, start + 1), ("b", 0, 2), ("b", 0, 3)]


@pytest.mark.parametrize("policy", ["fcfs", "Backfill", "DominantResourceFairness", "ShortestJobFirst"])
def test_a_job_policy_waits_for_the_capacity_of_running_pods(tmp_path, policy):
    recording = two_nodes()
    recording.pod("old-0", "a", -1, 3, cpu=2)
    recording.pod("old-1", "b", -1, 2, cpu=2)
    recording.pod("new", "b", 1, 2, cpu=3)
    assert replayed(recording.trace(tmp_path, 8), f"{policy}+FirstFit") == [("a", 0, 3), ("b", 0, 2), ("b", 2, 3)]


class Preempt:
    name = "Preempt"

    def plan_jobs(self, plan, jobs, nodes):
        plan.fill(jobs.submit_s.argsort()[::-1], preempt=True)


def test_a_job_policy_can_suspend_a_running_pod(tmp_path):
    recording = Recording()
    recording.node("a", 4)
    recording.pod("old", "a", -1, 3, cpu=3)
    recording.pod("new", "a", 1, 2, cpu=3)
    assert replayed(recording.trace(tmp_path, 8), Preempt) == [("a", 0, 1), ("a", 1, 2), ("a", 2, 4)]


def test_a_job_policy_can_move_a_running_replica(tmp_path):
    recording = two_nodes()
    recording.pod("web-0", "a", -1, 4, service="web")
    recording.pod("web-1", "a", -1, 4, service="web")
    recording.pod("api-0", "b", -1, 4, service="api")
    policy = {"plugins": ["Consolidate"], "score": {"FirstFit": 1}, "args": {"Consolidate": {"budget": 100}}}
    *on_a, (node, _, moved_at) = replayed(recording.trace(tmp_path, 8), policy)
    assert node == "b" and moved_at <= 1
    assert on_a == [("a", 0, 4), ("a", 0, 4), ("a", moved_at, 4)]
