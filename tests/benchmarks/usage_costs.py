"""Measure what recorded usage adds to a replay, and how that grows with the number of services.

    python tests/benchmarks/usage_costs.py [SERVICES ...]

Each service has one pod a day for a week, with a sample every five minutes. Requests fill nine tenths of the nodes,
and usage is random and at times exceeds a node's CPU. A figure is the CPU time of one ``ksched.evaluate``.
"""

from __future__ import annotations

import sys
import tempfile
import time
import warnings
from pathlib import Path

import numpy as np
import pandas as pd

import ksched
from ksched.traces import Trace, from_jobs, write_trace
from ksched.traces.usage_windows import pod_windows

DAYS = 7
STEP_S = 300
STEPS_A_DAY = 288


def week(services: int) -> Trace:
    """Draw the trace."""
    rng = np.random.default_rng(0)
    starts = np.sort(rng.integers(STEPS_A_DAY, size=services) + STEPS_A_DAY * np.arange(DAYS)[:, None], axis=None)
    starts -= starts[0]
    jobs = pd.DataFrame({"submit": starts * STEP_S, "run": STEPS_A_DAY * STEP_S - 1, "cpu": 2, "mem_gb": 8})
    nodes = pd.DataFrame({"cpu": [16] * round(services / 8 / 0.9), "mem_gb": 64})
    trace = from_jobs(jobs, nodes)
    begins_us = (starts[:, None] + np.arange(STEPS_A_DAY)).ravel() * STEP_S * 10**6
    order = begins_us.argsort(kind="stable")
    begins_us = begins_us[order]
    pod_ids = trace.pods["pod_id"].to_numpy()[order // STEPS_A_DAY]
    cpu = 1000 * rng.standard_exponential(len(order), np.float32)
    memory = (9 << 30) * rng.random(len(order), np.float32)
    usage = pod_windows(pod_ids, begins_us, begins_us + STEP_S * 10**6, cpu_mean=cpu, mem_mean=memory)
    return Trace.from_tables(trace.manifest, trace.tables() | {"usage": usage}, "week")


def cpu_seconds(trace: Path, **keys: object) -> float:
    """Time one replay under MostAllocated."""
    began = time.process_time()
    replay = {"decisions": "none", "expand": "pods"}
    ksched.evaluate({"packing": "MostAllocated"}, trace, replay=replay, jobs=1, progress=False, **keys)
    return time.process_time() - began


def main() -> None:
    """Print a row for each size."""
    warnings.simplefilter("ignore")
    with tempfile.TemporaryDirectory() as folder:
        write_trace(week(16), Path(folder, "imports"))
        cpu_seconds(Path(folder, "imports"), usage={})
        print("| services | samples | without usage | with usage |")
        for services in map(int, sys.argv[1:] or (400, 4000)):
            trace = Path(folder, str(services))
            write_trace(week(services), trace)
            plain = cpu_seconds(trace)
            with_usage = cpu_seconds(trace, usage={})
            print(f"| {services:,} | {services * DAYS * STEPS_A_DAY:,} | {plain:.1f} s | {with_usage:.1f} s |")


if __name__ == "__main__":
    main()
