"""Replay huawei under AlignedEndTimes with true, noisy and learned lifetimes, and print the table of README.md.

python experiments/lifetimes/study.py [-o DIR] [-j PROCESSES]
"""

from __future__ import annotations

import argparse
import math
from pathlib import Path

import pandas as pd

import ksched

LEARNED = f"{Path(__file__).with_name('learned.py').resolve()}:LearnedEndTimes"
WITHOUT_ESTIMATES = {
    "FirstFit": "FirstFit",
    "MostAllocated": "MostAllocated",
    "learned": LEARNED,
    "learned-by-age": {"score": {LEARNED: 1}, "args": {"LearnedEndTimes": {"by_age": True}}},
}
SIGMAS = (0, 0.5, 1, 2)
METRICS = ["nodes_in_use_mean", "nodes_in_use_max", "job_wait_mean"]


def main() -> None:
    """Run the study. Finished runs are reused."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("-o", "--output", type=Path, default=Path("results/lifetimes"))
    parser.add_argument("-j", "--jobs", type=int)
    options = parser.parse_args()

    def measure(name: str, policies: dict[str, object], **replay: object) -> pd.DataFrame:
        replay |= {"expand": "pods", "decisions": "none"}
        keys = {"output": options.output / name, "jobs": options.jobs, "seed": [0], "replay": replay}
        return ksched.evaluate(policies, "huawei", progress=False, **keys).summary(METRICS)

    tables = [measure("no-estimates", WITHOUT_ESTIMATES)]
    for sigma in SIGMAS:
        estimates = {"source": "run-time", "spread": math.exp(sigma)}
        tables.append(measure(f"sigma-{sigma}", {f"sigma-{sigma}": "AlignedEndTimes"}, estimates=estimates))
    table = pd.concat(tables)
    table["% against FirstFit"] = 100 * (table[METRICS[0]] / table.loc["FirstFit", METRICS[0]] - 1)
    print(table.round(2).to_string())


if __name__ == "__main__":
    main()
