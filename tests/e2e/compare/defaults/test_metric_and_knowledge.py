"""A policy knows only its input, and the automatic metric suits what policies can change."""

import numpy as np
import pandas as pd
import pytest

import ksched

pytestmark = pytest.mark.slow

QUIET = {"jobs": 1, "progress": False}
WAIT = "job_wait_mean"
JCT = "job_completion_mean"
ONE_NODE = [{"name": "n0", "cpu": 1, "mem_gb": 8}]


def nodes_of(count, **columns):
    return pd.DataFrame({"name": [f"n{number}" for number in range(count)], "cpu": 4, "mem_gb": 8, **columns})


def queue(last_limit):
    """While the first job runs, three arrive. Their limits are in the opposite order of their run times."""
    jobs = {"submit_s": [0, 1, 1, 1], "run_s": [11, 10, 40, 5], "time_limit_s": [11, 200, 100, last_limit]}
    return pd.DataFrame(jobs | {"cpu": 1, "mem_gb": 1})


@pytest.mark.parametrize("defaults", [None, "fixed"])
@pytest.mark.parametrize("last_limit", [300, None])
def test_only_an_oracle_gets_true_run_times(defaults, last_limit):
    policies = {"sjf": "sjf", "oracle": "shortest-oracle"}
    waits = ksched.evaluate(policies, queue(last_limit), nodes=ONE_NODE, defaults=defaults, **QUIET).summary(WAIT)
    assert waits.loc["sjf", WAIT] == pytest.approx((10 + 50 + 60) / 4)
    assert waits.loc["oracle", WAIT] == pytest.approx((10 + 15 + 25) / 4)


@pytest.mark.parametrize("given_as", ["column", "key"])
@pytest.mark.parametrize(("after", "metric"), [(None, JCT), (["", "a", "b"], "makespan")])
def test_speeds_give_one_metric_however_they_are_given(given_as, after, metric):
    jobs = pd.DataFrame({"job": list("abc"), "submit_s": 0 if after else [0, 50, 99], "run_s": 20, "cpu": 1})
    nodes = nodes_of(2, speed=[1, 2])
    keys = {}
    if given_as == "key":
        nodes = nodes_of(2, labels=["kind=old", "kind=new"])
        keys = {"run_time": {"label": "kind", "factors": {"old": 1, "new": 2}}}
    result = ksched.evaluate("BestFit", jobs.assign(after=after) if after else jobs, nodes=nodes, **keys, **QUIET)
    assert result.comparison.primary == ((metric, ""),)


class OneNode:
    name = "OneNode"

    def filter(self, cycle, pod, nodes):
        return {"another node": nodes.names != "n0"}


def bursts():
    submit = np.repeat(np.arange(10) * 1000, 3) + np.tile([0, 1, 2], 10)
    return pd.DataFrame({"submit_s": submit, "run_s": 100, "cpu": 2})


@pytest.mark.parametrize("is_named", [False, True])
def test_a_policy_that_saves_nodes_by_a_queue_does_not_win_whoever_chose_the_metric(is_named):
    metric = "nodes_in_use_mean"
    jobs = bursts()
    keys = {"primary": [metric]} if is_named else {}
    comparison = ksched.evaluate(OneNode, jobs, nodes=nodes_of(3), **keys, **QUIET).comparison
    (workload,) = comparison.workloads
    assert comparison.primary == (("node_hours_in_use", ""),)
    assert comparison.mean("OneNode", workload, metric) < comparison.mean("default", workload, metric)
    assert [bar.gap.metric for bar in comparison.answer.bars] == ["slowdown_mean"]

    with ksched.Objective(jobs, nodes=nodes_of(3), baseline="default", **keys) as objective:
        error = objective(OneNode).error
    assert "risk_limits.slowdown_mean" in error


def test_an_objective_counts_the_run_time_that_suspensions_add():
    jobs = pd.DataFrame({"submit_s": [0, 10], "run_s": [100, 80], "cpu": 1})
    with ksched.Objective(jobs, nodes=ONE_NODE) as objective:
        plain, suspending = objective("default"), objective("srtf")
    # The first job makes way for 80 s and takes 60 s to resume, whereas the second would have waited 90 s.
    assert (plain.metrics[WAIT], suspending.metrics[WAIT]) == pytest.approx((45, 40))
    assert (plain.value, suspending.value) == pytest.approx((45, 40 + 30))


@pytest.mark.parametrize("form", ["replicates", "axis", "placeholder"])
@pytest.mark.parametrize("names", [["with", "without"], ["without", "with"]])
def test_each_table_has_its_own_estimates(tmp_path, monkeypatch, form, names):
    monkeypatch.chdir(tmp_path)
    queue(300).to_csv("with.csv", index=False)
    queue(300).drop(columns="time_limit_s").to_csv("without.csv", index=False)
    keys = {
        "replicates": {"workload": [f"{name}.csv" for name in names]},
        "axis": {"axes": {"trace": {name: f"{name}.csv" for name in names}}},
        "placeholder": {"workload": {"jobs": "${file}.csv"}, "axes": {"file": names}},
    }[form]
    pd.DataFrame(ONE_NODE).to_csv("nodes.csv", index=False)
    result = ksched.evaluate({"sjf": "ShortestJobFirst"}, nodes="nodes.csv", **keys, **QUIET)
    waits = [run.table("jobs")["wait_s"].sum() for run in ksched.open_results(result.directory).finished]
    assert dict(zip(names, waits, strict=True)) == pytest.approx({"with": 10 + 50 + 60, "without": 10 + 15 + 25})


def test_a_rival_that_plans_jobs_does_not_change_what_a_preemption_costs():
    jobs = pd.DataFrame({"submit_s": [0, 50], "run_s": [100, 10], "cpu": 1, "priority": [0, 100]})
    keys = {"defaults": "auto", "replicates": {"draws": 0}, "nodes": ONE_NODE, **QUIET}
    values = [ksched.evaluate("BestFit", jobs, rivals=rivals, **keys).summary(JCT) for rivals in ([], ["Backfill"])]
    assert values[0].loc["BestFit", JCT] == values[1].loc["BestFit", JCT]


def test_a_job_that_only_a_disabled_filter_would_refuse_is_not_rejected():
    nodes = [ONE_NODE[0] | {"taints": "reserved=yes:NoSchedule"}, {"name": "small", "cpu": 0.5, "mem_gb": 8}]
    jobs = pd.DataFrame({"submit_s": 0, "run_s": 10, "cpu": [1, 0.5]})
    result = ksched.evaluate({"default": {}, "all": {"disable": ["TaintToleration"]}}, jobs, nodes=nodes, **QUIET)
    assert [(result.table("jobs", policy=name)["state"] == "completed").sum() for name in ("default", "all")] == [1, 2]


def test_the_order_of_policies_does_not_change_their_capacity():
    jobs = pd.DataFrame({"submit_s": [0, 1, 2], "run_s": 100, "cpu": [2, 2, 4]})
    keys = {"nodes": nodes_of(3), "target": f"{WAIT}<=1s", "around": 0, "seed": 1, **QUIET}
    answers = ksched.capacity({"packs": "BestFit", "fifo": "Fifo"}, jobs, **keys).answers
    assert {name: answer.value for name, answer in answers.items()} == {"packs": 2, "fifo": 3}
