"""Job accounting, recovery and the end of a run, on traces small enough to compute by hand."""

import pyarrow as pa
import pytest

from ksched.common.accounting.audit import AccountingError, audit
from tests.unit.experiments.small import S, columns, make_trace, run_one

both_modes = pytest.mark.parametrize("expand", ["pods", "workloads"])
LOW_THEN_URGENT = [{"run_us": 1000 * S, "priority": 0}, {"t_submit": 100 * S, "run_us": 50 * S, "priority": 9}]


def members(*run_s, **keys):
    return [{"workload_id": 0, "index": i, "run_us": seconds * S, **keys} for i, seconds in enumerate(run_s)]


def crash(node, lasts, at="100s", **keys):
    return {"schedule": [{"at": at, "for": lasts, "node_crash": {"node": node}}], **keys}


def jobs(output, *names):
    return columns(output, "jobs", *names)


@pytest.mark.slow
def test_a_preempted_bare_pod_is_killed_and_its_work_wasted(tmp_path):
    make_trace(tmp_path, LOW_THEN_URGENT)
    output = run_one(tmp_path, {"expand": "pods"})
    assert jobs(output, "state", "reason", "jct_s", "nominal_s", "useful_cpu_s", "wasted_cpu_s") == [
        ("killed", "Preempted", None, 1000, 0, 100),
        ("completed", None, 50, 50, 50, 0),
    ]
    assert columns(output, "pods", "t_finished_us", "t_end_us")[0] == (None, 100 * S)


@both_modes
@pytest.mark.slow
def test_a_job_is_followed_across_its_attempts(tmp_path, expand):
    make_trace(tmp_path, LOW_THEN_URGENT)
    output = run_one(tmp_path, {"expand": expand}, faults={"checkpoints": [{"every": "30s", "restart": "5s"}]})
    names = ("state", "wait_s", "jct_s", "restarts", "preemptions", "useful_cpu_s", "wasted_cpu_s")
    assert jobs(output, *names)[0] == ("completed", 50, 1000 + 50 + 10 + 5, 1, 1, 1000, 10 + 5)


@pytest.mark.slow
def test_a_pod_that_exits_with_0_when_preempted_has_not_completed(tmp_path):
    make_trace(tmp_path, LOW_THEN_URGENT)
    output = run_one(tmp_path, {}, cluster={"runtime": {"sigterm_exit_code": 0}})
    assert jobs(output, "state", "reason")[0] == ("killed", "Preempted")


@both_modes
@pytest.mark.slow
def test_pods_of_one_workload_that_arrive_apart_are_one_job(tmp_path, expand):
    first, second = members(10, 20)
    make_trace(tmp_path, [first, second | {"t_submit": 5 * S}])
    output = run_one(tmp_path, {"expand": expand})
    assert jobs(output, "job", "replicas", "wait_s", "jct_s", "nominal_s") == [("w0", 2, 5, 30, 25)]


@both_modes
@pytest.mark.slow
def test_a_service_keeps_its_replicas_through_a_crash_and_is_deleted(tmp_path, expand):
    make_trace(tmp_path, members(2000, 2000), [{}, {}], service=True)
    output = run_one(tmp_path, {"expand": expand}, faults=crash("n0", "10m"))
    assert jobs(output, "state", "replicas", "restarts", "t_end_us", "wasted_cpu_s") == [("deleted", 2, 1, 2000 * S, 0)]
    assert sorted(columns(output, "replicas", "useful_s")) == [(pytest.approx(1400, abs=10),), (2000,)]


@pytest.mark.slow
def test_unfinished_jobs_have_a_state_at_the_horizon(tmp_path):
    make_trace(
        tmp_path, [{"run_us": 100 * S}, {"t_submit": S}, {"t_submit": 2 * S}, {"t_submit": 99 * S}], deps={2: [0]}
    )
    assert jobs(run_one(tmp_path, {"horizon": "60s"}), "state", "reason", "wait_s", "useful_cpu_s") == [
        ("still_running", None, 0, 60),
        ("never_started", "Insufficient cpu", 59, 0),
        ("never_started", "WaitingForDependency", 58, 0),
    ]


@pytest.mark.parametrize("width", [4, 8, 20])
@pytest.mark.slow
def test_a_wide_job_survives_a_crash_and_its_back_off(tmp_path, width):
    make_trace(tmp_path, members(*[600] * width), [{"cpu_milli": 32000.0, "memory_b": 1 << 36}])
    output = run_one(tmp_path, {}, faults=crash("n0", "60s"))
    assert jobs(output, "state", "restarts", "wasted_cpu_s") == [("completed", width, 100 * width)]


@both_modes
@pytest.mark.parametrize("plugin", ["Coscheduling", "GangScheduling"])
@pytest.mark.slow
def test_a_gang_restarts_as_a_whole_from_the_checkpoint_before_the_crash(tmp_path, expand, plugin):
    make_trace(tmp_path, members(1000, 1000), [{}, {}], gangs=True)
    faults = crash("n1", "20m", checkpoints=[{"every": "60s"}])
    output = run_one(tmp_path, {"expand": expand}, policy={"filter": [plugin]}, faults=faults)
    pods = columns(output, "pods", "reason", "useful_s", "t_scheduled_us")
    assert sorted(pods[:2]) == [("GangRestart", 60, 0), ("NodeLost", 60, 0)]
    assert pods[2] == pods[3] and pods[2][1] == 940 and pods[2][2] >= 1300 * S
    assert jobs(output, "state") == [("completed",)]


@both_modes
@pytest.mark.slow
def test_completed_members_of_a_gang_are_not_restarted(tmp_path, expand):
    make_trace(tmp_path, members(10, 1000), [{"cpu_milli": 2000.0}], gangs=True)
    output = run_one(tmp_path, {"expand": expand}, faults=crash("n0", "60s"))
    assert columns(output, "replicas", "state", "restarts") == [("completed", 0), ("completed", 1)]


@pytest.mark.slow
def test_a_gang_is_lost_with_a_member_that_is_not_restarted(tmp_path):
    make_trace(tmp_path, [*members(1000, 1000, priority=0), LOW_THEN_URGENT[1]], [{}, {}], gangs=True)
    output = run_one(tmp_path, {"expand": "pods"})
    assert jobs(output, "state", "reason", "t_end_us", "wasted_cpu_s")[0] == ("killed", "Preempted", 100 * S, 200)


DELAY = """
from ksched.framework import Status

class Delay:
    name = "Delay"

    def pre_filter(self, cycle, pod):
        left = {until} - cycle.now / 1e9
        if left <= 0:
            return None
        {retry}
        return Status.unschedulable("too early")
"""


def delayed(folder, until, retry="", **replay):
    (folder / "delay.py").write_text(DELAY.format(until=until, retry=retry))
    make_trace(folder, [{}])
    return run_one(folder, replay, policy={"filter": ["delay.py:Delay"]})


@pytest.mark.parametrize(("retry", "lag"), [("cycle.retry_after(left)", 0), ("cycle.retry_after(60)", 60), ("", 330)])
@pytest.mark.slow
def test_a_run_waits_for_a_pod_that_a_plugin_delays(tmp_path, retry, lag):
    ((state, wait),) = jobs(delayed(tmp_path, 6 * 3600, retry), "state", "wait_s")
    assert state == "completed" and 0 <= wait - 6 * 3600 <= lag


@pytest.mark.slow
def test_an_endless_delay_ends_with_a_warning_or_at_the_horizon(tmp_path_factory):
    output = delayed(tmp_path_factory.mktemp("open"), 1e9)
    assert jobs(output, "state") == [("never_started",)] and "horizon" in output.warnings[0]
    output = delayed(tmp_path_factory.mktemp("bounded"), 1e9, horizon="120h")
    assert output.t_end_us == 120 * 3600 * S and not output.warnings


@pytest.mark.slow
def test_a_job_that_is_always_descheduled_is_unfinished(tmp_path):
    make_trace(tmp_path, [{"run_us": 3600 * S}])
    descheduler = {"strategies": {"PodLifeTime": {"maxPodLifeTimeSeconds": 100}}}
    output = run_one(tmp_path, {}, autoscaling={"descheduler": descheduler})
    ((state, restarts),) = jobs(output, "state", "restarts")
    assert state == "still_running" and 100 <= restarts < 120 and "w0" in output.warnings[0]


@pytest.mark.slow
def test_a_job_that_only_makes_progress_between_two_checks_completes(tmp_path, monkeypatch):
    monkeypatch.setattr("ksched.runs.jobs.run_end.MAX_IDLE_CHECKS", 10)
    make_trace(tmp_path, [{"run_us": 1500 * S}])
    descheduler = {"interval": "100s", "strategies": {"PodLifeTime": {"maxPodLifeTimeSeconds": 50}}}
    faults = {"checkpoints": [{"every": "10s"}]}
    output = run_one(tmp_path, {"expand": "workloads"}, autoscaling={"descheduler": descheduler}, faults=faults)
    assert jobs(output, "state") == [("completed",)] and not output.warnings
    assert set(columns(output, "pods", "outcome", "reason")[:-1]) == {("evicted", "Descheduled")}


@pytest.mark.parametrize("fault", [{"partition": {"node": "n0"}}, {"partition": {"component": "scheduler"}}])
@pytest.mark.slow
def test_a_run_waits_for_a_long_fault_to_be_repaired(tmp_path, fault):
    make_trace(tmp_path, [{"run_us": 600 * S}, {"t_submit": 200 * S}])
    output = run_one(tmp_path, {}, faults={"schedule": [{"at": "100s", "for": "5h", **fault}]})
    assert jobs(output, "state") == [("completed",)] * 2


@pytest.mark.parametrize(
    "cluster",
    [
        {"etcd": {"commit": "5ms"}},
        {"etcd": {"network": "5ms"}},
        {"apiserver": {"request": {"kind": "exponential", "mean": "50ms"}}},
    ],
)
@pytest.mark.slow
def test_the_first_pod_waits_for_its_priority_class(tmp_path, cluster):
    make_trace(tmp_path, [{"priority": number} for number in (3, 2, 1)], [{}] * 3)
    output = run_one(tmp_path, {"expand": "pods"}, cluster=cluster)
    assert sorted(columns(output, "pods", "priority")) == [(1,), (2,), (3,)]
    assert jobs(output, "state") == [("completed",)] * 3


@pytest.fixture(scope="module")
def two_in_turn(tmp_path_factory):
    folder = tmp_path_factory.mktemp("audit")
    make_trace(folder, [{}, {}])
    return run_one(folder, {}).tables


@pytest.mark.parametrize(
    ("table", "column", "values", "found"),
    [
        ("jobs", "replicas", [1, 0], "submitted"),
        ("jobs", "state", ["completed", "deleted"], "w1 .* state"),
        ("jobs", "wait_s", [0.0, -1.0], "negative"),
        ("pods", "t_finished_us", [10 * S, None], "contradicts"),
        ("pods", "useful_s", [10.0, 9.0], "w1 completed without"),
        ("pods", "wasted_s", [1.0, 0.0], "w0 worked for longer"),
        ("pods", "t_running_us", [0, 9 * S], "n0 held 2,000 of 1,000"),
        ("nodes", "memory_b", [1], "memory"),
    ],
)
def test_the_audit_finds_a_corrupted_table(two_in_turn, table, column, values, found):
    audit(two_in_turn, submitted=2)
    corrupted = two_in_turn[table].drop_columns(column).append_column(column, pa.array(values))
    with pytest.raises(AccountingError, match=found):
        audit(two_in_turn | {table: corrupted}, submitted=2)


@pytest.mark.slow
def test_a_warning_of_missing_estimates_names_the_job_policy(tmp_path):
    make_trace(tmp_path, [{}])
    (warning,) = run_one(tmp_path, {}, policy={"plugins": ["ShortestJobFirst"]}).warnings
    assert warning.startswith("plugin ShortestJobFirst: pods have no estimated run time")
