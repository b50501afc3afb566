"""Comparisons of policies that ran under different rules, and of jobs that do not count as work."""

from __future__ import annotations

import pytest

import ksched
from ksched.report.answer.validity import warnings
from ksched.traces.recorded.recorded_schedule import never_ran
from ksched.traces.schema import EndState, WorkloadKind
from tests.unit.experiments.small import S, experiment_file, make_trace
from tests.unit.features.preemption.test_on_preemption import CHECKPOINTS, LONG_THEN_URGENT, OVERHEADS, POLICIES, REPLAY
from tests.unit.report.answers import finding
from tests.unit.traces.factories import trace

pytestmark = pytest.mark.slow

SOME_CHECKPOINTS = {"faults": {"checkpoints": [{"every": "20s", "share": 0.001}]}}


def compared(folder, policies, **keys):
    keys = {"trace": {"path": "trace", "replay": REPLAY | {"expand": "workloads"}}, "axes": {}, **keys}
    keys["axes"]["policy"] = policies
    file = experiment_file(folder, primary=["job_completion_mean"], **keys)
    ksched.run_experiment(file, folder / "results", jobs=1, progress=False)
    return ksched.compare(ksched.open_results(folder / "results"))


@pytest.mark.sample(2)
@pytest.mark.parametrize(
    ("names", "keys", "differ"),
    [
        ("shipped own", {}, True),
        ("own Kueue", {}, True),
        ("shipped own", SOME_CHECKPOINTS, True),
        ("DefaultPreemption shipped", OVERHEADS, True),
        ("DefaultPreemption shipped", {}, False),
        ("shipped own", OVERHEADS, False),
        ("shipped own", CHECKPOINTS, False),
        ("DefaultPreemption own", {"on_preemption": "restart"}, False),
    ],
)
def test_different_preemption_rules_are_incomparable(tmp_path, names, keys, differ):
    make_trace(tmp_path, LONG_THEN_URGENT)
    comparison = compared(tmp_path, {name: POLICIES[name] for name in names.split()}, **keys)
    row = comparison.row(names.split()[1], comparison.workloads[0], "job_completion_mean")
    assert (row["verdict"] == "incomparable") == differ
    assert ("on_preemption" in finding(comparison)) == differ


def test_policies_with_different_rules_are_each_compared_with_a_baseline_that_preempts_nothing(tmp_path):
    make_trace(tmp_path, [{**pod, "priority": 0} for pod in LONG_THEN_URGENT])
    comparison = compared(tmp_path, {"fifo": {}, "shipped": POLICIES["shipped"], "own": POLICIES["own"]})
    assert comparison.frame["comparable"].all()
    assert "own has 25% lower mean JCT than fifo" in finding(comparison)
    assert "than shipped" not in finding(comparison)


def test_the_rules_themselves_can_be_compared(tmp_path):
    make_trace(tmp_path, LONG_THEN_URGENT)
    keys = {"axes": {"rule": ["restart", "resume"]}, "baseline": {"rule": "restart"}, "on_preemption": "${rule}"}
    comparison = compared(tmp_path, {"own": POLICIES["own"]}, **keys)
    row = comparison.row("resume", comparison.workloads[0], "job_completion_mean")
    assert (row["diff"], row["comparable"]) == (-25, True)


def test_a_policy_without_gpu_devices_is_named(tmp_path):
    make_trace(tmp_path, [{"gpu_count": 1, "gpu_milli": 600}], [{"gpu_count": 2}])
    comparison = compared(tmp_path, {"devices": {}, "totals": {"disable": ["GpuShare"]}})
    assert "Only under totals can a pod's GPU share span" in " ".join(warnings(comparison))


@pytest.mark.parametrize(("started", "behind"), [(None, False), (1 * S, True)])
def test_a_job_that_never_ran_in_the_trace_is_not_work(tmp_path, started, behind):
    """Spreading the first two jobs leaves no node for the third, which is deleted after 74 s."""
    ran = [{"t_submit": at * S, "t_start": at * S, "run_us": 100 * S, "cpu_milli": 500.0} for at in (0, 1)]
    make_trace(tmp_path, [*ran, {"t_submit": 1 * S, "t_start": started, "t_end": 75 * S, "run_us": None}], [{}, {}])
    comparison = compared(tmp_path, {"spread": {}, "pack": {"score": {"BestFit": 1}}})
    assert bool(comparison.shortfalls("spread", comparison.workloads[0])) == behind
    assert ("never ran in the trace got less capacity under spread" in " ".join(warnings(comparison))) != behind


def test_a_missing_start_time_alone_does_not_show_that_a_job_never_ran():
    deleted, service = {"run_us": None, "t_end": 9 * S}, {"kind": WorkloadKind.SERVICE.value}
    assert never_ran(trace([{}], [{}, deleted], [{}, {}])) is None
    assert never_ran(trace([{}], [{"t_start": 0}, deleted], [{}, service])) is None
    assert len(never_ran(trace([{}], [{}, deleted | {"end_state": EndState.PENDING.value}], [{}, service]))) == 1
