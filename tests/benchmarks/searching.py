"""CPU cost of a candidate of an objective, and of a step of each Gymnasium environment.

python tests/benchmarks/searching.py lublin_256.swf
"""

from __future__ import annotations

import argparse
import os
import time
from pathlib import Path

import numpy as np
import pandas as pd

import ksched
import ksched.gym

SIX_NODES = {"generate": {"nodes": 6, "pods": 200}}
EPISODES = 24
CANDIDATES = 100
CANDIDATE = """
class Packs:
    name = "Packs"

    def score(self, cycle, pod, nodes):
        return 100 - {} * nodes.free("cpu") / nodes.allocatable("cpu")
"""


def search_seconds(candidates: int, *, isolate: bool) -> float:
    """Return the CPU time of a search, with that of its worker processes."""
    started = sum(os.times()[:4])
    with ksched.Objective(SIX_NODES, isolate=isolate) as objective:
        for number in range(candidates):
            assert objective(CANDIDATE.format(50 + number / 2)).error is None
    return sum(os.times()[:4]) - started


def steps_per_second(envs: list) -> float:
    """Take random valid actions. Resets count, except for the first of each environment."""
    random, steps = np.random.default_rng(0), 0
    for env in envs:
        env.reset()
    started = time.process_time()
    for seed in range(EPISODES):
        env, ends = envs[seed % len(envs)], ()
        _, info = env.reset(seed=seed)
        while not any(ends):
            valid = info["action_mask"].nonzero()[0]
            _, _, *ends, info = env.step(valid[int(random.random() * len(valid))])
            steps += 1
    return steps / (time.process_time() - started)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("log", type=Path, help="a log of 256 processors in the Standard Workload Format")
    columns = np.loadtxt(parser.parse_args().log, comments=";", usecols=(0, 1, 3, 4), dtype=np.int64)
    jobs = pd.DataFrame(columns, columns=["job", "submit", "run", "cpu"]).assign(mem_gb=0)
    pool, replay = pd.DataFrame({"name": ["pool"], "cpu": 256, "mem_gb": 1}), {"estimates": "run-time", "max_pods": 256}
    for action in ("job", "node"):
        parts = [jobs[first : first + 256] for first in range(0, 8000, 2000)]
        on_pool = steps_per_second([ksched.gym.make(part, nodes=pool, action=action, replay=replay) for part in parts])
        on_nodes = steps_per_second([ksched.gym.make(SIX_NODES, action=action, replay=replay)])
        print(f"action={action}: {on_pool:,.0f} steps/s on the log, {on_nodes:,.0f} on six nodes")
    search_seconds(1, isolate=True)  # imports
    for isolate in (True, False):
        seconds = (search_seconds(CANDIDATES + 1, isolate=isolate) - search_seconds(1, isolate=isolate)) / CANDIDATES
        print(f"isolate={isolate}: {1 / seconds:.1f} candidates/s")


if __name__ == "__main__":
    main()
