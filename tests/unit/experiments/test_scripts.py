"""An experiment is one call in a plain script, without ``if __name__ == "__main__":``."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

import pytest

from tests.unit.messages import Mentions

from .small import experiment_file, make_trace

pytestmark = pytest.mark.slow

RUN = """
import ksched
sweep = ksched.run_experiment("experiment.yaml", "out", jobs=2, progress=False)
print(sweep)
print(sweep.table("pods").groupby("seed").size().to_dict())
"""
POLICY = """
class Mine:
    name = "Mine"
    def filter(self, cycle, pod, nodes):
        return nodes.free("cpu") > 0
"""


def python(folder: Path, *arguments: str, text: str = "") -> str:
    ended = subprocess.run([sys.executable, *arguments], cwd=folder, input=text, capture_output=True, text=True)
    assert ended.returncode == 0, ended.stderr
    return ended.stdout


@pytest.fixture
def folder(tmp_path: Path) -> Path:
    make_trace(tmp_path, [{}, {}])
    return tmp_path


def test_a_script_needs_no_main_guard_and_may_define_the_policy_too(folder: Path) -> None:
    experiment_file(folder, axes={"policy": {"mine": {"filter": ["script.py:Mine"]}}, "seed": [1, 2]})
    (folder / "script.py").write_text(POLICY + RUN)
    sweep, pods = python(folder, "script.py").splitlines()
    assert sweep == Mentions("Sweep", "2 runs done", "0 kept", "0 failed")
    assert pods == "{'1': 2, '2': 2}"


def test_a_script_from_standard_input_is_run_as_well(folder: Path) -> None:
    experiment_file(folder, axes={"seed": [1, 2]})
    assert python(folder, "-", text=RUN).startswith("<Sweep: 2 runs done, 0 kept, 0 failed")


def test_a_policy_that_is_named_by_the_module_of_the_script_is_explained(folder: Path) -> None:
    experiment_file(folder, axes={"policy": {"mine": {"filter": ["script:Mine"]}}, "seed": [1, 2]})
    (folder / "script.py").write_text(POLICY + RUN)
    ended = subprocess.run([sys.executable, "script.py"], cwd=folder, capture_output=True, text=True)
    assert "name the plugin by its file, script.py:Class" in ended.stderr
