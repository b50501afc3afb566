"""What a trace says of a workload reaches policies through its pods, and how long it runs does not."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import pytest

from ksched.framework.cycle import NodeLocalPod
from ksched.objects import Job, Pod, validate
from ksched.tables import PodView
from ksched.traces.replaying.replay import inflate, snapshot, timestamp
from tests.unit.traces.factories import S, trace

KNOWN = {"user": "ann", "tenant": "lab 7", "queue": "fast", "app": "ResNet", "deadline": 90 * S,
         "requested_runtime_us": 1_500_000, "gang_min": 2, "n_pods": 2}  # fmt: skip


def _pods(replay: Any) -> Iterator[PodView]:
    for arrival in replay:
        for obj in arrival.objects:
            validate(obj)
            if isinstance(obj, Job):
                obj = Pod(metadata=obj.spec.template.metadata, spec=obj.spec.template.spec)
            yield PodView(obj)


def _told(pod: PodView) -> tuple[Any, ...]:
    names = ("user", "tenant", "queue", "app", "deadline_s", "requested_run_s", "gang", "gang_min")
    return tuple(getattr(pod, name) for name in names)


@pytest.mark.parametrize("expand", ["workloads", "pods"])
def test_a_policy_reads_what_the_trace_says_of_a_workload(expand: Any) -> None:
    pods = [{"workload_id": i // 2, "index": i % 2, "t_submit": 30 * S} for i in range(3)]
    made = trace([{}], pods, [KNOWN, {}])
    *gang, plain = map(_told, _pods(timestamp(made, expand=expand)))
    assert set(gang) == {("ann", "lab 7", "fast", "ResNet", 60.0, 1.5, "job-0", 2)}
    assert plain == (None, None, None, None, None, None, None, 1)


def test_a_node_local_policy_reads_texts_that_no_label_can_hold() -> None:
    users = ["Ann Lee", "ann-lee", "é", "x" * 80, "a@b.org", "a+b.org"]
    pods = list(_pods(timestamp(trace([{}], [{} for _ in users], [{"user": user} for user in users]))))
    assert [NodeLocalPod(pod, "Mine", pod.labels).user for pod in pods] == users
    assert len({pod.labels["ksched.dev/user"] for pod in pods}) == len(users)


def test_workloads_of_one_app_have_one_label() -> None:
    first, second = _pods(timestamp(trace([{}], [{}, {}], [{"app": "My App"}] * 2)))
    assert first.labels == second.labels


def test_where_times_mean_nothing_pods_have_no_deadline_and_gangs_need_their_pods_at_once() -> None:
    made = trace([{}], [{"workload_id": 0, "index": i} for i in range(2)], [KNOWN])
    assert {(pod.deadline_s, pod.gang_min) for pod in _pods(snapshot(made))} == {(None, 2)}
    replay = inflate(made, seed=1, resource="cpu", ratio=0.5)
    assert {(pod.deadline_s, pod.gang) for pod in _pods(replay)} == {(None, None)}


def test_a_gang_never_waits_for_more_pods_than_the_replay_has() -> None:
    pods = [{"workload_id": 0, "index": i} for i in range(3)]
    assert {pod.gang_min for pod in _pods(timestamp(trace([{}], pods, [{"gang_min": 9}])))} == {3}


def test_nothing_about_a_pod_tells_how_long_it_runs() -> None:
    def pods(run_s: int) -> list[list[dict[str, Any]]]:
        times = {"run_us": run_s * S, "t_start": S, "t_end": (run_s + 1) * S}
        workload = {**KNOWN, "t_end": (run_s + 1) * S}
        made = trace([{}], [{"workload_id": 0, "index": i, **times} for i in range(2)], [workload])
        replays = (timestamp(made), timestamp(made, expand="pods"), snapshot(made))
        return [[obj.to_dict() for arrival in replay for obj in arrival.objects] for replay in replays]

    assert pods(7) == pods(7_777)
