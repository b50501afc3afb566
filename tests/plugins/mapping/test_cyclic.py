"""Cyclic assignment against CloudSim's rule, in which task i goes to machine i mod m, and against a closed form."""

import numpy as np
import pandas as pd
import pytest

import ksched

pytestmark = pytest.mark.slow


def replay(jobs, nodes, policy="cyclic", **keys):
    jobs = pd.DataFrame({"job": [f"j{number:02}" for number in range(len(jobs["run"]))], "cpu": 1} | jobs)
    result = ksched.evaluate([policy], jobs, nodes=pd.DataFrame(nodes), jobs=1, progress=False, **keys)
    pods = result.table("pods").astype({"workload": str, "node": str}).sort_values("workload")
    return pods["node"].tolist(), pods["t_finished_us"].to_numpy(float) / 1e6


@pytest.mark.parametrize("full_model", [False, True])
@pytest.mark.parametrize("spread_s", [1, 600])
def test_each_task_waits_for_its_own_machine(spread_s, full_model):
    rng = np.random.default_rng(spread_s)
    submits = np.sort(rng.integers(0, spread_s, 23))
    submits -= submits[0]
    runs = rng.integers(10, 300, 23)
    names, speeds = ["z", "b", "m", "a"], [1, 4, 0.5, 2]
    nodes = {"name": names, "cpu": 1, "speed": speeds}
    placed, ends = replay({"submit": submits, "run": runs}, nodes, cluster={"full_model": full_model})

    free_at = np.zeros(4)
    expected = []
    for task, (submit, run) in enumerate(zip(submits, runs, strict=True)):
        free_at[task % 4] = max(free_at[task % 4], submit) + run / speeds[task % 4]
        expected.append(free_at[task % 4])
    assert placed == [names[task % 4] for task in range(23)]
    assert ends == pytest.approx(expected)


def test_the_slowest_machine_decides_the_makespan_unlike_under_round_robin():
    """With n equal tasks on m machines, it is n / m times a task's time on the slowest."""
    jobs = {"submit": 0, "run": [60] * 12}
    nodes = {"name": ["slow", "usual", "fast"], "cpu": 1, "speed": [0.5, 1, 3]}
    assert replay(jobs, nodes)[1].max() == pytest.approx(12 / 3 * 60 / 0.5)
    assert replay(jobs, nodes, "rr")[0].count("fast") > 12 / 3


def test_a_machine_that_is_too_small_is_skipped():
    jobs = {"submit": 0, "run": [60] * 5, "cpu": [1, 4, 1, 1, 4]}
    placed, _ = replay(jobs, {"name": ["a", "small", "c"], "cpu": [4, 1, 4]})
    assert placed == ["a", "c", "a", "small", "c"]
