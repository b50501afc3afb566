"""Measure whole replays, and rewrite their tables and plot in docs/performance.md.

    KSCHED_DATA=DIR python tests/benchmarks/replays.py [--only NAME ...] [--baseline COMMIT]

Each workload runs as a command on a stored trace, with default settings and one worker. A figure is the CPU time of
the whole process. With ``--baseline``, that commit runs each workload first; its figures are printed, not stored.
"""

from __future__ import annotations

import argparse
import gzip
import json
import os
import re
import subprocess
import sys
import tempfile
from concurrent.futures import ProcessPoolExecutor
from pathlib import Path
from typing import NamedTuple

import numpy as np
import pandas as pd
import yaml

import page
from ksched.traces import load_trace, write_trace
from ksched.traces.edit import TraceEdits, edit_trace

ROOT = Path(__file__).resolve().parents[2]
CONTENDED_NODES = 46
SHORTEST = """
import numpy as np

class Shortest:
    name = "Shortest"

    def plan_jobs(self, plan, jobs, nodes):
        plan.fill(np.argsort(jobs.estimate_s, kind="stable"))
"""
SCORES = """
import numpy as np

from ksched.framework import BestOnlyNormalizer

class LeastFreeMemory:
    name = "LeastFreeMemory"
    normalizer = BestOnlyNormalizer()

    def score(self, cycle, pod, nodes):
        return -nodes.free("memory")

class OldestPods:
    name = "OldestPods"
    normalizer = BestOnlyNormalizer()

    def score(self, cycle, pod, nodes):
        running = cycle.running
        oldest_s = np.full(nodes.total_nodes, -1.0)
        np.maximum.at(oldest_s, running.rows, running.ran_s)
        return oldest_s[nodes.rows]

class RoomForWaiting:
    name = "RoomForWaiting"
    normalizer = BestOnlyNormalizer()

    def score(self, cycle, pod, nodes):
        left = nodes.free("cpu") - pod.request("cpu")
        return -(left % cycle.queue.request("cpu").min(initial=pod.request("cpu")))

class Tight:
    name = "Tight"
    normalizer = BestOnlyNormalizer()

    def score(self, cycle, pod, nodes):
        return -nodes.devices.free.clip(min=0).sum(axis=1)
"""
OWN_ORDER = {"plugins": ["shortest.py:Shortest"]}
READS_QUEUE = {"score": {"scores.py:RoomForWaiting": 1}}
PACKED = {"plugins": ["MostAllocated"]}
BALANCED = {"plugins": ["BalancedConsolidation"]}
HOSTS = {"hosts": {"resources": {"cpu": 64, "memory": "256Gi"}, "max": 90, "price": 3}}
RECORDED_SCALER = {"autoscaling": {"recorded": True}}
DESCHEDULER = {"interval": "1h", "strategies": {"HighNodeUtilization": {"thresholds": {"cpu": 30, "memory": 30}}}}


class Workload(NamedTuple):
    trace: str
    decisions: str | None = None
    policy: dict = {}  # noqa: RUF012
    cluster: dict = {}  # noqa: RUF012
    horizon: str | None = None


def on_azure(**autoscaling: object) -> Workload:
    """Return a cell of ``azure``, until its arrivals end."""
    cluster = {"autoscaling": autoscaling} if autoscaling else {}
    return Workload("azure-cell", policy=PACKED, cluster=cluster, horizon="136h")


# Small workloads come first: a child's peak memory is at least that of this process.
WORKLOADS = {
    **{f"burst-{jobs}-none": Workload(f"burst-{jobs}") for jobs in (250, 1000, 3000, 10000)},
    **{f"burst-{jobs}-counted": Workload(f"burst-{jobs}", "counted") for jobs in (250, 1000, 3000)},
    **{f"burst-{jobs}-queue": Workload(f"burst-{jobs}", policy=READS_QUEUE) for jobs in (1000, 10000)},
    "busy": Workload("busy-10000-40-288", policy=OWN_ORDER),
    "busy-more-nodes": Workload("busy-10000-400-288", policy=OWN_ORDER),
    "busy-more-shapes": Workload("busy-10000-40-2880", policy=OWN_ORDER),
    "azure": on_azure(),
    "azure-named": Workload("azure"),
    "azure-consolidate": on_azure()._replace(policy={"plugins": ["MostAllocated", "Consolidate"]}),
    "azure-descheduler": on_azure(descheduler=DESCHEDULER),
    "azure-cluster-autoscaler": on_azure(groups=HOSTS, scaler="cluster-autoscaler"),
    "azure-karpenter": on_azure(groups=HOSTS, scaler="karpenter"),
    "history": Workload("history-1"),
    "history-tenfold": Workload("history-10"),
    "cloud-small": Workload("cloud-small"),
    "cloud-large": Workload("cloud-large"),
    "cloud-small-karpenter": Workload("cloud-small", cluster=RECORDED_SCALER),
    "cloud-small-balanced": Workload("cloud-small", policy=BALANCED, cluster=RECORDED_SCALER),
    "cloud-small-karpenter-2h": Workload("cloud-small", cluster=RECORDED_SCALER, horizon="2h"),
    "cloud-large-karpenter-2h": Workload("cloud-large", cluster=RECORDED_SCALER, horizon="2h"),
    "huawei-first-fit": Workload("huawei", policy={"score": {"FirstFit": 1}}),
    "huawei-own": Workload("huawei", policy={"score": {"scores.py:LeastFreeMemory": 1}}),
    "huawei-aligned": Workload("huawei", policy={"score": {"AlignedEndTimes": 1}}),
    "huawei-ages": Workload("huawei", policy={"score": {"scores.py:OldestPods": 1}}),
    "kth-own": Workload("kth", policy=OWN_ORDER),
    "kth-preemptive": Workload("kth", policy={"plugins": ["ShortestRemainingTime"]}),
    "kth": Workload("kth"),
    "philly-own": Workload("philly-contended", policy=OWN_ORDER),
    "philly-shortest": Workload("philly-contended", policy={"plugins": ["ShortestJobFirst"]}),
    "philly-preemptive": Workload("philly-contended", policy={"plugins": ["ShortestRemainingTime"]}),
    "busy-more-jobs": Workload("busy-100000-40-288", policy=OWN_ORDER),
    "philly": Workload("philly"),
    "philly-all": Workload("philly", "all"),
    "philly-contended": Workload("philly-contended"),
    "million": Workload("million"),
    "quickstart": Workload("quickstart"),
    "openb": Workload("openb"),
}

# On Linux, a child's ru_maxrss starts at its parent's peak. This script grows as it builds traces,
# so a small process starts each command.
LAUNCHER = """
import resource, subprocess, sys
status = subprocess.call(sys.argv[1:], stdout=sys.stderr)
usage = resource.getrusage(resource.RUSAGE_CHILDREN)
print(usage.ru_utime + usage.ru_stime, usage.ru_maxrss)
sys.exit(status)
"""


def command(source: Path, folder: Path, *arguments: object) -> dict[str, float]:
    """Run the ksched of a source tree, and return its CPU seconds and peak memory."""
    environment = os.environ | {"PYTHONPATH": os.pathsep.join([str(source), str(source / "plugins")])}
    environment.pop("PYTHONDONTWRITEBYTECODE", None)
    call = [sys.executable, "-m", "ksched", *map(str, arguments)]
    launch = [sys.executable, "-c", LAUNCHER, *call]
    done = subprocess.run(launch, cwd=folder, env=environment, capture_output=True, text=True, check=False)
    if done.returncode:
        sys.exit(f"{' '.join(call)} failed:\n{done.stderr}")
    cpu_s, memory_kib = done.stdout.split()
    return {"cpu_s": round(float(cpu_s), 2), "memory_mib": int(memory_kib) // 1024}


def burst(jobs: int) -> tuple[pd.DataFrame, pd.DataFrame]:
    """Return jobs that arrive within a minute, and ten nodes."""
    random = np.random.default_rng(1)
    table = pd.DataFrame({"job": range(jobs), "submit_time": np.sort(random.uniform(0, 60, jobs)).round(2)})
    table["cpus"], table["memory_gib"] = random.choice([1, 2, 4, 8], jobs), random.choice([2, 4], jobs)
    table["duration"] = random.uniform(60, 600, jobs).round(2)
    return table, pd.DataFrame({"name": [f"n{i}" for i in range(10)], "cpus": 16, "memory_gib": 64})


def busy(jobs: int, nodes: int, shapes: int) -> tuple[pd.DataFrame, pd.DataFrame]:
    """Return jobs that request about as much as equal nodes can run, so that the queue neither empties nor grows."""
    random = np.random.default_rng(1)
    table = pd.DataFrame({"job": range(jobs), "submit": random.exponential(130 / nodes, jobs).cumsum().round(3)})
    table["cpu"] = random.choice([1, 2, 3, 4, 5, 6, 8, 12, 16], jobs)
    table["mem_gb"] = random.integers(1, shapes // 9 + 1, jobs) * 288 / shapes
    table["run"] = random.lognormal(6, 1, jobs).round(3)
    return table, pd.DataFrame({"name": [f"n{i:03}" for i in range(nodes)], "cpu": 32, "mem_gb": 96})


def copy_recording(copies: int, path: Path) -> None:
    """Write a week of a cluster that has several copies of each node and namespace, but of no DaemonSet."""
    with (
        gzip.open(Path(os.environ["KSCHED_DATA"], "replays/pools/week.jsonl.gz"), "rt") as week,
        path.open("w") as file,
    ):
        for line in week:
            is_single = '"object"' not in line or '"object":{"apiVersion":"apps/v1","kind":"DaemonSet"' in line
            names = (
                r'ip-[\d-]+|"uid":"\w+|"namespace":"(?!kube-system)[\w-]+|"name":"\w+-\d+(?=","namespace":"kube-system)'
            )
            file.writelines([line] if is_single else (re.sub(names, rf"\g<0>-{copy}", line) for copy in range(copies)))


def write_azure_cell(path: Path) -> None:
    write_trace(edit_trace(load_trace("azure"), TraceEdits(cell=(1, 8))), path)


def prepare_trace(name: str, source: Path, folder: Path) -> None:
    """Store a trace with the ksched of a source tree."""

    def traces(*arguments: object, output: str = name) -> None:
        if not (folder / output).exists():
            command(source, folder, "traces", *arguments, "-o", output)

    kind, *sizes = name.split("-")
    if generate := {"burst": burst, "busy": busy}.get(kind):
        jobs, nodes = generate(*map(int, sizes))
        jobs.to_csv(folder / "jobs.csv", index=False)
        nodes.to_csv(folder / "nodes.csv", index=False)
        traces("import", "jobs.csv", "--nodes", "nodes.csv")
    elif kind == "history":
        copy_recording(int(sizes[0]), folder / "recording.jsonl")
        traces("convert", "recording", "--data", "recording.jsonl")
    elif kind == "cloud":
        day = Path(os.environ["KSCHED_DATA"], "replays/cloud-day", f"{sizes[0]}.jsonl.gz")
        traces("convert", "recording", "--data", day.resolve())
    elif name == "azure-cell":
        if not (folder / name).exists():
            with ProcessPoolExecutor(1) as pool:  # this process has to stay small
                pool.submit(write_azure_cell, folder / name).result()
    elif name == "kth":
        traces("edit", "swf:KTH-SP2-1996-2.1-cln@10", "--to", "170d")
    elif name == "huawei":
        traces("edit", "huawei", "--to", "16d")
    elif name == "million":
        traces("convert", "alibaba-2018", output="hour")
        traces("edit", "hour", "--to", "20m")
    else:
        traces("convert", "philly:pollux", output="philly")
        traces("edit", "philly", "--nodes", CONTENDED_NODES)


def replay(name: str, source: Path, folder: Path) -> tuple[dict[str, float], pd.DataFrame]:
    """Return the cost of a workload with the ksched of a source tree, and its schedule."""
    workload, results = WORKLOADS[name], folder / f"{name}.{'current' if source == ROOT else 'baseline'}"
    if name == "quickstart":
        arguments = ["compare", source / "experiments" / "quickstart" / "experiment.yaml"]
    elif name == "azure-named":
        arguments = ["compare", "azure", "--policy", "FirstFit", "--rival", "none"]
    elif name == "openb":
        arguments = ["compare", "openb", "--policy", "scores.py:Tight"]
    else:
        prepare_trace(workload.trace, source, folder)
        stated = {"decisions": workload.decisions, "horizon": workload.horizon}
        trace = {"path": workload.trace, "replay": {key: value for key, value in stated.items() if value}}
        axes = {"policy": {"policy": workload.policy}, "seed": [1]}
        experiment = {"name": name, "axes": axes, "trace": trace}
        if workload.cluster == RECORDED_SCALER:
            experiment["prices"] = str(Path(os.environ["KSCHED_DATA"], "replays/cloud-day/prices.csv").resolve())
        (folder / "experiment.yaml").write_text(yaml.safe_dump(experiment | {"cluster": workload.cluster}))
        arguments = ["run", "experiment.yaml"]
    return command(source, folder, *arguments, "-j", 1, "-o", results), schedule(results)


def measure(name: str, baseline: Path | None, folder: Path) -> dict[str, float]:
    before = baseline and replay(name, baseline, folder)
    figures, pods = replay(name, ROOT, folder)
    figures["pods"], figures["attempts"] = len(pods), int(pods["attempts"].sum())
    print(name, figures, flush=True)
    if before:
        print("  baseline:", before[0], "same schedule:", pods.equals(before[1]), flush=True)
    return figures


def schedule(results: Path) -> pd.DataFrame:
    columns = ["workload", "index", "t_create_us", "t_scheduled_us", "node", "attempts"]
    tables = [pd.read_parquet(file, columns=columns) for file in results.glob("runs/*/pods.parquet")]
    return pd.concat(tables).sort_values(columns, ignore_index=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--only", nargs="+", choices=WORKLOADS, default=list(WORKLOADS), metavar="NAME")
    parser.add_argument("--baseline", metavar="COMMIT")
    options = parser.parse_args()
    with tempfile.TemporaryDirectory() as scratch:
        folder, baseline = Path(scratch), options.baseline and Path(scratch) / "baseline"
        if baseline:
            archive = subprocess.check_output(["git", "archive", "--prefix=baseline/", options.baseline], cwd=ROOT)
            subprocess.run(["tar", "-x"], input=archive, cwd=folder, check=True)
        for source in filter(None, (baseline, ROOT)):
            subprocess.run([sys.executable, "-m", "compileall", "-q", "ksched", "plugins"], cwd=source, check=True)
        (folder / "shortest.py").write_text(SHORTEST)
        (folder / "scores.py").write_text(SCORES)
        for name in options.only:
            figures = measure(name, baseline, folder)
            page.REPLAYS.write_text(json.dumps(page.read(page.REPLAYS) | {name: figures}, indent=2) + "\n")
    page.write()


if __name__ == "__main__":
    main()
