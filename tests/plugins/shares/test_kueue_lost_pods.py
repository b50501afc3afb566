"""A workload of a trace holds its quota while its job replaces lost pods."""

import pytest

import ksched
from tests.clusters.test_recorded_queues import quota

pytestmark = pytest.mark.slow


def replay(pods, *, gangs=False, priority=0, plugins=(), arrival=10, **options):
    """Replay two jobs under a quota for one. The node of the first leaves at 100 s, and another joins at 500 s."""
    common = {"cpu": 1, "pods": pods, "queue": "team", "run": 1000}
    jobs = [
        {"job": "first", "submit": 0, "priority": 0, **common},
        {"job": "next", "submit": arrival, "priority": priority, **common},
    ]
    nodes = [{"name": "a", "cpu": 8, "join": None, "leave": 100}, {"name": "b", "cpu": 8, "join": 500, "leave": None}]
    queue = quota(pods) | {"preemption": {"withinClusterQueue": "LowerPriority" if arrival > 100 else "Never"}}
    policy = {"plugins": ["Kueue", *plugins], "args": {"Kueue": {"clusterQueues": {"team": queue}}}}
    trace = ksched.traces.from_jobs(jobs, nodes, gangs=gangs)
    jobs = ksched.start_trace(trace, policy=policy, **options).finish()["jobs"]
    assert set(jobs["state"]) == {"completed"}
    return jobs["jct_s"].tolist()


@pytest.mark.parametrize(("pods", "gangs"), [(1, False), (3, False), (3, True)])
@pytest.mark.parametrize("plugins", [(), ("Backfill",)])
def test_a_job_that_loses_all_its_pods_keeps_its_quota(pods, gangs, plugins):
    assert replay(pods, gangs=gangs, priority=5, plugins=plugins) == pytest.approx([1500, 2490], abs=15)


@pytest.mark.parametrize("arrival", [101, 165, 400])
def test_it_can_be_preempted_meanwhile(arrival):
    assert replay(2, gangs=True, priority=5, arrival=arrival) == pytest.approx([2500, 1500 - arrival], abs=15)


def test_a_bare_pod_that_is_submitted_again_queues_again():
    assert replay(1, replay={"expand": "pods"}) == pytest.approx([2500, 1490], abs=15)


@pytest.mark.parametrize("cluster", [{}, {"preset": "realistic"}])
def test_a_job_that_kube_scheduler_preempts_keeps_its_quota(cluster):
    jobs = {"submit": [0, 10, 100], "queue": ["team", "team", "other"], "priority": [0, 0, 9], "cpu": 1, "run": 1000}
    trace = ksched.traces.from_jobs(jobs, [{"name": "a", "cpu": 1}])
    policy = {"plugins": ["Kueue"], "args": {"Kueue": {"clusterQueues": {"team": quota(1), "other": quota(1)}}}}
    ended = ksched.start_trace(trace, policy=policy, cluster=cluster).finish()["jobs"]
    assert ended["jct_s"].tolist() == pytest.approx([2100, 3090, 1000], abs=60)
