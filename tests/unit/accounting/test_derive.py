"""Jobs derived from the pods of a result that was stored without them."""

import pytest

from ksched.accounting import derive_accounts
from tests.unit.accounting.build import POD, S, attempt, table, values

LOSS = {"pod": "a", "t": 0, "run_s": 0, "cause": "node_crash"}
LOST = {"outcome": "failed", "reason": "NodeLost"}


def derive(pods, *, timed=True, config=None, **tables):
    return derive_accounts(table(POD, pods), t_end_us=100 * S, timed=timed, config=config or {}, **tables)


@pytest.mark.parametrize(("timed", "second"), [(True, "a"), (False, "a-part-1")])
def test_the_parts_of_a_workload_are_one_job_in_a_timed_run(timed, second):
    pods = [attempt(0, 0, workload=name) for name in ("a", "a-part-1", "b-part-1")]
    found = derive(pods, timed=timed)["pods"]
    assert values(found, "job", "useful_s") == [(name, 100 * timed) for name in ("a", second, "b-part-1")]


@pytest.mark.parametrize(("expand", "last"), [("pods", "deleted"), ("workloads", "completed")])
def test_only_the_pod_of_a_job_object_completes_before_its_deletion(expand, last):
    pods = [
        attempt(0, 2, workload="kept", t_finished=12),
        attempt(0, 2, workload="stopped", t_finished=12, t_deleted=12),
        attempt(0, 2, workload="web", pod="default/web-5d4f8c7b9-x2x7q", t_finished=12, t_deleted=13),
        attempt(0, 2, workload="removed", t_finished=12, t_deleted=13),
    ]
    jobs = derive(pods, config={"replay": {"expand": expand}})["jobs"]
    assert values(jobs, "state") == [("completed",), ("deleted",), ("deleted",), (last,)]
    assert values(jobs, "wait_s", "jct_s", "nominal_s")[:2] == [(2, 12, 10), (2, None, None)]


def test_a_new_pod_of_a_deployment_replaces_the_one_that_stopped_first():
    pods = [
        attempt(0, 0),
        attempt(0, 0, outcome="preempted", t_deleted=30),
        attempt(0, 0, outcome="preempted", t_deleted=20),
        attempt(31, 35),
        attempt(31, 40),
    ]
    tables = derive(pods)
    assert values(tables["pods"], "replica") == [(0,), (1,), (2,), (2,), (1,)]
    assert values(tables["replicas"], "restarts", "wait_s") == [(0, 0), (1, 10), (1, 15)]


def test_the_attempts_of_a_single_replica_keep_its_number():
    """The first pod was lost with its node, so its end is that of its replacement's creation."""
    tables = derive([attempt(0, 0, **LOST), attempt(30, 35, t_finished=85)])
    assert values(tables["pods"], "replica", "t_end", "useful_s", "wasted_s") == [(0, 30, 0, 30), (0, 85, 50, 0)]
    assert values(tables["jobs"], "state", "restarts", "wait_s", "nominal_s") == [("completed", 1, 5, 50)]


def test_a_loss_belongs_to_the_last_pod_of_its_name_that_was_created_before_it():
    pods = [attempt(0, 0, **LOST), attempt(30, 30, **LOST), attempt(60, 60, t_finished=70)]
    pods.append(attempt(50, 50, pod="b", workload="b", t_finished=90))
    losses = [{"t": 45, "run_s": 3}, {"t": 25, "run_s": 5}, {"pod": "b", "t": 40}, {"pod": "unknown", "t": 1}]
    found = derive(pods, losses=table(LOSS, losses))["pods"]
    assert values(found, "useful_s", "wasted_s") == [(20, 5), (12, 3), (10, 0), (40, 0)]


def test_recorded_work_replaces_the_time_on_the_node():
    pods = [attempt(0, 0, t_finished=40), attempt(0, 0, pod="b", workload="b", t_finished=40)]
    run_times = table({"pod": "a", "t_end": 40, "work_s": 25}, [{}])
    assert values(derive(pods, run_times=run_times)["jobs"], "nominal_s") == [(25,), (40,)]


@pytest.mark.parametrize(
    "evidence",
    [
        {"losses": table(LOSS, [{"t": 20, "cause": "eviction"}, {"pod": "b", "t": 20}])},
        {"nodes": table({"node": "n0", "t_remove": None}, [{}, {"node": "n1", "t_remove": 20}])},
    ],
    ids=["losses", "nodes"],
)
@pytest.mark.parametrize(
    ("components", "expected"),
    [
        ([], ("failed", "NodeLost")),
        (["descheduler"], ("evicted", "Descheduled")),
        (["scaler"], ("evicted", "NodeScaleDown")),
        (["descheduler", "scaler"], ("evicted", "Evicted")),
    ],
)
def test_an_eviction_is_told_from_the_loss_of_a_node(components, expected, evidence):
    pods = [attempt(0, 0, t_deleted=20, **LOST), attempt(0, 0, t_deleted=20, pod="b", workload="b", node="n1", **LOST)]
    config = {"cluster": {"autoscaling": dict.fromkeys(components, True)}}
    found = derive(pods, config=config, **evidence)["pods"]
    assert values(found, "outcome", "reason") == [expected, ("failed", "NodeLost")]
