"""Replay a workload under scores with true, noisy and learned lifetimes, and print its columns of README.md.

python experiments/lifetimes/study.py {azure,huawei} [-o DIR] [-j PROCESSES]
"""

from __future__ import annotations

import argparse
import math
from pathlib import Path

import pandas as pd

import ksched

HERE = Path(__file__).parent.resolve()
LEARNED = f"{HERE / 'learned.py'}:LearnedEndTimes"
WITHOUT_ESTIMATES = {
    "FirstFit": "FirstFit",
    "MostAllocated": "MostAllocated",
    "learned": LEARNED,
    "learned-by-age": {"score": {LEARNED: 1}, "args": {"LearnedEndTimes": {"by_age": True}}},
}
WITH_BATCHES = {"survival": f"{HERE / 'survival.py'}:LearnedSurvival"}
SIGMAS = (0, 0.5, 1, 2)
NODES = "nodes_in_use_mean"
METRICS = [NODES, "nodes_in_use_max", "job_wait_max"]


def main() -> None:
    """Run the study. Finished runs are reused."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("workload", choices=("azure", "huawei"))
    parser.add_argument("-o", "--output", type=Path, default=Path("results/lifetimes"))
    parser.add_argument("-j", "--jobs", type=int)
    options = parser.parse_args()
    is_azure = options.workload == "azure"
    replicates = {"replicates": {"cells": 8}} if is_azure else {"seed": [0]}

    def measure(name: str, policies: dict[str, object], **replay: object) -> pd.DataFrame:
        replay |= {"expand": "pods"}
        keys = {"output": options.output / options.workload / name, "jobs": options.jobs, "replay": replay}
        keys["defaults"] = "fixed"
        values = ksched.evaluate(policies, options.workload, progress=False, **keys, **replicates).comparison.per_run
        return values[values["metric"].isin(METRICS)].pivot_table("value", ["policy", "seed"], "metric")

    tables = [measure("no-estimates", WITHOUT_ESTIMATES | (WITH_BATCHES if is_azure else {}))]
    for sigma in SIGMAS:
        estimates = {"source": "run-time", "spread": math.exp(sigma)}
        tables.append(measure(f"sigma-{sigma}", {f"sigma-{sigma}": "AlignedEndTimes"}, estimates=estimates))
    runs = pd.concat(tables)
    by_cell = runs[NODES].unstack("policy")
    table = runs.groupby("policy").max().assign(**{NODES: by_cell.mean()})
    table["% against FirstFit"] = 100 * (table[NODES] / table.loc["FirstFit", NODES] - 1)
    table["cells with fewer nodes"] = by_cell.lt(by_cell["FirstFit"], axis="index").sum()
    print(table.sort_values(NODES).round(2).to_string())


if __name__ == "__main__":
    main()
