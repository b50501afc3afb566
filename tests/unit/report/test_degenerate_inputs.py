"""Inputs at the edge get a report, and advice that applies to them."""

import pandas as pd
import pytest

import ksched
from ksched.report.answer.validity import warnings


@pytest.mark.slow
@pytest.mark.parametrize(
    ("cpu", "submit", "remedy"),
    [(1, [0, 5], "--load"), (1, [0, 0], "more pods"), (0, [0, 5], "requests"), (0, [0, 0], "requests")],
)
def test_a_single_node_gives_a_tie_and_advice_that_applies(cpu, submit, remedy):
    jobs = pd.DataFrame({"job": ["a", "b"], "submit": submit, "run": 100, "cpu": cpu, "mem_gb": 0})
    nodes = pd.DataFrame({"name": ["n"], "cpu": 2 * cpu, "mem_gb": 0})
    trace = ksched.traces.from_jobs(jobs, nodes, columns={} if cpu else {"cpu": ""})
    result = ksched.evaluate(["default", "MostAllocated"], trace, jobs=1, progress=False)
    (advice,) = [text for text in warnings(result.comparison) if "cannot distinguish" in text]
    assert [one for one in ("--load", "more pods", "requests") if one in advice] == [remedy]


@pytest.mark.slow
def test_a_packing_problem_gets_no_advice_that_needs_time():
    jobs = pd.DataFrame({"job": ["a", "b", "c"], "cpu": [1, 1, 3]})
    nodes = pd.DataFrame({"name": ["n", "m", "o"], "cpu": 4})
    result = ksched.evaluate(["default", "MostAllocated"], jobs, nodes=nodes, jobs=1, progress=False)
    assert result.answer.assumptions.counts_removable
    assert not result.answer.assumptions.can_autoscale
    assert not any("compares waits" in note for note in result.notes)
