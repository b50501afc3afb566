"""Cost of a replayed pod with few and with distinct requests, with a decision time, with speeds, and after one change.

pytest tests/benchmarks/test_distinct_requests.py --benchmark-timer=time.process_time --benchmark-columns=mean
"""

import time

import numpy as np
import pandas as pd
import pytest

import ksched
from ksched.framework import BestOnlyNormalizer

PODS = 5000
STORED = {"replay": {"decisions": "counted"}}


class MostFreeMemory:
    name = "MostFreeMemory"
    normalizer = BestOnlyNormalizer()

    def score(self, cycle, pod, nodes):
        return nodes.free("memory")


# The policy, the nodes, and further keys. The jobs would fill 38 nodes.
CASES = {
    "own-score": (MostFreeMemory, 100, {}),
    "default": ({}, 100, {}),
    "stored-decisions": ({}, 100, STORED),
    "long-queue": ({}, 30, {}),
    "own-score-long-queue": (MostFreeMemory, 30, {}),
    "bare-pods": ({}, 100, {"replay": {"expand": "pods"}}),
    "job-policy": ("ShortestJobFirst", 30, {}),
    "decision-time": ({}, 100, {"cluster": {"scheduler": {"decision": "3s"}}}),
}


def jobs_of(count, is_distinct):
    draw = np.random.default_rng(1)
    cpu = draw.integers(1, 5, count) * 800
    memory = draw.integers(1, 5, count) * 3200
    times = {"submit": draw.exponential(6, count).cumsum().round(), "run": 1 + draw.exponential(3600, count).round()}
    if is_distinct:
        cpu += draw.integers(-400, 400, count)
        memory += draw.integers(-1600, 1600, count)
    return pd.DataFrame({"job": range(count), "cpu_milli": cpu, "memory_mib": memory, **times})


@pytest.mark.parametrize("is_distinct", [False, True], ids=["16-shapes", "distinct"])
@pytest.mark.parametrize("case", CASES)
def test_replay(benchmark, case, is_distinct):
    policy, count, keys = CASES[case]
    nodes = pd.DataFrame({"name": ["n"], "count": count, "cpu": 32, "mem_gb": 128})

    def replay(pods):
        return ksched.evaluate({"p": policy}, jobs_of(pods, is_distinct), nodes=nodes, jobs=1, progress=False, **keys)

    replay(20)  # imports
    pods = 50 if benchmark.disabled else PODS
    result = benchmark.pedantic(replay, (pods,), rounds=1)
    assert (result.table("jobs")["state"] == "completed").sum() == pods


class WithPreFilter(MostFreeMemory):
    def pre_filter(self, cycle, pod):
        cycle.state["cpu"] = pod.request("cpu")


class LeavesHeadroom(MostFreeMemory):
    def filter(self, cycle, pod, nodes):
        return nodes.free("cpu") - pod.request("cpu") >= 1000


class SoonestEmpty(MostFreeMemory):
    def score(self, cycle, pod, nodes):
        running = cycle.running
        return np.bincount(running.rows, running.estimated_left_s, nodes.total_nodes)[nodes.rows]


# The policy, the columns that change, and further keys.
CHANGES = {
    "plain": (MostFreeMemory, {}, {}),
    "stored-decisions": (MostFreeMemory, {}, STORED),
    "job-too-large": (MostFreeMemory, {"cpu_milli": lambda jobs: jobs.cpu_milli.mask(jobs.job == 10, 99_000)}, {}),
    "job-of-two-pods": (MostFreeMemory, {"pods": lambda jobs: 1 + (jobs.job == 10)}, {}),
    "priorities": (MostFreeMemory, {"priority": lambda jobs: jobs.job % 3}, {"preempt": False}),
    "pre-filter": (WithPreFilter, {}, {}),
    "filter": (LeavesHeadroom, {}, {}),
    "running-pods": (SoonestEmpty, {}, {"replay": {"estimates": "run-time"}}),
}


@pytest.mark.parametrize("change", CHANGES)
def test_one_change(benchmark, change):
    """Some jobs wait: they would fill 38 of the 39 nodes."""
    policy, columns, keys = CHANGES[change]
    nodes = pd.DataFrame({"name": ["n"], "count": 39, "cpu": 32, "mem_gb": 128})

    def replay(count):
        jobs = jobs_of(count, True).assign(**columns)
        return ksched.evaluate({"p": policy}, jobs, nodes=nodes, jobs=1, progress=False, **keys)

    replay(20)  # imports
    result = benchmark.pedantic(replay, (50 if benchmark.disabled else PODS,), rounds=1)
    (run,) = result.results.finished
    assert run.facts["path_reason"] == "the table loop covers the run"


def cpu_per_job(benchmark, jobs, nodes, policy, **keys):
    """Replay a table once, and note the CPU time of a job in microseconds."""

    def replay(table):
        began = time.process_time()
        result = ksched.evaluate({"p": policy}, table, nodes=nodes, jobs=1, progress=False, **keys)
        benchmark.extra_info["us_per_job"] = round(1e6 * (time.process_time() - began) / len(table))
        return result

    replay(jobs[:20])  # imports
    result = benchmark.pedantic(replay, (jobs,), rounds=1)
    assert (result.table("jobs")["state"] == "completed").sum() == len(jobs)


@pytest.mark.parametrize("count", [50_000, 500_000])
def test_growth(benchmark, count):
    nodes = pd.DataFrame({"name": ["n"], "count": 100, "cpu": 32, "mem_gb": 128})
    cpu_per_job(benchmark, jobs_of(50 if benchmark.disabled else count, True), nodes, MostFreeMemory)


@pytest.mark.parametrize("has_speeds", [False, True], ids=["equal-nodes", "speeds"])
def test_node_speeds(benchmark, has_speeds):
    nodes = pd.DataFrame({"name": ["slow", "fast"], "count": 50, "cpu": 32, "mem_gb": 128})
    if has_speeds:
        nodes["speed"] = [0.8, 1.25]
    cpu_per_job(benchmark, jobs_of(50 if benchmark.disabled else 20_000, True), nodes, {})
