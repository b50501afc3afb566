"""Cost of a comparison with default settings: one score on 150 or 3,000 jobs, an edit of it, and a small grid.

    pytest tests/benchmarks/test_small_study.py --benchmark-columns=mean

The command runs in its own process, since imports are part of its cost. ``extra_info`` holds its CPU seconds.
"""

from __future__ import annotations

import json
import os
import subprocess
import sys
from pathlib import Path

import numpy as np
import pandas as pd
import pytest
from pytest_benchmark.fixture import BenchmarkFixture

POLICY = """from ksched.framework import BestOnlyNormalizer

class Mine:
    name = "Mine"
    normalizer = BestOnlyNormalizer()

    def score(self, cycle, pod, nodes):
        return -nodes.free("memory")
"""
GRID = """name: grid
defaults: auto
rivals: []
primary: [job_wait_mean]
axes:
  policy: {default: {}, mine: mine.py}
  load: [0.3, 0.6]
  nodes: [8, 16]
trace:
  generate: {nodes: "${nodes}", pods: 100, load: {cpu: "${load}"}}
  replicates: {draws: DRAWS}
"""


def write_inputs(folder: Path, count: int, gap_s: float) -> None:
    rng = np.random.default_rng(1)
    jobs = {
        "job": range(count),
        "cpu": rng.choice([1, 2, 4, 8, 12], count),
        "mem_gb": rng.choice([2, 8, 24], count),
        "run": 1 + rng.lognormal(6, 1, count).astype(int),
        "submit": rng.exponential(gap_s, count).cumsum().astype(int),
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


@pytest.mark.parametrize(("count", "gap_s"), [(150, 23), (3000, 30)])
def test_small_study(benchmark: BenchmarkFixture, tmp_path: Path, count: int, gap_s: float) -> None:
    if benchmark.disabled and count > 150:
        pytest.skip("the smaller study covers the same code")
    write_inputs(tmp_path, count, gap_s)
    run_command(tmp_path, "traces import jobs.csv --nodes nodes.csv -o trace")
    # A second round would reuse the runs.
    cpu_s = benchmark.pedantic(run_command, (tmp_path, "compare trace --policy mine.py -j 1 -o out"), rounds=1)
    benchmark.extra_info["cpu_s"] = round(cpu_s, 1)
    facts = [json.loads(file.read_text(encoding="utf-8")) for file in tmp_path.glob("out/runs/*/run.json")]
    benchmark.extra_info["runs"] = len(facts)
    assert {run["path_reason"] for run in facts} == {"the table loop covers the run"}


def test_edit(benchmark: BenchmarkFixture, tmp_path: Path) -> None:
    write_inputs(tmp_path, 400, 30)
    command = "compare jobs.csv --nodes nodes.csv --policy mine.py -o out"
    run_command(tmp_path, command)
    earlier = set(tmp_path.glob("out/runs/*"))
    (tmp_path / "mine.py").write_text(POLICY.replace('"memory"', '"cpu"'), encoding="utf-8")
    cpu_s = benchmark.pedantic(run_command, (tmp_path, command), rounds=1)
    benchmark.extra_info["cpu_s"] = round(cpu_s, 1)
    new = [json.loads((run / "run.json").read_bytes()) for run in set(tmp_path.glob("out/runs/*")) - earlier]
    assert {run["axes"]["policy"] for run in new} == {"mine"}


def test_small_grid(benchmark: BenchmarkFixture, tmp_path: Path) -> None:
    draws = 1 if benchmark.disabled else 8
    (tmp_path / "mine.py").write_text(POLICY, encoding="utf-8")
    (tmp_path / "grid.yaml").write_text(GRID.replace("DRAWS", str(draws)), encoding="utf-8")
    cpu_s = benchmark.pedantic(run_command, (tmp_path, "compare grid.yaml --figures -j 1 -o out"), rounds=1)
    benchmark.extra_info["cpu_s"] = round(cpu_s, 1)
    assert len(list(tmp_path.glob("out/runs/*/run.json"))) == 8 * draws
    assert (tmp_path / "out/report/figures/sweep-load.pdf").is_file()
