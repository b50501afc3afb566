"""A long comparison prints each policy's first value before its answer."""

import math
import re

import pandas as pd
import pytest

import ksched

pytestmark = pytest.mark.slow

JOBS = pd.DataFrame({"submit": [0, 10], "run": 100, "cpu": 4, "mem_gb": 1})
NODES = [{"name": "a", "cpu": 4, "mem_gb": 8}]


@pytest.mark.parametrize("defaults", [{}, {"defaults": "auto", "rivals": []}])
@pytest.mark.parametrize(("long_s", "expected"), [(0, ["default", "BestFit"]), (math.inf, [])])
def test_only_a_long_comparison_prints_first_values(tmp_path, monkeypatch, capsys, defaults, long_s, expected):
    monkeypatch.setattr("ksched.experiments.study.outlook._LONG_S", long_s)
    keys = {"seed": [1, 2], "primary": ["job_wait_mean"], **defaults}
    ksched.evaluate(["default", "BestFit"], JOBS, nodes=NODES, jobs=1, output=tmp_path / "out", **keys)
    printed = re.findall(r"first replay, mean job wait: (\w+) ([\d.]+) s", capsys.readouterr().err)
    assert [(policy, float(wait)) for policy, wait in printed] == [(policy, 45) for policy in expected]
