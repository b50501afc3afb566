"""A comparison after an edit repeats what depends on the edit, and nothing else."""

import json
import subprocess
import sys
from collections import Counter
from pathlib import Path

import numpy as np
import pandas as pd
import pytest

from ksched.experiments.inspection import specs
from ksched.experiments.study import panel_replays, planner
from ksched.traces import replicates

pytestmark = pytest.mark.slow

COMMAND = ("compare", "jobs.csv", "--nodes", "nodes.csv", "--policy", "mine.py", "-o", "out")
SCORE = """
import os

class Mine:
    name = "Mine"

    def score(self, cycle, pod, nodes):
        {}
        return 60 * (nodes.column("disk") == "ssd") + {} * nodes.free("memory") / nodes.allocatable("memory")
"""


def write_jobs(seed):
    draw = np.random.default_rng(seed)
    jobs = {
        "job": [f"j{number}" for number in range(400)],
        "submit": draw.exponential(36, 400).cumsum().round(),
        "run": draw.exponential(400, 400).round() + 5,
        "cpu": draw.choice([1, 2, 4], 400),
        "mem_gb": draw.choice([2, 8, 16], 400),
    }
    pd.DataFrame(jobs).to_csv("jobs.csv", index=False)


def write_score(weight, statement="pass"):
    Path("mine.py").write_text(SCORE.format(statement, weight))


def stored(folder, name):
    return json.loads(Path(folder, name).read_text(encoding="utf-8"))


@pytest.fixture
def study(cli):
    write_jobs(1)
    write_score(40)
    nodes = {"name": list("abcdef"), "cpu": 16, "mem_gb": 64, "disk": ["hdd", "ssd"] * 3}
    pd.DataFrame(nodes).to_csv("nodes.csv", index=False)


@pytest.fixture
def calls(study, cli, monkeypatch):
    """After a first comparison, count the steps of later ones."""
    assert cli(*COMMAND, "-j", "1").code == 0
    counts = Counter()

    def count(module, name, label):
        function = getattr(module, name)
        monkeypatch.setattr(module, name, lambda *args, **keys: counts.update([label]) or function(*args, **keys))

    count(planner, "make_plan", "plans of the study")
    count(specs, "make_plan", "plans of one run")
    count(replicates, "cut_window", "cuts")
    count(panel_replays, "rank", "rankings")
    return counts


def test_an_edit_of_a_score_does_each_step_once(cli, calls):
    write_score(0)
    assert cli(*COMMAND, "-j", "1").code == 0
    # The study is planned as it is given, with its periods, as a panel, and with its rival. The first divergence
    # rebuilds the policy's run and the baseline's.
    assert calls["plans of the study"] == 4
    assert calls["plans of one run"] == 2
    assert calls["cuts"] <= 8
    assert calls["rankings"] == 0


@pytest.mark.parametrize("edit", ["score", "jobs", "metric"])
def test_the_result_after_an_edit_equals_a_first_one(cli, calls, edit):
    more = ("--metric", "imbalance_mean") if edit == "metric" else ()
    write_score(0 if edit == "score" else 40)
    write_jobs(2 if edit == "jobs" else 1)
    again = cli(*COMMAND, *more, "-j", "1")
    assert (calls["rankings"] > 0) == (edit != "score")
    first = cli(*COMMAND[:-1], "new", *more, "-j", "1")
    summaries = [done.out.partition("\nfigures as")[0].splitlines()[-15:] for done in (again, first)]
    assert summaries[0] == summaries[1]
    assert stored("out", "plan.json")["panel"]["standings"] == stored("new", "plan.json")["panel"]["standings"]
    assert stored("out", "divergence.json") == stored("new", "divergence.json")


def test_a_crash_in_the_commands_own_process_names_the_run_and_loses_nothing(study):
    def compare(*more):
        return subprocess.run([sys.executable, "-m", "ksched", *COMMAND, *more], capture_output=True, text=True)

    write_score(40, 'pod.name.startswith("j300") and os._exit(3)')
    crashed = compare()
    assert crashed.returncode
    assert "died" in crashed.stderr
    assert "policy=mine" in crashed.stderr
    finished = {file: file.stat().st_mtime_ns for file in Path("out/runs").glob("*/pods.parquet")}
    assert finished

    write_score(40)
    repaired = compare("--no-figures")
    assert repaired.returncode == 0
    assert "died" not in repaired.stderr
    assert {file: file.stat().st_mtime_ns for file in finished} == finished
