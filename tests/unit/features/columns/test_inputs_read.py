"""A policy that reads a column by its header has read the input that the column holds."""

import numpy as np
import pandas as pd
import pytest

import ksched

pytestmark = pytest.mark.slow

JOBS = pd.DataFrame({"job": ["a", "b"], "submit": [0, 1], "run": 100, "cpu": 1})
LENGTHS = JOBS.drop(columns="run").assign(length=10_000)
WATTS = {"Idle Power (W)": [50, 60], "Peak Power (W)": [100, 300], "Rack Units": [1, 2]}


class ByColumn:
    name = "ByColumn"

    def __init__(self, header=""):
        self.header = header

    def score(self, cycle, pod, nodes):
        return np.where(nodes.column(self.header) > 1, 100, 0)


@pytest.mark.parametrize(
    ("jobs", "columns", "header", "inputs"),
    [
        (JOBS, WATTS, "Peak Power (W)", ["watts"]),
        (JOBS, WATTS, "Idle Power (W)", ["watts"]),
        (JOBS, WATTS, "Rack Units", []),
        (JOBS, {"Speed": [1, 2]}, "Speed", ["run times by node"]),
        (LENGTHS, {"Host MIPS": [1000, 2000]}, "Host MIPS", ["run times by node"]),
        (JOBS, {"Host MIPS": [1000, 2000]}, "Host MIPS", []),  # without lengths, they change no run time
    ],
)
def test_a_header_counts_as_its_input(tmp_path, jobs, columns, header, inputs):
    nodes = pd.DataFrame({"name": ["x", "y"], "cpu": 4, **columns})
    ksched.evaluate({"mine": ByColumn(header)}, jobs, nodes=nodes, output=tmp_path, jobs=1, progress=False)
    (run,) = ksched.open_results(tmp_path).finished
    assert list(run.facts.get("inputs_read", ())) == inputs
