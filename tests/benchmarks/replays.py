"""Measure whole replays against an earlier commit, and rewrite their table and plot in docs/performance.md.

    KSCHED_DATA=DIR python tests/benchmarks/replays.py [--baseline COMMIT] [--only NAME ...]

Both versions run each workload in turn, as a command with one worker, on the same stored trace. A figure is the CPU
time of the whole process, including start-up. The baseline needs about 45 minutes, mostly for the million pods.
"""

from __future__ import annotations

import argparse
import json
import os
import statistics
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import NamedTuple

import numpy as np
import pandas as pd
import yaml

import page

ROOT = Path(__file__).resolve().parents[2]
CONTENDED_NODES = 46
LEAST_PODS = """
import numpy as np

class LeastPods:
    name = "LeastPods"
    node_local = True

    def score(self, cycle, pod, nodes):
        return 100 * np.maximum(nodes.free("pods"), 0) // np.maximum(nodes.allocatable("pods"), 1)
"""


class Workload(NamedTuple):
    trace: str
    replay: dict = {}  # noqa: RUF012
    policy: dict = {}  # noqa: RUF012
    cluster: dict = {}  # noqa: RUF012
    baseline: bool = True
    """Whether the baseline can run it in reasonable time."""
    repeats: int = 3
    """Runs of the current version; the median counts."""


COUNTED = {"decisions": "counted"}
WORKLOADS = {
    **{f"burst-{jobs}": Workload(f"burst-{jobs}") for jobs in (250, 500, 1000)},
    "burst-3000": Workload("burst-3000", baseline=False, repeats=1),
    **{
        f"burst-{jobs}-counted": Workload(f"burst-{jobs}", COUNTED, baseline=False, repeats=3 if jobs <= 1000 else 1)
        for jobs in (250, 1000, 3000, 10000)
    },
    "burst-1000-own-policy": Workload("burst-1000", policy={"score": {"least_pods.py:LeastPods": 1}}, baseline=False),
    "burst-1000-full-model": Workload("burst-1000", cluster={"full_model": True}, baseline=False),
    "philly": Workload("philly", repeats=1),
    "philly-contended": Workload("philly-contended", COUNTED, baseline=False, repeats=1),
    "quickstart": Workload("quickstart", repeats=1),
    "million": Workload("million", repeats=1),
}


def command(source: Path, folder: Path, *arguments: object) -> dict[str, float]:
    """Run the ksched of a source tree, and return its CPU seconds and peak memory."""
    environment = os.environ | {"PYTHONPATH": os.pathsep.join([str(source), str(source / "plugins")])}
    environment.pop("PYTHONDONTWRITEBYTECODE", None)
    with tempfile.TemporaryFile("w+") as output:
        call = [sys.executable, "-m", "ksched", *map(str, arguments)]
        process = subprocess.Popen(call, cwd=folder, env=environment, stdout=output, stderr=output)
        _, process.returncode, usage = os.wait4(process.pid, 0)
        if process.returncode:
            output.seek(0)
            sys.exit(f"{' '.join(call)} failed:\n{output.read()}")
    return {"cpu_s": round(usage.ru_utime + usage.ru_stime, 2), "memory_mib": usage.ru_maxrss // 1024}


def prepare_trace(name: str, source: Path, folder: Path) -> None:
    """Store a trace with the baseline, so that both versions can read it."""

    def traces(*arguments: object, output: str = name) -> None:
        if not (folder / output).exists():
            command(source, folder, "traces", *arguments, "-o", output)

    if name.startswith("burst"):
        jobs, random = int(name.partition("-")[2]), np.random.default_rng(1)
        table = pd.DataFrame({"job": range(jobs), "submit_time": np.sort(random.uniform(0, 60, jobs)).round(2)})
        table["cpus"], table["memory_gib"] = random.choice([1, 2, 4, 8], jobs), random.choice([2, 4], jobs)
        table["duration"] = random.uniform(60, 600, jobs).round(2)
        table.to_csv(folder / "jobs.csv", index=False)
        (folder / "nodes.csv").write_text("name,cpus,memory_gib\n" + "".join(f"n{i},16,64\n" for i in range(10)))
        traces("import", "jobs.csv", "--nodes", "nodes.csv")
    elif name == "million":
        traces("convert", "alibaba-2018", output="hour")
        traces("edit", "hour", "--to", "20m")
    else:
        traces("convert", "philly:pollux", output="philly")
        traces("edit", "philly", "--nodes", CONTENDED_NODES)


def measure(name: str, baseline: Path, folder: Path) -> dict:
    workload = WORKLOADS[name]
    if name == "quickstart":
        arguments = ["compare", baseline / "experiments" / "quickstart" / "experiment.yaml"]
    else:
        prepare_trace(workload.trace, baseline, folder)
        trace = {"path": workload.trace, "replay": {"mode": "timestamp", **workload.replay}}
        experiment = {"name": name, "axes": {"policy": {"policy": workload.policy}, "seed": [1]}, "trace": trace}
        (folder / "experiment.yaml").write_text(yaml.safe_dump(experiment | {"cluster": workload.cluster}))
        arguments = ["run", "experiment.yaml"]
    figures = {}
    if workload.baseline:
        figures["baseline"] = command(baseline, folder, *arguments, "-j", 1, "-o", f"{name}.baseline")
    runs = [command(ROOT, folder, *arguments, "-j", 1, "-o", f"{name}.{i}") for i in range(workload.repeats)]
    figures["current"] = {key: statistics.median(run[key] for run in runs) for key in runs[0]}
    pods = schedule(folder / f"{name}.0")
    figures["attempts"] = int(pods["attempts"].sum())
    figures["median_wait_s"] = round((pods["t_scheduled_us"] - pods["t_create_us"]).median() / 1e6)
    if workload.baseline:
        figures["same_schedule"] = pods.equals(schedule(folder / f"{name}.baseline"))
    return figures


def schedule(results: Path) -> pd.DataFrame:
    columns = ["workload", "index", "t_create_us", "t_scheduled_us", "node", "attempts"]
    tables = [pd.read_parquet(file, columns=columns) for file in results.glob("runs/*/pods.parquet")]
    return pd.concat(tables).sort_values(columns, ignore_index=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--baseline", default="4043fc3", metavar="COMMIT")
    parser.add_argument("--only", nargs="+", choices=WORKLOADS, default=list(WORKLOADS), metavar="NAME")
    options = parser.parse_args()
    with tempfile.TemporaryDirectory() as scratch:
        folder, baseline = Path(scratch), Path(scratch) / "baseline"
        archive = subprocess.check_output(["git", "archive", "--prefix=baseline/", options.baseline], cwd=ROOT)
        subprocess.run(["tar", "-x"], input=archive, cwd=folder, check=True)
        for source in (baseline, ROOT):
            subprocess.run([sys.executable, "-m", "compileall", "-q", "ksched", "plugins"], cwd=source, check=True)
        (folder / "least_pods.py").write_text(LEAST_PODS)
        for name in options.only:
            figures = measure(name, baseline, folder)
            print(name, figures, flush=True)
            stored = page.read(page.REPLAYS) | {"baseline": options.baseline, name: figures}
            page.REPLAYS.write_text(json.dumps(stored, indent=2) + "\n")
    page.write()


if __name__ == "__main__":
    main()
