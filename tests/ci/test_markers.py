"""CI runs a sample of every kind of test, and ``make release-check`` the other cases."""

import re
import subprocess
import sys
from pathlib import Path

import pytest

TEST = "tests/swarm/test_etcd_swarm.py::test_nothing_etcd_promises_is_broken"


def collected(expression, case=""):
    command = [sys.executable, "-m", "pytest", "--collect-only", "-q", "-m", expression, TEST + case]
    lines = subprocess.run(command, cwd=Path(__file__).parents[2], capture_output=True, text=True).stdout.splitlines()
    return [line.removeprefix(TEST) for line in lines if line.startswith(TEST)]


@pytest.mark.slow
def test_a_sample_runs_in_ci_and_the_rest_before_a_release():
    assert collected("slow and not release") == ["[0]"]
    assert collected("release") == [f"[{first}]" for first in range(25, 200, 25)]


@pytest.mark.slow
def test_make_quick_runs_a_release_case_that_it_names():
    assert collected("not release", "[25]") == ["[25]"]


def release_only(*arguments):
    command = [sys.executable, "-m", "tests.ci.release_only", *arguments]
    return subprocess.run(command, cwd=Path(__file__).parents[2], capture_output=True, text=True)


@pytest.mark.slow
def test_ci_runs_a_sample_of_every_kind_of_test():
    result = release_only()
    assert result.returncode == 0, result.stderr


MARKED_TESTS = """
from pytest import mark

@mark.sample(1)
@mark.parametrize("seed", range(3))
def test_sampled(seed): ...

@mark.release(sampled_by="test_sampled")
def test_represented(): ...

@mark.release
def test_unnamed(): ...

@mark.sample(0)
@mark.parametrize("seed", range(3))
def test_empty_sample(seed): ...

@mark.release(sampled_by="test_deleted")
def test_orphaned(): ...

@mark.release(sampled_by="test_represented")
def test_chained(): ...
"""


@pytest.mark.slow
def test_a_kind_that_leaves_ci_is_named(tmp_path):
    (tmp_path / "test_marked.py").write_text(MARKED_TESTS)
    result = release_only("-c", "pyproject.toml", "-p", "tests.conftest", "--confcutdir", tmp_path, tmp_path)
    assert result.returncode == 1
    named = re.findall(r"::(\w+)", result.stderr)
    assert named == ["test_unnamed", "test_empty_sample", "test_orphaned", "test_chained"]
