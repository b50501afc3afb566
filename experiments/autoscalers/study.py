"""Replay Azure's cells under several rules for buying and removing nodes, and print the table of README.md.

python experiments/autoscalers/study.py [--choose] [-o DIR] [-j PROCESSES]
"""

from __future__ import annotations

import argparse
from pathlib import Path
from typing import Any

import numpy as np
import pandas as pd

import ksched
from ksched.report.answer.differences import bound_of
from ksched.traces import Trace
from ksched.traces.edit import TraceEdits, edit_trace
from ksched.traces.trace import with_column

HEADROOM = f"{Path(__file__).parent.resolve() / 'headroom.py'}:Headroom"
SCORE = "MostAllocated"
COST = "cost_provisioned"
EVICTIONS = "evicted_pods"
CORES = (16, 32, 64)
CORE_PRICES = {2: 0.0425, 4: 0.048, 8: 0.063}
"""The hourly price of a core, by its GiB of memory."""

HOURS = 12
CELLS = 32
CELLS_TO_REPORT = [1, 2, 3, 4, 5, 6, 7, 8]
CELLS_TO_CHOOSE = [9, 10]
AXES = {"delay": ["2m", "10m", "30m"], "k": [2, 1, 0.5]}
POLICIES = {
    "Karpenter": SCORE,
    "consolidateAfter": {"profile": SCORE, "autoscaler": {"pools": {"default": {"consolidate_after": "${delay}"}}}},
    "Balanced": {"plugins": [SCORE, "BalancedConsolidation"], "args": {"BalancedConsolidation": {"k": "${k}"}}},
    "Headroom": {"plugins": [SCORE, HEADROOM]},
    "cluster-autoscaler": {"profile": SCORE, "autoscaler": "cluster-autoscaler"},
}
NOT_CHOSEN = {
    "PriceExpander": {"plugins": [SCORE, "PriceExpander"], "autoscaler": "cluster-autoscaler"},
    "Headroom-64": {"plugins": [SCORE, HEADROOM], "args": {"Headroom": {"cores": 64}}},
}


def first_hours() -> Trace:
    """Return the beginning of Azure's trace, with each lifetime cut at its end.

    A horizon would stop the replay instead, and policies with longer waits would then have done less work.
    """
    trace = edit_trace(ksched.load_trace("azure-batches:vms"), TraceEdits(to=f"{HOURS}h"))
    end_us = HOURS * 3600 * 10**6
    left_us = end_us - trace.pods["t_submit"].to_numpy()
    run_us = np.minimum(trace.pods["run_us"].fill_null(end_us).to_numpy(), left_us)
    pods = with_column(trace.pods, "run_us", run_us)
    pods = with_column(pods, "censor_right", np.zeros(len(pods), dtype=np.bool_))
    manifest = trace.manifest.model_copy(update={"t_end_us": end_us, "content_hash": None})
    return Trace.from_tables(manifest, trace.tables() | {"pods": pods}, trace.where)


def machine_types() -> dict[str, Any]:
    """Return a node group for each size and ratio of memory. All start empty."""
    groups = {}
    for gib, price in CORE_PRICES.items():
        for cores in CORES:
            resources = {"cpu": cores, "memory": f"{cores * gib}Gi"}
            groups[f"c{cores}-m{cores * gib}"] = {"resources": resources, "max": 400, "price": cores * price}
    return groups


def table(result: ksched.Evaluation) -> pd.DataFrame:
    """Return each setting's means over the cells, and their changes from Karpenter's defaults."""
    comparison = result.comparison
    (workload,) = comparison.workloads
    rows = {}
    for policy in comparison.policies:
        row = {}
        for metric in (COST, EVICTIONS, "submitted_jobs", "job_wait_mean", "job_wait_p99", "nodes_provisioned"):
            row[metric] = comparison.mean(policy, workload, metric)
        row["evictions per 100"] = 100 * row[EVICTIONS] / row["submitted_jobs"]
        for metric in (COST, EVICTIONS):
            if change := comparison.row(policy, workload, metric):
                text = "{relative:+.1f}% [{relative_lo:+.1f}, {relative_hi:+.1f}] {verdict}"
                row[f"change in {metric}"] = text.format(**change)
        rows[policy] = row
    rows["lower bound"] = {COST: bound_of(comparison, workload, result.answer.column)}
    return pd.DataFrame(rows.values(), index=list(rows))


def main() -> None:
    """Run the study. Finished runs are reused."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--choose", action="store_true", help="try all candidates, on other cells")
    parser.add_argument("-o", "--output", type=Path, default=Path("results/autoscalers"))
    parser.add_argument("-j", "--jobs", type=int)
    options = parser.parse_args()
    policies = POLICIES
    cells = CELLS_TO_REPORT
    output = options.output
    if options.choose:
        policies = POLICIES | NOT_CHOSEN
        cells = CELLS_TO_CHOOSE
        output = options.output.with_name(f"{options.output.name}-choose")
    result = ksched.evaluate(
        policies,
        first_hours(),
        output=output,
        jobs=options.jobs,
        axes=AXES,
        replicates={"cells": CELLS},
        seed=cells,
        primary=[COST, EVICTIONS],
        defaults="fixed",
        autoscaling={"groups": machine_types(), "scaler": "karpenter", "on_eviction": "resume"},
        replay={"expand": "pods"},
    )
    print(table(result).round(2).to_string(na_rep=""))
    result.plot("trade_off").save(output / "evictions.svg", width=5)


if __name__ == "__main__":
    main()
