"""Gangs whose pods differ in size, which the scores may place so that the largest finds no node."""

import pandas as pd
import pytest

import ksched

PODS = [
    ("long", 0, 320, 0.5, 8, 3, 4),
    ("long", 0, 320, 5, 1, 1, 4),
    ("middle", 120, 230, 0.5, 5, 2, 3),
    ("middle", 120, 230, 0.5, 1, 1, 3),
    ("short", 140, 30, 2, 8, 3, 4),
    ("short", 140, 30, 5, 9, 1, 4),
]


@pytest.mark.slow
@pytest.mark.parametrize("full_model", [False, True])
def test_a_preemptor_that_has_stalled_gets_its_planned_nodes(full_model):
    jobs = pd.DataFrame(PODS, columns=["job", "submit", "run", "cpu", "mem_gb", "pods", "gang_min"])
    nodes = pd.DataFrame({"name": ["n0", "n1", "n2", "n3"], "cpu": [8, 4, 12, 6.5], "mem_gb": [16, 24, 16, 10]})
    options = {"replay": {"estimates": "run-time", "expand": "pods"}, "cluster": {"full_model": full_model}}
    options |= {"on_preemption": "resume", "defaults": "fixed"}
    result = ksched.evaluate({"srt": "ShortestRemainingTime"}, jobs, nodes=nodes, jobs=1, progress=False, **options)
    assert result.table("jobs").set_index("job").jct_s.to_dict() == {"long": 320, "middle": 230 + 30, "short": 30}
