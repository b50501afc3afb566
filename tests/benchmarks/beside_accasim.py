"""CPU time of ksched and of the batch simulator AccaSim on the same log, with first fit.

    pip install accasim
    python tests/benchmarks/beside_accasim.py KTH-SP2-1996-2.1-cln.swf.gz --policies fcfs easy

Both replay a log in SWF (Parallel Workloads Archive), without the jobs that lack a run time or processors. AccaSim runs
FCFS on one node per processor. ksched runs each policy in two layouts: ``gangs`` has the same nodes and one pod per
processor; ``pool`` has one large node and one pod per job, which gives the same start times.
"""

from __future__ import annotations

import argparse
import collections
import collections.abc
import gzip
import json
import tempfile
import time
from pathlib import Path

import pandas as pd

import ksched
from ksched.traces import Trace, from_jobs

DAY = 86_400
POLICIES = {
    "fcfs": {"Fifo": {"headOfLine": True}},
    "easy": {"Backfill": {}},
    "conservative": {"Backfill": {"reservations": None}},
}
FIELDS = {0: "job", 1: "submit", 3: "runtime", 4: "processors", 8: "time_limit"}


def read_log(log: Path, days: float) -> tuple[list[list[str]], int]:
    """Return the fields of the jobs of the first days, and the machine's processors."""
    content = gzip.decompress(log.read_bytes()) if log.suffix == ".gz" else log.read_bytes()
    lines = content.decode("latin-1").splitlines()
    processors = next(int(line.partition(":")[2]) for line in lines if line.startswith("; MaxProcs:"))
    jobs = [line.split() for line in lines if line.strip() and not line.startswith(";")]
    end = int(jobs[0][1]) + days * DAY
    return [job for job in jobs if int(job[1]) < end and int(job[3]) > 0 and int(job[4]) > 0], processors


def trace_of(fields: list[list[str]], processors: int, layout: str) -> Trace:
    """Return the jobs as a trace. Time limits below the run time are raised to it."""
    jobs = pd.DataFrame(fields)[list(FIELDS)].astype(int).rename(columns=FIELDS)
    jobs = jobs.assign(job="j" + jobs["job"].astype(str), time_limit=jobs[["runtime", "time_limit"]].max(axis=1))
    width, is_pool = jobs.pop("processors"), layout == "pool"
    jobs = jobs.assign(cpus=width if is_pool else 1, pods=1 if is_pool else width, mem_gb=1)
    size = processors if is_pool else 1
    nodes = pd.DataFrame({"name": [f"n{i}" for i in range(processors // size)], "cpus": size, "mem_gb": size})
    return from_jobs(jobs, nodes, gangs=True)


def through_ksched(policy: str, trace: Trace) -> tuple[pd.DataFrame, float]:
    """Return the table ``jobs`` of a replay with default settings, and its CPU seconds."""
    profile = {"score": {"FirstFit": 1}, "plugins": list(POLICIES[policy]), "args": POLICIES[policy]}
    started = time.process_time()
    result = ksched.evaluate({policy: profile}, trace, jobs=1, progress=False)
    seconds = time.process_time() - started
    return result.table("jobs"), seconds


def through_accasim(fields: list[list[str]], processors: int, folder: Path) -> float:
    """Return the CPU seconds of the simulation."""
    collections.Mapping = collections.abc.Mapping  # AccaSim 1.1.3 was written for Python before 3.10
    from accasim.base.allocator_class import FirstFit
    from accasim.base.scheduler_class import FirstInFirstOut
    from accasim.base.simulator_class import Simulator

    (folder / "log.swf").write_text("".join(" ".join(job) + "\n" for job in fields))
    system = {"groups": {"node": {"core": 1}}, "resources": {"node": processors}, "start_time": 0}
    (folder / "system.json").write_text(json.dumps(system))
    simulator = Simulator(
        str(folder / "log.swf"),
        str(folder / "system.json"),
        FirstInFirstOut(FirstFit()),
        RESULTS_FOLDER_PATH=str(folder),
    )
    started = time.process_time()
    simulator.start_simulation()
    return time.process_time() - started


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("log", type=Path, help="a log in SWF, perhaps compressed with gzip")
    parser.add_argument("--days", type=float, default=float("inf"), help="only the jobs of the first days")
    parser.add_argument("--policies", nargs="+", choices=POLICIES, default=["fcfs", "easy"])
    parser.add_argument("--layouts", nargs="+", choices=("pool", "gangs"), default=["pool", "gangs"])
    parser.add_argument("--write", type=Path, metavar="DIR", help="keep each table of jobs, to compare start times")
    options = parser.parse_args()
    fields, processors = read_log(options.log, options.days)
    with tempfile.TemporaryDirectory() as folder:
        reference = through_accasim(fields, processors, Path(folder))
    print(f"AccaSim fcfs: {len(fields):,} jobs in {reference:.1f} s CPU", flush=True)
    through_ksched("easy", trace_of(fields[:20], processors, "pool"))  # imports
    for layout in options.layouts:
        trace = trace_of(fields, processors, layout)
        for policy in options.policies:
            jobs, seconds = through_ksched(policy, trace)
            print(
                f"ksched {policy}, {layout}: {jobs['replicas'].sum():,} pods in {seconds:.2f} s CPU "
                f"({seconds / reference:.1f} x AccaSim), mean wait {jobs['wait_s'].mean():,.2f} s",
                flush=True,
            )
            if options.write:
                jobs.to_csv(options.write / f"{policy}-{layout}.csv", index=False)


if __name__ == "__main__":
    main()
