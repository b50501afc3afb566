"""Cost of a first comparison: one score on 150 jobs, with default settings and one worker.

    pytest tests/benchmarks/test_small_study.py --benchmark-columns=mean

The command runs in its own process, since imports are part of its cost. ``extra_info`` holds its CPU seconds.
"""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import numpy as np
import pandas as pd
from pytest_benchmark.fixture import BenchmarkFixture

JOBS = 150
POLICY = """from ksched.framework import BestOnlyNormalizer

class Mine:
    name = "Mine"
    normalizer = BestOnlyNormalizer()

    def score(self, cycle, pod, nodes):
        return -nodes.free("memory")
"""


def write_inputs(folder: Path) -> None:
    rng = np.random.default_rng(1)
    jobs = {
        "job": range(JOBS),
        "cpu": rng.choice([1, 2, 4, 8, 12], JOBS),
        "mem_gb": rng.choice([2, 8, 24], JOBS),
        "run": 1 + rng.lognormal(6, 1, JOBS).astype(int),
        "submit": rng.exponential(23, JOBS).cumsum().astype(int),
    }
    nodes = {"name": [f"n{i}" for i in range(8)], "cpu": 16, "mem_gb": 64}
    pd.DataFrame(jobs).to_csv(folder / "jobs.csv", index=False)
    pd.DataFrame(nodes).to_csv(folder / "nodes.csv", index=False)
    (folder / "mine.py").write_text(POLICY, encoding="utf-8")


def run_command(folder: Path, arguments: str) -> float:
    """Run ksched, and return its CPU seconds."""
    before = os.times()
    subprocess.run([sys.executable, "-m", "ksched", *arguments.split()], cwd=folder, check=True)
    after = os.times()
    return after.children_user + after.children_system - before.children_user - before.children_system


def test_small_study(benchmark: BenchmarkFixture, tmp_path: Path) -> None:
    write_inputs(tmp_path)
    run_command(tmp_path, "traces import jobs.csv --nodes nodes.csv -o trace")
    # A second round would reuse the runs.
    cpu_s = benchmark.pedantic(run_command, (tmp_path, "compare trace --policy mine.py -j 1 -o out"), rounds=1)
    benchmark.extra_info["cpu_s"] = round(cpu_s, 1)
    # Three policies replay the trace and 12 draws of it.
    assert len(list(tmp_path.glob("out/runs/*/run.json"))) == 3 * 13
