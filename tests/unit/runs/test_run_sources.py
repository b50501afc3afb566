"""A run's identity covers the source of ksched that a run executes, and nothing else of it."""

from __future__ import annotations

import json
import pickle
import subprocess
import sys
from pathlib import Path

import pytest

import ksched
from ksched.experiments import load_experiment
from ksched.experiments.plan import make_plan
from ksched.framework.configure.plugin_sources import read_source, run_sources, source_digest
from tests.unit.experiments.small import experiment_file, make_trace

PACKAGE = Path(ksched.__file__).parent

SIMULATE = """
import json, pickle, sys
opened = set()
sys.addaudithook(lambda event, args: opened.add(str(args[0])) if event == "open" else None)
with open(sys.argv[1], "rb") as file:
    specs = pickle.load(file)
from ksched.runs.simulation import simulate
for spec in specs:
    simulate(spec, lambda done, total: None)
modules = [module.__file__ for name, module in sys.modules.items() if name.split(".")[0] == "ksched"]
json.dump([modules, sorted(opened)], sys.stdout)
"""


@pytest.mark.slow
def test_it_covers_all_modules_and_data_files_that_a_process_needs_to_simulate(tmp_path: Path) -> None:
    make_trace(tmp_path, [{}, {"cpu_milli": 2000.0}])
    modes = [{"mode": "timestamp"}, {"mode": "inflate", "resource": "cpu"}, {"mode": "snapshot"}]
    axes = {"mode": {"target": "replay", "values": {mode["mode"]: mode for mode in modes}}}
    experiment = experiment_file(tmp_path, trace={"path": "trace"}, axes=axes, probes=["fragmentation"])
    (tmp_path / "specs").write_bytes(pickle.dumps(make_plan(load_experiment(experiment)).selected))
    command = [sys.executable, "-c", SIMULATE, str(tmp_path / "specs")]
    modules, opened = json.loads(subprocess.run(command, capture_output=True, text=True, check=True).stdout)
    data = [path for path in opened if path.startswith(str(PACKAGE)) and not path.endswith((".py", ".pyc"))]
    needed = {Path(path).relative_to(PACKAGE.parent).as_posix() for path in [*modules, *data]}
    assert "ksched/framework/kubernetes/1.30.yaml" in needed
    assert needed - run_sources().keys() == set(), "a data file is found if it is named beside it: with_name('x.yaml')"


@pytest.mark.parametrize("room", ["cli", "experiments", "report", "common/result_directory", "testing"])
def test_what_only_plans_runs_or_reads_results_is_no_part_of_a_run(room: str) -> None:
    assert [name for name in run_sources() if name.startswith(f"ksched/{room}/")] == []


@pytest.mark.sample(2)
@pytest.mark.parametrize(
    ("edited", "changes"),
    [
        ("experiments/progress.py", False),
        ("traces/generate.py", True),
        ("features/traffic/report.py", False),
        ("runs/drivers.py", True),
        ("features/traffic/flows.py", True),
        ("framework/kubernetes/1.30.yaml", True),
        ("cluster/kubelet/kubelet.py", True),
    ],
)
@pytest.mark.slow
def test_an_edit_makes_another_run_where_the_run_executes_it(edited: str, changes: bool) -> None:
    def read(path: Path) -> bytes | None:
        source = read_source(path)
        return source + b"# edited\n" if source is not None and path == PACKAGE / edited else source

    assert (PACKAGE / edited).is_file()
    assert (run_sources(read) != run_sources()) == changes


@pytest.mark.slow
@pytest.mark.parametrize("statement", ["from ksched.testing import make_pod", "import ksched\nksched.check_plugin"])
def test_what_a_plugin_alone_imports_from_ksched_is_part_of_the_plugin(tmp_path: Path, statement: str) -> None:
    (tmp_path / "policy.py").write_text(statement + "\n")

    def digest(edited: str) -> str:
        def read(path: Path) -> bytes | None:
            source = read_source(path)
            return source + b"# edited\n" if source is not None and path == PACKAGE / edited else source

        return source_digest("policy", tmp_path / "policy.py", read)

    assert digest("testing/contract/check.py") != digest("")
    assert digest("tables/node_table.py") == digest(""), "every run executes it"
    assert digest("cli/run.py") == digest("")
