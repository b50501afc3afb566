"""A plan that may preempt rules out its hopeless jobs at once. That changes no table, and keeps its searches few."""

from random import Random
from unittest.mock import patch

import pytest

from ksched.framework.jobs import filling
from ksched.runs import drivers

from .paths import run
from .test_job_loop import draw_job_tables
from .test_table_loop import plain_tables, plan_run

pytestmark = pytest.mark.slow
BY_RANK = ["ShortestRemainingTime", "LeastAttainedService", "ShortestRemainingTime+BestFit"]
BY_PRIORITY = ["fcfs", "sjf"]


@pytest.fixture(autouse=True)
def few_samples():
    with patch.object(drivers, "SAMPLES", 4):
        yield


def run_counting_failures(spec):
    failures = []

    def fit_job(*arguments, **keywords):
        problem = search(*arguments, **keywords)
        failures.append(problem is not None)
        return problem

    search = filling.fit_job
    with patch.object(filling, "fit_job", fit_job):
        return run(spec), sum(failures)


@pytest.mark.parametrize("seeds", [range(10), pytest.param(range(10, 150), marks=pytest.mark.release)], ids=str)
def test_a_search_for_every_waiting_job_gives_the_same_tables(seeds, tmp_path):
    saved = 0
    for seed in seeds:
        rng = Random(seed)
        tables = draw_job_tables(rng)
        if seed % 2:
            for job in tables["jobs"]:
                job["priority"] = rng.randrange(3)
        policy = rng.choice(BY_PRIORITY if seed % 4 == 1 else BY_RANK)
        spec = plan_run(tmp_path / str(seed), tables, policy, seed=seed, preempt=True, on_preemption="resume")
        output, failures = run_counting_failures(spec)
        with patch.object(filling._Turns, "keep", lambda turns, is_possible: None):
            exact, all_failures = run_counting_failures(spec)
        assert output.tables == exact.tables, seed
        saved += all_failures - failures
    assert saved > 10 * len(seeds)


@pytest.mark.parametrize("policy", ["ShortestRemainingTime", "sjf"])
def test_failed_searches_do_not_grow_with_the_backlog(policy, tmp_path):
    """Every job has a shape of its own, and needs a whole node. All arrive before the first ends."""
    count = 60
    tables = plain_tables()
    tables["jobs"] = [
        {
            "job": f"job-{n}",
            "submit_s": n,
            "run_s": 100 + 7 * n % 50,
            "cpu_milli": 1500 + n,
            "priority": int(n % 9 == 8),
        }
        for n in range(count)
    ]
    output, failures = run_counting_failures(plan_run(tmp_path, tables, policy, preempt=True, on_preemption="resume"))
    assert len(output.tables["pods"]) > count  # some were preempted
    assert failures < 4 * count  # a search for each waiting job after each event would make count ** 2
