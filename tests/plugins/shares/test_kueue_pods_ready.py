"""A workload whose pods do not get ready returns its quota (waitForPodsReady)."""

import pytest

import ksched
from ksched.errors import InputError
from ksched.framework.configure.registry import find
from tests.clusters.test_recorded_queues import quota
from tests.plugins.shares.test_kueue_manifests import QUEUE, Played, job, pod, queues, service, template

pytestmark = pytest.mark.slow

NODES = [{"name": name, "cpu": 4} for name in "ab"]
FRAGMENTED = [("x", 0, 3, 2000), ("y", 0, 3, 2000), ("large", 1, 2, 300), ("small", 60, 1, 300)]


def replay(jobs, settings, nodes=NODES, cores=8, **options):
    """Replay jobs of one queue, and return their table by name."""
    rows = [{"job": name, "submit": at, "cpu": cpu, "run": run, "queue": "team"} for name, at, cpu, run in jobs]
    args = {"clusterQueues": {"team": quota(cores)}, "waitForPodsReady": settings}
    policy = {"plugins": ["Kueue"], "args": {"Kueue": args}}
    ended = ksched.start_trace(ksched.traces.from_jobs(rows, nodes), policy=policy, **options).finish()
    return ended["jobs"].set_index("job")


@pytest.mark.parametrize(
    ("settings", "large", "small"),
    [
        (None, 1999, 1940),
        ({}, 1999, 1741),
        ({"requeuingStrategy": {"backoffBaseSeconds": 1000}}, 2800, 1741),
        # It is evicted at 101, 501, 721, 1061 and 1641 s, and then waits 960 s.
        ({"timeout": "100s"}, 2600, 41),
    ],
)
def test_a_job_that_fits_no_node_lets_the_next_have_its_quota(settings, large, small):
    waits = replay(FRAGMENTED, settings)["wait_s"]
    assert (waits["large"], waits["small"]) == (large, small)


@pytest.mark.parametrize(("timestamp", "is_overtaken"), [("Eviction", True), ("Creation", False)])
def test_the_timestamp_decides_its_position(timestamp, is_overtaken):
    settings = {"requeuingStrategy": {"backoffBaseSeconds": 0, "timestamp": timestamp}}
    assert (replay(FRAGMENTED, settings)["wait_s"]["small"] < 1800) == is_overtaken


def test_a_job_is_deactivated_after_its_last_retry():
    states = replay(FRAGMENTED, {"requeuingStrategy": {"backoffLimitCount": 0}})["state"]
    assert (states["large"], states["small"]) == ("never_started", "completed")


@pytest.mark.parametrize(("recovery", "is_evicted"), [(None, True), ("1h", False), ("0s", False)])
def test_a_job_that_loses_its_node_has_to_recover_in_time(recovery, is_evicted):
    nodes = [{"name": "a", "cpu": 4, "leave": 100}, {"name": "b", "cpu": 2}, {"name": "c", "cpu": 4, "join": 3000}]
    jobs = replay([("large", 0, 4, 500), ("small", 1, 1, 100)], {"recoveryTimeout": recovery}, nodes, cores=4)
    assert jobs["wait_s"]["small"] == pytest.approx(1900 if is_evicted else 3500, abs=70)


def test_jobs_that_never_fit_do_not_keep_a_replay_going():
    jobs = replay([("a", 0, 6, 9), ("b", 1, 6, 9), ("fits", 2, 4, 9)], {}, replay={"unfit_jobs": "wait"})
    assert jobs["state"].tolist() == ["never_started", "never_started", "completed"]
    assert jobs["wait_s"].max() < 86_400


NOWHERE = {"nodeSelector": {"disk": "none"}}
GROUP = {QUEUE: "q", "kueue.x-k8s.io/pod-group-name": "g"}
OF_TWO = {"kueue.x-k8s.io/pod-group-total-count": "2"}


def never_ready(workload):
    pods = workload["spec"]["template"]
    pods["spec"]["containers"][0]["readinessProbe"] = {"exec": {"command": ["true"]}}
    pods["metadata"]["annotations"]["ksched.dev/containers"] = "{c: {fails: {readiness: always}}}"
    return workload


@pytest.mark.parametrize(
    ("stuck", "starts"),
    [
        ([job("s", pod=template(**NOWHERE))], [30, 30]),
        ([never_ready(job("s"))], [30, 30]),
        ([never_ready(service("StatefulSet", 2))], [30, 30]),
        ([pod("s0", GROUP, annotations=OF_TWO, run="1h"), pod("s1", GROUP, annotations=OF_TWO, **NOWHERE)], [30, 30]),
        ([pod("s", {QUEUE: "q"}, **NOWHERE)], [30, 30]),
        ([job("s", pod=template(run="1h"))], []),
        ([service("StatefulSet", 2)], []),
        ([service("Deployment", 2)], []),
    ],
)
def test_only_manifests_that_are_not_ready_lose_their_quota(tmp_path, stuck, starts):
    played = Played(tmp_path, {"for": "35m", "nodes": 1}, *queues(2), *stuck, {"at": "1m"}, job("next"))
    assert played.starts("next") == starts


@pytest.mark.parametrize("settings", [{"blockAdmission": True}, {"timeout": "0s"}, {"recoveryTimeout": "soon"}])
def test_settings_without_a_model_are_refused(settings):
    with pytest.raises(InputError, match=r"blockAdmission|timeout|duration"):
        find("Kueue").make({"clusterQueues": {"team": quota(1)}, "waitForPodsReady": settings})
