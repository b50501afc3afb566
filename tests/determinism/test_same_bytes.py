"""The same experiment gives the same bytes: whatever the hash seed, the number of workers, the order, the process."""

from __future__ import annotations

import json
import os
import subprocess
import sys
from pathlib import Path

import pytest

from ksched.traces import write_trace
from ksched.traces.generate import generate
from ksched.traces.generator_config import GeneratorConfig

pytestmark = pytest.mark.slow

EXPERIMENT = """
name: same-bytes
axes:
  policy:
    default: {filter: [GpuShare]}
    random: {score: {Random: 1}, filter: [GpuShare]}
    best-fit: {score: {BestFit: 1}, filter: [GpuShare]}
  how:
    target: replay
    values:
      time: {mode: timestamp, decisions: counted}
      fill: {mode: inflate, resource: cpu, ratio: 1.2, decisions: counted}
  net:
    target: cluster
    values:
      instant: {}
      slow:
        apiserver:
          request: {kind: uniform, low: 1ms, high: 5ms}
          watch: {kind: lognormal, median: 10ms, sigma: 0.5}
  seed: [1, 2]
trace: {path: trace}
"""


@pytest.fixture(scope="module")
def experiment(tmp_path_factory: pytest.TempPathFactory) -> Path:
    folder = tmp_path_factory.mktemp("experiment")
    write_trace(generate(GeneratorConfig(name="small", seed=5, pods=30, nodes=6)), folder / "trace")
    (folder / "experiment.yaml").write_text(EXPERIMENT)
    return folder / "experiment.yaml"


def results(experiment: Path, output: Path, *options: str, hash_seed: str) -> dict[str, bytes]:
    """Run the experiment in a process of its own; every file below runs/."""
    command = [sys.executable, "-m", "ksched", "run", str(experiment), "-o", str(output), *options]
    done = subprocess.run(command, env={**os.environ, "PYTHONHASHSEED": hash_seed}, capture_output=True, text=True)
    assert done.returncode == 0, done.stderr
    runs = output / "runs"
    return {str(p.relative_to(runs)): p.read_bytes() for p in sorted(runs.rglob("*")) if p.is_file()}


def runs(files: dict[str, bytes]) -> dict[str, dict[str, str]]:
    """The axes of each run, by its folder."""
    return {str(Path(name).parent): json.loads(data)["axes"] for name, data in files.items() if "run.json" in name}


@pytest.fixture(scope="module")
def one_by_one(experiment: Path, tmp_path_factory: pytest.TempPathFactory) -> dict[str, bytes]:
    """All 24 runs, one after the other in one process."""
    return results(experiment, tmp_path_factory.mktemp("one") / "r", "-j", "1", hash_seed="0")


def test_hash_seed_workers_and_order_do_not_matter(experiment, one_by_one, tmp_path):
    assert len(runs(one_by_one)) == 24
    two = results(experiment, tmp_path / "two", "-j", "2", "--only", "seed=1", hash_seed="12345")
    assert len(runs(two)) == 12
    assert set(two) < set(one_by_one)
    assert [name for name in two if two[name] != one_by_one[name]] == []


def test_a_run_does_not_depend_on_the_runs_before_it_in_its_process(experiment, one_by_one, tmp_path):
    only = ("--only", "policy=random", "--only", "seed=2", "--only", "how=time", "--only", "net=slow")
    alone = results(experiment, tmp_path / "alone", "-j", "1", *only, hash_seed="7")
    assert len(runs(alone)) == 1
    assert set(alone) < set(one_by_one)
    assert [name for name in alone if alone[name] != one_by_one[name]] == []


def test_seeds_and_policies_do_matter(one_by_one):
    filled = [run for run, axes in runs(one_by_one).items() if (axes["how"], axes["net"]) == ("fill", "instant")]
    decisions = [one_by_one[f"{run}/decisions.parquet"] for run in filled]
    assert len(set(decisions)) == len(decisions) == 6
