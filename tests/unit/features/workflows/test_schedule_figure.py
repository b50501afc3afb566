"""The Gantt chart of a workflow."""

from io import StringIO
from itertools import combinations

import pandas as pd
import pytest

import ksched
from ksched.features.workflows.report import section

from .test_transfers import FORK, workflow


@pytest.mark.slow
def test_the_bars_show_each_job_within_the_row_of_its_node_and_do_not_overlap():
    nodes = pd.DataFrame({"name": ["p"], "cpu": 2, "mem_gb": 8})
    trace = workflow(FORK, dict.fromkeys([("a", "b"), ("a", "c"), ("b", "d")], 0), nodes)
    comparison = ksched.evaluate({"default": {}, "packing": "MostAllocated"}, trace, jobs=1, progress=False).comparison
    (figure,) = section(comparison, *comparison.runs).figures
    bars = pd.read_csv(StringIO(figure.spec["data"]["values"])).query("policy == 'default'")

    times = {bar.job: (bar.begin, bar.end) for bar in bars.itertuples()}
    assert times == {"a": (0, 10), "b": (10, 30), "c": (10, 15), "d": (30, 31)}
    assert all(-0.5 < bar.top < bar.bottom < 0.5 for bar in bars.itertuples())
    for one, other in combinations(bars.itertuples(), 2):
        shares_time = one.begin < other.end and other.begin < one.end
        assert not (shares_time and one.top < other.bottom and other.top < one.bottom)
