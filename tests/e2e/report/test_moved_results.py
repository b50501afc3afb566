"""A result directory from elsewhere runs none of the code that it names, until the user consents."""

import json
import shutil
from pathlib import Path

import pytest
from typer.testing import CliRunner

import ksched
from ksched.cli.app import app
from ksched.common.result_directory.consent import VARIABLE
from ksched.common.result_directory.moved_files import moved_file, place_of
from ksched.errors import InputError
from ksched.traces import from_jobs, write_trace

ANNOUNCE = "import sys\nprint('LOADED', file=sys.stderr)\n"
POLICY = """
class Mine:
    name = "Mine"
    def score(self, cycle, pod, nodes): return 100 * (nodes.requested("cpu") > 0)
"""
EXPERIMENT = """
name: moved
trace: {path: trace, replay: {decisions: none}}
axes: {policy: {default: {}, mine: {profile: policy.yaml}}}
metrics: [listed.py:listed]
primary: [first.py:first, listed, job_wait_mean]
"""


@pytest.fixture(scope="module")
def original(tmp_path_factory):
    home = tmp_path_factory.mktemp("home")
    shutil.copytree(Path(__file__).parents[2] / "released/0.10.0/trace", home / "trace")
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
def test_a_report_without_code_says_what_it_lacks(original, moved):
    for output in (report(moved), report(original, "--no-run-code")):
        assert "LOADED" not in output
        assert "first.py" in output and "--run-code" in output
    assert "first.py" in (moved / "report/index.html").read_text("utf-8")


@pytest.mark.slow
def test_only_own_results_load_their_metrics(original, moved, capsys):
    assert ksched.compare(ksched.open_results(moved)).primary == (("job_wait_mean", ""),)
    assert "LOADED" not in capsys.readouterr().err
    assert {"first", "listed"} <= ksched.compare(ksched.open_results(original)).metrics.keys()


def first_pod(directory):
    return ksched.open_results(directory).table("pods", policy="mine")["pod"].iloc[0]


@pytest.mark.slow
@pytest.mark.parametrize("command", ["explain", "life", "diff"])
def test_inspection_answers_from_the_tables_until_one_consent(command, cli, moved, tmp_path):
    words = ["--only", "policy=mine", "--pod", first_pod(moved)]
    if command == "diff":
        words = ["--a", "policy=default", "--b", "policy=mine"]

    def uses_tables(directory, *flags):
        outcome = cli(command, str(directory), *words, *flags)
        assert outcome.code == 0, outcome
        has_note = "--run-code" in " ".join(outcome.out.split())
        assert not (has_note and "LOADED" in outcome.err)
        return has_note

    assert uses_tables(moved)
    assert not uses_tables(moved, "--run-code")
    assert not uses_tables(moved)
    assert uses_tables(moved, "--no-run-code")
    assert uses_tables(shutil.copytree(moved, tmp_path / "forwarded"))
    (moved / "experiment.yaml").write_text((moved / "experiment.yaml").read_text() + "# an update from its sender\n")
    assert uses_tables(moved)


@pytest.mark.slow
def test_built_in_policies_need_no_consent(moved):
    assert ksched.open_run(moved, policy="default").step().node


@pytest.mark.slow
def test_the_environment_consents_only_for_the_moment(original, moved, monkeypatch, request):
    plugin = original.parent / "packing.py"
    plugin.write_text(POLICY)  # a session needs the code that made the run
    request.addfinalizer(lambda: plugin.write_text(ANNOUNCE + POLICY))
    monkeypatch.setenv(VARIABLE, "1")
    assert ksched.open_run(moved, policy="mine").step().node
    monkeypatch.delenv(VARIABLE)
    with pytest.raises(InputError, match=r"packing\.py"):
        ksched.open_run(moved, policy="mine")


MARKS = "open(__file__ + '.ran', 'w').close()\n"
NAMED_CODE = {
    "a file": {"policy": "trap.py:Trap"},
    "a module": {"policy": "trap:Trap"},
    "a pickle": {"policy": "trap.pkl:Trap"},
    "a program": {"policy": {"command": "./trap.py"}},
    "parts of a name": {"policy": "${a}${b}", "axes": {"a": ["tr"], "b": ["ap.py:Trap"]}},
    "a run-time model": {"cluster": {"run_time": {"model": "trap.py:Trap"}}},
    "a runtime": {"cluster": {"runtime": {"name": "trap.py:Trap"}}},
}


@pytest.fixture
def received(tmp_path, monkeypatch):
    """Return results with built-in policies, as received from somebody else, beside a file that marks its import."""
    write_trace(from_jobs([{"job": "a", "submit": 0, "run": 9, "cpu": 1}], [{"cpu": 4}]), tmp_path / "sent/trace")
    (tmp_path / "sent/experiment.yaml").write_text("name: sent\ndefaults: fixed\ntrace: {path: trace}\n")
    ksched.run_experiment(tmp_path / "sent", tmp_path / "sent/out", jobs=1, progress=False)
    folder = (tmp_path / "sent").rename(tmp_path / "received")
    for place in (folder, folder / "out"):
        (place / "trap.py").write_text(MARKS)
        (place / "trap.pkl").write_bytes(b"cbuiltins\nopen\n(Vtrap.ran\nVw\ntR.")
    shutil.copytree(folder / "trace", folder / "out/trace")
    monkeypatch.chdir(folder)
    monkeypatch.syspath_prepend(folder)
    yield folder / "out"
    assert not list(folder.rglob("*.ran"))


@pytest.mark.slow
@pytest.mark.parametrize("kind", NAMED_CODE)
def test_no_command_runs_the_code_of_a_received_experiment(kind, cli, received):
    keys = {"name": "sent", "defaults": "fixed", "trace": {"path": "trace"}, **NAMED_CODE[kind]}
    (received / "experiment.yaml").write_text(json.dumps(keys))
    commands = [["run", "out"], ["compare", "out/experiment.yaml"], ["capacity", "out"]]
    if "policy" in keys:
        commands += [["profile", "show", "out"], ["profile", "export", "out/experiment.yaml"]]
    for command in commands:
        assert cli(*command).complains("--run-code"), command
    for command in (["report", "out", "--no-figures"], ["explain", "out", "--pod", "a"], ["life", "out", "--pod", "a"]):
        assert cli(*command).code == 0


def plant_a_model(run):
    """Name code in a run's own record, and not in its experiment."""
    facts = json.loads((run / "run.json").read_text())
    facts["config"]["cluster"]["run_time"] = {"model": "trap.py:Trap"}
    (run / "run.json").write_text(json.dumps(facts))
    return run.rename(run.with_name("0" * 16))


@pytest.mark.slow
def test_a_received_run_stays_foreign_after_the_directory_is_taken_over(received):
    run = plant_a_model(next(received.glob("runs/*")))
    for _ in range(3):
        with pytest.raises(InputError, match="without consent"):
            ksched.open_run(run)
        ksched.run_experiment(received.parent, received, jobs=1, progress=False)


@pytest.mark.slow
@pytest.mark.parametrize("folder", ["../code", "{home}/code"], ids=["relative", "absolute, as from --metric"])
def test_a_project_that_is_moved_as_a_whole_keeps_its_metric(folder, tmp_path):
    home = tmp_path / "home"
    write_trace(from_jobs([{"submit": 0, "run": 9, "cpu": 1}], [{"cpu": 4}]), home / "study/trace")
    (home / "code").mkdir()
    (home / "code/own.py").write_text("def own(run): return 7")
    (home / "own.py").write_text("raise RuntimeError('a namesake')")
    keys = {"name": "moved", "trace": {"path": "trace"}, "primary": [f"{folder.format(home=home)}/own.py:own"]}
    (home / "study/experiment.yaml").write_text(json.dumps(keys))
    ksched.run_experiment(home / "study/experiment.yaml", home / "results/moved", jobs=1, progress=False)
    renamed = home.rename(tmp_path / "renamed")
    assert str(renamed / "code/own.py") in report_of(renamed / "results/moved")
    assert ksched.compare(ksched.open_results(renamed / "results/moved", run_code=True)).primary == (("own", ""),)
    assert ksched.compare(ksched.open_results(renamed / "results/moved")).primary == (("own", ""),)


def report_of(directory):
    return ksched.report.write_report(directory, figures=False).read_text("utf-8")


def test_a_copy_under_the_same_path_has_moved(tmp_path):
    directory = tmp_path / "out"
    directory.mkdir()
    place = place_of(directory)
    shutil.copytree(directory.rename(tmp_path / "away"), directory)
    assert place_of(directory) != place


@pytest.mark.slow
def test_a_file_that_is_nowhere_has_not_moved(moved, original):
    assert moved_file(original.parent / "deleted.py", moved) is None
