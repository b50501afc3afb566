"""No command changes a file of the user's, whatever its name."""

import json
import os
import shlex
import shutil
import tarfile
from pathlib import Path

import pytest
import typer

import ksched
from ksched.cli.app import app
from ksched.errors import InputError

JOBS = "job,submit,run,cpu,mem_gb\n" + "".join(f"j{i},{7 * i},{20 + i % 5 * 9},{1 + i % 3},1\n" for i in range(60))
NODE = {"apiVersion": "v1", "kind": "Node", "status": {"allocatable": {"cpu": "4", "memory": "8Gi", "pods": "9"}}}
POD = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "p"}}
POD_SPEC = {"containers": [{"name": "c", "image": "i", "resources": {"requests": {"cpu": "1"}}}]}
EMPTY_LIST = '{"kind": "List", "items": [], "metadata": {"resourceVersion": "1"}}'
EXPERIMENT = """\
name: study
trace: {jobs: jobs.csv, nodes: nodes.csv}
axes: {policy: {default: {}, packed: {score: {MostAllocated: 1}}}}
"""
TUNING = """\
name: study
trace: {jobs: jobs.csv, nodes: nodes.csv}
axes: {policy: {default: {}, packed: {score: {MostAllocated: "${weight}"}}}}
tune: {arguments: {weight: {from: 1, to: 3}}, goal: makespan, train: {seed: [1]}, trials: 1}
"""
INPUTS = {
    "jobs.csv": JOBS,
    "nodes.csv": "name,cpu,mem_gb\nn0,4,16\nn1,4,16\n",
    "study.yaml": EXPERIMENT,
    "tuning.yaml": TUNING,
    "pod.yaml": json.dumps(POD | {"spec": POD_SPEC}),
    "profile.yaml": "apiVersion: kubescheduler.config.k8s.io/v1\nkind: KubeSchedulerConfiguration\n",
    "log.swf": "; MaxProcs: 4\n1 0 0 9 1 -1 -1 1 9 -1 1 1 1 1 1 1 -1 -1\n",
    "dump.json": json.dumps(
        {
            "apiVersion": "v1",
            "kind": "List",
            "items": [
                *(NODE | {"metadata": {"name": name}} for name in "ab"),
                POD | {"spec": POD_SPEC | {"nodeName": "a"}},
            ],
        }
    ),
}
COMPARE = "compare ../jobs.csv --nodes ../nodes.csv --rival none --draws 0 --no-figures -j 1 -o . --policy"
WRITERS = {
    # Each runs in the output folder. Where there are several, each replaces the results of the one before.
    "compare": [f"{COMPARE} BestFit", f"{COMPARE} FirstFit"],
    "run": ["run ../study.yaml -j 1 -o ."],
    "report": ["run ../study.yaml -j 1 -o .", "report . --no-figures"],
    "results prune": [f"{COMPARE} BestFit", f"{COMPARE} FirstFit", "results prune . --yes"],
    "tune": ["tune ../tuning.yaml -j 1 -o study"],
    "benchmark": ["benchmark FirstFit --suite 2 --stage quick --scenario memory -j 1 -o ."],
    "capacity": [
        "capacity ../dump.json -j 1 -o .",
        "capacity ../study.yaml --target makespan<=1h --around 0 -j 1 -o .",
    ],
    "init": ["init ."],
    "play": ["play ../pod.yaml"],
    "snapshot": ["snapshot"],
    "traces import": ["traces import ../jobs.csv --nodes ../nodes.csv -o . --force"],
    "traces convert": ["traces convert swf --data ../log.swf -o . --force"],
    "traces edit": ["traces edit quickstart --sample 1% -o . --force"],
    "traces generate": ["traces generate --pods 20 --nodes 6 -o . --force"],
    "traces describe": ["traces describe ../trace"],
}
NAMED_FILES = {
    # Each writes only the file that is named, and here that is its input.
    "play": "play pod.yaml -o pod.yaml",
    "profile export": "profile export profile.yaml -o ./profile.yaml",
    "traces fit": "traces fit trace -o trace/manifest.json",
    "conformance": "conformance cases.jsonl.gz --out cases.jsonl.gz",
    "run": "run study.yaml --only policy=default --events nodes.csv",
    "snapshot": "snapshot --kubeconfig profile.yaml -o profile.yaml",
    "record": "record --duration 1s -o pod.yaml",
    "serve": "serve --port 0 --kubeconfig profile.yaml",
}
OUTPUT_OPTIONS = {"--output", "--out", "--events", "--force"}
CHOOSE_A_FORMAT = {"explain", "life", "diff", "plugins list"}
"""Their ``--output`` chooses between text and JSON."""


def commands(group, path=()):
    for name, command in group.commands.items():
        if hasattr(command, "commands"):
            yield from commands(command, (*path, name))
        else:
            yield " ".join((*path, name)), command


COMMANDS = dict(commands(typer.main.get_command(app)))
WITH_OUTPUT = {name for name, command in COMMANDS.items() if any(OUTPUT_OPTIONS & {*p.opts} for p in command.params)}


def test_every_command_with_an_output_is_tested():
    assert WITH_OUTPUT - CHOOSE_A_FORMAT <= WRITERS.keys() | NAMED_FILES.keys() <= COMMANDS.keys()


def contents(folder):
    return {path.relative_to(folder): path.read_bytes() for path in folder.rglob("*") if path.is_file()}


def plant(folder, names):
    planted = {}
    for name in names:
        path = folder / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.unlink(missing_ok=True)
        planted[path] = f"the user's {name}\n".encode()
        path.write_bytes(planted[path])
    return planted


def changed(planted):
    return [path for path, content in planted.items() if not path.is_file() or path.read_bytes() != content]


@pytest.fixture
def inputs(tmp_path, monkeypatch):
    for name, text in INPUTS.items():
        (tmp_path / name).write_text(text)
    ksched.traces.write_trace(
        ksched.traces.from_jobs(tmp_path / "jobs.csv", nodes=tmp_path / "nodes.csv"), tmp_path / "trace"
    )
    shutil.copy(Path(__file__).parents[2] / "conformance/data/public.jsonl.gz", tmp_path / "cases.jsonl.gz")
    (tmp_path / "bin").mkdir()
    (tmp_path / "bin/kubectl").write_text(f"#!/bin/sh\necho '{EMPTY_LIST}'\n")
    (tmp_path / "bin/kubectl").chmod(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path / 'bin'}{os.pathsep}{os.environ['PATH']}")
    return tmp_path


def run_in(folder, cli, monkeypatch, lines):
    folder.mkdir(exist_ok=True)
    monkeypatch.chdir(folder)
    return [cli(*shlex.split(line)) for line in lines]


@pytest.mark.slow
@pytest.mark.parametrize("command", WRITERS)
def test_a_command_changes_no_file_of_the_user(cli, inputs, monkeypatch, command):
    lines = WRITERS[command]
    own = inputs / "own"
    first = run_in(own, cli, monkeypatch, lines)
    assert [outcome.code for outcome in first] == [0] * len(lines), first
    names = {name for name in contents(own) if "ksched-" not in name.name}
    assert names
    names |= {Path("partial/x")} if Path("plan.json") in names else set()
    notes = {
        parent / extra
        for name in names
        for parent in name.parents
        for extra in ("notes.md", "mine/loss.txt", "v.2026.12")
    }

    # A project of the user's that has these names: all, or only the top-level files, or only the subfolders.
    top = {name for name in names if len(name.parts) == 1}
    below = {name for name in notes if len(name.parts) > 2}
    for number, planted_names in enumerate((names | notes, top, below)):
        project = inputs / f"project{number}"
        planted = plant(project, {name for name in planted_names if "inputs" not in name.parts[:-2]})
        for outcome in run_in(project, cli, monkeypatch, lines[:1] if number else lines):
            assert outcome.code in (0, 2)
        assert changed(planted) == []

    # Its own results, with the user's notes in every folder, and with edits of whatever is meant for people.
    edited = {name for name in names if name.suffix in (".csv", ".tex", ".svg", ".pdf", ".html", ".sh", ".cache")}
    edited |= {name for name in names if "traces" in command}
    edited = {name for name in edited if "inputs" not in name.parts}
    output = {name: content for name, content in contents(own).items() if name in edited and name.suffix != ".cache"}
    planted = plant(own, notes | edited)
    for path in planted:
        os.utime(path, (0, 0))  # old enough to be pruned
    again = run_in(own, cli, monkeypatch, lines)
    refuses = command in ("init", "play", "traces describe")
    assert [outcome.code for outcome in again] == [2 if refuses else 0] * len(lines), again
    assert set(changed(planted)) == (set() if refuses else {own / name for name in output})
    after = contents(own)
    assert set(planted.values()) <= set(after.values())
    if not refuses and command != "benchmark":  # a scorecard has times
        assert {name: after[name] for name in output} == output


@pytest.mark.slow
@pytest.mark.parametrize("command", NAMED_FILES)
def test_a_named_output_does_not_replace_an_input(cli, inputs, command):
    before = contents(inputs)
    outcome = cli(*shlex.split(NAMED_FILES[command]))
    assert outcome.code == 2, outcome
    assert shlex.split(NAMED_FILES[command])[-1].removeprefix("./") in outcome.err
    assert contents(inputs) == before


@pytest.mark.slow
def test_edits_of_the_stored_experiment_are_kept(cli, inputs):
    assert cli("run", "study.yaml", "-j", "1", "-o", "out").code == 0
    stored = inputs / "out/experiment.yaml"
    text = stored.read_text().replace("jobs.csv", "../jobs.csv").replace("nodes.csv", "../nodes.csv")
    stored.write_text(text + "question: Mine?\n")
    edited = stored.read_text()
    assert cli("run", "out", "-j", "1", "-o", "out").code == 0
    assert cli("compare", "out", "--set", "question=Other?", "-o", "out").complains("experiment.yaml: has your edits")
    assert stored.read_text() == edited

    assert "moved to out/earlier/1" in cli("run", "study.yaml", "-j", "1", "-o", "out").err
    assert (inputs / "out/earlier/1/experiment.yaml").read_text() == edited
    assert "Mine?" not in stored.read_text()


@pytest.mark.slow
def test_the_same_comparison_restores_an_edited_table(cli, inputs):
    command = ("compare", "study.yaml", "-j", "1", "--no-figures", "-o", "out")
    assert cli(*command).code == 0
    table = inputs / "out/report/tables/comparison.csv"
    written = table.read_bytes()
    table.write_text("edited")
    assert cli(*command).code == 0
    assert table.read_bytes() == written


@pytest.mark.slow
@pytest.mark.parametrize("command", ["run ../study.yaml -j 1 -o .", "init .", "traces edit ../trace --sample 50% -o ."])
def test_a_folder_with_only_hidden_files_is_empty(cli, inputs, monkeypatch, command):
    planted = plant(inputs / "out", [".DS_Store", ".gitkeep", "Thumbs.db", "notes.md"])
    (refused,) = run_in(inputs / "out", cli, monkeypatch, [command])
    assert refused.complains("notes.md")
    planted.popitem()[0].unlink()
    assert cli(*shlex.split(command)).code == 0
    assert changed(planted) == []


@pytest.mark.slow
def test_a_file_under_a_name_that_ksched_reads_back_is_refused(cli, inputs):
    assert cli("run", "study.yaml", "-j", "1", "-o", "out").code == 0
    (inputs / "out/until.json").write_text('{"mine": 1}')
    assert cli("run", "study.yaml", "-j", "1", "-o", "out").complains("until.json: ksched did not write this file")


@pytest.mark.slow
def test_a_report_from_python_keeps_the_users_files(inputs):
    result = ksched.evaluate("BestFit", inputs / "jobs.csv", nodes=inputs / "nodes.csv", jobs=1)
    planted = plant(inputs / "site", ["index.html", "tables/summary.csv"])
    with pytest.raises(InputError, match=r"did not write index\.html, tables/summary\.csv"):
        result.report(inputs / "site", figures=False)
    with pytest.raises(InputError, match="holds other files"):
        ksched.evaluate("BestFit", inputs / "jobs.csv", nodes=inputs / "nodes.csv", output=inputs / "site")
    assert changed(planted) == []


@pytest.mark.slow
def test_a_report_of_a_release_without_lists_is_recognised(cli, inputs):
    assert cli("compare", "study.yaml", "-j", "1", "--no-figures", "-o", "out").code == 0
    report = inputs / "out/report"
    (report / "ksched-report.list").unlink()
    planted = plant(report, ["tables/mine.csv", "figures/mine.svg", "figures/mine.pdf"])
    (report / "tables/main.tex").write_text("perhaps edited")
    assert cli("report", "out", "--no-figures").code == 0
    assert changed(planted) == []
    assert (report / "earlier/1/tables/main.tex").read_text() == "perhaps edited"


@pytest.mark.slow
@pytest.mark.parametrize(
    "archive",
    sorted(Path(__file__).parents[2].joinpath("released").glob("*/results.tar.xz")),
    ids=lambda path: path.parent.name,
)
def test_results_of_every_release_are_recognised(tmp_path, archive):
    from ksched.experiments.store import ResultStore

    with tarfile.open(archive) as packed:
        packed.extractall(tmp_path, filter="data")
    plans = list(tmp_path.rglob("plan.json"))
    assert plans
    for file in plans:
        plan = json.loads(file.read_text("utf-8"))
        store = ResultStore.create(file.parent, experiment=plan["experiment"], plan=plan, source="name: new")
        assert (store.root / "experiment.yaml").read_text() == "name: new"
        assert {run["run_id"] for run in plan["runs"]} & set(store.run_ids())


@pytest.mark.slow
@pytest.mark.parametrize("folder", ["my trace (v2)", "it's $HOME; *", "-x"])
def test_printed_commands_can_be_pasted(cli, inputs, folder):
    printed = cli("traces", "import", "jobs.csv", "--nodes", "nodes.csv", f"--output={folder}").out
    assert cli(*shlex.split(printed.rpartition("next: ksched ")[2])).code == 0
    shutil.rmtree(inputs / folder)
    lines = [line for line in cli("init", "--", folder).out.splitlines() if " ksched " in line]
    assert len(lines) == 4
    for line in lines:
        assert any(Path(word).exists() and folder in word for word in shlex.split(line.partition(" ksched ")[2]))
