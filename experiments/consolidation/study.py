"""Replay azure under three ways to move pods, print the table of README.md, and draw its figure.

python experiments/consolidation/study.py [-o DIR] [-j PROCESSES]
"""

from __future__ import annotations

import argparse
import statistics
from pathlib import Path
from typing import Any, NamedTuple

import pandas as pd

import ksched
from ksched.report import Figure, RunTables
from ksched.report.charts.trade_off import Axis, Point, trade_off_figure
from ksched.report.metrics.registry import all_metrics

SCORE = "MostAllocated"
BUDGETS = (0.25, 0.5, 1, 2, 4, 8)
THRESHOLDS = (10, 20, 30, 50)
SHARED = {
    "defaults": "fixed",
    "replicates": {"cells": 8},
    "replay": {"expand": "pods"},
    "on_preemption": "resume",
    "job_overheads": {"migrate": "60s"},
}
WITH_OWNERS = {"expand": "workloads"}
"""The descheduler evicts no bare pod."""
NODES = "nodes_in_use_mean"
METRICS = [NODES, "moved_pods", "submitted_jobs", "job_wait_mean"]


class Setting(NamedTuple):
    """One point of the figure."""

    mover: str
    label: str = ""
    policy: Any = SCORE
    keys: dict[str, Any] | None = None


def settings() -> list[Setting]:
    """List the settings, with the baseline first."""
    listed = [Setting("no moves")]
    for budget in BUDGETS:
        policy = {"plugins": [SCORE, "Consolidate"], "args": {"Consolidate": {"budget": budget}}}
        listed.append(Setting("Consolidate", f"{budget:g}", policy))
    for threshold in THRESHOLDS:
        strategies = {"HighNodeUtilization": {"thresholds": {"cpu": threshold, "memory": threshold}}}
        descheduler = {"interval": "1h", "strategies": strategies}
        keys = {"autoscaling": {"descheduler": descheduler}, "replay": WITH_OWNERS}
        listed.append(Setting("descheduler", f"{threshold}%", keys=keys))
    autoscaling = {"recorded": True, "scaler": "cluster-autoscaler"}
    listed.append(Setting("cluster-autoscaler", keys={"autoscaling": autoscaling}))
    return listed


def measure(output: Path, jobs: int | None) -> tuple[pd.DataFrame, float]:
    """Return a row for each setting, with its means over the cells, and the lower bound. Finished runs are reused."""
    results = []
    for setting in settings():
        keys = SHARED | (setting.keys or {})
        folder = output / f"{setting.mover} {setting.label}".strip(" %").replace(" ", "-")
        results.append(ksched.evaluate({"policy": setting.policy}, "azure", output=folder, jobs=jobs, **keys))
    means = pd.concat([result.summary(METRICS) for result in results], ignore_index=True)
    table = pd.DataFrame(settings())[["mover", "label"]]
    table["nodes"] = means[NODES]
    table["change (%)"] = 100 * (means[NODES] / means[NODES][0] - 1)
    table["moves"] = 100 * means["moved_pods"] / means["submitted_jobs"]
    table["mean wait (s)"] = means["job_wait_mean"]
    return table, lower_bound(results[0])


def lower_bound(result: ksched.Evaluation) -> float:
    """Return the nodes that the demand alone needs, as a mean over the cells."""
    bound = all_metrics()[NODES].bound
    return statistics.fmean(bound.function(RunTables(run)) for run in result.results.finished)


def figure(table: pd.DataFrame, bound: float) -> Figure:
    """Draw the report's chart of a trade-off, for settings that are separate experiments."""
    points = [Point(row.mover, row.label, row.moves, row.nodes) for row in table.itertuples()]
    axes = (Axis("Moves per 100 pods"), Axis("Mean nodes in use per cell"))
    return trade_off_figure("Nodes in use against moves", points, *axes, bound=bound)


def main() -> None:
    """Run the study."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("-o", "--output", type=Path, default=Path("results/consolidation"))
    parser.add_argument("-j", "--jobs", type=int)
    options = parser.parse_args()
    table, bound = measure(options.output, options.jobs)
    print(table.round(2).to_string(index=False))
    print(f"lower bound: {bound:.2f}")
    figure(table, bound).save(options.output / "moves.svg", width=5)


if __name__ == "__main__":
    main()
