"""Jobs derived from the pods of a result that was stored without them."""

import random
from collections import Counter

import pytest

from ksched.common.accounting import derive_accounts
from tests.unit.common.accounting.build import POD, S, attempt, table, values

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


@pytest.mark.parametrize(
    ("pod", "state", "end", "useful", "wasted"),
    [
        (attempt(1, 3), "still_running", None, 97, 0),
        (attempt(1, None), "never_started", None, 0, 0),
        (attempt(1, 3, t_running=None), "still_running", None, 0, 0),
        (attempt(1, 3, t_running=5, t_finished=12), "completed", 12, 7, 0),
        (attempt(1, 3, t_deleted=12), "deleted", 12, 9, 0),
        (attempt(1, 3, t_deleted=12, t_finished=14), "deleted", 12, 9, 0),
        (attempt(1, 3, t_deleted=12, outcome="preempted"), "killed", 12, 0, 9),
        (attempt(1, 3, t_finished=12, outcome="failed"), "failed", 12, 0, 9),
        (attempt(1, 3, t_finished=12, outcome="failed", reason="OutOfcpu"), "failed", 12, 0, 0),
        (attempt(1, 3, **LOST), "failed", 100, 0, 97),
    ],
)
def test_the_state_and_work_of_a_single_pod(pod, state, end, useful, wasted):
    tables = derive([pod | {"pod": "default/a-0"}])
    assert values(tables["replicas"], "state", "t_end", "useful_s", "wasted_s") == [(state, end, useful, wasted)]
    assert values(tables["pods"], "t_finished") == [(end if state == "completed" else None,)]
    assert values(derive([pod], timed=False)["replicas"], "useful_s", "wasted_s") == [(0, 0)]


@pytest.mark.parametrize(
    ("last", "work"),
    [({"t_deleted": 50}, [(20, 0), (20, 0)]), ({}, [(0, 20), (70, 0)]), ({"outcome": "evicted"}, [(0, 20), (0, 70)])],
)
def test_an_interruption_wastes_no_work_of_a_service(last, work):
    pods = [attempt(0, 0, outcome="preempted", t_deleted=20), attempt(30, 30, **last)]
    assert values(derive(pods)["pods"], "useful_s", "wasted_s") == work


@pytest.mark.parametrize("before", [[], [attempt(0, 0, workload="b")]])
def test_a_replica_ends_with_its_first_completed_pod(before):
    pods = [attempt(0, 0, t_finished=7), attempt(8, 8, outcome="failed", t_finished=9), attempt(0, 0, index=1)]
    replicas = derive(before + pods)["replicas"][len(before) :]
    assert values(replicas, "replica", "state", "t_end") == [(0, "completed", 7), (1, "still_running", None)]


def test_pods_keep_an_index_of_their_own_and_old_results_lack_some_columns():
    pods = table(POD, [attempt(0, 2, index=index, t_running=50) for index in (1, 0, 0)])
    found = derive_accounts(pods.drop_columns(["gpu_milli", "t_running_us"]), t_end_us=9 * S, timed=True, config={})
    assert values(found["pods"], "replica", "gpu_milli", "useful_s") == [(1, 0, 7), (0, 0, 7), (0, 0, 7)]


@pytest.mark.parametrize(
    ("stopped", "numbers"),
    [("x--", [0, 1, 0]), ("-xx-", [0, 1, 1, 1]), ("x--x-", [0, 1, 2, 0, 0]), ("--x", [0, 1, 2]), ("-x", [0, 0])],
)
def test_only_pods_beyond_the_size_of_a_deployment_are_replacements(stopped, numbers):
    pods = [
        attempt(i, i, **({"outcome": "evicted", "t_deleted": i + 1} if x == "x" else {})) for i, x in enumerate(stopped)
    ]
    assert derive(pods)["pods"]["replica"].to_pylist() == numbers


@pytest.mark.parametrize("seed", range(4))
def test_records_are_summed_by_the_pod_that_had_their_name(seed):
    rng = random.Random(seed)
    pods = [attempt(t, t, pod=rng.choice("abc"), workload=f"w{t}", t_finished=99) for t in range(10, 90, 10)]
    records = [{"pod": rng.choice("abcd"), "t_end": t, "work_s": t} for t in range(1, 99, 2 + 2 * seed)]
    records += [{"pod": pods[0]["pod"], "t_end": 5, "work_s": 5}] * (seed % 2)
    records = [one for one in records if seed > 1 or one["pod"] != "d"]
    work = Counter()
    for one in records:
        earlier = [pod["t_create"] for pod in pods if pod["pod"] == one["pod"] and pod["t_create"] < one["t_end"]]
        work[max(earlier, default=None)] += one["work_s"]
    found = derive(pods, run_times=table(records[0], records))["pods"]
    assert found["useful_s"].to_pylist() == [work[pod["t_create"]] or 99 - pod["t_create"] for pod in pods]


@pytest.mark.parametrize(("removed", "outcome"), [(19, "failed"), (20, "failed"), (21, "evicted"), (None, "evicted")])
def test_a_pod_that_was_deleted_before_its_node_was_evicted(removed, outcome):
    pods = [attempt(0, 0, t_deleted=20, **LOST), attempt(0, 0, workload="b", outcome="failed", reason="Evicted")]
    pods += [attempt(0, 0, workload="c", **LOST), attempt(0, 0, workload="d", t_deleted=20)]
    config, nodes = {"cluster": {"autoscaling": {"scaler": True}}}, table({"node": "n0", "t_remove": removed}, [{}])
    found = derive(pods, config=config, nodes=nodes)["pods"]
    assert found["outcome"].to_pylist() == [outcome, "evicted", "failed" if removed else "evicted", "bound"]
    assert derive(pods, config=config)["pods"]["outcome"].to_pylist() == ["evicted"] * 3 + ["bound"]


def test_an_interrupted_pod_without_a_recorded_loss_wastes_all_its_work():
    pods = [attempt(0, 0, outcome="preempted", t_deleted=20), attempt(30, 30, t_finished=80)]
    found = derive(pods, losses=table(LOSS, [{"pod": "other"}]))["pods"]
    assert values(found, "useful_s", "wasted_s") == [(0, 20), (50, 0)]
