"""Pods summed into replicas and jobs."""

import random

import numpy as np
import pyarrow as pa
import pytest

from ksched.common.accounting.arrays import NEVER, Groups, encoded, positions
from ksched.common.accounting.tables import job_table, replica_rows
from tests.unit.common.accounting.build import POD, REPLICA, attempt, replicas_of, table, values


def test_a_replica_waits_whenever_it_has_no_node():
    """It is submitted at 1 s, and has a node from 5 to 25 s and from 40 to 75 s."""
    first = attempt(2, 5, t_end=25, outcome="preempted", useful_s=15, wasted_s=5)
    replicas = replicas_of(
        [{"t_submit": 1, "t_end": 75, "state": "completed"}], [first, attempt(25, 40, t_end=75, useful_s=35)]
    )
    assert values(replicas, "t_create", "t_start", "wait_s", "restarts", "preemptions") == [(2, 5, 4 + 15, 1, 1)]
    assert values(replicas, "state", "reason", "useful_s", "wasted_s") == [("completed", None, 50, 5)]


def test_the_checkpoints_of_a_lost_replica_are_wasted_unless_it_is_a_service():
    lost, pod = {"t_end": 25, "state": "killed"}, attempt(0, 0, t_end=25, outcome="preempted", useful_s=20, wasted_s=5)
    replicas = replicas_of([lost, lost | {"replica": 1, "nominal_s": None}], [pod, pod | {"replica": 1}])
    assert values(replicas, "reason", "useful_s", "wasted_s") == [("Preempted", 0, 25), ("Preempted", 20, 5)]


def test_a_pod_that_the_kubelet_rejects_does_not_start_its_replica():
    replicas = replicas_of([{}], [attempt(0, 10, t_end=11, outcome="failed", reason="OutOfcpu")])
    assert values(replicas, "state", "reason", "t_start", "wait_s") == [("never_started", "OutOfcpu", None, 100)]


def test_pods_of_unknown_replicas_are_left_out():
    pods = table(POD, [{"replica": 1}, {"workload": "daemon"}, {"replica": 0}, {"replica": 2}])
    kept, rows = replica_rows(pods, table(REPLICA, [{}, {"replica": 1}]))
    assert (values(kept, "replica"), rows.tolist()) == ([(1,), (0,)], [1, 0])
    kept, rows = replica_rows(pods, table(REPLICA, []))
    assert (len(kept), rows.tolist()) == (0, [])


def test_a_job_has_the_longest_wait_and_the_summed_work_of_its_replicas():
    """The second replica is submitted 10 s late, so the job needs 10 + 45 s at best."""
    requests = {"state": "completed", "cpu_milli": 2000, "gpu_milli": 500}
    submitted = [{"t_submit": 5, "t_end": 58}, {"replica": 1, "t_submit": 15, "t_end": 71, "nominal_s": 45}]
    pods = [attempt(5, 8, t_end=58, useful_s=50), attempt(15, 22, replica=1, t_end=71, useful_s=45, wasted_s=4)]
    jobs = job_table(replicas_of([row | requests for row in submitted], pods))
    assert values(jobs, "replicas", "t_submit", "t_start", "t_end") == [(2, 5, 8, 71)]
    assert values(jobs, "wait_s", "jct_s", "nominal_s", "cpu_milli", "gpu_milli") == [(7, 66, 55, 4000, 1000)]
    assert values(jobs, "useful_cpu_s", "wasted_cpu_s", "useful_gpu_s", "wasted_gpu_s") == [(190, 8, 47.5, 2)]


def test_the_state_of_a_job_follows_from_its_replicas():
    done = {"state": "completed", "t_end": 50}
    ends = {
        "completed": [done, done],
        "still_running": [done, {}],
        "deleted": [done, {"state": "deleted", "t_end": 60}],
        "failed": [
            {"state": "killed", "t_end": 30, "reason": "Late"},
            {"state": "failed", "t_end": 20, "reason": "Early"},
        ],
        "never_started": [{}, {"reason": "Full"}],
    }
    submitted = [
        {"job": name, "workload": name, "replica": number, **row}
        for name, rows in ends.items()
        for number, row in enumerate(rows)
    ]
    pods = [row | attempt(0, 0) for row in submitted[:-2]]
    assert values(job_table(replicas_of(submitted, pods)), "state", "reason", "jct_s") == [
        ("completed", None, 50),
        ("still_running", None, None),
        ("deleted", None, None),
        ("failed", "Early", None),
        ("never_started", "Full", None),
    ]


def test_reductions_by_group_including_an_empty_one():
    groups, numbers = Groups(np.array([2, 0, 2, 2]), 3), np.array([5, 7, 3, 4])
    assert groups.sum(numbers).tolist() == [7, 0, 12]
    assert groups.min(numbers).tolist() == [7, NEVER, 3]
    assert groups.max(numbers).tolist() == [7, -1, 5]
    assert (groups.first().tolist(), groups.last().tolist()) == ([1, -1, 0], [1, -1, 3])
    assert groups.ranks().tolist() == [0, 0, 1, 2]
    assert groups.following(numbers).tolist() == [3, NEVER, 4, NEVER]


def test_texts_are_numbered_across_chunks():
    codes, distinct = encoded(pa.chunked_array([["b", "a"], ["c", "b"]]))
    assert (codes.tolist(), distinct.to_pylist()) == ([0, 1, 2, 0], ["b", "a", "c"])


def test_groups_of_a_text_and_a_number_are_distinct_pairs():
    groups = Groups.of(pa.array(list("aabbcca")), np.array([2, 0, 1, 0, 2, 0, 2]))
    assert (groups.codes.tolist(), groups.count) == ([0, 1, 2, 3, 4, 5, 0], 6)
    assert positions(pa.array(["b", "x", None]), pa.array(["a", "b"])).tolist() == [1, -1, -1]


@pytest.mark.parametrize("largest", [1, 2, 3, 6, 7])
def test_every_pair_of_a_text_and_a_number_is_its_own_group(largest):
    texts, numbers = zip(*((text, number) for text in "abcde" for number in range(largest + 1)), strict=True)
    assert Groups.of(pa.array(texts), np.array(numbers)).codes.tolist() == list(range(len(texts)))


def test_no_rows_are_no_groups():
    groups = Groups.of(pa.array([], pa.string()))
    assert (groups.codes.tolist(), groups.count, len(job_table(replicas_of([], [])))) == ([], 0, 0)


def random_job(rng, name):
    """Draw a job's replicas, each with attempts that may overlap, and that may end after the replica or the run."""
    for number in rng.sample([0, 1, 2, 2**31 - 1], rng.randint(1, 3)):
        keys = {"job": name, "workload": name, "replica": number}
        state, now = rng.choice([None, "completed", "completed", "deleted", "killed", "failed"]), rng.randrange(30)
        replica = keys | {"t_submit": now, "state": state, "t_end": state and rng.randrange(now, 100)}
        pods = []
        for _ in range(rng.randrange(4)):
            now += rng.randrange(20)
            bound = rng.choice([None, now, now + 7, replica["t_end"]])
            pods.append(attempt(now, bound, t_end=rng.choice([None, now + 5, now + 30]), **keys))
        yield replica | {"nominal_s": rng.randrange(50)}, pods


@pytest.mark.parametrize("seed", range(3))
def test_waits_and_times_equal_a_count_second_by_second(seed):
    rng = random.Random(seed)
    drawn = [one for name in range(25) for one in random_job(rng, f"j{name}")]
    replicas = replicas_of([replica for replica, _ in drawn], [pod for _, pods in drawn for pod in pods])
    by_job = {}
    for (replica, pods), found in zip(drawn, values(replicas, "wait_s", "t_start", "restarts"), strict=True):
        end, served = 100 if replica["t_end"] is None else replica["t_end"], 0
        for pod, following in zip(pods, [*pods[1:], {"t_create": 999}], strict=False):
            if pod["t_scheduled"] is not None:
                served += len(range(pod["t_scheduled"], min(end, pod["t_end"] or 999, following["t_create"])))
        starts = [pod["t_scheduled"] for pod in pods if pod["t_scheduled"] in range(end + 1)]
        assert found == (end - replica["t_submit"] - served, min(starts, default=None), len(pods[1:]))
        by_job.setdefault(replica["job"], []).append(replica | {"started": bool(starts)})
    jobs = job_table(replicas)
    for name, submit, nominal, state, jct in values(jobs, "job", "t_submit", "nominal_s", "state", "jct_s"):
        own = by_job[name]
        assert submit == min(one["t_submit"] for one in own)
        assert nominal == max(one["t_submit"] + one["nominal_s"] for one in own) - submit
        if lost := [one for one in own if one["state"] in ("killed", "failed")]:
            assert state == min(lost, key=lambda one: one["t_end"])["state"]
        is_done = all(one["state"] == "completed" and one["started"] for one in own)
        assert jct == (max(one["t_end"] for one in own) - submit if is_done else None)
    assert values(jobs, "t_submit") == sorted(values(jobs, "t_submit"))
