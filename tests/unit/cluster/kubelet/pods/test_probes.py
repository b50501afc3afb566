"""Probes: thresholds by number, and the computed next change against asking every period."""

from __future__ import annotations

import numpy as np

from ksched.cluster.kubelet.pods.probes import Answers, next_result
from ksched.objects.core.pod import Pod
from tests.unit.cluster.kubelet.stories import Story


def asked_one_by_one(fails, begin, period, thresholds, result, until):
    """All changes of the result, found as a kubelet finds them."""
    changes, last, alike = [], None, 0
    for at in range(begin, until, period):
        answer = not any(a <= at and (b is None or at < b) for a, b in fails)
        alike = alike + 1 if answer is last else 1
        last = answer
        if alike >= thresholds[answer] and answer is not result:
            result = answer
            changes.append((at, answer))
    return changes


def test_the_next_change_is_what_asking_every_period_would_find():
    draw = np.random.default_rng(0)
    for _ in range(300):
        edges = np.sort(draw.choice(200, 2 * draw.integers(0, 5), replace=False)).tolist()
        fails = list(zip(edges[::2], edges[1::2], strict=True))
        if draw.random() < 0.3:
            fails.append((220, None))
        begin, period = int(draw.integers(0, 20)), int(draw.integers(1, 15))
        thresholds = int(draw.integers(1, 5)), int(draw.integers(1, 4))
        result = [None, True, False][draw.integers(3)]
        found, answers, now = [], Answers(begin), result
        while (change := next_result(tuple(fails), answers, period, thresholds, now)) is not None and change[0] < 400:
            at, now, answers = change
            found.append((at, now))
        assert found == asked_one_by_one(fails, begin, period, thresholds, result, 400), (fails, begin, period)


def ready_times(text: str, until: float = 300) -> list[tuple[float, str]]:
    return [(time, states["main"]) for time, _, states in Story(text, until).rows]


def test_readiness_comes_and_goes_at_its_thresholds() -> None:
    text = """
containers:
- {name: main, readinessProbe: {periodSeconds: 10, failureThreshold: 3, successThreshold: 2, tcpSocket: {port: 80}}}
does: {main: {fails: {readiness: [0s..25s, 100s..145s]}}}
"""
    # asked at 0, 10, 20 (fails), 30, 40 (the second success), ..., 100, 110, 120 (the third failure), ..., 150, 160
    assert ready_times(text) == [(0, "started"), (40, "ready"), (120, "started"), (160, "ready")]


def test_the_initial_delay_ends_with_the_first_question_after_it() -> None:
    probe = "{initialDelaySeconds: 12, periodSeconds: 5, exec: {command: [x]}}"
    text = f"{{containers: [{{name: main, readinessProbe: {probe}}}]}}"
    assert ready_times(text) == [(0, "started"), (15, "ready")]


def test_a_container_that_fails_its_liveness_probe_is_restarted() -> None:
    story = Story(
        """
containers:
- {name: main, livenessProbe: {periodSeconds: 5, failureThreshold: 2, exec: {command: [x]}}}
terminationGracePeriodSeconds: 20
does: {main: {stop: 3s, fails: {liveness: 31s..}}}
""",
        until=60,
    )
    # asked every 5 s: fails at 35 and 40; ended at 43; starts anew at once, and fails at 75 and 80
    assert [time for time, reason in story.events if reason == "Killing"] == [40]
    assert story.status()["containerStatuses"][0]["restartCount"] == 1
    assert story.status()["containerStatuses"][0]["lastState"]["terminated"]["finishedAt"] == "2025-01-01T00:00:43Z"
    story.run(81)
    assert [time for time, reason in story.events if reason == "Killing"] == [40, 80]
    story.cluster.client.delete(Pod, "default", "p")  # while the container is being killed
    story.run(100)
    assert story.rows[-1] == (83, "gone", {})


def test_other_probes_wait_for_the_startup_probe() -> None:
    text = """
containers:
- name: main
  startupProbe: {periodSeconds: 10, failureThreshold: 5, exec: {command: [x]}}
  readinessProbe: {periodSeconds: 30, exec: {command: [x]}}
  livenessProbe: {periodSeconds: 1, failureThreshold: 1, exec: {command: [x]}}
does: {main: {fails: {startup: 0s..%s, liveness: 0s..%s}}}
"""
    assert ready_times(text % ("35s", "35s")) == [(0, "running"), (40, "ready")]
    killed = Story(text % ("55s", "55s"), until=60)
    assert [time for time, reason in killed.events if reason == "Killing"] == [50]
