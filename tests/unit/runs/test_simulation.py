"""What the replay modes do to a cluster of one or two nodes, and what the recorder writes down."""

from __future__ import annotations

import gc
from typing import Any

import pytest

from ksched.cluster.cluster import Cluster
from ksched.errors import InputError
from ksched.experiments import load_experiment
from ksched.experiments.plan import make_plan
from ksched.runs import drivers as modes
from ksched.runs.run_spec import RunOutput
from ksched.runs.simulation import simulate
from tests.unit.experiments.small import GIB, S, columns, experiment_file, make_trace, run_one
from tests.unit.messages import Mentions, pattern

TIMES = ("t_create_us", "t_scheduled_us", "t_running_us", "t_finished_us")


@pytest.mark.slow
def test_a_job_runs_for_its_time(tmp_path):
    make_trace(tmp_path, [{"t_submit": 5 * S, "run_us": 10 * S}])
    output = run_one(tmp_path, {"mode": "timestamp"})
    assert columns(output, "pods", *TIMES) == [(0, 0, 0, 10 * S)]
    assert columns(output, "pods", "workload", "node", "outcome", "attempts", "censored") == [
        ("w0", "n0", "scheduled", 1, False)
    ]
    assert output.t_end_us == 10 * S
    assert output.pending_time_meaningful


@pytest.mark.slow
def test_a_second_job_waits_until_the_first_has_left(tmp_path):
    make_trace(tmp_path, [{}, {"t_submit": 1 * S}])
    output = run_one(tmp_path, {"mode": "timestamp", "decisions": "counted"})
    (first, second) = columns(output, "pods", *TIMES)
    assert first == (0, 0, 0, 10 * S)
    assert second == (1 * S, 10 * S, 10 * S, 20 * S)
    assert columns(output, "decisions", "t_us", "workload", "attempt", "result", "node", "feasible") == [
        (0, "w0", 1, "scheduled", "n0", 1),
        (1 * S, "w1", 1, "unschedulable", None, 0),
        (10 * S, "w1", 2, "scheduled", "n0", 1),
    ]
    assert columns(output, "decisions", "rejections")[1][0] == [
        {"plugin": "NodeResourcesFit", "reason": "Insufficient cpu", "nodes": 1}
    ]
    message = (
        "0/1 nodes are available: 1 Insufficient cpu. no new claims to deallocate, "
        "preemption: 0/1 nodes are available: 1 No preemption victims found for incoming pod."
    )
    assert columns(output, "events", "t_us", "reason", "message", "count") == [(1 * S, "FailedScheduling", message, 1)]


@pytest.mark.slow
def test_pods_that_can_never_run_end_the_run_as_censored(tmp_path):
    make_trace(tmp_path, [{}, {"cpu_milli": 2000.0}])
    output = run_one(tmp_path, {"mode": "timestamp", "unfit_jobs": "wait"})
    assert columns(output, "pods", "workload", "outcome", "reason", "censored") == [
        ("w0", "scheduled", None, False),
        ("w1", "unschedulable", "Insufficient cpu", True),
    ]
    assert output.t_end_us == 10 * S  # the last departure


@pytest.mark.slow
def test_a_horizon_cuts_the_run(tmp_path):
    make_trace(tmp_path, [{}, {"t_submit": 8 * S}, {"t_submit": 60 * S}])
    output = run_one(tmp_path, {"mode": "timestamp", "horizon": "12s"})
    assert output.t_end_us == 12 * S
    assert columns(output, "pods", "workload", "t_finished_us", "censored") == [
        ("w0", 10 * S, False),
        ("w1", None, True),
    ]


@pytest.mark.slow
def test_a_service_is_deleted_at_its_end_and_frees_its_node(tmp_path):
    service = {"run_us": None, "t_end": 20 * S}
    make_trace(tmp_path, [service, service | {"t_submit": 2 * S, "t_end": 50 * S}], service=True)
    output = run_one(tmp_path, {"mode": "timestamp"})
    assert columns(output, "pods", "workload", "t_scheduled_us", "t_deleted_us", "outcome") == [
        ("w0", 0, 20 * S, "scheduled"),
        ("w1", 20 * S, 50 * S, "scheduled"),
    ]


@pytest.mark.slow
def test_a_service_without_end_does_not_keep_the_run_going(tmp_path):
    make_trace(tmp_path, [{"run_us": None}], service=True)
    output = run_one(tmp_path, {"mode": "timestamp"})
    assert columns(output, "pods", "t_deleted_us", "censored") == [(None, True)]
    assert output.t_end_us == 0


@pytest.mark.slow
def test_bare_pods_instead_of_workloads(tmp_path):
    make_trace(tmp_path, [{"workload_id": 0, "index": i, "run_us": (i + 1) * S} for i in range(2)], [{"count": 2}])
    output = run_one(tmp_path, {"mode": "timestamp", "expand": "pods"})
    assert columns(output, "pods", "pod", "index", "t_finished_us") == [
        ("default/w0-0", 0, 1 * S),
        ("default/w0-1", 1, 2 * S),
    ]


@pytest.mark.slow
def test_indexed_pods_of_a_job_run_each_for_their_own_time(tmp_path):
    make_trace(tmp_path, [{"workload_id": 0, "index": i, "run_us": (i + 1) * S} for i in range(3)], [{"count": 3}])
    output = run_one(tmp_path, {"mode": "timestamp"})
    assert sorted(columns(output, "pods", "index", "t_finished_us")) == [(0, 1 * S), (1, 2 * S), (2, 3 * S)]


@pytest.mark.slow
def test_inflate_gives_up_what_does_not_fit_and_never_lets_go(tmp_path):
    make_trace(tmp_path, [{"cpu_milli": 400.0}] * 4)
    output = run_one(tmp_path, {"mode": "inflate", "resource": "cpu", "ratio": 1.6})
    rows = columns(output, "pods", "outcome", "attempts", "reason")
    assert rows == [("scheduled", 1, None)] * 2 + [("unschedulable", 1, "Insufficient cpu")] * 2
    samples = columns(output, "samples", "arrived_pods", "scheduled_pods", "failed_pods", "pending_pods")
    assert samples == [(0, 0, 0, 0), (1, 1, 0, 0), (2, 2, 0, 0), (3, 2, 1, 0), (4, 2, 2, 0)]
    last = output.tables["samples"].to_pylist()[-1]
    assert last["arrived_cpu"] == pytest.approx(1.6)
    assert last["allocated_cpu"] == pytest.approx(0.8)
    assert last["stranded_cpu"] == pytest.approx(0.2)
    assert not output.pending_time_meaningful
    assert not any(output.tables["pods"]["censored"].to_pylist())


def but_for_times(output: RunOutput) -> dict[str, dict[str, list[Any]]]:
    return {
        name: {column: values for column, values in table.to_pydict().items() if not column.startswith("t_")}
        for name, table in output.tables.items()
    }


@pytest.mark.parametrize("batch", [2, 3, 100])
@pytest.mark.slow
def test_pods_created_in_batches_meet_the_same_fate_as_one_by_one(tmp_path, monkeypatch, batch):
    monkeypatch.setattr(modes, "SAMPLES", 3)
    make_trace(tmp_path, [{"cpu_milli": 30.0 * (1 + i % 7)} for i in range(40)], [{"count": 3}])
    replay = {"mode": "inflate", "resource": "cpu", "ratio": 1.4}
    keys = {"policy": {"score": {"FreeMemory": 1}}, "probes": ["fragmentation"]}
    one_by_one = run_one(tmp_path, replay, **keys)
    together = run_one(tmp_path, replay | {"batch": batch}, **keys)
    assert but_for_times(together) == but_for_times(one_by_one)
    assert {row[0] for row in columns(together, "pods", "outcome")} == {"scheduled", "unschedulable"}
    created = [t for (t,) in columns(together, "pods", "t_create_us")]
    assert max(map(created.count, created)) == min(batch, len(created) // 3)


@pytest.mark.slow
def test_a_pod_of_a_batch_has_arrived_when_the_scheduler_tries_it(tmp_path, monkeypatch):
    monkeypatch.setattr(modes, "SAMPLES", 1)
    small, large = {"cpu_milli": 100.0, "priority": 0}, {"cpu_milli": 400.0, "priority": 9}
    gpu = {"gpu_count": 1, "gpu_milli": 500}
    make_trace(tmp_path, [small, large | gpu], [{"cpu_milli": 5000.0, "gpu_count": 4}])
    output = run_one(
        tmp_path,
        {"mode": "inflate", "resource": "cpu", "ratio": 0.1, "batch": 2, "decisions": "counted"},
        policy={"filter": ["GpuShare"]},
        probes=["fragmentation"],
    )
    assert [pod for (pod,) in columns(output, "decisions", "attempt")] == [1, 1]
    # The one of higher priority goes first, whatever the order they were created in.
    assert columns(output, "fragmentation", "arrived_pods", "arrived_gpu_milli") == [(0, 0), (1, 500), (2, 500)]


@pytest.mark.slow
def test_a_snapshot_counts_pods_as_they_are_tried_and_sees_them_bound(tmp_path):
    make_trace(tmp_path, [{"cpu_milli": 400.0}] * 3)
    output = run_one(tmp_path, {"mode": "snapshot"})
    samples = columns(output, "samples", "arrived_pods", "scheduled_pods", "pending_pods")
    assert samples == [(0, 0, 0), (1, 1, 2), (2, 2, 1), (3, 2, 1)]
    assert [share for (share,) in columns(output, "samples", "arrived_cpu")] == pytest.approx([0, 0.4, 0.8, 1.2])


@pytest.mark.slow
def test_a_snapshot_tries_everything_once(tmp_path):
    make_trace(tmp_path, [{"t_submit": i * S} for i in range(3)], [{"count": 2}])
    output = run_one(tmp_path, {"mode": "snapshot"})
    assert [row[0] for row in columns(output, "pods", "outcome")] == ["scheduled", "scheduled", "unschedulable"]
    assert output.t_end_us == 0


@pytest.mark.slow
def test_decisions_keep_the_best_nodes_with_weighted_scores(tmp_path):
    make_trace(tmp_path, [{"cpu_milli": 500.0}], [{"memory_b": 2 * GIB}, {"memory_b": 4 * GIB}])
    policy = {"score": {"FreeMemory": 1, "NodeResourcesFit": 2}}
    output = run_one(tmp_path, {"mode": "snapshot", "decisions": "counted"}, policy=policy)
    ((top, node, score, tied),) = columns(output, "decisions", "top", "node", "score", "tied")
    # Least allocated on n1: half the cpu and three quarters of the memory stay free.
    assert top[0] == {"node": "n1", "total": 100 + 2 * 62, "scores": [("FreeMemory", 100), ("NodeResourcesFit", 124)]}
    assert top[1] == {"node": "n0", "total": 200, "scores": [("FreeMemory", 100), ("NodeResourcesFit", 100)]}
    assert (node, score, tied) == ("n1", 224, 1)


@pytest.mark.slow
def test_nodes_say_what_was_requested_on_them_at_the_end(tmp_path):
    make_trace(tmp_path, [{"cpu_milli": 250.0}], [{"zone": "z1"}])
    output = run_one(tmp_path, {"mode": "snapshot"})
    names = ("node", "t_add_us", "cpu_milli", "zone", "final_cpu_milli", "final_memory_b", "final_pods")
    assert columns(output, "nodes", *names) == [("n0", 0, 1000, "z1", 250, GIB, 1)]


@pytest.mark.slow
def test_gpu_pods_hold_devices(tmp_path):
    gpu = {"gpu_count": 1, "gpu_milli": 600}
    make_trace(tmp_path, [gpu | {"cpu_milli": 1.0}] * 3, [{"gpu_count": 2, "gpu_model": "T4"}])
    output = run_one(tmp_path, {"mode": "snapshot"}, policy={"filter": ["GpuShare"]})
    assert columns(output, "pods", "outcome", "gpu_milli", "gpu_count") == [
        ("scheduled", 600, 1),
        ("scheduled", 600, 1),
        ("unschedulable", 600, 1),
    ]
    assert output.tables["samples"].to_pylist()[-1]["allocated_gpu"] == pytest.approx(0.6)


@pytest.mark.slow
def test_a_trace_that_changed_after_planning_is_refused(tmp_path):
    make_trace(tmp_path, [{}])
    (spec,) = make_plan(load_experiment(experiment_file(tmp_path))).selected
    (tmp_path / "other").mkdir()
    changed = make_trace(tmp_path / "other", [{"run_us": 5 * S}])
    moved = {**spec.__dict__, "trace_source": str(changed)}
    with pytest.raises(InputError, match=pattern("trace", "changed")):
        simulate(type(spec)(**moved), lambda done, total: None)


def test_options_of_another_mode_are_refused(tmp_path):
    make_trace(tmp_path, [{}])
    with pytest.raises(InputError, match=pattern("'ratio'", "mode", "'timestamp'")):
        run_one(tmp_path, {"mode": "timestamp", "ratio": 2})


@pytest.mark.slow
def test_a_run_is_the_same_after_another_of_the_same_arrivals_or_of_others(tmp_path):
    make_trace(tmp_path, [{"cpu_milli": 400.0}] * 4, [{"count": 2}])
    replay = {"mode": "inflate", "resource": "cpu", "ratio": 0.9}
    policies = ({}, {"score": {"FreeMemory": 1}})
    first, *_, again = (
        run_one(tmp_path, replay, policy=policy, axes={"seed": [seed]})
        for policy, seed in ((policies[0], 1), (policies[1], 1), (policies[0], 2), (policies[0], 1))
    )
    assert first.tables == again.tables


def clusters() -> list[Cluster]:
    return [each for each in gc.get_objects() if isinstance(each, Cluster)]


@pytest.mark.slow
def test_a_run_leaves_nothing_behind_for_the_next(tmp_path):
    make_trace(tmp_path, [{}])
    thresholds = gc.get_threshold()
    others = clusters()  # of other tests
    for _ in range(3):
        run_one(tmp_path, {"mode": "timestamp"})
    assert [each for each in clusters() if not any(each is other for other in others)] == []
    assert gc.get_freeze_count() == 0
    assert gc.get_threshold() == thresholds


# --------------------------------------------------------------------------------------- what a trace says is done

POD_MODES = pytest.mark.parametrize("expand", ["workloads", "pods"])


@POD_MODES
@pytest.mark.slow
def test_virtual_time_begins_with_the_first_submission(tmp_path, expand):
    day = 86_400 * S
    make_trace(tmp_path, [{"t_submit": day}, {"t_submit": day + 20 * S}], [{"t_remove": day + 30 * S, "count": 2}])
    output = run_one(tmp_path, {"mode": "timestamp", "expand": expand, "horizon": "40s"})
    assert columns(output, "pods", "t_create_us", "t_finished_us", "t_deleted_us")[0][:2] == (0, 10 * S)
    assert columns(output, "nodes", "t_remove_us") == [(30 * S,), (30 * S,)]


@POD_MODES
@pytest.mark.slow
def test_a_workload_waits_until_all_pods_it_depends_on_have_ended(tmp_path, expand):
    pods = [{"workload_id": 0, "index": i, "run_us": (5 + 5 * i) * S} for i in range(2)]
    pods += [{"workload_id": 1, "t_submit": 1 * S}, {"workload_id": 2}]
    make_trace(tmp_path, pods, [{"count": 4}], deps={1: [0], 2: [1, 0]})
    output = run_one(tmp_path, {"mode": "timestamp", "expand": expand})
    assert columns(output, "pods", "workload", "t_create_us", "t_finished_us") == [
        ("w0", 0, 5 * S),
        ("w0", 0, 10 * S),
        ("w1", 10 * S, 20 * S),
        ("w2", 20 * S, 30 * S),
    ]


@pytest.mark.slow
def test_dependencies_that_cannot_end_do_not_hang_a_run(tmp_path):
    make_trace(tmp_path, [{}, {}, {"cpu_milli": 9e9}, {}], [{"count": 4}], deps={0: [1], 1: [0, 77], 3: [2]})
    output = run_one(tmp_path, {"mode": "timestamp"})
    assert columns(output, "pods", "workload", "outcome") == [
        ("w0", "scheduled"),
        ("w1", "scheduled"),
    ]
    assert output.notes == (Mentions("1", "never submitted"),)
    assert output.warnings == (Mentions("2", "cycle", "w0", "w1"), Mentions("1", "w1", "77"))


@POD_MODES
@pytest.mark.slow
def test_pods_of_a_node_that_leaves_are_lost_and_tried_again(tmp_path, expand):
    pods = [{"run_us": 100 * S}, {"run_us": 100 * S, "t_submit": 1 * S}]
    make_trace(tmp_path, pods, [{}, {"t_remove": 40 * S}, {"t_add": 60 * S}])
    output = run_one(tmp_path, {"mode": "timestamp", "expand": expand})
    first, second, third = columns(
        output, "pods", "workload", "node", "t_scheduled_us", "t_deleted_us", "outcome", "reason", "incarnation"
    )
    lost = first if first[1] == "n1" else second
    assert lost[3:] == (40 * S, "failed", "NodeLost", 0)
    assert (third[0], third[1], third[2], third[4:]) == (lost[0], "n2", 60 * S, ("scheduled", None, 1))
    assert output.t_end_us >= 160 * S
    assert sum(output.tables["jobs"]["restarts"].to_pylist()) == 1


@pytest.mark.slow
def test_events_of_nodes_take_effect(tmp_path):
    kinds = [(10, 3), (30, 4), (40, 5), (400, 6)]  # cordoned, uncordoned, not ready, ready
    events = [{"t": t * S, "node_id": 0, "kind": kind} for t, kind in kinds]
    events += [{"t": 500 * S, "node_id": 0, "kind": 2, "cpu_milli": 4000.0}]
    pods = [{"run_us": S}, {"t_submit": 15 * S, "run_us": 500 * S}, {"t_submit": 410 * S, "cpu_milli": 3000.0}]
    make_trace(tmp_path, pods, node_events=events)
    output = run_one(tmp_path, {"mode": "timestamp", "expand": "pods"})
    assert columns(output, "pods", "workload", "t_scheduled_us", "t_deleted_us") == [
        ("w0", 0, None),
        ("w1", 30 * S, 340 * S),
        ("w1", 400 * S, None),
        ("w2", 500 * S, None),
    ]


@POD_MODES
@pytest.mark.slow
def test_a_pod_without_run_time_runs_as_long_as_the_trace_saw_it(tmp_path, expand):
    pods = [{}, {"t_submit": 2 * S, "run_us": None}, {"t_submit": 30 * S}]
    make_trace(tmp_path, pods)
    output = run_one(tmp_path, {"mode": "timestamp", "expand": expand})
    assert columns(output, "pods", "workload", "t_finished_us", "censored") == [
        ("w0", 10 * S, False),
        ("w1", 48 * S, True),
        ("w2", 58 * S, False),
    ]


@pytest.mark.slow
def test_bare_pods_of_a_workload_that_come_one_by_one_keep_their_run_times(tmp_path):
    make_trace(tmp_path, [{"workload_id": 0, "index": i, "t_submit": i * S, "run_us": (9 - i) * S} for i in range(3)])
    output = run_one(tmp_path, {"mode": "timestamp", "expand": "pods"})
    assert columns(output, "pods", "index", "t_finished_us") == [(0, 9 * S), (1, 17 * S), (2, 24 * S)]


@POD_MODES
@pytest.mark.slow
def test_pods_that_their_node_refuses_are_tried_again(tmp_path, expand):
    """Two schedulers that hear of each other's pods a second late give the same room away."""
    make_trace(tmp_path, [{"run_us": 100 * S} for _ in range(6)])
    cluster = {"scheduler": {"instances": 2}, "apiserver": {"watch": "1s"}}
    output = run_one(tmp_path, {"mode": "timestamp", "expand": expand}, cluster=cluster)
    rows = columns(output, "pods", "workload", "outcome", "reason", "incarnation")
    refused = [row for row in rows if row[1:3] == ("failed", "OutOfcpu")]
    assert refused
    assert sorted(row[0] for row in rows if row[1] == "scheduled") == [f"w{number}" for number in range(6)]
    assert sum(output.tables["jobs"]["restarts"].to_pylist()) == len(refused)


@pytest.mark.parametrize(("speeds", "is_told"), [({"V100": 2}, True), ({"T4": 2}, False)])
@pytest.mark.slow
def test_run_times_that_change_no_pod_are_told(tmp_path, speeds, is_told):
    make_trace(tmp_path, [{}], nodes=[{"gpu_count": 1, "gpu_model": "T4"}])
    output = run_one(tmp_path, {"mode": "timestamp"}, cluster={"run_time": {"factors": speeds}})
    assert bool(output.disclosures["unused_options"]["run_time"]) == is_told
