"""The automatic primary metric follows from what happens to the jobs, and the summary claims only what was measured."""

import pickle
import warnings

import numpy as np
import pandas as pd
import pytest

import ksched
from ksched.traces import from_jobs

pytestmark = pytest.mark.slow

NODES = pd.DataFrame({"name": list("abcd"), "cpu": 4, "mem_gb": 16})
QUIET = {"jobs": 1, "progress": False}
ONE_REPLAY = {"defaults": "auto", "rivals": [], "replicates": {"draws": 0}, "nodes": NODES, **QUIET}


def jobs_of(**columns):
    return pd.DataFrame(columns).assign(mem_gb=1)


@pytest.mark.parametrize("policies", [["MostAllocated", "LeastAllocated"], ["LeastAllocated", "MostAllocated"]])
def test_pods_without_a_node_come_first_under_either_baseline(policies):
    pods = jobs_of(submit=0, cpu=[2, 2, 2, 2, 4, 4])
    result = ksched.evaluate(policies, pods, baseline={"policy": policies[0]}, **ONE_REPLAY).answer.findings[0].result
    assert result.metric.name == "unscheduled_pods"
    assert {result.policy: result.value, result.other: result.other_value} == {"MostAllocated": 0, "LeastAllocated": 2}


def test_a_pod_that_fits_no_empty_node_does_not_choose_the_metric():
    answer = ksched.evaluate("LeastAllocated", jobs_of(submit=0, cpu=[1, 1, 9]), **ONE_REPLAY).answer
    assert answer.column.metric == "nodes_in_use_mean"
    assert "unscheduled_pods" in [column.metric for column in answer.columns]


def test_a_backlog_under_the_studied_policy_is_a_wait():
    jobs = jobs_of(submit=np.arange(20) / 10, cpu=0.1, run=600)
    answer = ksched.evaluate({"slow": {"decision_time": "500ms"}}, jobs, **ONE_REPLAY).answer
    result = answer.findings[0].result
    assert result.metric.name == "job_wait_mean"
    assert result.value == pytest.approx(np.mean(0.5 + 0.4 * np.arange(20)))


def test_a_jobs_own_decision_is_no_queue():
    policies = {time: {"decision_time": time} for time in ("5ms", "20s")}
    result = ksched.evaluate(policies, jobs_of(submit=[0, 100, 100], cpu=1, run=600), nodes=NODES, **QUIET)
    assert result.summary("waiting_jobs")["waiting_jobs"].to_dict() == pytest.approx({"5ms": 0, "20s": 100 / 3})


def test_crashed_batch_jobs_are_judged_by_completion_time():
    faults = {"schedule": [{"at": "50m", "for": "20m", "node_crash": {"node": "a"}}]}
    answer = ksched.evaluate("FirstFit", jobs_of(submit=range(4), cpu=1, run=3600), faults=faults, **ONE_REPLAY).answer
    assert answer.column.metric == "job_completion_mean" and answer.findings[0].result.is_worse


def test_jobs_that_never_complete_are_not_judged_by_completion_time():
    faults = {"schedule": [{"at": "50m", "for": "20m", "node_crash": {"node": "a"}}]}
    answer = ksched.evaluate("FirstFit", jobs_of(submit=range(4), cpu=1), faults=faults, **ONE_REPLAY).answer
    assert answer.column.metric != "job_completion_mean"
    assert np.isfinite(answer.findings[0].result.value)


@pytest.mark.parametrize(
    ("lifetime", "mean"),
    [({"run": [100, 90]}, 1.9), ({"end": 100, "service": ["x", "y"]}, 1.9), ({}, 2), ({"run": [5, 1000]}, 1)],
)
def test_time_average_covers_the_time_in_which_some_pod_runs(lifetime, mean):
    columns = {name: name for name in lifetime}
    trace = from_jobs(jobs_of(submit=[0, 10], cpu=3, **lifetime), NODES, columns=columns)
    assert ksched.evaluate("FirstFit", trace, **QUIET).summary("nodes_in_use_mean").iloc[-1, 0] == pytest.approx(mean)


@pytest.mark.parametrize(("run", "is_late"), [(1000, True), (10, False)])
def test_summary_says_if_most_work_follows_the_last_arrival(run, is_late):
    """Of three long jobs, 30 s of 3,000 lie before the last arrival."""
    jobs = jobs_of(submit=[0, 10, 20], cpu=1, run=run)
    result = ksched.evaluate("LeastAllocated", jobs, primary=["nodes_in_use_mean"], **ONE_REPLAY)
    assert result.answer.assumptions.late_share == pytest.approx(0.99 if is_late else 0)
    assert ("99% of the work lies after the last arrival; `horizon`" in str(result.answer)) == is_late


def test_jobs_that_arrive_together_get_a_mean_and_not_their_peak():
    result = ksched.evaluate("FirstFit", jobs_of(submit=0, cpu=3, run=[100, 10]), nodes=NODES, **QUIET)
    assert result.summary("nodes_in_use_mean").iloc[-1, 0] == pytest.approx(1.1)


def test_summary_has_the_warnings_and_denies_only_measured_risks():
    trace = from_jobs(jobs_of(submit=0, end=600, cpu=1, service=["web", "db"]), NODES, columns={"service": "service"})
    calls = [{"caller": "web", "called": name, "rate": 1} for name in ("db", "cahce")]
    result = ksched.evaluate(["default", "FirstFit"], trace, traffic={"calls": calls}, **QUIET)
    text = str(pickle.loads(pickle.dumps(result.answer)))
    assert "cahce" in text and "No service loses uptime" in text and "loses CPU" not in text
    assert "holds" not in str(result)


def test_no_warning_is_about_a_metric_that_ksched_chose():
    with warnings.catch_warnings():
        warnings.simplefilter("error", UserWarning)
        answer = ksched.evaluate("FirstFit", jobs_of(submit=[0, 9], cpu=1, run=60), energy=True, **ONE_REPLAY).answer
    assert answer.column.metric == "energy" and "power_final" not in str(answer)


def test_objective_warns_of_a_backlog_that_its_metric_ignores():
    jobs = jobs_of(submit=np.arange(20) / 10, cpu=0.1, run=6000)
    with ksched.Objective(jobs, nodes=NODES, metric="nodes_in_use_mean", defaults="fixed") as objective:
        outcome = objective({"profile": "FirstFit", "decision_time": "500ms"})
    assert any("85% of the jobs queue" in warning for warning in outcome.warnings)
