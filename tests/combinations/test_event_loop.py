"""Jobs start and end when an independent simulator says so.

``python -m tests.combinations.test_event_loop FIRST STOP`` checks a range of seeds.
"""

import sys
from fractions import Fraction
from random import Random

import numpy as np
import pytest

import ksched

from .event_loop import EventLoop, Job, Node

POLICIES = {
    "fcfs": ["FirstFit", "fcfs"],
    "sjf": ["FirstFit", "ShortestJobFirst"],
    "easy": ["FirstFit", "Backfill"],
    "srtf": ["FirstFit", "ShortestRemainingTime"],
}
NO_OVERHEADS = dict.fromkeys(["start", "suspend", "migrate", "resize"], "0s")


def draw_tables(seed):
    """Return nodes, jobs and the slowdown by neighbours. Four successive seeds have each mix of speeds and slowdown."""
    rng = Random(seed)
    speeds = [0.5, 1, 2] if seed % 2 else [1]
    nodes = [{"name": f"n{at}", "cpu": rng.choice([4, 6, 8]), "speed": rng.choice(speeds)} for at in range(3)]
    jobs = []
    for number, submit in enumerate(sorted([0, *rng.choices(range(0, 200, 20), k=15)])):
        pods = rng.choice([1, 1, 2, 3])
        job = {"job": f"j{number:02}", "submit_s": submit, "run_s": rng.randrange(10, 200, 10)}
        jobs.append(job | {"pods": pods, "gang_min": pods, "cpu": rng.randint(1, 4)})
    return nodes, jobs, seed // 2 % 2


def evaluate(nodes, jobs, slowdown):
    run_time = {"gangs": "lockstep"}
    if slowdown:
        run_time["neighbours"] = {"slowdown": slowdown, "by": "requests"}
    keys = {"on_preemption": "resume", "job_overheads": NO_OVERHEADS, "replay": {"estimates": "run-time"}}
    return ksched.evaluate(POLICIES, jobs, nodes=nodes, run_time=run_time, jobs=1, progress=False, **keys)


def runs_of(pods):
    """Return the start, the end and the nodes of each run, by job."""
    runs = {}
    for (job, start, end), names in pods.groupby(["job", "t_scheduled_us", "t_end_us"], observed=True)["node"]:
        runs.setdefault(job, []).append((start / 1e6, end / 1e6, tuple(sorted(int(name[1:]) for name in names))))
    return runs


def disagreements(seed):
    nodes, rows, slowdown = draw_tables(seed)
    pods = evaluate(nodes, rows, slowdown).table("pods")
    cluster = [Node(node["cpu"], Fraction(node["speed"])) for node in nodes]
    for policy in POLICIES:
        runs = runs_of(pods[pods["policy"] == policy])

        def preferred(job, time, runs=runs):
            return next((nodes for start, _, nodes in runs[job.name] if abs(start - time) < 1e-3), None)

        jobs = [Job(row["job"], row["submit_s"], Fraction(row["run_s"]), row["pods"], row["cpu"]) for row in rows]
        EventLoop(cluster, slowdown, preferred).run(jobs, policy)
        for job in jobs:
            expected = np.array(job.runs, dtype=float)
            simulated = np.array([run[:2] for run in runs[job.name]])
            if expected.shape != simulated.shape or abs(expected - simulated).max() > 1e-3:
                yield f"{policy}: {job.name} runs {simulated.tolist()} instead of {expected.tolist()}"
                break


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(8))
def test_start_and_end_times_are_those_of_an_independent_event_loop(seed):
    assert list(disagreements(seed)) == []


if __name__ == "__main__":
    failures = {seed: found for seed in range(*map(int, sys.argv[1:])) if (found := list(disagreements(seed)))}
    print(*failures.items(), sep="\n")
    sys.exit(bool(failures))
