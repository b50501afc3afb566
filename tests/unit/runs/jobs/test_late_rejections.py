"""A job that can no longer run leaves the queue, and the wait before the end of a stalled run counts nowhere."""

import pandas as pd
import pytest

import ksched
from tests.unit.framework.jobs.test_packing import weak_solver  # noqa: F401

pytestmark = [pytest.mark.slow, pytest.mark.filterwarnings("ignore")]
NODES = [{"name": "small", "cpu": 4}, {"name": "large", "cpu": 8, "leave_s": 100}]


def replay(policy, jobs, nodes, **keys):
    return ksched.evaluate({"p": policy}, pd.DataFrame(jobs), nodes=pd.DataFrame(nodes), jobs=1, progress=False, **keys)


def jobs_of(result):
    return result.table("jobs").set_index("job")


def job(name, submit, cpu, run=10, **columns):
    return {"job": name, "submit_s": submit, "run_s": run, "cpu": cpu, **columns}


@pytest.mark.parametrize("policy", ["fcfs", "default"])
@pytest.mark.parametrize("keys", [{}, {"cluster": {"full_model": True}}, {"replay": {"expand": "pods"}}], ids=str)
def test_a_job_is_rejected_once_its_only_node_has_left(policy, keys):
    jobs = [job("long", 0, 1, 900), job("wide", 200, 8), job("next", 200, 1), job("child", 200, 1, after="wide")]
    jobs[0]["node_selector"] = "kubernetes.io/hostname=small"
    table = jobs_of(replay(policy, jobs, NODES, **keys))
    assert table.loc["wide", ["state", "reason"]].tolist() == ["never_started", "Rejected: Insufficient cpu"]
    assert pd.isna(table.wait_s["wide"]) and table.wait_s["next"] == 0
    assert table.state["child"] == "never_started"


def test_a_job_that_waits_when_its_only_node_leaves_keeps_its_wait():
    jobs = [job("first", 0, 8, 500), job("second", 20, 8), job("next", 30, 1)]
    table = jobs_of(replay("fcfs", jobs, NODES))
    assert table.state.tolist() == ["killed", "never_started", "completed"]
    assert table.reason["second"] == "Given up: Insufficient cpu"
    assert (table.wait_s["second"], table.wait_s["next"]) == (80, 70)


def test_a_job_waits_for_a_node_that_joins_later():
    nodes = [*NODES, {"name": "later", "cpu": 8, "join_s": 300}]
    assert jobs_of(replay("fcfs", [job("first", 0, 1), job("wide", 200, 8)], nodes)).wait_s["wide"] == 100


def test_a_gang_whose_search_gives_up_leaves_the_idle_cluster_to_others(weak_solver):  # noqa: F811
    gang = [job("gang", 5, cpu, task=task, gang_min=10) for task, cpu in enumerate([5, 5, 4, 4, 3, 3, 3, 3, 3, 3])]
    others = [job(name, submit, 1, 50, task=0, gang_min=1) for name, submit in (("a", 0), ("b", 10), ("c", 9000))]
    table = jobs_of(replay("fcfs", gang + others, [{"name": name, "cpu": 12} for name in "xyz"]))
    assert table.reason["gang"] == "Given up: in the idle cluster, the search for a place for all its pods gave up"
    assert table.wait_s[["gang", "b", "c"]].tolist() == [45, 40, 0]


@pytest.mark.parametrize("keys", [{}, {"cluster": {"full_model": True}}, {"usage": {"cpu": {"share": 0.5}}}], ids=str)
def test_a_stalled_run_ends_with_its_last_event(keys):
    nodes = [{"name": "n", "cpu": 4, "idle_watts": 400, "max_watts": 400}]
    result = replay("default", [job("a", 0, 4, 100), job("wide", 30, 8)], nodes, replay={"unfit_jobs": "wait"}, **keys)
    assert result.summary(["energy"]).iloc[0, 0] * 3.6e6 == pytest.approx(40_000, rel=0.011)
    assert jobs_of(result).wait_s["wide"] == pytest.approx(70, abs=1)
    assert result.table("samples")["t_us"].is_monotonic_increasing


def test_in_lockstep_a_member_that_waits_for_data_holds_the_others_back():
    jobs = [job("prep", 0, 4, pods=1, gang_min=1), job("train", 0, 4, 100, pods=2, gang_min=2)]
    edges = pd.DataFrame([{"from": "prep", "to": "train", "transfer_s": 50}])
    nodes = [{"name": name, "cpu": 4} for name in "ab"]
    pods = replay("FirstFit", jobs, nodes, edges=edges, run_time={"gangs": "lockstep"}).table("pods")
    assert pods[pods.job == "train"].t_end_us.tolist() == [160e6, 160e6]


def test_a_node_that_leaves_counts_once_for_a_gang():
    jobs = [job("gang", 0, 8, pods=2, gang_min=2), job("next", 10, 1, pods=1, gang_min=1)]
    table = jobs_of(replay("fcfs", jobs, NODES))
    assert table.reason["gang"] == "Rejected: the gang exceeds the empty cluster"
    assert table.wait_s["next"] == 0


def test_a_gang_with_a_required_rack_survives_the_loss_of_a_node():
    policy = {"plugins": ["TopologyAware"], "args": {"TopologyAware": {"levels": ["rack", "node"], "required": "rack"}}}
    nodes = [NODES[0] | {"rack": "a"}, NODES[1] | {"rack": "b"}]
    gang = [job("gang", 0, cpu, 500, task=task, gang_min=2) for task, cpu in enumerate([2, 3, 1])]
    table = jobs_of(replay(policy, gang, nodes, replay={"expand": "pods"}))
    assert table.loc["gang", ["state", "restarts"]].tolist() == ["completed", 3]


@pytest.mark.parametrize("run_s", [10, 5000], ids=["idle", "busy"])
def test_the_last_member_of_a_gang_is_given_up_if_its_only_node_has_left(run_s):
    on_small = {"node_selector": "kubernetes.io/hostname=small"}
    gang = [job("gang", 0, 1, 500, task=task, gang_min=2, **on_small) for task in range(2)]
    gang.append(job("gang", 0, 8, 500, task=2, gang_min=2))
    others = [job("other", 0, 1, run_s, task=0, gang_min=1, **on_small), job("next", 600, 1, task=0, gang_min=1)]
    table = jobs_of(replay("fcfs", gang + others, NODES))
    assert table.loc["gang", ["state", "reason"]].tolist() == ["killed", "Given up: Insufficient cpu"]
    assert table.loc["next", ["state", "wait_s"]].tolist() == ["completed", 0]


def test_the_last_member_of_a_gang_is_given_up_if_no_rack_holds_it():
    policy = {"plugins": ["TopologyAware", "Fifo"], "args": {"Fifo": {"headOfLine": True}}}
    policy["args"]["TopologyAware"] = {"levels": ["rack", "node"], "required": "rack"}
    nodes = [{"name": "small", "cpu": 4, "rack": "a"}, {"name": "large", "cpu": 8, "rack": ""}]
    gang = [job("gang", 0, cpu, task=task, gang_min=2) for task, cpu in enumerate([1, 1, 8])]
    table = jobs_of(replay(policy, [*gang, job("next", 600, 1, task=0, gang_min=1)], nodes))
    assert table.loc["gang", ["state", "t_end_us"]].tolist() == ["killed", 10e6]
    assert table.wait_s["next"] == 0


def test_a_job_that_is_released_after_its_only_node_has_left_is_rejected():
    parent = job("parent", 0, 1, 200, node_selector="kubernetes.io/hostname=small")
    table = jobs_of(replay("fcfs", [parent, job("wide", 0, 8, after="parent")], NODES))
    assert table.reason["wide"].startswith("Rejected")
    assert pd.isna(table.wait_s["wide"])


@pytest.mark.parametrize("keys", [{}, {"cluster": {"full_model": True}}], ids=str)
def test_nothing_is_deleted_after_the_end_of_a_stalled_run(keys):
    result = replay("default", [job("a", 0, 4, 50), job("wide", 30, 9)], NODES, replay={"unfit_jobs": "wait"}, **keys)
    assert result.table("pods")["t_deleted_us"].isna().all()
    assert result.table("nodes")["t_remove_us"].isna().all()


@pytest.mark.parametrize("nodes", [NODES[:1], NODES], ids=["rejected", "given up"])
def test_a_job_with_a_task_that_cannot_run_is_not_counted_as_deleted(nodes):
    jobs = [job("first", 0, 8, 500, task=0), job("mixed", 10, 1, 50, task=0), job("mixed", 10, 8, task=1)]
    assert jobs_of(replay("default", jobs, nodes)).state["mixed"] == "killed"


CRASH = {"at": "5s", "for": "200s", "node_crash": {"labels": {"kubernetes.io/hostname": "other"}}}


@pytest.mark.parametrize(
    ("other", "cores", "keys", "start_s"),
    [
        ({"join_s": 200}, [6, 6, 5, 4], {}, 200),
        ({}, [6, 6, 5, 4], {"faults": {"schedule": [CRASH]}}, 205),
        ({"cpu": 8, "leave_s": 200}, [6, 6, 1, 1], {}, 300),
    ],
    ids=["joins", "is repaired", "leaves"],
)
def test_a_gang_chooses_its_quorum_again_when_a_node(other, cores, keys, start_s):
    nodes = [{"name": "main", "cpu": 8}, {"name": "other", "cpu": 4} | other]
    run_s = 300 if "leave_s" in other else 1
    jobs = [job("first", 0, 8, run_s, task=0, gang_min=1, node_selector="kubernetes.io/hostname=main")]
    jobs += [job("gang", 100, cpu, task=task, gang_min=2) for task, cpu in enumerate(cores)]
    gang = jobs_of(replay("fcfs", jobs, nodes, **keys)).loc["gang"]
    assert gang.state == "completed"
    assert gang.t_start_us / 1e6 == pytest.approx(start_s, abs=10)


def test_a_fault_that_is_long_over_adds_no_idle_minutes(weak_solver):  # noqa: F811
    gang = [job("gang", 5, cpu, task=task, gang_min=10) for task, cpu in enumerate([5, 5, 4, 4, 3, 3, 3, 3, 3, 3])]
    others = [job(name, submit, 1, 1000, task=0, gang_min=1) for name, submit in (("a", 0), ("b", 10))]
    others[0]["node_selector"] = "kubernetes.io/hostname=main"
    nodes = [{"name": name, "cpu": 12} for name in ("main", "other", "third")]
    table = jobs_of(replay("fcfs", gang + others, nodes, faults={"schedule": [CRASH]}))
    assert table.wait_s[["gang", "b"]].tolist() == [995, 990]
