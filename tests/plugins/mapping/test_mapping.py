"""MCT, Min-Min, Max-Min, Sufferage and LpRounding, against schedules that are computed without ksched."""

from __future__ import annotations

from itertools import product

import numpy as np
import pandas as pd
import pytest

import ksched
from ksched.common.makespan_lp import relax, resource_shares

RULES = {
    "mct": lambda ends: np.zeros(len(ends)),
    "min-min": lambda ends: -ends[:, 0],
    "max-min": lambda ends: ends[:, 0],
    "sufferage": lambda ends: ends[:, 1] - ends[:, 0],
}
POLICIES = [*RULES, "lp-rounding"]


def replay(policies, times, cores=1, **job_columns):
    """Replay a matrix of seconds, in which NaN forbids a node, and return each policy's pods by job."""
    names = [f"j{job:03}" for job in range(len(times))]
    nodes = pd.DataFrame({"name": [f"n{node}" for node in range(times.shape[1])], "cpu": cores})
    jobs = pd.DataFrame({"job": names, "submit": 0, "cpu": 1} | job_columns)
    matrix = pd.DataFrame(times, pd.Index(names, name="job"), nodes["name"].tolist()).reset_index()
    result = ksched.evaluate(policies, ksched.traces.from_jobs(jobs, nodes, run_times=matrix), jobs=1, progress=False)
    pods = result.table("pods").astype({"workload": str, "node": str}).sort_values("workload")
    return {policy: pods[pods["policy"] == policy] for policy in policies}


def ends_of(pods):
    return pods["t_finished_us"].to_numpy(dtype=float) / 1e6


def ends_by_rule(times, urgency, slots):
    """Return each job's end on nodes with equal slots, of which a job takes the one that is free first."""
    free = np.zeros((times.shape[1], slots))
    left = list(range(len(times)))
    ends = np.zeros(len(times))
    while left:
        completions = np.nan_to_num(times[left], nan=np.inf) + free.min(1)
        chosen = urgency(np.sort(completions, axis=1)).argmax()
        node = completions[chosen].argmin()
        ends[left.pop(chosen)] = free[node, free[node].argmin()] = completions[chosen, node]
    return ends


@pytest.mark.slow
@pytest.mark.parametrize("slots", [1, 3])
def test_each_job_of_a_batch_ends_as_the_rule_says(slots):
    times = np.random.default_rng(slots).uniform(5, 500, (30, 4)).round(3)
    times[::7, 1] = np.nan
    pods = replay(POLICIES, times, cores=slots)
    for name, urgency in RULES.items():
        assert ends_of(pods[name]) == pytest.approx(ends_by_rule(times, urgency, slots), abs=1e-3), name
    assert ends_of(pods["lp-rounding"]).max() <= min(ends_of(pods[name]).max() for name in RULES) + 1e-3


@pytest.mark.slow
def test_lp_rounding_leaves_the_fast_node_to_the_longer_of_two_jobs():
    pods = replay(["min-min", "lp-rounding"], np.array([[1, 2], [10, 100]], dtype=float))
    assert ends_of(pods["min-min"]) == pytest.approx([1, 1 + 10])
    assert ends_of(pods["lp-rounding"]) == pytest.approx([2, 10])


@pytest.mark.slow
def test_an_arrival_waits_for_a_busy_fast_node_and_may_pass_the_mapped_jobs():
    """The second job would end at 100 + 50 on the busy node. The third, at 100 + 10, makes that 160, against 155."""
    times = np.array([[100, 900], [50, 153], [10, 900]], dtype=float)
    pods = replay(["mct", "min-min"], times, submit=[0, 1, 2])
    assert ends_of(pods["mct"]) == pytest.approx([100, 150, 160])
    assert ends_of(pods["min-min"]) == pytest.approx([100, 155, 110])


@pytest.mark.slow
def test_a_backlog_of_unequal_jobs_and_gangs_completes():
    rng = np.random.default_rng(0)
    jobs = pd.DataFrame({"submit": np.arange(80) // 2, "run": rng.integers(5, 200, 80), "cpu": rng.integers(1, 5, 80)})
    jobs["pods"] = np.where(np.arange(80) % 16, 1, 2)
    nodes = pd.DataFrame({"cpu": [4, 6, 2], "speed": [0.5, 1, 3]})
    result = ksched.evaluate(POLICIES, ksched.traces.from_jobs(jobs, nodes, gangs=True), jobs=1, progress=False)
    assert (result.summary(["completed_jobs"])["completed_jobs"] == 80).all()


def test_the_programme_splits_work_in_proportion_to_speed():
    times = np.array([[60.0, 30.0]] * 3)
    shares = resource_shares(np.full((3, 1), 3), np.full((2, 1), 4))  # two such jobs never share a node
    assert relax(times, shares).makespan == pytest.approx(60)
    assert relax(times, shares, np.array([0, 30])).makespan == pytest.approx(80)
    assert relax(times, resource_shares(np.full((3, 1), 2), np.full((2, 1), 4))).makespan == pytest.approx(30)
    assert relax(np.full((3, 2), np.inf), shares) is None


@pytest.mark.parametrize("seed", range(5))
def test_no_assignment_has_less_load_than_the_programme(seed):
    rng = np.random.default_rng(seed)
    times = rng.uniform(1, 100, (6, 2))
    requests = rng.integers(1, 5, (6, 2))
    capacities = rng.integers(8, 12, (2, 2))
    loads = requests[:, None] / capacities * times[:, :, None]
    least = min(np.einsum("jn,jnr->nr", np.eye(2)[list(nodes)], loads).max() for nodes in product(range(2), repeat=6))
    bound = relax(times, resource_shares(requests, capacities)).makespan
    assert loads.min(1).sum(0).max() / 2 - 1e-6 <= bound <= least + 1e-6
