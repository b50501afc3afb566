"""The code that a moved result directory names is listed before it runs, and can be left out."""

import io
import json
import shutil
import sys
from pathlib import Path

import pytest
from typer.testing import CliRunner

import ksched
from ksched.cli.app import app
from ksched.common.result_directory.named_code import VARIABLE, may_run, moved_file, place_of, simulation_code
from ksched.traces import from_jobs, write_trace

ANNOUNCE = "import sys\nprint('LOADED', file=sys.stderr)\n"
POLICY = """
class Mine:
    name = "Mine"
    def score(self, cycle, pod, nodes): return 100 * (nodes.requested("cpu") > 0)
"""
EXPERIMENT = """
name: moved
trace: {path: trace}
axes: {policy: {default: {}, mine: {profile: policy.yaml}}}
metrics: [listed.py:listed]
primary: [first.py:first, listed, job_wait_mean]
"""


@pytest.fixture(scope="module")
def original(tmp_path_factory):
    home = tmp_path_factory.mktemp("home")
    shutil.copytree(Path(__file__).parents[1] / "released/0.10.0/trace", home / "trace")
    for name in ("listed", "first"):
        (home / f"{name}.py").write_text(f"{ANNOUNCE}def {name}(run): return len(run.pods)\n")
    (home / "packing.py").write_text(POLICY)
    (home / "policy.yaml").write_text("score: {packing.py:Mine: 1}")
    (home / "experiment.yaml").write_text(EXPERIMENT)
    ksched.run_experiment(home / "experiment.yaml", home / "out", jobs=1, progress=False)
    (home / "packing.py").write_text(ANNOUNCE + POLICY)
    return home / "out"


@pytest.fixture
def moved(original, tmp_path):
    return shutil.copytree(original, tmp_path / "copy")


def report(directory, *flags):
    result = CliRunner().invoke(app, ["report", str(directory), "--no-figures", "--baseline", "mine", *flags])
    assert result.exit_code == 0, result.exception
    return result.output


@pytest.mark.slow
def test_a_report_without_code_says_what_it_lacks(moved):
    output = report(moved, "--no-run-code")
    assert "LOADED" not in output
    assert "first.py" in output and "first.py" in (moved / "report/index.html").read_text("utf-8")


@pytest.mark.slow
def test_a_script_gets_the_names_before_any_code_runs(moved):
    before, loaded, _ = report(moved).partition("LOADED")
    assert loaded and all(name in before for name in ("listed.py", "first.py", "packing.py", "--no-run-code"))


@pytest.mark.slow
def test_a_comparison_names_only_the_code_of_moved_results(original, moved, capsys):
    capsys.readouterr()
    assert ksched.compare(ksched.open_results(moved, run_code=False)).primary == (("job_wait_mean", ""),)
    assert capsys.readouterr().err == ""
    for directory in (original, moved):
        assert {"first", "listed"} <= ksched.compare(ksched.open_results(directory)).metrics.keys()
        assert ("first.py" in capsys.readouterr().err.partition("LOADED")[0]) == (directory == moved)


@pytest.mark.slow
@pytest.mark.parametrize("folder", ["../code", "{home}/code"], ids=["relative", "absolute, as from --metric"])
def test_a_project_that_is_moved_as_a_whole_keeps_its_metric(folder, tmp_path, capsys):
    home = tmp_path / "home"
    write_trace(from_jobs([{"submit": 0, "run": 9, "cpu": 1}], [{"cpu": 4}]), home / "study/trace")
    (home / "code").mkdir()
    (home / "code/own.py").write_text("def own(run): return 7")
    (home / "own.py").write_text("raise RuntimeError('a namesake')")
    keys = {"name": "moved", "trace": {"path": "trace"}, "primary": [f"{folder.format(home=home)}/own.py:own"]}
    (home / "study/experiment.yaml").write_text(json.dumps(keys))
    ksched.run_experiment(home / "study/experiment.yaml", home / "results/moved", jobs=1, progress=False)
    renamed = home.rename(tmp_path / "renamed")
    assert ksched.compare(ksched.open_results(renamed / "results/moved")).primary == (("own", ""),)
    assert str(renamed / "code/own.py") in capsys.readouterr().err


class Terminal(io.StringIO):
    def isatty(self):
        return True


@pytest.mark.parametrize(("typed", "runs"), [("y\n", True), ("n\n", False), ("\n", False), ("", False)])
def test_a_terminal_is_asked_once_about_a_directory_of_an_earlier_release(typed, runs, tmp_path, monkeypatch):
    monkeypatch.setattr(sys, "stdin", Terminal(typed))
    monkeypatch.setattr(sys, "stderr", Terminal())
    assert may_run(tmp_path, [], None)
    assert [may_run(tmp_path, ["mine.py"], None) for _ in range(2)] == [runs, runs]
    assert sys.stderr.getvalue().count("[y/N]") == 1
    monkeypatch.setenv(VARIABLE, str(int(not runs)))
    assert may_run(tmp_path, ["mine.py"], None) != runs


def test_a_copy_under_the_same_path_has_moved(tmp_path):
    directory = tmp_path / "out"
    directory.mkdir()
    place = place_of(directory)
    shutil.copytree(directory.rename(tmp_path / "away"), directory)
    assert place_of(directory) != place


def test_every_spelling_of_a_policy_is_listed(tmp_path):
    files = ["a.pkl", "b.py", "c.py"]
    for name in files:
        (tmp_path / name).touch()
    (tmp_path / "map.yaml").write_text("again: map.yaml\ndata: |\n  enabled: [{name: c.py:C}]\n")
    names = ["a.pkl:A", "Fifo+b.py", "map.yaml", "python:json:loads", "nginx:latest", "ksched_plugins.x:Y"]
    (tmp_path / "experiment.yaml").write_text(json.dumps({"axes": {"policy": names}}))
    assert list(simulation_code(tmp_path, [tmp_path])) == [*(str(tmp_path / name) for name in files), "the module json"]


@pytest.mark.slow
def test_a_file_that_is_nowhere_has_not_moved(moved, original):
    assert moved_file(original.parent / "deleted.py", moved) is None
