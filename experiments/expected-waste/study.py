"""Compare ExpectedWaste with FGD, print the tables of README.md, and draw its figure.

python experiments/expected-waste/study.py [-o DIR] [-j PROCESSES]
"""

from __future__ import annotations

import argparse
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path
from statistics import geometric_mean
from typing import Any

import altair as alt
import numpy as np
import pandas as pd

import ksched

HELD_OUT = [
    *("cpu050", "cpu100", "cpu200", "gpushare40", "gpushare80", "gpushare100"),
    *("gpuspec10", "gpuspec20", "gpuspec33", "multigpu20", "multigpu30", "multigpu50"),
]
MISLED = Path(__file__).with_name("misled.py").resolve()
PAPER = "FGD (paper)"
STRONGEST = "FGD with best fit"
OURS = "ExpectedWaste"
LEARNING = "ExpectedWaste (no prior)"
POLICIES = {
    STRONGEST: "FGD",
    OURS: "ExpectedWaste",
    LEARNING: {"score": {"ExpectedWaste": 1}, "filter": ["GpuShare"], "args": {"ExpectedWaste": {"prior": False}}},
}
AT_100 = "Idle GPUs at 100% demand (%)"
AT_130 = "Idle GPUs at 130% demand (%)"
Evaluate = Callable[..., Any]


def filled(evaluate: Evaluate, name: str, policies: dict[str, Any], workloads: list[str], **keys: Any) -> pd.DataFrame:
    """Fill the cluster, and return a row for each workload and policy."""
    rows = []
    for workload in workloads:
        result = evaluate(f"{name}-{workload}", policies, f"openb:{workload}", **keys)
        for policy in policies:
            capacity = 1000 * result.table("nodes", policy=policy)["gpu_count"].sum()
            pods = result.table("pods", policy=policy).sort_values("t_create_us")
            is_placed = pods["node"].notna()
            is_early = pods["gpu_milli"].cumsum() <= capacity
            row = {"workload": workload, "policy": policy}
            row[AT_100] = 100 - 100 * pods["gpu_milli"][is_placed & is_early].sum() / capacity
            row[AT_130] = 100 - 100 * pods["gpu_milli"][is_placed].sum() / capacity
            row["pods without GPUs"] = 100 * is_placed[is_early & (pods["gpu_milli"] == 0)].mean()
            row["pods of several GPUs"] = 100 * is_placed[is_early & (pods["gpu_milli"] > 1000)].mean()
            row["all pods"] = 100 * is_placed[is_early].mean()
            rows.append(row)
    return pd.DataFrame(rows)


def held_out(evaluate: Evaluate) -> pd.DataFrame:
    """Fill the cluster with the workloads that ExpectedWaste was not tuned on."""
    paper = {PAPER: {"score": {"FGD": 1}, "filter": ["GpuShare"]}}
    by_name = filled(evaluate, "paper", paper, HELD_OUT, cluster={"scheduler": {"tie_break": "name"}})
    rows = pd.concat([by_name, filled(evaluate, "held-out", POLICIES, HELD_OUT)])
    for demand in (AT_130, AT_100):
        idle = rows.pivot(index="workload", columns="policy", values=demand)
        show(demand, idle)
        for policy in (OURS, LEARNING):
            for rival in (PAPER, STRONGEST):
                ratios = idle[policy] / idle[rival]
                print(f"{policy} against {rival}: {geometric_mean(ratios) - 1:+.1%}, more on {(ratios > 1).sum()}")
    show("Placed at 100% demand (%)", rows.groupby("policy")[list(rows.columns[4:])].mean())
    return rows


def wrong_expectations(evaluate: Evaluate) -> None:
    """Tell both scores of only a part of the workload."""
    policies = {name: POLICIES[name] for name in (STRONGEST, OURS)}
    for part in ("Whole", "Shares"):
        scores = {"FGD": {f"{MISLED}:FGDOf{part}": 101, "GpuBestFit": 1}, OURS: {f"{MISLED}:WasteOf{part}": 1}}
        policies |= {f"{name} of {part}": {"score": score, "filter": ["GpuShare"]} for name, score in scores.items()}
    rows = filled(evaluate, "misled", policies, ["default"])
    show("With wrong expectations", rows.set_index("policy")[[AT_100, AT_130]])


def departures(evaluate: Evaluate) -> None:
    """Let openb's pods arrive at random on every 20th node, at a GPU load of 0.9, and run for an hour on average."""
    trace = ksched.load_trace("openb:default")
    nodes = trace.nodes.to_pandas()[::20]
    nodes = nodes.assign(cpu=nodes["cpu_milli"] / 1000, memory_gib=nodes["memory_b"] / 2**30, gpus=nodes["gpu_count"])
    pods = trace.pods.to_pandas()
    pods = pods.assign(cpu=pods["cpu_milli"] / 1000, memory_gib=pods["memory_b"] / 2**30)
    pods["gpus"] = pods["gpu_count"] * pods["gpu_milli"] / 1000
    columns = ["cpu", "memory_gib", "gpus"]
    random = np.random.default_rng(1)
    jobs = pods.loc[pods["cpu"] <= 96, columns].sample(12_000, replace=True, random_state=1, ignore_index=True)
    gap_s = 3600 * jobs["gpus"].mean() / (0.9 * nodes["gpus"].sum())
    jobs["submit"] = random.exponential(gap_s, len(jobs)).cumsum()
    jobs["run"] = random.exponential(3600, len(jobs))

    policies = {STRONGEST: "FGD", OURS: "ExpectedWaste", "GpuBestFit": "GpuBestFit"}
    jobs = evaluate("departures", policies, jobs, nodes=nodes[["name", *columns]]).table("jobs")
    jobs["GPUs"] = pd.cut(jobs["gpu_milli"], [-1, 0, 999, 1000, np.inf], labels=["none", "share", "one", "several"])
    show("Mean wait where pods leave (s)", jobs.pivot_table("wait_s", "policy", "GPUs", observed=True, margins=True))


def draw(rows: pd.DataFrame) -> alt.HConcatChart:
    """Plot the idle GPUs of each workload and policy."""
    order = [PAPER, *POLICIES]
    colours = alt.Scale(domain=order, range=["#D55E00", "#E69F00", "#0072B2", "#56B4E9"])
    shapes = alt.Scale(domain=order, range=["square", "triangle-up", "circle", "cross"])
    panel = alt.Chart(rows, width=260, height=230).mark_point(size=45, opacity=1, strokeWidth=1.4)
    panel = panel.encode(
        y=alt.Y("workload:N", sort=HELD_OUT, title=None, axis=alt.Axis(grid=True)),
        color=alt.Color("policy:N", scale=colours),
        shape=alt.Shape("policy:N", scale=shapes),
    )
    figure = alt.hconcat(*(panel.encode(x=alt.X(field=demand, type="quantitative")) for demand in (AT_130, AT_100)))
    return figure.configure_legend(orient="top", title=None, labelFontSize=11).configure_axis(labelFontSize=11)


def show(title: str, table: pd.DataFrame) -> None:
    """Print a table."""
    print(f"\n{title}\n{table.round(2).to_string()}", flush=True)


def main() -> None:
    """Run the study. Finished runs are reused."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("-o", "--output", type=Path, default=Path("results/expected-waste"))
    parser.add_argument("-j", "--jobs", type=int)
    options = parser.parse_args()
    present = {source.name for source in ksched.traces.available_traces()}
    if not present >= {f"openb:{name}" for name in HELD_OUT}:
        for name in HELD_OUT:
            subprocess.run([sys.executable, "-m", "ksched", "traces", "fetch", f"openb:{name}"], check=True)

    def evaluate(name: str, *arguments: Any, **keys: Any) -> Any:
        keys |= {"output": options.output / name, "jobs": options.jobs}
        return ksched.evaluate(*arguments, defaults="fixed", progress=False, **keys)

    wrong_expectations(evaluate)
    departures(evaluate)
    figure = draw(held_out(evaluate))
    for suffix in ("svg", "pdf"):
        figure.save(options.output / f"idle-gpus.{suffix}")


if __name__ == "__main__":
    main()
