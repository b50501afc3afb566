"""Pods container by container: order, restarts, hooks and the way to the end."""

from __future__ import annotations

import pytest

from ksched.objects.core.pod import Pod
from tests.unit.cluster.kubelet.stories import Story

INIT = """
initContainers: [{name: one}, {name: side, restartPolicy: Always}, {name: two}]
containers: [{name: main}]
restartPolicy: Never
does: {one: {run: 3s}, two: {run: 4s}, main: {run: 5s}}
"""


def test_init_containers_run_one_after_the_other_and_sidecars_beside_all_that_follow() -> None:
    rows = Story(INIT).rows
    first = {"one": "running", "side": "PodInitializing", "two": "PodInitializing", "main": "PodInitializing"}
    assert rows[0] == (0, "Pending", first | {"one": "started"})
    assert rows[1] == (3, "Pending", first | {"one": "exited 0", "side": "ready", "two": "started"})
    assert rows[2] == (7, "Running", {"one": "exited 0", "side": "ready", "two": "exited 0", "main": "ready"})
    assert rows[-1] == (
        12,
        "Succeeded",
        {"one": "exited 0", "side": "exited 143", "two": "exited 0", "main": "exited 0"},
    )


def test_an_init_container_that_fails_is_retried_or_fails_the_pod_by_its_restart_policy() -> None:
    text = """
initContainers: [{name: first}]
containers: [{name: main}]
restartPolicy: %s
does: {first: {run: 1s, exit: [1, 1, 0]}}
"""
    rows = Story(text % "Never").rows
    assert rows[-1] == (1, "Failed", {"first": "exited 1", "main": "PodInitializing"})
    rows = Story(text % "Always").rows
    assert [time for time, _, states in rows if states["first"] == "CrashLoopBackOff"] == [2]
    assert rows[-1] == (13, "Running", {"first": "exited 0", "main": "ready"})


@pytest.mark.slow
def test_containers_are_restarted_one_by_one_with_their_last_end_on_record() -> None:
    story = Story("{containers: [{name: a}, {name: b}], does: {a: {run: 5s, exit: 3}}}", until=7)
    a, b = story.status()["containerStatuses"]
    assert (a["restartCount"], b["restartCount"]) == (1, 0)
    assert a["lastState"]["terminated"] == {
        "exitCode": 3,
        "reason": "Error",
        "startedAt": "2025-01-01T00:00:00Z",
        "finishedAt": "2025-01-01T00:00:05Z",
    }
    story.run(11)
    a, b = story.status()["containerStatuses"]
    waiting = a["state"]["waiting"]
    assert waiting["reason"] == "CrashLoopBackOff"
    assert waiting["message"].startswith("back-off 10s restarting failed container=a pod=p_default(")
    assert story.status()["phase"] == "Running"
    ready = {c["type"]: c for c in story.status()["conditions"]}["Ready"]
    assert ready["message"] == "containers with unready status: [a]"


def test_a_pre_stop_hook_counts_in_the_grace_period_and_sidecars_end_last() -> None:
    story = Story("""
initContainers: [{name: side, restartPolicy: Always}]
containers:
- name: main
  lifecycle: {preStop: {sleep: {seconds: 10}}}
terminationGracePeriodSeconds: 25
does: {main: {stop: 60s}, side: {stop: 1s}}
""")
    story.cluster.client.delete(Pod, "default", "p")
    story.run(200)
    ended = [row for row in story.history.of("pods/default/p") if row[4] and "containerStatuses" in row[4]["status"]][
        -1
    ]
    statuses = ended[4]["status"]
    (main,), (side,) = statuses["containerStatuses"], statuses["initContainerStatuses"]
    assert main["state"]["terminated"]["exitCode"] == 137
    assert main["state"]["terminated"]["finishedAt"] == "2025-01-01T00:02:05Z"
    assert side["state"]["terminated"]["finishedAt"] == "2025-01-01T00:02:06Z"
    assert story.rows[-1] == (126, "gone", {})


def test_a_shorter_grace_period_cuts_a_pre_stop_hook_short() -> None:
    story = Story("""
containers: [{name: main, lifecycle: {preStop: {sleep: {seconds: 60}}}}]
terminationGracePeriodSeconds: 90
""")
    story.cluster.client.delete(Pod, "default", "p")
    story.run(110)
    story.cluster.client.delete(Pod, "default", "p", grace_seconds=5)
    story.run(200)
    assert story.rows[-1] == (115, "gone", {})


def test_sidecars_are_told_to_end_once_the_grace_period_is_over_and_wait_for_no_init_container() -> None:
    pod = """
initContainers: [{name: a, restartPolicy: Always}, {name: b, restartPolicy: Always}, {name: init}]
containers: [{name: main}]
terminationGracePeriodSeconds: 10
does: {a: {stop: 1s}, b: {stop: 60s}, init: {run: %s, stop: 3s}, main: {stop: 60s}}
"""
    for run, gone in (("0s", 112), ("1h", 111)):  # b is killed after 2 s, or after 10 s, and then a ends
        story = Story(pod % run)
        story.cluster.client.delete(Pod, "default", "p")
        story.run(200)
        assert story.rows[-1] == (gone, "gone", {})


def test_a_sidecar_that_fails_later_does_not_hold_up_the_next_containers() -> None:
    story = Story("""
initContainers: [{name: side, restartPolicy: Always}, {name: init}]
containers: [{name: main}]
does: {side: {run: 2s, exit: 1}, init: {run: 5s}}
""")
    assert next(time for time, phase, _ in story.rows if phase == "Running") == 5


def test_a_post_start_hook_holds_back_the_next_container() -> None:
    rows = Story("""
containers:
- name: a
  lifecycle: {postStart: {exec: {command: [warm-up]}}}
- name: b
does: {a: {post_start: 7s}}
""").rows
    assert rows[-1] == (7, "Running", {"a": "ready", "b": "ready"})


def test_a_pod_beyond_its_deadline_fails() -> None:
    story = Story("{containers: [{name: main}], activeDeadlineSeconds: 30, does: {main: {stop: 2s}}}")
    status = story.status()
    assert story.rows[-1] == (32, "Failed", {"main": "exited 143"})
    assert status["reason"] == "DeadlineExceeded"


def test_a_container_above_its_memory_limit_is_killed() -> None:
    story = Story("""
containers:
- name: main
  resources: {limits: {memory: 1Gi}}
restartPolicy: Never
does: {main: {memory: {0s: 100Mi, 40s: 2Gi}}}
""")
    assert story.rows[-1] == (40, "Failed", {"main": "exited 137"})
    assert story.status()["containerStatuses"][0]["state"]["terminated"]["reason"] == "OOMKilled"


def test_an_annotation_that_cannot_be_read_is_explained_in_the_status() -> None:
    story = Story("{containers: [{name: main}], restartPolicy: Never, does: {main: {runs: 5s}}}")
    ended = story.status()["containerStatuses"][0]["state"]["terminated"]
    assert (ended["exitCode"], ended["reason"]) == (128, "StartError")
    assert story.events == [(0, "Failed")]
    assert "unknown key 'runs'" in ended["message"] and "did you mean 'run'?" in ended["message"]


def test_in_a_whole_cluster_containers_have_ids_that_change_with_each_start() -> None:
    text = "{containers: [{name: main}], does: {main: {run: 5s}}}"
    story = Story(text, 1, options={"apiserver": {"admission": "strict"}})
    (first,) = story.status()["containerStatuses"]
    story.run(6)
    (second,) = story.status()["containerStatuses"]
    assert first["containerID"].startswith("containerd://") and first["imageID"] == second["imageID"]
    assert first["containerID"] != second["containerID"]
    assert story.status()["podIP"]
