"""A pod that would end after the limit of 290 years is refused, whatever slows it and on every route."""

import pandas as pd
import pytest

import ksched
from ksched.errors import InputError

pytestmark = pytest.mark.slow

YEAR_S = 365.25 * 86_400
JOBS = pd.DataFrame({"submit_s": [0, 0], "run_s": 100, "cpu_cores": 1})
NODES = pd.DataFrame({"name": ["a"], "cpu": 2, "mem_gb": 8})
CRAWL = 2e-9
"""100 s of work then take 1,584 years."""


class Crawls:
    def speed(self, pod, node, neighbours):
        return CRAWL


class Crowded:
    def speed(self, pod, node, neighbours):
        return CRAWL if neighbours else 1


class Late:
    def added_seconds(self, pod, node):
        return 30 * YEAR_S


def evaluate(policy="default", jobs=JOBS, nodes=NODES, **keys):
    return ksched.evaluate({"p": policy}, jobs, nodes=nodes, defaults="fixed", jobs=1, progress=False, **keys)


@pytest.mark.parametrize("full_model", [False, True])
@pytest.mark.parametrize(
    "keys",
    [
        {"run_time": {"model": Crawls}},
        {"run_time": {"model": Crowded}},
        {"nodes": NODES.assign(speed=CRAWL)},
        {"nodes": NODES.assign(speed=CRAWL), "policy": "backfill"},
        {"signals": pd.DataFrame({"node": "a", "time_s": [0, 1], "speed": [1, CRAWL]})},
    ],
    ids=["model", "interference", "column", "job policy", "signal"],
)
def test_a_speed_that_would_overflow_the_clock_is_refused(keys, full_model):
    with pytest.raises(InputError, match=r"after 1,5\d\d years, at the speed 2e-09 on node a; .* more than 290 years"):
        evaluate(cluster={"full_model": full_model}, **keys)


def test_added_seconds_count_towards_the_limit():
    with pytest.raises(InputError, match=r"after 300 years, .* added seconds"):
        evaluate(jobs=JOBS.assign(run_s=270 * YEAR_S), run_time={"model": Late})


def test_a_job_that_ends_just_within_the_limit_is_measured():
    speed = 100 / (289 * YEAR_S)
    summary = evaluate(nodes=NODES.assign(speed=speed)).summary()
    assert summary["job_completion_mean"].item() == pytest.approx(289 * YEAR_S)
