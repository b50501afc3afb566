"""Sweep the weight of free memory in ssd.py, print the table of README.md, and save its figure.

python experiments/ssd/study.py [-o DIR] [-j PROCESSES]
"""

from __future__ import annotations

import argparse
from pathlib import Path

import ksched

PLUGIN = f"{Path(__file__).parent.resolve() / 'ssd.py'}:Ssd"
WEIGHTS = [-10, -4, -1, 0, 0.3, 1, 4, 10]
POLICIES = {
    "MostAllocated": "MostAllocated",
    "FirstFit": "FirstFit",
    "Ssd": {"score": {PLUGIN: 1}, "args": {"Ssd": {"memory": "${memory}"}}},
}
METRICS = ["nodes_in_use_mean", "nodes_in_use_max", "preferences_met", "untolerated_taints"]


def main() -> None:
    """Replay the whole workload once under each policy and weight."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("-o", "--output", type=Path, default=Path("results/ssd"))
    parser.add_argument("-j", "--jobs", type=int)
    options = parser.parse_args()
    result = ksched.evaluate(
        POLICIES,
        "huawei-ssd",
        output=options.output,
        jobs=options.jobs,
        axes={"memory": WEIGHTS},
        focus=["Ssd"],
        seed=[0],
        defaults="fixed",
        replay={"expand": "pods"},
    )
    print(result.summary(METRICS).round(2).to_string())
    result.plot("trade_off").save(options.output / "sweep.svg", width=5)


if __name__ == "__main__":
    main()
