"""A run is reused only while the modules and the ``load_once`` files that it used are unchanged."""

import importlib
import shutil

import pytest

import ksched
from ksched.errors import InputError
from tests.determinism import test_fresh_plugins
from tests.determinism.test_policy_forms import JOBS, QUIET, recording, seen, write

folder = test_fresh_plugins.folder
pytestmark = pytest.mark.slow
TOP = """
import importlib.util, runpy, sys, ksched, pyarrow
from pathlib import Path
LIB = Path(__file__).parent / "lib"
sys.path.append(str(LIB))
"""
LOADER = "@ksched.load_once\ndef load(path=LIB / 'n.txt'): return int(path.read_text())\n"
BY_PATH = (
    "def by_path():\n spec = importlib.util.spec_from_file_location('x', LIB / 'stateful_n.py')\n"
    " module = importlib.util.module_from_spec(spec)\n spec.loader.exec_module(module)\n return module\n"
)
USES = {
    "constant": ("from stateful_n import N", "N"),
    "indirect": ("from stateful_middle import N", "N"),
    "computed": ("N = importlib.import_module('stateful_n').N", "N"),
    "late": ("", "importlib.import_module('stateful_middle').N"),
    "by path": (BY_PATH + "N = by_path().N", "N"),
    "run by path": ("", "runpy.run_path(str(LIB / 'stateful_n.py'))['N']"),
    "opened": (LOADER, "load()"),
    "at import": (LOADER + "N = load()", "N"),
    "nested": (LOADER + "load()\n@ksched.load_once\ndef outer(): return load()", "outer()"),
    "helper of a loader": ("from stateful_n import N\n@ksched.load_once\ndef load(): return N", "load()"),
    "compiled reader": (
        "@ksched.load_once\ndef load(path): return int(pyarrow.OSFile(path).read())",
        "load(str(LIB / 'n.txt'))",
    ),
}


def set_number(folder, number):
    files = {"stateful_n.py": f"N = {number}", "n.txt": str(number), "stateful_middle.py": "from stateful_n import N"}
    write(folder / "lib", files)


def policy(folder, use):
    top, value = USES[use]
    name = f"stateful_{use.replace(' ', '_')}.py"
    write(folder, {name: recording(TOP + top, value)})
    return f"{folder / name}:Mine"


def evaluate(policies, **options):
    return ksched.evaluate(policies, JOBS[:1], **QUIET, **options)


def test_an_edit_repeats_the_runs_that_used_the_file_and_keeps_the_earlier_result(tmp_path, monkeypatch):
    monkeypatch.setattr("sys.dont_write_bytecode", True)
    write(tmp_path, {"other.py": recording(TOP, 0)})
    policies = {use: policy(tmp_path, use) for use in USES} | {"other": f"{tmp_path}/other.py"}
    set_number(tmp_path, 1)
    before = evaluate(policies)
    set_number(tmp_path, 2)
    after = evaluate(policies)
    assert seen(after) == {use: [2] for use in USES} | {"other": [0]}
    assert seen(before) == {use: [1] for use in USES} | {"other": [0]}
    assert len(after.sweep.result.kept) == 1
    assert evaluate(policies, name="from-the-cache").sweep.result.done == []


def test_a_stored_run_is_replaced_and_has_the_same_bytes_in_a_worker(tmp_path):
    def stored(name):
        return [file.read_bytes() for file in sorted((tmp_path / name).glob("runs/*/*"))]

    policies = {use: policy(tmp_path, use) for use in ("late", "opened")}
    for number in (1, 2):
        set_number(tmp_path, number)
        evaluate(policies, output=tmp_path / "here")
    evaluate(policies, output=tmp_path / "there", jobs=2)
    assert stored("here") == stored("there")
    set_number(tmp_path, "broken")
    with pytest.raises(InputError, match="2 of 2 runs failed"):
        evaluate(policies, output=tmp_path / "here")
    assert not list((tmp_path / "here").glob("runs/*/*.parquet"))


@pytest.mark.parametrize("use", ["constant", "opened"])
def test_a_copy_of_a_project_uses_its_own_files(tmp_path, use):
    set_number(tmp_path / "a", 1)
    shutil.copytree(tmp_path / "a", tmp_path / "b")
    set_number(tmp_path / "b", 2)
    policies = {name: policy(tmp_path / name, use) for name in "ab"}
    assert seen(evaluate(policies)) == {"a": [1], "b": [2]}
    assert seen(evaluate({"b": policies["b"]})) == {"b": [2]}


def test_another_import_path_repeats_the_run(tmp_path, monkeypatch):
    write(tmp_path, {"mine.py": recording(*USES["constant"])})
    for number in (1, 2):
        set_number(tmp_path / str(number), number)
        monkeypatch.syspath_prepend(tmp_path / str(number) / "lib")
        assert seen(evaluate({"it": f"{tmp_path}/mine.py"})) == {"it": [number]}


@pytest.mark.parametrize("use", ["late", "opened"])
def test_a_class_runs_again_when_a_file_that_its_run_read_changes(folder, use):
    policy(folder, use)
    plugin = importlib.import_module(f"stateful_{use}").Mine
    for number in (1, 2):
        set_number(folder, number)
        assert seen(evaluate({"it": plugin})) == {"it": [number]}
    assert evaluate({"it": plugin}).sweep.result.done == []


def test_a_module_whose_helper_was_edited_after_its_import_is_refused(folder):
    policy(folder, "indirect")
    set_number(folder, 1)
    evaluate({"it": "stateful_indirect:Mine"})
    set_number(folder, 2)
    with pytest.raises(InputError, match="stateful_n was edited after"):
        evaluate({"it": "stateful_indirect:Mine"})
