"""Runs warn of likely mistakes in a user's plugins, and only of those."""

import pytest
from typer.testing import CliRunner

import ksched
from ksched.cli.app import app

JOBS = [{"submit": at, "run": 20, "cpu": 1 + at % 3, "mem_gb": 1} for at in range(12)]
NODES = [{"name": name, "cpu": 4, "mem_gb": 16} for name in "abc"]
SOURCE = """
import numpy as np
from ksched_plugins.queues.job_order import JobOrder

class Rank(JobOrder):
    name = "Rank"
    def rank(self, pod, ran_s):
        return float("nan")

class Key:
    name = "Key"
    def queue_sort_key(self, pod, queued_at):
        return (np.nan, queued_at)
"""


@pytest.fixture
def source(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "mine.py").write_text(SOURCE)


def printed_warnings(capsys):
    return [line for line in capsys.readouterr().err.splitlines() if line.startswith("warning: plugin")]


@pytest.mark.sample(2)
@pytest.mark.slow
@pytest.mark.parametrize(
    ("plugin", "expected"),
    [
        ("Rank", "rank (mine.py:7) returned NaN"),
        ("Key", "queue_sort_key (mine.py:12) returned NaN"),
    ],
)
def test_evaluate_warns_once_also_of_reused_runs(source, capsys, plugin, expected):
    for _ in range(2):
        ksched.evaluate([f"mine.py:{plugin}"], JOBS, nodes=NODES, seed=[1, 2], output="out")
        (warning,) = printed_warnings(capsys)
        assert expected in warning


@pytest.mark.slow
def test_capacity_warns(source):
    result = ksched.capacity(["mine.py:Key"], JOBS, nodes=NODES, target="job_wait_mean<=10s", seed=1, jobs=1)
    assert repr(result).count("returned NaN") == 1


@pytest.mark.slow
def test_an_objective_returns_each_warning_and_prints_it_once(source, capsys):
    with ksched.Objective(JOBS, nodes=NODES) as objective:
        outcomes = objective.map(["mine.py:Key", "mine.py:Key", "BestFit"], jobs=1)
    assert [len(outcome.warnings) for outcome in outcomes] == [1, 1, 0]
    assert printed_warnings(capsys) == [f"warning: {outcomes[0].warnings[0]}"]


@pytest.mark.slow
def test_the_plugin_check_finds_a_nan_rank(source):
    assert "returned NaN" in CliRunner().invoke(app, ["plugins", "check", "mine.py:Rank"]).output


@pytest.mark.slow
def test_compare_prints_a_warning_once_with_new_and_with_reused_runs(source, tmp_path):
    (tmp_path / "e.yaml").write_text(
        "name: e\nseed: 1\nfigures: false\ntrace: {generate: {nodes: 6, pods: 40}}\n"
        "axes: {policy: {default: {}, mine: 'mine.py:Key'}}"
    )
    for is_new in (True, False):
        output = " ".join(
            CliRunner().invoke(app, ["compare", "e.yaml", "-j", "1"], catch_exceptions=False).output.split()
        )
        assert output.count("returned NaN") == 1
        assert ("checking Key on synthetic pods" in output) == is_new
