"""Queue policies order jobs as textbooks do, and what has to make room goes on later."""

from __future__ import annotations

from collections import defaultdict
from typing import Any

import pytest

import ksched
from tests.unit.experiments.small import S, columns, make_trace, run_one

QUEUES = "ksched_plugins.queues"
FIFO = f"{QUEUES}.fifo:Fifo"
SHORTEST = f"{QUEUES}.shortest_job_first:ShortestJobFirst"
REMAINING = f"{QUEUES}.shortest_remaining_time:ShortestRemainingTime"
ATTAINED = f"{QUEUES}.least_attained_service:LeastAttainedService"
DEADLINE = f"{QUEUES}.earliest_deadline_first:EarliestDeadlineFirst"
UNIT = 1000
"""Seconds: long against the back-off of the queue."""


def ends(
    tmp_path: Any, policy: str, jobs: list[dict[str, Any]], nodes: Any = None, expand: str = "pods", **more: Any
) -> list[float]:
    """When each job has ended, in units; a node has room for a job that says nothing of cpu."""
    args = {policy.rpartition(":")[2]: more.pop("args", {})}
    pods = [{"cpu_milli": 8e3, **job} for job in jobs]
    make_trace(tmp_path, pods, nodes or [{"cpu_milli": 8e3}], **more)
    output = run_one(
        tmp_path,
        {"mode": "timestamp", "expand": expand, "estimates": {}},
        policy={"filter": [policy], "args": args},
        cluster={"faults": {"checkpoints": [{"every": 0}]}},
    )
    last: dict[str, float] = defaultdict(float)
    for workload, time in columns(output, "pods", "workload", "t_finished_us"):
        last[workload] = max(last[workload], (time or 0) / S / UNIT)
    return [round(last[name], 1) for name in sorted(last)]


def job(submit: float, run: float, **more: Any) -> dict[str, Any]:
    return {"t_submit": int(submit * UNIT * S), "run_us": int(run * UNIT * S), **more}


BOOK = [job(0, 8), job(1, 4), job(2, 9), job(3, 5)]
"""Silberschatz, Galvin, Gagne, Operating System Concepts, section on shortest-remaining-time-first."""


@pytest.mark.parametrize(
    ("policy", "expected"),
    [
        (FIFO, [8, 12, 21, 26]),
        (SHORTEST, [8, 12, 26, 17]),
        (REMAINING, [17, 5, 26, 10]),
    ],
)
@pytest.mark.slow
def test_one_server_serves_jobs_as_in_the_textbook(tmp_path, policy, expected):
    assert ends(tmp_path, policy, BOOK) == expected


@pytest.mark.parametrize(
    ("args", "expected"),
    [({"thresholds": [4 * UNIT * 8]}, [12, 6]), ({"preempt": False}, [10, 12])],  # a job has eight cores
)
@pytest.mark.slow
def test_a_job_has_to_make_room_once_it_has_had_its_share(tmp_path, args, expected):
    assert ends(tmp_path, ATTAINED, [job(0, 10), job(3, 2)], args=args) == expected


@pytest.mark.slow
def test_a_job_of_kubernetes_survives_being_stopped_many_times(tmp_path):
    jobs = [job(0, 20), *(job(1 + 2 * i, 1) for i in range(8))]
    assert ends(tmp_path, REMAINING, jobs, expand="workloads")[0] == 28


@pytest.mark.parametrize(("blocking", "expected"), [(False, [10, 15, 5]), (True, [10, 15, 18])])
@pytest.mark.slow
def test_a_small_job_overtakes_a_large_one_unless_that_blocks_the_line(tmp_path, blocking, expected):
    jobs = [job(0, 10, cpu_milli=4e3), job(1, 5), job(2, 3, cpu_milli=4e3)]
    assert ends(tmp_path, FIFO, jobs, args={"headOfLine": blocking}) == expected


@pytest.mark.slow
def test_a_gang_makes_room_and_comes_back_as_a_whole(tmp_path):
    gang = [job(0, 10, workload_id=0, index=i) for i in range(2)]
    jobs = [*gang, job(3, 2, workload_id=1), job(3.5, 20, workload_id=2)]
    assert ends(tmp_path, REMAINING, jobs, [{"cpu_milli": 8e3}] * 2, gangs=True) == [12, 5, 30.5]


@pytest.mark.slow
def test_a_gang_has_room_made_for_all_of_it(tmp_path):
    gang = [job(3, 2, workload_id=9, index=i) for i in range(3)]
    jobs = [job(0, 10, workload_id=0), job(0, 11, workload_id=1), job(0, 12, workload_id=2), *gang]
    assert ends(tmp_path, REMAINING, jobs, [{"cpu_milli": 8e3}] * 3, gangs=True) == [12, 13, 14, 5]


@pytest.mark.parametrize("seed", [6, 12])
@pytest.mark.slow
def test_nothing_is_preempted_for_whole_gpus_that_shares_still_occupy(seed):
    workload, replay = {"generate": {"nodes": 12, "pods": 80, "seed": seed}}, {"estimates": "run-time"}
    keys = {"replay": replay | {"expand": "pods"}, "on_preemption": "resume", "jobs": 1, "progress": False}
    jobs = ksched.evaluate(["ShortestRemainingTime"], workload, **keys).table("jobs")
    assert set(jobs["state"]) <= {"completed", "deleted"}
