"""Compare three sizing rules at equal risk, with equally many settings each, and draw nodes against risk.

python experiments/usage/equal_risk.py [WORKLOAD] [--draws N] [-o DIR] [-j PROCESSES]
"""

from __future__ import annotations

import argparse
from pathlib import Path
from typing import Any

import pandas as pd
from study import replay_half

from ksched.report.charts.trade_off import Axis, Point, trade_off_figure

MAX_UNSERVED = 0.5
"""Percent of the CPU demand. On the first half, each rule gets its fewest nodes within this."""
SETTINGS: dict[str, list[dict[str, Any]]] = {
    "KRR": [
        {},
        {"cpuPercentile": 90, "memoryBufferPercentage": 0, "historyDuration": 168},
        {"cpuPercentile": 95, "memoryBufferPercentage": 0, "historyDuration": 72},
        {"cpuPercentile": 99, "memoryBufferPercentage": 0, "historyDuration": 24},
    ],
    "VerticalPodAutoscaler": [
        {},
        {"targetCpuPercentile": 0.99},
        {"targetCpuPercentile": 0.99, "margin": 0},
        {"targetCpuPercentile": 0.95, "margin": 0},
    ],
    "SummedPeak": [{}, {"cpuHeadroom": 0.1}, {"memoryHeadroom": 0}, {"days": 3}],
}
"""Setting 1 is each rule's default."""


def policies() -> dict[str, Any]:
    """Return each rule with each setting. Those without a score pack their pods."""
    by_label = {}
    for rule, settings in SETTINGS.items():
        profile = rule if rule == "SummedPeak" else f"{rule}+MostAllocated"
        for number, args in enumerate(settings, 1):
            by_label[f"{rule}-{number}"] = {"profile": profile, "args": {rule: args}}
    return by_label


def means(options: argparse.Namespace, *, is_first: bool) -> pd.DataFrame:
    """Replay one half, and average each setting over the draws."""
    output = options.output / f"{options.workload}-{'first' if is_first else 'second'}"
    runs = replay_half(options.workload, policies(), options, output, is_first=is_first)
    frame = runs.groupby("policy", sort=False).mean()
    return frame.assign(rule=[label.rpartition("-")[0] for label in frame.index])


def main() -> None:
    """Choose on the first half, and print the second."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("workload", nargs="?", default="bitbrains")
    parser.add_argument("--draws", type=int, default=2, help="each replaces the pods at other times")
    parser.add_argument("-o", "--output", type=Path, default=Path("results/equal-risk"))
    parser.add_argument("-j", "--jobs", type=int)
    options = parser.parse_args()
    first = means(options, is_first=True)
    print(first.round(2).to_string(), flush=True)
    chosen = first[first["unserved_cpu"] <= MAX_UNSERVED].groupby("rule")["nodes_in_use_mean"].idxmin()
    second = means(options, is_first=False)
    print(second.round(2).assign(chosen=second.index.isin(chosen)).to_string())

    points = []
    for label, row in second.sort_values(["rule", "unserved_cpu"]).iterrows():
        number = str(label).rpartition("-")[2]
        points.append(Point(row["rule"], number, row["unserved_cpu"], row["nodes_in_use_mean"]))
    figure = trade_off_figure("Nodes against risk", points, Axis("Unserved CPU demand (%)"), Axis("Nodes in use"))
    figure.save(options.output / "equal_risk.svg")


if __name__ == "__main__":
    main()
