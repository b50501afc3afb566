"""Measure how often a policy gets a verdict against the best of a panel, although all policies are equally good.

    python tests/benchmarks/panel_rates.py [FIRST [END]]

The metric is a random number for each pair of a job and its node, which no policy can read.
"""

import sys
from collections import Counter
from zlib import crc32

import numpy as np
import pandas as pd

import ksched
from ksched.report import metric

VERDICTS = ("better", "worse")


class Fullest:
    name = "Fullest"

    def score(self, cycle, pod, nodes):
        return 100 * nodes.requested("memory") / nodes.allocatable("memory")


@metric("luck", title="Luck", unit="", better="lower")
def luck(run):
    pods = run.pods.dropna(subset=["node"])
    keys = (f"{job} {node}".encode() for job, node in zip(pods["job"], pods["node"], strict=True))
    return float(np.mean([np.random.default_rng(crc32(key)).random() for key in keys]))


def compare(seed):
    """Return the verdicts against the baseline and against the strongest rival."""
    draw = np.random.default_rng(seed)
    count = 160
    jobs = pd.DataFrame({"job": [f"s{seed}-{job}" for job in range(count)], "submit": np.arange(count) * 30})
    jobs = jobs.assign(run=draw.integers(30, 200, count), cpu=draw.integers(1, 5, count))
    jobs = jobs.assign(mem_gb=draw.integers(1, 17, count))
    nodes = pd.DataFrame({"name": list("abcdef"), "cpu": [8, 16] * 3, "mem_gb": [32, 32, 64] * 2})
    keys = {"defaults": "auto", "metrics": [luck], "primary": ["luck"]}
    matchups = ksched.evaluate(Fullest, jobs, nodes=nodes, jobs=1, progress=False, **keys).answer.matchups
    return matchups[0].result.verdict, matchups[-1].result.verdict


def main(first=0, end=200):
    counts = Counter()
    for seed in range(first, end):
        baseline, rival = compare(seed)
        counts[f"{baseline} against the baseline"] += 1
        counts[f"{rival} against the rival"] += 1
        counts["with any verdict"] += baseline in VERDICTS or rival in VERDICTS
        print(f"after {seed + 1}: {dict(sorted(counts.items()))}", flush=True)


if __name__ == "__main__":
    main(*map(int, sys.argv[1:]))
