"""What runs with latencies record beside the rest: what pods waited for, and how busy the control plane was."""

import pytest

from tests.unit.experiments.small import S, columns, make_trace, run_one

MS = 1000
PHASES = ("queue_us", "schedule_us", "bind_us", "pull_us", "start_us")


@pytest.mark.slow
def test_the_phases_of_a_start_follow_each_other_without_a_gap(tmp_path):
    make_trace(tmp_path, [{}, {"t_submit": 1 * S}])
    latencies = {
        "scheduler": {"decision": "3ms"},
        "apiserver": {"request": "2ms", "watch": "1ms"},
        "runtime": {"run_pod_sandbox": "40ms", "pull_image": "7s", "start_container": "60ms"},
    }
    output = run_one(tmp_path, {"mode": "timestamp"}, cluster=latencies)
    first, second = columns(output, "startup", *PHASES)
    assert first[1:4] == second[1:4] == (3 * MS, 2 * MS, 7 * S)
    assert first[4] == (1 + 40 + 60 + 2) * MS, "its kubelet hears of it, starts it and reports it"
    assert second[0] > 9 * S, "it had to wait for the first to end"
    created_and_running = columns(output, "pods", "t_create_us", "t_running_us")
    assert [sum(phases) for phases in (first, second)] == [end - start for start, end in created_and_running]
    assert columns(output, "startup", "pod") == columns(output, "pods", "pod")
    assert columns(output, "startup", "row") == [(0,), (1,)]


@pytest.mark.slow
def test_pods_that_never_ran_have_no_start(tmp_path):
    make_trace(tmp_path, [{"cpu_milli": 5000.0}, {}])
    output = run_one(tmp_path, {"mode": "timestamp", "unfit_jobs": "wait"}, cluster={"scheduler": {"decision": "1ms"}})
    assert columns(output, "startup", "row") == [(1,)]


@pytest.mark.slow
def test_the_load_of_the_control_plane_is_counted_from_sample_to_sample(tmp_path):
    make_trace(tmp_path, [{"t_submit": i * S, "run_us": 2 * S} for i in range(4)])
    output = run_one(tmp_path, {"mode": "timestamp"}, cluster={"etcd": {"commit": "4ms"}})
    load = output.tables["control_plane"].to_pandas()
    assert load["t_us"].tolist() == [t for (t,) in columns(output, "samples", "t_us")]
    assert load["scheduler_requests"].sum() >= 4
    assert load["kubelet_requests"].sum() >= 8, "each pod was reported running, and ended"
    assert load["etcd_write_mean_us"].dropna().eq(4 * MS).all()
    assert load["etcd_writes"].sum() > 12
    assert load["watch_events"].sum() > load["etcd_writes"].sum()
    assert load["unschedulable_pods"].max() == 2, "one runs, one is done, two wait"


def test_without_latencies_there_are_no_such_tables(tmp_path):
    make_trace(tmp_path, [{}])
    assert not {"startup", "control_plane"} & run_one(tmp_path, {"mode": "timestamp"}).tables.keys()


@pytest.mark.slow
def test_checkpoints_alone_record_the_queue_but_no_requests(tmp_path):
    make_trace(tmp_path, [{"t_submit": i * S, "run_us": 2 * S} for i in range(4)])
    output = run_one(tmp_path, {"mode": "timestamp"}, faults={"checkpoints": [{"every": "1s"}]})
    load = output.tables["control_plane"].to_pandas()
    assert output.path == "direct"
    assert load["unschedulable_pods"].max() == 2
    assert load["scheduler_requests"].isna().all()
