"""Inputs at the edge get a report, and advice that applies to them."""

import pandas as pd
import pytest

import ksched
from ksched.report.page.validity import warnings


@pytest.mark.slow
@pytest.mark.parametrize(("submit", "advises_load"), [([0, 5], True), ([0, 0], False)])
def test_nodes_without_resources_give_a_tie(submit, advises_load):
    jobs = pd.DataFrame({"job": ["a", "b"], "submit": submit, "run": 100, "cpu": 0, "mem_gb": 0})
    nodes = pd.DataFrame({"name": ["n"], "cpu": 0, "mem_gb": 0})
    result = ksched.evaluate(["default", "MostAllocated"], jobs, nodes=nodes, jobs=1, progress=False)
    (advice,) = [text for text in warnings(result.comparison) if "cannot distinguish" in text]
    assert ("--load" in advice) == advises_load


@pytest.mark.slow
def test_a_packing_problem_gets_no_advice_that_needs_time():
    jobs = pd.DataFrame({"job": ["a", "b", "c"], "cpu": [1, 1, 3]})
    nodes = pd.DataFrame({"name": ["n", "m", "o"], "cpu": 4})
    result = ksched.evaluate(["default", "MostAllocated"], jobs, nodes=nodes, jobs=1, progress=False)
    assert result.answer.assumptions.counts_removable
    assert not result.answer.assumptions.can_autoscale
    assert not any("compares waits" in note for note in result.notes)
