"""Replay the second half of each workload with usage under all policies, and print the tables of README.md.

python experiments/usage/study.py [WORKLOAD ...] [--draws N] [-o DIR] [-j PROCESSES]
"""

from __future__ import annotations

import argparse
from pathlib import Path
from typing import Any

import numpy as np
import pandas as pd
from scipy import stats

import ksched
from ksched.traces import Trace
from ksched.traces.edit import TraceEdits, edit_trace

FIRST_HALF_DAYS = {"bitbrains": 8, "google-jobs": 4, "bitbrains-overcommitted": 8, "google-overcommitted": 4}
"""A workload begins on day 7 of Bitbrains' 30, or on day 1 of Google's 10."""
METRICS = {
    "nodes_in_use_mean": ("nodes in use", 1),
    "unserved_cpu": ("unserved CPU, %", 2),
    "unserved_cpu_worst": ("of the worst service, %", 0),
    "memory_evictions": ("evictions", 0),
}
"""Each with its heading and its decimals."""
SIZING = ("Overcommit", "VerticalPodAutoscaler", "KRR")
SCORING = {
    "SummedPeak": "SummedPeak",
    # Its filter would keep Bitbrains' largest machines pending, and many pods of an overcommitted cluster.
    "LoadAware": {"profile": "LoadAware", "args": {"LoadAware": {"usageThresholds": {"cpu": 0, "memory": 0}}}},
    "LoadVariationRiskBalancing": "LoadVariationRiskBalancing",
    "LowestPeak": str(Path(__file__).parent.resolve() / "lowest_peak.py"),
}
DAY_US = 86_400 * 10**6
STEP_US = 300 * 10**6


def policies_for(workload: str) -> dict[str, Any]:
    """Return the baseline and the other policies. Those that only set requests get the baseline's scores."""
    baseline = "default" if workload.endswith("overcommitted") else "MostAllocated"
    return {baseline: baseline} | {name: f"{name}+{baseline}" for name in SIZING} | SCORING


def fewest_nodes(trace: Trace) -> float:
    """Return the mean of the whole nodes that hold each sample's total usage, after the first day."""
    usage = trace.table("usage").select(["t0", "t1", "cpu_mean", "mem_mean"]).to_pandas()
    first = usage["t0"].clip(lower=0) // STEP_US
    last = usage["t1"].clip(lower=0) // STEP_US
    steps = last.max() + 1
    needed = []
    for used, capacity in (("cpu_mean", "cpu_milli"), ("mem_mean", "memory_b")):
        changes = np.bincount(first, usage[used], steps) - np.bincount(last, usage[used], steps)
        needed.append(changes.cumsum() / trace.nodes[capacity][0].as_py())
    return float(np.ceil(np.maximum(*needed))[DAY_US // STEP_US : -1].mean())


def interval(values: pd.Series, decimals: int) -> str:
    """Format a mean with the half-width of its 95% t interval."""
    half = stats.t.ppf(0.975, len(values) - 1) * values.sem()
    mean = f"{values.mean():.{decimals}f}"
    return f"{mean} ± {half:.{decimals}f}" if round(half, decimals) > 0 else mean


def second_half(workload: str) -> dict[str, str]:
    """Return the edit that leaves the second half. A replay's first day is not measured."""
    return {"from": f"{FIRST_HALF_DAYS[workload] - 1}d"}


def replay_half(
    workload: str, policies: dict[str, Any], options: argparse.Namespace, output: Path, *, is_first: bool
) -> pd.DataFrame:
    """Return the metrics of each run on one half of a workload."""
    replay = {"expand": "pods"}
    edit = {}
    if is_first:
        replay["horizon"] = f"{FIRST_HALF_DAYS[workload]}d"
    else:
        edit = second_half(workload)
    trace = {"name": workload, "edit": edit, "replay": replay, "replicates": {"draws": options.draws}}
    result = ksched.evaluate(policies, trace, defaults="fixed", output=output, jobs=options.jobs)
    known = ksched.report.all_metrics()
    rows = []
    for run in result.results.finished:
        tables = ksched.report.RunTables(run)
        rows.append({"policy": run.axes["policy"]} | {name: known[name](tables)[""] for name in METRICS})
    return pd.DataFrame(rows)


def study(workload: str, options: argparse.Namespace) -> None:
    """Run one workload, and print its table."""
    runs = replay_half(workload, policies_for(workload), options, options.output / workload, is_first=False)
    print(f"\n| `{workload}` |", " | ".join(heading for heading, _ in METRICS.values()), "|\n|---|" + "--:|" * 4)
    for policy, own in runs.groupby("policy", sort=False):
        print(f"| {policy} |", " | ".join(interval(own[name], digits) for name, (_, digits) in METRICS.items()), "|")
    trace = edit_trace(ksched.load_trace(workload), TraceEdits.model_validate(second_half(workload)))
    print(f"| *bound* | {fewest_nodes(trace):.1f} | 0 | 0 | 0 |", flush=True)


def main() -> None:
    """Read the options, and study each workload."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("workloads", nargs="*", default=list(FIRST_HALF_DAYS))
    parser.add_argument("--draws", type=int, default=4, help="each replaces the pods at other times")
    parser.add_argument("-o", "--output", type=Path, default=Path("results/usage"))
    parser.add_argument("-j", "--jobs", type=int)
    options = parser.parse_args()
    for workload in options.workloads:
        study(workload, options)


if __name__ == "__main__":
    main()
