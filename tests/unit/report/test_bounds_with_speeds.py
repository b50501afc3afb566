"""Bounds, slowdown and causes on nodes that are faster and slower than nominal."""

import math

import pandas as pd
import pytest

import ksched
from ksched.report.metrics.bounds import MAKESPAN, MEAN_JCT
from ksched.report.page.sections.explanation import cause
from ksched.runs.jobs.least_times import earliest_ends_us

NODES = pd.DataFrame({"name": ["slow", "fast"], "cpu": 1, "speed": [0.5, 4]})


def compare(jobs, nodes=NODES, **keys):
    policies = {"fifo": "Fifo", "mct": "mct"}
    result = ksched.evaluate(policies, pd.DataFrame(jobs), nodes=nodes, jobs=1, progress=False, **keys)
    runs = {run.axes["policy"]: result.comparison.tables(run) for run in result.results.finished}
    return result.comparison, runs


@pytest.mark.slow
def test_a_batch_is_measured_against_its_fastest_node():
    """Two jobs take 100 s on one node and 800 s on the other. MCT runs both on the first."""
    comparison, runs = compare({"submit": 0, "run": [400, 400], "cpu": 1}, primary=["job_completion_mean"])
    assert sorted(runs["fifo"].jobs["slowdown"]) == [1, 8]
    assert sorted(runs["mct"].jobs["slowdown"]) == [1, 2]
    for run in runs.values():
        assert MEAN_JCT.function(run) == 100
        assert MAKESPAN.function(run) == pytest.approx(800 / 4.5)
    text = cause(comparison, comparison.workloads[0])
    assert text.endswith("Run times lower the mean by 350.0 s, and waits raise it by 50.0 s.")


@pytest.mark.slow
def test_the_programme_counts_how_many_jobs_a_node_holds():
    _, runs = compare({"submit": 0, "run": [400] * 8, "cpu": 1}, NODES.assign(cpu=[4, 2]))
    assert MAKESPAN.function(runs["mct"]) == pytest.approx(3200 / (4 * 0.5 + 2 * 4))


@pytest.mark.slow
def test_a_node_that_is_too_small_is_not_the_fastest():
    _, runs = compare({"submit": [0, 50], "run": 400, "cpu": [2, 1]}, NODES.assign(cpu=[2, 1]))
    assert runs["mct"].jobs["slowdown"].tolist() == [1, 1]
    assert MAKESPAN.function(runs["mct"]) == 800


@pytest.mark.slow
def test_a_further_model_leaves_no_bound():
    _, runs = compare({"submit": 0, "run": [400, 400], "cpu": 1}, run_time={"neighbours": {"slowdown": 1}})
    assert math.isnan(MAKESPAN.function(runs["mct"]))


def test_the_critical_path_takes_the_fastest_nodes():
    jobs = pd.DataFrame({"job": ["a", "b"], "submit": 0, "run": [400, 40], "cpu": 1, "depends_on": ["", "a"]})
    assert earliest_ends_us(ksched.traces.from_jobs(jobs, NODES)).max() == 110_000_000
