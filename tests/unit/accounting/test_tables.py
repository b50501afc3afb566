"""Pods summed into replicas and jobs."""

import numpy as np
import pyarrow as pa

from ksched.accounting.arrays import NEVER, Groups, encoded, positions
from ksched.accounting.tables import job_table, replica_rows
from tests.unit.accounting.build import POD, REPLICA, attempt, replicas_of, table, values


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
