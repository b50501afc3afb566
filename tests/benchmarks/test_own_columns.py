"""Cost of ten unread columns of distinct values, which may add at most 10% to a replay.

pytest tests/benchmarks/test_own_columns.py --benchmark-timer=time.process_time --benchmark-columns=min
"""

import numpy as np
import pandas as pd
import pytest

import ksched
from ksched.traces import from_jobs, write_trace

PODS = 20_000
NODES = pd.DataFrame({"name": ["n"], "count": 100, "cpu": 32, "mem_gb": 128})


def trace_of(count, columns):
    draw = np.random.default_rng(1)
    times = {"submit": draw.exponential(6, count).cumsum().round(), "run": 1 + draw.exponential(3600, count).round()}
    jobs = pd.DataFrame({"job": range(count), "cpu": draw.integers(1, 4, count), "mem_gb": 4, **times})
    for number in range(columns):
        values = draw.random(count)
        jobs[f"own{number}"] = values if number % 2 else values.astype(str).astype(object) + "x"
    return from_jobs(jobs, NODES)


@pytest.mark.parametrize("columns", [0, 10])
def test_replay(benchmark, columns, tmp_path_factory):
    def replay(trace):
        output = tmp_path_factory.mktemp("results")  # a stored run would be reused
        return ksched.evaluate({"p": {}}, trace, output=output, jobs=1, progress=False, replay={"decisions": "none"})

    def stored(count):
        folder = tmp_path_factory.mktemp("traces") / "trace"
        write_trace(trace_of(count, columns), folder)
        return folder

    replay(stored(20))  # imports
    pods = 50 if benchmark.disabled else PODS
    result = benchmark.pedantic(replay, setup=lambda: ((stored(pods),), {}), rounds=5)
    jobs = result.table("jobs")
    assert (jobs["state"] == "completed").sum() == pods
    assert sum(name.startswith("own") for name in jobs) == columns
