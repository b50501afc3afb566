"""Cost of a replayed pod with few and with distinct requests, and with a decision time.

pytest tests/benchmarks/test_distinct_requests.py --benchmark-timer=time.process_time --benchmark-columns=mean
"""

import numpy as np
import pandas as pd
import pytest

import ksched
from ksched.framework import BestOnlyNormalizer

PODS = 5000
UNSTORED = {"replay": {"decisions": "none"}}


class MostFreeMemory:
    name = "MostFreeMemory"
    normalizer = BestOnlyNormalizer()

    def score(self, cycle, pod, nodes):
        return nodes.free("memory")


# The policy, the nodes, and further keys. The jobs would fill 38 nodes.
CASES = {
    "own-score": (MostFreeMemory, 100, UNSTORED),
    "default": ({}, 100, UNSTORED),
    "stored-decisions": ({}, 100, {}),
    "long-queue": ({}, 30, UNSTORED),
    "job-policy": ("ShortestJobFirst", 30, UNSTORED),
    "decision-time": ({}, 100, UNSTORED | {"cluster": {"scheduler": {"decision": "3s"}}}),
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
