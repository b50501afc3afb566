"""Runs with the key ``faults``: what becomes of pods, and when the run is over."""

from __future__ import annotations

import re
from contextlib import nullcontext

import pytest

from ksched.errors import InputError
from ksched.experiments import load_experiment
from ksched.experiments.plan import make_plan
from ksched.runs.simulation import simulate
from tests.unit.experiments.small import S, columns, experiment_file, make_trace, run_one

NODES = [{"cpu_milli": 4000.0, "zone": zone} for zone in "abab"]


@pytest.fixture
def folder(tmp_path):
    make_trace(tmp_path, [{"t_submit": 10 * i * S, "run_us": 1200 * S} for i in range(8)], NODES)
    return tmp_path


def run(folder, *schedule, expand="pods", decisions="none", **keys):
    replay = {"mode": "timestamp", "expand": expand, "decisions": decisions}
    return run_one(folder, replay, faults={"schedule": list(schedule)}, seed=1, **keys)


def lives(output, *names):
    """Times in seconds."""
    return [tuple(None if t is None else t // S for t in row) for row in columns(output, "pods", *names)]


@pytest.mark.parametrize("expand", ["pods", "workloads"])
@pytest.mark.slow
def test_pods_of_a_lost_zone_run_again_elsewhere_once_they_were_evicted(folder, expand):
    output = run(folder, {"at": "10m", "for": "10m", "node_crash": {"zone": "a"}}, expand=expand)
    assert columns(output, "faults", "t_begin_us", "t_end_us", "kind", "target") == [
        (600 * S, 1200 * S, "node_crash", "zone a")
    ]
    pods = columns(output, "pods", "workload", "node", "reason", "t_create_us")
    lost = {workload for workload, node, reason, _ in pods if reason == "NodeLost"}
    assert (
        lost == {workload for workload, node, _, created in pods if created < 600 * S and node in ("n0", "n2")} != set()
    )
    again = [(workload, node, created // S) for workload, node, _, created in pods if created > 600 * S]
    assert {workload for workload, _, _ in again} == lost and len(again) == len(lost)
    for _, node, created in again:
        assert node in ("n1", "n3")
        assert 600 + 50 + 300 <= created <= 600 + 50 + 300 + 20, "noticed, tolerated, and one node after the other"


@pytest.mark.parametrize("expand", ["pods", "workloads"])
@pytest.mark.slow
def test_a_machine_that_never_comes_back_leaves_the_cluster_and_its_pods_run_elsewhere(folder, expand):
    output = run(folder, {"at": "10m", "node_crash": {"node": "n0"}}, expand=expand)
    assert columns(output, "faults", "t_end_us", "target") == [(None, "node n0")]
    assert [removed is not None for _, removed in columns(output, "nodes", "node", "t_remove_us")] == [True] + 3 * [
        False
    ]
    finished = {workload for workload, reason in columns(output, "pods", "workload", "reason") if reason is None}
    assert len(finished) == 8


@pytest.mark.slow
def test_a_run_goes_on_while_pods_wait_for_a_node_that_comes_back(tmp_path):
    make_trace(tmp_path, [{"run_us": 5 * S}, {"run_us": 60 * S, "t_submit": 100 * S}], [{}])
    output = run(tmp_path, {"at": "10s", "for": "2h", "node_crash": {"node": "n0"}})
    _, (scheduled, finished) = lives(output, "t_scheduled_us", "t_finished_us")
    assert 7210 <= scheduled <= 7220 and finished == scheduled + 60


@pytest.mark.slow
def test_without_a_majority_of_etcd_running_pods_run_on_and_new_ones_come_later(folder):
    dead = [{"at": "30s", "for": "2m", "etcd_crash": {"member": member}} for member in (1, 2)]
    output = run(folder, *dead, cluster={"etcd": {"members": 3}})
    lived = lives(output, "t_create_us", "t_finished_us")
    assert lived[:3] == [(0, 1200), (10, 1210), (20, 1220)]
    assert all(150 <= created <= 155 and finished == created + 1200 for created, finished in lived[3:])


@pytest.mark.slow
def test_a_pod_that_the_trace_deletes_is_not_submitted_again(tmp_path):
    pods = [{"run_us": 700 * S}]
    make_trace(tmp_path, pods, [{}, {}], service=True)
    output = run(tmp_path, {"at": "10m", "for": "1h", "node_crash": {"share": 1}})
    assert len(columns(output, "pods", "pod")) == 1


@pytest.mark.slow
def test_pods_of_a_node_that_is_cut_off_run_on_and_end_once_it_is_back(folder):
    output = run(folder, {"at": "30s", "for": "10m", "partition": {"zone": "a"}}, expand="workloads")
    for node, reason, finished, deleted in columns(output, "pods", "node", "reason", "t_finished_us", "t_deleted_us"):
        assert (reason == "NodeLost") == (finished is None) == (node in ("n0", "n2"))
        if reason is not None:
            assert 630 * S <= deleted < 700 * S, "evicted after 350 s, which its kubelet hears later"


@pytest.mark.slow
def test_a_kubelet_that_was_cut_off_for_a_minute_reports_what_has_ended_meanwhile(tmp_path):
    make_trace(tmp_path, [{"run_us": 40 * S}], [{}])
    output = run(tmp_path, {"at": "20s", "for": "1m", "partition": {"node": "n0"}})
    ((finished, reason),) = columns(output, "pods", "t_finished_us", "reason")
    assert 80 * S <= finished <= 90 * S and reason is None


@pytest.mark.slow
def test_a_scheduler_that_is_cut_off_stands_still(folder):
    output = run(folder, {"at": "35s", "for": "10m", "partition": {"component": "scheduler"}}, decisions="counted")
    scheduled = [scheduled for _, scheduled in lives(output, "t_create_us", "t_scheduled_us")]
    assert scheduled[:4] == [0, 10, 20, 30] and all(635 <= time < 700 for time in scheduled[4:])
    assert all(attempt == 1 for (attempt,) in columns(output, "decisions", "attempt"))


@pytest.mark.slow
def test_clients_of_a_restarted_api_server_list_again_and_go_on(folder):
    schedule = [
        {"at": "35s", "for": "1m", "apiserver_restart": {}},
        {"at": "40s", "for": "4m", "node_crash": {"node": "n0"}},
    ]
    output = run(folder, *schedule, expand="workloads")
    finished = [workload for workload, reason in columns(output, "pods", "workload", "reason") if reason is None]
    assert len(finished) == len(set(finished)) == 8
    created = [created for (created,) in lives(output, "t_create_us")]
    assert created[:4] == [0, 10, 20, 30] and all(time > 95 for time in created[4:])


@pytest.mark.parametrize(
    "fault",
    [
        {"etcd_pause": {}},
        {"etcd_partition": {}},
        {"etcd_slow_disk": {"sync": "2s"}},
        {"kubelet_stall": {"share": 1}},
        {"slow_network": {"share": 1, "delay": "1s"}},
        {"slow_registry": {"bandwidth": 0}},
    ],
    ids=lambda fault: next(iter(fault)),
)
@pytest.mark.slow
def test_after_any_fault_all_work_is_done(folder, fault):
    output = run(folder, {"at": "35s", "for": "1m", **fault}, cluster={"etcd": {"members": 3}, "images": {}})
    finished = [workload for workload, done in columns(output, "pods", "workload", "t_finished_us") if done is not None]
    assert len(finished) == len(set(finished)) == 8


@pytest.mark.parametrize(
    ("fault", "message"),
    [
        ({"at": "1m"}, "found nothing"),
        ({"at": "1m", "node_crash": {}}, "no nodes"),
        ({"at": "1m", "for": "1m", "slow_network": {"delay": "1s"}}, "no nodes"),
        ({"at": "1m", "for": "1m", "partition": {"component": "scheduler", "node": "n0"}}, "either nodes or"),
        ({"at": "soon", "node_crash": {"share": 1}}, "'soon' is not a duration"),
        ({"at": "1m", "node_crush": {"share": 1}}, "did you mean 'node_crash'"),
    ],
)
def test_a_mistake_is_named_with_its_line(folder, fault, message):
    with pytest.raises(InputError, match=message) as raised:
        run(folder, fault)
    assert "experiment.yaml:" in str(raised.value)


@pytest.mark.slow
def test_a_pod_runs_what_its_predecessor_had_not_saved(folder):
    crash = {"at": "10m", "for": "2m", "node_crash": {"zone": "a"}}
    faults = {"schedule": [crash], "checkpoints": [{"every": "100s"}]}
    output = run_one(folder, {"mode": "timestamp"}, faults=faults)
    losses = columns(output, "losses", "workload", "cause", "run_s", "cpu_s", "gpu_s")
    started = {workload: since // S for workload, since in columns(output, "pods", "workload", "t_running_us")[:8]}
    assert losses
    assert losses == [
        (name, "node_crash", (600.0 - started[name]) % 100, (600.0 - started[name]) % 100, 0) for name, *_ in losses
    ]
    for workload, incarnation, running, finished in columns(
        output, "pods", "workload", "incarnation", "t_running_us", "t_finished_us"
    ):
        if incarnation:
            assert finished - running == (1200 - (600 - started[workload]) // 100 * 100) * S


RATES = [
    {"mtbf": "0.1d", "repair": {"kind": "lognormal", "median": "5m", "sigma": 1.0}, "node_crash": {"share": 1}},
    {"mtbf": "2h", "repair": "10m", "together": "topology.kubernetes.io/zone", "partition": {"share": 1}},
    {"mtbf": "1h", "repair": "1m", "apiserver_restart": {}},
]


@pytest.mark.slow
def test_the_same_faults_come_at_the_same_times_under_every_policy_and_bytes_repeat(tmp_path):
    make_trace(tmp_path, [{"t_submit": 10 * i * S, "run_us": 7200 * S} for i in range(8)], NODES)
    axes = {"policy": {"default": {}, "packing": {"score": {"BestFit": 1}}}}
    path = experiment_file(
        tmp_path, axes=axes, faults={"rates": RATES, "checkpoints": [{"every": "10m"}]}, baseline={"policy": "default"}
    )
    one, other = (simulate(spec, lambda done, total: None) for spec in make_plan(load_experiment(path)).selected)
    again = simulate(make_plan(load_experiment(path)).selected[0], lambda done, total: None)
    for name, table in one.tables.items():
        assert table.equals(again.tables[name]), name
    assert one.tables["pods"].column("node") != other.tables["pods"].column("node")
    both = min(one.t_end_us, other.t_end_us)
    begins = [
        [row for row in columns(output, "faults", "t_begin_us", "kind", "target") if row[0] < both]
        for output in (one, other)
    ]
    assert begins[0] == begins[1]
    assert {kind for _, kind, _ in begins[0]} == {"node_crash", "partition", "apiserver_restart"}


@pytest.mark.slow
def test_a_pod_that_fits_nowhere_does_not_keep_a_run_with_rates_going(tmp_path):
    make_trace(tmp_path, [{"run_us": 60 * S}, {"cpu_milli": 64000.0}], [{}] * 4)
    output = run_one(
        tmp_path, {"mode": "timestamp"}, faults={"rates": [{"mtbf": "1m", "repair": "1m", "node_crash": {"share": 1}}]}
    )
    assert output.t_end_us < 24 * 3600 * S


@pytest.mark.parametrize(
    ("faults", "message"),
    [
        ({"schedule": [{"at": "1m", "node_crash": {"node": "n44"}}]}, "there is no node 'n44'"),
        ({"schedule": [{"at": "1m", "node_crash": {"zone": "zone-a"}}]}, "there is no zone 'zone-a'.*there are a, b"),
        ({"schedule": [{"at": "1m", "node_crash": {"node": "n0", "zone": "b"}}]}, "no node matches"),
        ({"schedule": [{"at": "1m", "node_crash": {"labels": {"pool": "gpu"}}}]}, "no node with pool: 'gpu'"),
        ({"schedule": [{"at": "1m", "for": "1m", "slow_registry": {"bandwidth": 0}}]}, "images have no size"),
        ({"schedule": [{"at": "1m", "etcd_crash": {}}]}, "quorum"),
        (
            {"schedule": [{"at": "1m", "for": "1m", "etcd_crash": {"member": 2}}]},
            "there is one member of etcd, and no number 2",
        ),
        ({"schedule": [{"at": "1m", "partition": {"node": "n0"}}]}, "partition.*duration"),
        (
            {"rates": [{"mtbf": "1d", "repair": "1h", "together": "rack", "node_crash": {"share": 1}}]},
            "no node has the label rack",
        ),
    ],
)
def test_what_is_not_there_cannot_fail(folder, faults, message):
    with pytest.raises(InputError, match=f"(?s){message}") as raised:
        run_one(folder, {"mode": "timestamp"}, faults=faults)
    assert "experiment.yaml:" in str(raised.value)


@pytest.mark.parametrize(
    ("which", "message"),
    [
        ({"zone": "a"}, "there is no zone 'a'.*there are east"),
        ({"node": "n0"}, "there is no node 'n0'"),
        ({"node": "large-12"}, None),
        ({"zone": "east", "labels": {"ksched.dev/node-group": "large"}}, None),
    ],
)
def test_nodes_of_groups_fail_by_names_that_they_may_have(folder, which, message):
    groups = {"large": {"resources": {"cpu": 8}, "start": 1, "max": 20, "zone": "east"}}
    keys = {"autoscaling": {"groups": groups}, "faults": {"schedule": [{"at": "1m", "for": "1m", "node_crash": which}]}}
    with nullcontext() if message is None else pytest.raises(InputError, match=f"(?s){message}"):
        run_one(folder, {"mode": "timestamp"}, **keys)


@pytest.mark.slow
def test_a_fault_that_does_not_come_about_is_told(folder):
    crash = {"for": "1m", "node_crash": {"node": "n0"}}
    assert run(folder, {"at": "1m"} | crash).warnings == ()
    (warning,) = run(folder, {"at": "9h"} | crash).warnings
    assert re.search(r"faults: .*node_crash.* 540 min\D+2", warning)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("expand", "rule", "message"),
    [
        ("workloads", {"queue": "trainning"}, "there is no queue 'trainning'.*the trace names none"),
        ("workloads", {"kind": "job"}, "belongs to a 'job'.*kinds are Job"),
        ("pods", {"kind": "Job"}, "belongs to a 'Job'.*leave 'kind' out"),
    ],
)
def test_a_rule_for_checkpoints_is_about_some_pods(folder, expand, rule, message):
    with pytest.raises(InputError, match=f"(?s){message}"):
        run_one(folder, {"mode": "timestamp", "expand": expand}, faults={"checkpoints": [{"every": "1m"} | rule]})


def test_faults_need_times(folder):
    with pytest.raises(InputError, match=r"timed.*snapshot"):
        run_one(folder, {"mode": "snapshot"}, faults={"schedule": [{"at": "1m", "node_crash": {"node": "n0"}}]})
