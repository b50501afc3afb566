"""The plain algorithm and the cached one decide alike on a real workload: the same experiment, the same bytes."""

from __future__ import annotations

import hashlib
import json
import os
import subprocess
import sys
from pathlib import Path

import pytest
import yaml

QUICKSTART = Path(__file__).parents[2] / "experiments" / "quickstart" / "experiment.yaml"


@pytest.fixture(scope="module")
def half_an_hour(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The quickstart policies in the sample trace's busiest half hour: 878 pods, some tried hundreds of times."""
    experiment = yaml.safe_load(QUICKSTART.read_text(encoding="utf-8"))
    experiment["axes"]["seed"] = [1, 2, 3]
    experiment["trace"] = {"name": "quickstart", "replay": experiment["trace"]["replay"] | {"decisions": "all"}}
    experiment["trace"] |= {"edit": {"from": "2h", "to": "150m"}}
    file = tmp_path_factory.mktemp("experiment") / "experiment.yaml"
    file.write_text(yaml.safe_dump(experiment), encoding="utf-8")
    return file


def tables(experiment: Path, output: Path, *only: str, plain: str) -> dict[str, dict[str, str]]:
    """Run an experiment in a process of its own; the hash of every table by the axes of its run."""
    command = [sys.executable, "-m", "ksched", "run", str(experiment), "-o", str(output), "-j", "1", *only]
    done = subprocess.run(command, env={**os.environ, "KSCHED_PLAIN": plain}, capture_output=True, text=True)
    assert done.returncode == 0, done.stderr
    found = {}
    for folder in (output / "runs").iterdir():
        axes = json.dumps(json.loads((folder / "run.json").read_text())["axes"], sort_keys=True)
        found[axes] = {p.name: hashlib.sha256(p.read_bytes()).hexdigest() for p in folder.glob("*.parquet")}
    return found


def same(experiment: Path, folder: Path, *only: str) -> int:
    """How many runs there are; AssertionError if a table of one differs."""
    cached = tables(experiment, folder / "cached", *only, plain="0")
    assert all(len(hashes) >= 5 for hashes in cached.values())
    assert tables(experiment, folder / "plain", *only, plain="1") == cached
    return len(cached)


@pytest.mark.slow
def test_half_an_hour_of_the_quickstart_experiment_gives_the_same_tables(half_an_hour: Path, tmp_path: Path) -> None:
    assert same(half_an_hour, tmp_path, "--only", "seed=1") == 3


@pytest.mark.release(sampled_by="test_half_an_hour_of_the_quickstart_experiment_gives_the_same_tables")
def test_the_whole_quickstart_experiment_gives_the_same_tables(tmp_path: Path, pytestconfig: pytest.Config) -> None:
    if pytestconfig.getoption("all_seeds"):
        assert same(QUICKSTART, tmp_path) == 24
    else:
        assert same(QUICKSTART, tmp_path, "--only", "seed=1") == 3
