"""Both paths give equal tables on random experiments whose queue often runs empty, so that pods bypass it."""

from dataclasses import replace
from random import Random

import pytest

from .features import FEATURES, draw_features, draw_scenario
from .runner import check
from .scenario import QUEUES, Job

QUEUEING = {"placement", "rival", "gang_scheduling", "kueue", "run_time_model", "memory_pressure", "untimed"}
QUEUEING |= {"coscheduling_sort", "infeasible_job", "services"}
"""Features and groups under which few pods bypass the queue."""


def intermittent(seed):
    """Draw a scenario without those features, and give it more nodes and small jobs."""
    features = []
    for name in draw_features(seed, direct=True):
        if not {name, FEATURES[name].group} & QUEUEING and FEATURES[name].needs in (None, *features):
            features.append(name)
    scenario, rng = draw_scenario(seed, [*features, "no_decisions"]), Random(seed)
    for copy in range(rng.choice([0, 1, 2, 4])):
        scenario.nodes += [replace(node, name=f"{node.name}x{copy}") for node in scenario.nodes[:3]]
    last = max(job.submit for job in scenario.jobs)
    for number in range(16):
        run_times = [rng.choice([0, 1, 2, 20, 40, 200]) for _ in range(rng.choice([1, 1, 2, 4]))]
        job = Job(f"small{number}", rng.randrange(8) * last / 8, 0.25, run_times, rng.choice(QUEUES))
        job.gang_min = rng.randint(1, job.size) if scenario.has("gangs") else 1
        scenario.jobs.append(job)
    return scenario


@pytest.mark.parametrize("seeds", [(0, 1, 16, 53), pytest.param(range(2, 200), marks=pytest.mark.release)], ids=str)
@pytest.mark.slow
def test_pods_that_bypass_the_queue_give_the_tables_of_the_full_model(seeds, seed_limit):
    for seed in seeds[:seed_limit]:
        assert check(intermittent(seed)).violations == {}, seed
