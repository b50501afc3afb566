"""CI runs a sample of every kind of test, and ``make release-check`` the other cases."""

import re
import subprocess
import sys
from pathlib import Path

import pytest

from tests.conftest import DEFERRED

TEST = "tests/swarm/test_etcd_swarm.py::test_nothing_etcd_promises_is_broken"


def collected(expression, case="", test=TEST):
    command = [sys.executable, "-m", "pytest", "--collect-only", "-q", "-m", expression, test + case]
    lines = subprocess.run(command, cwd=Path(__file__).parents[2], capture_output=True, text=True).stdout.splitlines()
    return [line.removeprefix(test) for line in lines if line.startswith(test)]


@pytest.mark.slow
def test_a_sample_runs_in_ci_and_the_rest_before_a_release():
    assert collected("slow and not release") == ["[0]"]
    assert collected("release") == [f"[{first}]" for first in range(25, 200, 25)]


@pytest.mark.slow
def test_make_quick_runs_a_release_case_that_it_names():
    assert collected("not release", "[25]") == ["[25]"]


@pytest.mark.slow
def test_a_deferred_test_leaves_ci_but_not_make_quick():
    name = min(DEFERRED)
    assert collected("not deferred", test=name) == []
    assert collected("not release", test=name) == [""]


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


def passed(folder, source, *options):
    """Run tests with the project's markers, and return those that passed. None may fail."""
    (folder / "test_marked.py").write_text(source)
    settings = ["-c", "pyproject.toml", "-p", "tests.conftest", "-p", "no:cacheprovider", "--confcutdir", folder]
    command = [sys.executable, "-m", "pytest", "-rp", *settings, *options, folder]
    result = subprocess.run(command, cwd=Path(__file__).parents[2], capture_output=True, text=True)
    assert result.returncode == 0, result.stdout
    return re.findall(r"PASSED .*::(\S+)", result.stdout)


SWEEP = """
from pytest import mark

@mark.sample(2, release=5)
@mark.parametrize("seed", range(50))
def test_sweep(seed): ...
"""


@pytest.mark.slow
def test_a_release_runs_a_fixed_number_of_the_same_seeds(tmp_path):
    limited = passed(tmp_path, SWEEP, "-m", "release")
    assert len(limited) == 5
    assert set(passed(tmp_path, SWEEP, "-m", "")) == {"test_sweep[0]", "test_sweep[25]", *limited}
    assert len(passed(tmp_path, SWEEP, "-m", "release", "--all-seeds")) == 48


DATA_TESTS = """
import os
import pytest

@pytest.fixture(scope="module")
def folder():
    return os.environ.get("KSCHED_DATA")

def test_unmarked(folder):
    assert folder is None and "KSCHED_DATA" not in os.environ

@pytest.mark.data
def test_marked():
    assert os.environ["KSCHED_DATA"]
"""


@pytest.mark.slow
def test_only_a_marked_test_sees_external_data_and_it_skips_without_any(tmp_path, monkeypatch):
    assert passed(tmp_path, DATA_TESTS) == ["test_unmarked"]
    monkeypatch.setenv("KSCHED_DATA", str(tmp_path))
    assert passed(tmp_path, DATA_TESTS) == ["test_unmarked", "test_marked"]
