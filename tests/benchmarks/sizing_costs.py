"""Measure what reading the past and setting requests add to a replay of a named workload.

    python tests/benchmarks/sizing_costs.py [WORKLOAD [POLICY ...]]

A figure is the CPU time of one ``ksched.evaluate``, after the workload has been loaded once.
"""

from __future__ import annotations

import sys
import time

import ksched

BASELINE = "MostAllocated"


def cpu_seconds(workload: str, policy: str, **replay: str) -> float:
    """Time one replay."""
    began = time.process_time()
    replay = {"decisions": "none", "expand": "pods", **replay}
    ksched.evaluate({"timed": policy}, workload, replay=replay, seed=1, defaults="fixed", jobs=1, progress=False)
    return time.process_time() - began


def main() -> None:
    """Print a row for each policy."""
    workload, *policies = sys.argv[1:] or ["bitbrains"]
    cpu_seconds(workload, BASELINE, horizon="25h")
    baseline_s = cpu_seconds(workload, BASELINE)
    print(f"| `{BASELINE}` | {baseline_s:.1f} s | 1.0 |", flush=True)
    for policy in policies or ["SummedPeak"]:
        seconds = cpu_seconds(workload, policy)
        print(f"| `{policy}` | {seconds:.1f} s | {seconds / baseline_s:.1f} |", flush=True)


if __name__ == "__main__":
    main()
