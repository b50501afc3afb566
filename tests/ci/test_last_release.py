"""The tests of the last release run against the installed ksched, and its vanished tests are listed."""

import os
import subprocess

import pytest

from tests.released.last_release import ACCEPTED, ROOT, accepted_failures, failures, main, problems, releases, vanished
from tests.released.missing_names import isolate_missing_names

OLD_TESTS = """
import warnings

import ksched
import ksched.gone

def test_imports_the_installed_package():
    warnings.warn("a program that gets a warning still works", DeprecationWarning)
    assert ksched.__version__ != "old"

def test_expects_the_old_version():
    assert ksched.__version__ == "old"
"""


def write(root, files):
    for name, text in files.items():
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).write_text(text)
    return root


def test_the_projects_own_files_can_be_read():
    assert releases(ROOT)["0.8.0"] == "ac7f672c"
    assert releases(ROOT)["0.10.1.dev0"] == "a05f424f"
    assert all(test.startswith("tests/") for test in accepted_failures(ROOT))


def test_a_test_vanishes_unless_it_has_moved(tmp_path):
    first, second, third = (f"def test_{name}(): ...\n" for name in ("first", "second", "third"))
    old = write(tmp_path / "old", {"tests/test_a.py": first + second + third, "tests/test_b.py": third})
    new = write(tmp_path / "new", {"tests/test_c.py": first, "tests/test_b.py": third})
    assert vanished(old, new) == ["tests/test_a.py::test_second", "tests/test_a.py::test_third"]


def test_an_entry_accepts_a_case_or_a_function_and_must_be_needed():
    lines = problems(["a::one[1]", "a::two[1]", "a::two[2]"], {"a::one", "a::two[1]", "a::three"})
    assert [(line.partition(";")[0], line.split()[-1]) for line in lines] == [
        ("fails", "a::two[2]"),
        ("does not fail", "a::three"),
    ]


@pytest.mark.slow
def test_a_failure_of_the_last_release_has_to_be_explained(tmp_path, monkeypatch):
    for name in [name for name in os.environ if name.startswith("GIT_")]:
        monkeypatch.delenv(name)  # in a hook, they name the project's own repository
    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")
    strict = '[tool.pytest.ini_options]\nfilterwarnings = ["error"]\npythonpath = ["."]'
    files = {"tests/e2e/test_old.py": OLD_TESTS, "ksched/__init__.py": "__version__ = 'old'", "pyproject.toml": strict}
    write(tmp_path, files)
    for command in ("init", "add .", "write-tree"):
        done = subprocess.run(["git", *command.split()], cwd=tmp_path, capture_output=True, text=True, check=True)
    table = f"| 0.1.0 | `0000000` |\n| 0.2.0 | `{done.stdout.strip()}` |\n"
    write(tmp_path, {"docs/releases.md": table, ACCEPTED: ""})
    with pytest.raises(SystemExit, match=r"\Afails;[^\n]*: tests/e2e/test_old.py::test_expects_the_old_version\Z"):
        main([], tmp_path)
    write(tmp_path, {ACCEPTED: '[wording]\n"tests/e2e/test_old.py::test_expects_the_old_version" = "a new version"'})
    main([], tmp_path)
    with pytest.raises(SystemExit, match="git cannot read the commit 0000000"):
        main(["--release", "0.1.0"], tmp_path)


@pytest.mark.parametrize("entry", ["tests/e2e", "tests/e2e/test_old.py", "tests/e2e/test_old.py::TestAll"])
def test_only_a_single_test_can_be_accepted(tmp_path, entry):
    write(tmp_path, {ACCEPTED: f'[internal]\n"{entry}" = "a module has moved"'})
    with pytest.raises(SystemExit, match="expected a single test"):
        accepted_failures(tmp_path)


WITH_MISSING_NAMES = """
from __future__ import annotations
import pytest
from helper import CASES, SECOND

def test_passes(): assert SECOND == 10**9

def test_regression(): assert SECOND == 1

def test_uses_the_name(): assert CASES

@pytest.mark.parametrize("case", CASES)
def test_is_defined_with_it(case): assert case
"""


@pytest.mark.slow
def test_a_missing_name_fails_only_the_tests_that_use_it(tmp_path, monkeypatch):
    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")
    helper = "from ksched.units import GONE, SECOND\nCASES = [GONE]"
    write(tmp_path, {"tests/e2e/helper.py": helper, "tests/e2e/test_old.py": WITH_MISSING_NAMES, "pytest.ini": ""})
    isolate_missing_names(tmp_path / "tests")
    failed = [test.partition("::")[2] for test in failures(tmp_path, [])]
    assert failed == ["test_is_defined_with_it", "test_regression", "test_uses_the_name"]
