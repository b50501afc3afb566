"""Unlisted pods give the tables of the full model, on random experiments whose queue often runs empty.

``python -m tests.combinations.test_unlisted FIRST STOP`` checks a range of seeds.
"""

import sys
from collections import Counter
from dataclasses import replace
from random import Random
from unittest.mock import patch

import pytest

from ksched.runs.direct import unlisted
from ksched.runs.direct.unlisted import Unlisted

from .features import FEATURES, draw_features, draw_scenario
from .runner import check
from .scenario import QUEUES, Job

LISTING = {"queue_order", "fairness", "job_policy", "topology_policy", "placement", "rival", "gang_scheduling"}
LISTING |= {"carbon_delay", "job_overheads", "kueue", "run_time_model", "span", "memory_pressure", "witness", "reader"}
LISTING |= {"untimed", "multi_node_jobs", "coscheduling_sort", "infeasible_job", "gpu_sharing", "domain_counts"}
LISTING |= {"checkpoints", "services"}
"""Features and groups under which pods are listed from the start."""


def intermittent(seed):
    """Draw a scenario without those features, and give it more nodes and small jobs."""
    features = []
    for name in draw_features(seed, direct=True):
        if not {name, FEATURES[name].group} & LISTING and FEATURES[name].needs in (None, *features):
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


def check_seed(seed, seen):
    """Return the violations of a seed, and count what was revealed."""
    reveal = Unlisted.reveal

    def counted(self, *args):
        placed, (running, new) = self.placed, reveal(self, *args)
        seen.update(ended=placed - len(running), running=len(running), new=len(new))
        seen.update(gangs=sum(row.gang is not None for row in running))
        seen.update(of_jobs=sum(row.submission.job is not None for row in running))
        return running, new

    with patch.object(Unlisted, "reveal", counted), patch.object(unlisted, "_PAUSE", 0):
        return check(intermittent(seed)).violations


@pytest.mark.parametrize("seeds", [range(10), pytest.param(range(10, 200), marks=pytest.mark.release)], ids=str)
@pytest.mark.slow
def test_unlisted_pods_give_the_tables_of_the_full_model(seeds):
    seen = Counter()
    for seed in seeds:
        assert check_seed(seed, seen) == {}, seed
    assert all(seen[kind] > 5 for kind in ("ended", "running", "new", "gangs", "of_jobs")), seen


if __name__ == "__main__":
    revealed = Counter()
    failures = {seed: found for seed in range(*map(int, sys.argv[1:])) if (found := check_seed(seed, revealed))}
    print(dict(revealed), *failures.items(), sep="\n")
    sys.exit(bool(failures))
