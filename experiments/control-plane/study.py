"""Run the studies of the control plane, print the tables of README.md, and draw its figures.

python experiments/control-plane/study.py [--only STUDY] [-o DIR] [-j PROCESSES]
"""

from __future__ import annotations

import argparse
from collections.abc import Sequence
from pathlib import Path
from typing import Any

import numpy as np
import pandas as pd

import ksched
from ksched.report import Figure
from ksched.report.charts.spec import chart, line_styles, mark, number
from ksched.report.charts.styles import assign_styles
from ksched.traces import Trace, from_jobs

RECORDING = Path(__file__).resolve().parents[2] / "tests/conformance/data/bursts/public/pods.csv.gz"
BURST_PODS = 400
SPEED_UPS = {"defaults": (1, 1), "faster scheduler": (10, 1), "faster controller": (1, 10), "both faster": (10, 10)}
"""The factors for the scheduler and for the Job controller."""

ARRIVALS_PER_SECOND = 1.0
DECISION_TIMES = ("100ms", "300ms", "500ms", "700ms", "900ms")

INSTANCES = (1, 2, 4, 8, 16)
DECISION_SECONDS = 0.1
SEEDS = (0, 1, 2)
SUBMISSIONS = {
    "bare pods, default": ("pods", "default"),
    "bare pods, MostAllocated": ("pods", "MostAllocated"),
    "one Job, default": ("workloads", "default"),
}
"""The replay option ``expand``, and the policy."""
BARE_PODS = {"expand": "pods"}
UNITS = {"units": {"submit": "s", "run": "s", "cpu": "cores"}, "node_units": {"cpu": "cores"}}


def equal_nodes(count: int, cpu: int) -> pd.DataFrame:
    """Return a table of nodes with 4 GB for each core."""
    return pd.DataFrame([{"name": "node", "count": count, "cpu": cpu, "mem_gb": 4 * cpu}])


def one_job(pods: int, nodes: pd.DataFrame) -> Trace:
    """Return a burst of pods with one core each, which outlast the replay."""
    job = {"job": "burst", "submit": 0, "run": 3600, "pods": pods, "cpu": 1, "mem_gb": 1}
    return from_jobs(pd.DataFrame([job]), nodes, **UNITS)


def line_figure(rows: pd.DataFrame, x: dict[str, Any], y: dict[str, Any]) -> Figure:
    """Draw a line for each value of the column ``setting``. The first is the reference."""
    settings = list(rows["setting"].unique())
    lines = mark("line", x=x, y=y, **line_styles("setting", assign_styles(settings, baseline=settings[0])))
    return Figure("study", y["title"], "", chart(rows, [lines], 220))


def binding_times(setting: str, pods: int = BURST_PODS, **options: Any) -> pd.Series:
    """Replay the recorded burst under one of SPEED_UPS, and return when each pod was bound (s)."""
    scheduler, controller = SPEED_UPS[setting]
    policy = {"configuration": {"clientConnection": {"qps": 50 * scheduler, "burst": 100}}}
    cluster = {
        "preset": "realistic",
        "scheduler": {"decision": f"{500 // scheduler}us"},
        "controllers": {"client": {"qps": 20 * controller, "burst": 30}},
        "runtime": {"run_pod_sandbox": "1h"},  # the recording had no kubelets
    }
    trace = one_job(pods, equal_nodes(50, cpu=64))
    keys = {"cluster": cluster, "kubernetes": "1.34", "replay": {"horizon": "30s"}}
    result = ksched.evaluate({"default": policy}, trace, **keys, **options)
    return result.table("pods")["t_scheduled_us"].astype(float) / 1e6


def burst(output: Path, jobs: int | None) -> pd.DataFrame:
    """Find the component that limits a burst."""
    times = {"recording": pd.read_csv(RECORDING).query("scenario == 'one-job' and repetition == 1")["bound"]}
    for setting in SPEED_UPS:
        times[setting] = binding_times(setting, output=output / "burst" / setting.replace(" ", "-"), jobs=jobs)
    rows = pd.concat(times, names=["setting"]).rename("seconds").reset_index("setting").reset_index(drop=True)
    rows["pods"] = rows.groupby("setting")["seconds"].rank(method="first")
    drawn = rows[rows["pods"] % 5 == 0]
    figure = line_figure(drawn, number("seconds", "Time since submission (s)"), number("pods", "Pods bound"))
    figure.save(output / "burst.svg", width=6)
    return rows.groupby("setting", sort=False)["seconds"].agg(median="median", last="max")


def poisson_jobs(count: int, nodes: int) -> Trace:
    """Return jobs of a minute on average. One in five needs four cores, and the others one."""
    rng = np.random.default_rng(0)
    jobs = pd.DataFrame({"submit": rng.exponential(1 / ARRIVALS_PER_SECOND, count).cumsum()})
    jobs["run"] = rng.uniform(30, 90, count)
    jobs["cpu"] = rng.choice([1, 4], count, p=[0.8, 0.2])
    jobs["mem_gb"] = 4 * jobs["cpu"]
    return from_jobs(jobs, equal_nodes(nodes, cpu=8), **UNITS)


def queue_check(decision: float, count: int = 5000, **options: Any) -> tuple[float, float]:
    """Return the mean wait with ample nodes, and the mean response time of an M/D/1 queue (s)."""
    policy = {"profile": "BestFit", "decision_time": f"{decision}s"}
    result = ksched.evaluate({"BestFit": policy}, poisson_jobs(count, nodes=100), replay=BARE_PODS, **options)
    load = ARRIVALS_PER_SECOND * decision
    expected = decision * (1 + load / (2 * (1 - load)))
    return result.summary("job_wait_mean")["job_wait_mean"].item(), expected


def slow_plugin(output: Path, jobs: int | None) -> pd.DataFrame:
    """Find the decision time at which BestFit loses its advantage."""
    policies = {
        "default": {},
        "BestFit": {"profile": "BestFit", "decision_time": "${decision_time}"},
    }
    result = ksched.evaluate(
        policies,
        poisson_jobs(3000, nodes=16),
        axes={"decision_time": list(DECISION_TIMES)},
        primary=["job_wait_mean"],
        replay=BARE_PODS,
        output=output / "slow-plugin",
        jobs=jobs,
    )
    print(result.answer)
    result.plot("crossing-decision_time").save(output / "slow-plugin.svg", width=6)
    measured, expected = queue_check(0.5, output=output / "queue", jobs=jobs)
    print(f"mean wait with ample nodes: {measured:.3f} s; M/D/1: {expected:.3f} s")
    return result.summary("job_wait_mean")


def throughputs(setting: str, instances: Sequence[int], pods: int, **options: Any) -> pd.DataFrame:
    """Fill half of a cluster under one of SUBMISSIONS, and return a row for each number of schedulers."""
    expand, policy = SUBMISSIONS[setting]
    scheduler = {"instances": "${instances}", "decision": f"{DECISION_SECONDS}s"}
    result = ksched.evaluate(
        {policy: policy},
        one_job(pods, equal_nodes(pods // 4, cpu=8)),
        axes={"instances": list(instances)},
        cluster={"preset": "realistic", "scheduler": scheduler},
        replay={"expand": expand, "horizon": "15m"},
        **options,
    )
    table = result.summary(["scheduling_throughput", "conflict_rate", "scheduled_pods"])
    return table.droplevel("policy").rename(index=int).rename_axis("instances")


def schedulers(output: Path, jobs: int | None) -> pd.DataFrame:
    """Find how many parallel schedulers help."""
    tables = {}
    for setting, names in SUBMISSIONS.items():
        folder = output / "schedulers" / "-".join(names)
        tables[setting] = throughputs(setting, INSTANCES, 200, seed=list(SEEDS), output=folder, jobs=jobs)
    table = pd.concat(tables, names=["setting"])
    bound = pd.DataFrame({"setting": "upper bound", "instances": INSTANCES})
    bound["scheduling_throughput"] = bound["instances"] / DECISION_SECONDS
    rows = pd.concat([bound, table.reset_index()])
    x = number("instances", "Schedulers", scale={"domain": [1, max(INSTANCES)]}, axis={"values": list(INSTANCES)})
    y = number("scheduling_throughput", "Scheduling throughput (pods/s)")
    line_figure(rows, x, y).save(output / "schedulers.svg", width=6)
    return table


STUDIES = {"burst": burst, "slow-plugin": slow_plugin, "schedulers": schedulers}


def main() -> None:
    """Run the studies. Finished runs are reused."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--only", choices=STUDIES)
    parser.add_argument("-o", "--output", type=Path, default=Path("results/control-plane"))
    parser.add_argument("-j", "--jobs", type=int)
    options = parser.parse_args()
    for name, study in STUDIES.items():
        if options.only in (None, name):
            print(study(options.output, options.jobs).round(2).to_string())


if __name__ == "__main__":
    main()
