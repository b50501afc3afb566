"""A data file that the user's code reads is an input of the run, with or without ``load_once``."""

import importlib
import json
import os
import subprocess
import sys
import threading

import numpy as np
import pandas as pd
import pytest

import ksched
from ksched.framework.configure.used_files import UsedFiles, changed_files, watch_interpreter
from ksched.traces import from_jobs, write_trace
from tests.determinism import test_fresh_plugins
from tests.determinism.test_policy_forms import JOBS, QUIET, recording, seen, write

folder = test_fresh_plugins.folder
TOP = """
import os, pkgutil, subprocess, sys, tempfile, ksched, numpy as np, pandas as pd
import pyarrow as pa, pyarrow.csv, pyarrow.dataset, pyarrow.feather
from concurrent.futures import ThreadPoolExecutor
from contextlib import chdir, suppress
from pathlib import Path
from pyarrow.parquet import ParquetFile, read_table, write_table
HERE = Path(__file__).parent
"""
READ = "int((HERE / 'n.txt').read_text())"
READERS = {
    "with open('n.txt') as file: file.read()": "n.txt",
    "Path('n.txt').read_bytes()": "n.txt",
    "np.loadtxt('n.txt')": "n.txt",
    "np.fromfile('n.txt', 'u1')": "n.txt",
    "np.load('n.npy', mmap_mode='r')": "n.npy",
    "pd.read_csv('n.csv')": "n.csv",
    "pd.read_csv('n.csv', engine='pyarrow')": "n.csv",
    "pd.read_parquet('n.parquet')": "n.parquet",
    "pd.read_parquet('parts')": "parts/day=1/n.parquet",
    "read_table(HERE / 'n.parquet')": "n.parquet",
    "ParquetFile('n.parquet').read()": "n.parquet",
    "pa.dataset.dataset(['n.parquet']).to_table()": "n.parquet",
    "pa.csv.read_csv('n.csv')": "n.csv",
    "with ThreadPoolExecutor(1) as pool: pool.submit(np.load, 'n.npy').result()": "n.npy",
    "with chdir('parts'): read_table('day=1/n.parquet')": "parts/day=1/n.parquet",
    "with suppress(OSError): open('optional.txt')": "optional.txt",
}
SOLVE = "subprocess.run([sys.executable, '-Sc', 'import sys; open(sys.argv[1], \"a\").write(\"1\")', out])"
NO_INPUTS = [
    "with open('log.txt', 'a') as file: file.write('1')",
    "Path('log.txt').write_text('1'); (HERE / 'log.txt').read_text()",
    "with suppress(OSError): open('cache')\nPath('new').write_text('1'); os.replace('new', 'cache')",
    "np.save('n.npy', [5])",
    "pd.DataFrame({'n': [5]}).to_parquet('n.parquet')",
    "write_table(pa.table({'n': [5]}), 'n.parquet')",
    "pa.csv.write_csv(pa.table({'n': [5]}), 'n.csv')",
    "pa.dataset.write_dataset(pa.table({'n': [5]}), 'log', format='parquet')",
    "Path(np.__file__).read_text(); Path(os.devnull).read_text()",
    "import linecache; linecache.getline('n.txt', 1)",
    f"with tempfile.TemporaryDirectory() as scratch: out = Path(scratch, 'x'); {SOLVE}; out.read_text()",
    f"out = Path('solution')\nfor _ in range(2): {SOLVE}; out.read_text()",
]


def set_number(folder, number):
    write(folder, {"n.txt": str(number), "n.csv": f"n\n{number}\n"})
    np.save(folder / "n.npy", [number])
    (folder / "parts/day=1").mkdir(parents=True, exist_ok=True)
    for name in ("n.parquet", "parts/day=1/n.parquet"):
        pd.DataFrame({"n": [number]}).to_parquet(folder / name)


def inputs_of(code, folder):
    variables = {"__file__": str(folder / "mine.py")}
    exec(TOP, variables)
    watch_interpreter()
    with UsedFiles() as used:
        exec(code, variables)
    return used.entries()


def evaluate(policies, **options):
    return ksched.evaluate(policies, JOBS[:1], **QUIET, **options)


@pytest.fixture
def data(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    set_number(tmp_path, 1)
    return tmp_path


@pytest.mark.parametrize(("code", "name"), READERS.items())
def test_a_read_is_seen(data, code, name):
    entries = inputs_of(code, data)
    set_number(data, 1)
    assert changed_files(entries) == []
    (data / name).write_text("edited")
    assert set(map(os.path.abspath, changed_files(entries))) == {str(data / name)}


def test_a_new_partition_changes_a_dataset(data):
    entries = inputs_of("pd.read_parquet('parts')", data)
    write(data, {"parts/day=2/n.parquet": ""})
    assert changed_files(entries) == ["parts" + os.sep]


@pytest.mark.parametrize("code", NO_INPUTS)
def test_outputs_and_library_files_are_no_inputs(data, code):
    assert inputs_of(code, data) == []


def test_an_edit_during_the_run_is_no_output(data):
    watch_interpreter()
    has_read = threading.Event()
    editor = threading.Thread(target=lambda: has_read.wait() and set_number(data, 22))
    editor.start()
    with UsedFiles() as used:
        pd.read_parquet("n.parquet")
        has_read.set()
        editor.join()
    assert changed_files(used.entries()) == ["n.parquet"]


PLUGINS = {
    "import": recording(f"{TOP}N = {READ}", "N"),
    "helper": recording("from stateful_reader import N", "N"),
    "hook": recording(TOP, "int(pd.read_parquet(HERE / 'n.parquet').n[0])"),
    "constructor": recording(TOP, "self.n") + f"\n def __init__(self): self.n = {READ}",
    "loader": recording(f"{TOP}N = {READ}\n@ksched.load_once\ndef load(): return N", "load()"),
}


@pytest.mark.slow
@pytest.mark.parametrize("jobs", [1, 2])
def test_only_an_edit_repeats_the_runs_that_read_the_file(data, jobs):
    sources = PLUGINS | {"log": recording(TOP, "(HERE / 'log.txt').write_text(str(os.getpid())) * 0")}
    write(data, {f"{name}_policy.py": text for name, text in sources.items()})
    write(data, {"stateful_reader.py": f"{TOP}N = {READ}"})
    policies = {name: f"{data}/{name}_policy.py" for name in sources}
    evaluate(policies, output="out", jobs=jobs)
    set_number(data, 1)
    write(data, {"log.txt": "edited"})
    assert evaluate(policies, output="out", jobs=jobs).sweep.result.done == []
    set_number(data, 2)
    after = evaluate(policies, output="out")
    assert seen(after) == {name: [2] for name in PLUGINS} | {"log": [0]}
    assert len(after.sweep.result.kept) == 1


@pytest.mark.slow
@pytest.mark.parametrize("place", [".", "site-packages"])
def test_a_class_or_an_installed_plugin_reads_in_its_hook(folder, monkeypatch, place):
    write(folder / place, {"stateful_late.py": recording(TOP, f"int(Path({str(folder / 'n.txt')!r}).read_text())")})
    monkeypatch.syspath_prepend(folder / place)
    plugin = importlib.import_module("stateful_late").Mine
    for number in (1, 2):
        set_number(folder, number)
        assert seen(evaluate({"it": plugin})) == {"it": [number]}


MODEL = f"{TOP}SPEED = {READ}\nclass Speed:\n def speed(self, pod, node, neighbours): return SPEED"


@pytest.mark.slow
def test_a_run_time_model_reads_a_file_in_evaluate_and_in_an_objective(data):
    write(data, {"model.py": MODEL})
    options = {"run_time": {"model": "model.py:Speed"}, "nodes": QUIET["nodes"]}
    with ksched.Objective(JOBS[:1], metric="job_completion_mean", isolate=False, **options) as objective:
        for speed in (1, 2):
            set_number(data, speed)
            result = ksched.evaluate(["default"], JOBS[:1], progress=False, **options)
            assert result.summary("job_completion_mean")["job_completion_mean"].item() == pytest.approx(
                10 / speed, abs=0.1
            )
            assert objective("MostAllocated").value == pytest.approx(10 / speed, abs=0.1)


@pytest.mark.slow
def test_run_tracks_a_helper_that_two_named_modules_share(data):
    write_trace(from_jobs(JOBS[:1], QUIET["nodes"]), "trace")
    policies = {name: {"plugins": [f"{name}:Mine"]} for name in ("first", "second")}
    write(data, {f"{name}.py": PLUGINS["helper"] for name in policies})
    experiment = {"name": "shared", "trace": {"path": "trace"}, "axes": {"policy": policies}}
    write(data, {"stateful_reader.py": "from pathlib import Path\nN = int(Path('n.txt').read_text())"})
    write(data, {"experiment.yaml": json.dumps(experiment)})
    for number in (1, 2):
        set_number(data, number)
        command = [sys.executable, "-m", "ksched", "run", "experiment.yaml", "-j", "1", "-o", "out"]
        subprocess.run(command, check=True, capture_output=True)
        assert seen(ksched.open_results("out")) == {name: [number] for name in policies}


@pytest.mark.slow
def test_the_place_of_a_file_argument_is_no_input(data):
    top = "from pathlib import Path\nimport pydantic\nfrom ksched.framework import InputFile"
    members = "\n class Args(pydantic.BaseModel): file: InputFile\n def __init__(self, args): self.file = args.file"
    write(data, {"mine.py": recording(top, "int(Path(self.file).read_text())") + members})
    evaluate({"it": {"plugins": ["mine.py:Mine"], "args": {"Mine": {"file": "n.txt"}}}}, output="out")
    (facts,) = (data / "out").glob("runs/*/run.json")
    assert "used" not in json.loads(facts.read_text())
