"""Measure the CPU time and peak memory of each interface, on a small input and on one ten times as large.

    python tests/benchmarks/interfaces.py [NAME ...] [--growth FACTOR]

A time includes the command's start-up, but not the preparation of its input. All inputs are generated, and all servers
listen on loopback. The exit status is 1 if the time of some row grows much faster than its input.
"""

import argparse
import os
import shutil
import sys
import tempfile
import time
from collections.abc import Callable
from pathlib import Path
from typing import NamedTuple

import numpy as np
import pandas as pd

from replays import ROOT, command

sys.path.insert(0, str(ROOT))  # the Prometheus of the tests

MAX_EXCESS = 1.2
"""The time may grow by this multiple of the input's growth."""
ONCE = ("--rival", "none", "--draws", 0, "--no-figures", "-j", 1, "-o", "results")
TABLES = ("jobs.csv", "--nodes", "nodes.csv")
Cost = dict[str, float]


class Row(NamedTuple):
    """An interface, with the small size of its input. ``measure`` writes the input of a size, and runs the command."""

    size: int
    unit: str
    measure: Callable[[int], Cost]


def ksched(*arguments: object) -> Cost:
    return command(ROOT, Path(), *arguments)


def write_tables(jobs: int, nodes: int = 20, load: float = 0.9, own_columns: int = 0) -> None:
    """Write jobs of 1 to 8 CPUs that offer a load to nodes of 16."""
    random = np.random.default_rng(0)
    cpu = random.choice([1, 2, 4, 8], jobs)
    run_s = random.integers(100, 1100, jobs)
    gaps_s = random.exponential((cpu * run_s).mean() / (16 * nodes * load), jobs)
    table = {"job": [f"j{job}" for job in range(jobs)], "submit_s": gaps_s.cumsum().round(2), "run_s": run_s}
    table |= {"cpu": cpu, "mem_gb": 1}
    table |= {f"feature_{number}": random.integers(0, 1000, jobs) for number in range(own_columns)}
    pd.DataFrame(table).to_csv("jobs.csv", index=False)
    write_nodes(nodes)


def write_nodes(count: int) -> None:
    names = [f"n{node}" for node in range(count)]
    zones = [f"z{node % 3}" for node in range(count)]
    pd.DataFrame({"name": names, "cpu": 16, "mem_gb": 64, "zone": zones}).to_csv("nodes.csv", index=False)


def write_experiment(policies: str = "{default: {}}", seeds: int = 1) -> None:
    axes = f"{{policy: {policies}, seed: {list(range(1, seeds + 1))}}}"
    Path("study.yaml").write_text(f"name: study\naxes: {axes}\ntrace: {{jobs: jobs.csv, nodes: nodes.csv}}\n")


def run_study() -> Cost:
    return ksched("run", "study.yaml", "-j", 1, "-o", "results")


def import_jobs(count: int) -> Cost:
    write_tables(count)
    return ksched("traces", "import", *TABLES, "-o", "trace")


def import_columns(count: int) -> Cost:
    write_tables(2000, own_columns=count)
    return ksched("traces", "import", *TABLES, "-o", "trace")


def run_jobs(count: int) -> Cost:
    write_tables(count)
    write_experiment()
    return run_study()


def run_backlog(count: int) -> Cost:
    write_tables(count, nodes=4, load=1000)
    write_experiment()
    return run_study()


def compare_nodes(count: int) -> Cost:
    write_tables(500, nodes=count, load=0.5)
    return ksched("compare", *TABLES, "--policy", "best-fit", *ONCE)


def report_runs(count: int) -> Cost:
    write_tables(200, nodes=4)
    write_experiment("{default: {}, packed: best-fit}", seeds=count // 2)
    run_study()
    return ksched("report", "results", "--no-figures")


def explain_last_job(count: int) -> Cost:
    run_jobs(count)
    return ksched("explain", "results", "--pod", f"j{count - 1}")


def traffic(count: int) -> Cost:
    """Compare two policies on services of three replicas, each of which calls two earlier ones."""
    random = np.random.default_rng(0)
    names = [f"s{service}" for service in range(count)]
    services = {"job": names, "submit_s": range(count), "run_s": 3600, "pods": 3, "cpu": 1, "mem_gb": 1}
    pd.DataFrame(services).to_csv("jobs.csv", index=False)
    write_nodes(count // 4 + 3)
    calls = {(names[caller], names[random.integers(caller)]) for caller in range(1, count) for _ in range(2)}
    pd.DataFrame(sorted(calls), columns=["caller", "called"]).assign(rate=10).to_csv("calls.csv", index=False)
    return ksched("compare", *TABLES, "--calls", "calls.csv", "--policy", "best-fit", *ONCE)


def convert_prometheus(count: int) -> Cost:
    """Convert an hour of a cluster of 20 nodes. The server's own time does not count."""
    from tests.benchmarks import prometheus as history
    from tests.prometheus.server import prometheus

    history.SIZE = 20
    history.DAY_S = 3600
    history.main(count, "server")
    with prometheus(Path("server").resolve()) as address:
        return ksched("traces", "convert", "prometheus", "--data", address, "-o", "trace")


def dask_runs(count: int) -> Cost:
    """Run a study on one Dask worker. The times of that worker and of Dask's scheduler are included."""
    import distributed

    write_tables(200, nodes=4)
    write_experiment(seeds=count)
    options = {"n_workers": 1, "threads_per_worker": 1, "host": "127.0.0.1", "dashboard_address": "127.0.0.1:0"}
    with distributed.LocalCluster(**options) as cluster, cluster.get_client() as client:

        def cluster_seconds() -> float:
            return time.process_time() + sum(client.run(time.process_time).values())

        before = cluster_seconds()
        address = cluster.scheduler_address.replace("tcp://", "dask://")
        cost = ksched("run", "study.yaml", "--executor", address, "-o", Path("results").resolve())
        return cost | {"cpu_s": cost["cpu_s"] + cluster_seconds() - before}


ROWS = {
    "import-jobs": Row(20_000, "jobs", import_jobs),
    "import-columns": Row(120, "columns", import_columns),
    "run-jobs": Row(1000, "jobs", run_jobs),
    "run-backlog": Row(300, "jobs", run_backlog),
    "compare-nodes": Row(500, "nodes", compare_nodes),
    "report-runs": Row(10, "runs", report_runs),
    "explain": Row(500, "jobs", explain_last_job),
    "traffic": Row(30, "services", traffic),
    "prometheus": Row(200, "pods", convert_prometheus),
    "dask": Row(4, "runs", dask_runs),
}


def measure(row: Row, size: int) -> Cost:
    """Measure a row in an empty folder."""
    origin = Path.cwd()
    with tempfile.TemporaryDirectory() as folder:
        os.chdir(folder)
        try:
            return row.measure(size)
        finally:
            os.chdir(origin)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("names", nargs="*", metavar="NAME", help=f"some of {', '.join(ROWS)}; by default all")
    parser.add_argument("--growth", type=int, default=10, help="the factor between the two inputs")
    options = parser.parse_args()
    if unknown := set(options.names) - ROWS.keys():
        parser.error(f"there is no row {min(unknown)}")

    print(f"| interface | small input | CPU time | {options.growth} times the input | peak memory |")
    print("|---|--:|--:|--:|--:|")
    too_steep = []
    for name in options.names or ROWS:
        if name == "prometheus" and not (shutil.which("prometheus") and shutil.which("promtool")):
            print(f"| {name} | skipped: it needs prometheus and promtool | | | |")
            continue
        row = ROWS[name]
        small = measure(row, row.size)
        large = measure(row, options.growth * row.size)
        times = f"{small['cpu_s']:.1f} s | {large['cpu_s']:.1f} s"
        print(f"| {name} | {row.size:,} {row.unit} | {times} | {large['memory_mib']} MiB |", flush=True)
        if options.growth > 1 and large["cpu_s"] > MAX_EXCESS * options.growth * small["cpu_s"]:
            too_steep.append(name)
    if too_steep:
        sys.exit(f"the time grows faster than the input: {', '.join(too_steep)}")


if __name__ == "__main__":
    main()
