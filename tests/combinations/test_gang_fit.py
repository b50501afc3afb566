"""A gang starts at once if trying every arrangement finds a quorum, and blocks no queue otherwise."""

import warnings
from itertools import combinations
from random import Random

import pandas as pd
import pytest

import ksched


class InTurn:
    """First come, first served, as a user would write it."""

    name = "InTurn"

    def plan_jobs(self, plan, jobs, nodes):
        for row in plan.waiting.nonzero()[0]:
            if not plan.start(row):
                break


FCFS = {"plugins": ["Fifo"], "args": {"Fifo": {"headOfLine": True}}}
POLICIES = {"fcfs": FCFS, "easy": {"plugins": ["Backfill"]}, "own": {"plugins": [InTurn]}}
RACKS = {"TopologyAware": {"levels": ["rack", "node"], "required": "rack"}}


def holds(pods, nodes):
    """Try each node and each of its GPUs for each pod. A node is its cores, followed by what is free of each GPU."""
    if not pods:
        return True
    (cores, milli), *others = pods
    for at, (free, *gpus) in enumerate(nodes):
        if free < cores:
            continue
        choices = [[*gpus[:gpu], left - milli, *gpus[gpu + 1 :]] for gpu, left in enumerate(gpus) if left >= milli]
        for left in choices if milli else [gpus]:
            if holds(others, [*nodes[:at], (free - cores, *left), *nodes[at + 1 :]]):
                return True
    return False


def draw(rng):
    """Draw a gang that about fills its cluster, or one rack of it."""
    has_shares = rng.random() < 0.5
    nodes = [{"name": f"n{n}", "cpu": rng.choice([4, 6, 8]), "rack": "ab"[n % 2]} for n in range(rng.randint(1, 4))]
    for node in nodes:
        node["gpu"] = rng.choice([1, 2]) * has_shares
    count = rng.randint(3, 7)
    shares = [0, 200, 300, 350, 400, 500, 600, 700, 1000] if has_shares else [0]
    pods = [(rng.randint(1, 2 if has_shares else 6), rng.choice(shares)) for _ in range(count)]
    return pods, rng.choice([count, rng.randint(2, count)]), nodes


def can_run(pods, quorum, nodes, needs_rack):
    def rooms(rack):
        return [(node["cpu"], *[1000] * node["gpu"]) for node in nodes if node["rack"] in rack]

    domains = map(rooms, ["a", "b"] if needs_rack else ["ab"])
    has_quorum = any(holds(members, domain) for domain in domains for members in combinations(pods, quorum))
    return has_quorum and all(holds([pod], rooms("ab")) for pod in pods)


def check(seed):
    """Replay a gang, and a small job that arrives later. Return whether the gang can run."""
    rng = Random(seed)
    pods, quorum, nodes = draw(rng)
    policy = POLICIES[rng.choice(sorted(POLICIES))]
    needs_rack = rng.random() < 0.4
    if needs_rack:
        policy = {"plugins": ["TopologyAware", *policy["plugins"]], "args": policy.get("args", {}) | RACKS}
    keys = {"run_time": {"scaling": {0.5: 0.6, 2: 1.5}}} if rng.random() < 0.3 else {}
    gang = {"job": "gang", "submit": 0, "run": 100, "gang_min": quorum}
    jobs = [gang | {"task": task, "cpu": cores, "gpu": milli / 1000} for task, (cores, milli) in enumerate(pods)]
    jobs.append({"job": "small", "submit": 10, "run": 10, "gang_min": 1, "task": 0, "cpu": 0.5, "gpu": 0})
    with warnings.catch_warnings():
        warnings.simplefilter("ignore")
        result = ksched.evaluate({"p": policy}, pd.DataFrame(jobs), nodes=nodes, jobs=1, progress=False, **keys)
    gang, small = (result.table("jobs").set_index("job").loc[name] for name in ("gang", "small"))
    assert small.state == "completed", seed
    if not can_run(pods, quorum, nodes, needs_rack):
        assert (gang.state, small.wait_s) == ("never_started", 0), seed
        return False
    assert gang.state == "completed", seed
    assert (result.table("pods")["t_scheduled_us"] == 0).sum() >= quorum, seed
    assert gang.jct_s <= 100 * len(pods) * (3 if keys else 1), seed
    return True


@pytest.mark.slow
@pytest.mark.parametrize("seeds", [range(50), pytest.param(range(50, 600), marks=pytest.mark.release)], ids=str)
def test_a_gang_runs_if_and_only_if_it_fits(seeds):
    assert 0.3 < sum(map(check, seeds)) / len(seeds) < 0.9
