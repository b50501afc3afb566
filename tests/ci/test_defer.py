"""CI defers only tests whose lines it still executes."""

import subprocess
import sys
from pathlib import Path

import pytest

from tests.ci.defer import Suite, defer
from tests.ci.executed_lines import Record, read_records
from tests.conftest import DEFERRED
from tests.released.last_release import functions_in

ROOT = Path(__file__).parents[2]


def slow(name, seconds, lines, fixtures=()):
    return Record(name, is_slow=True, seconds=seconds, lines=lines, fixtures=list(fixtures))


QUICK = Record("a.py::test_quick", seconds=50, lines=[1])


def test_the_longest_tests_go_until_the_rest_is_short_enough():
    suite = Suite([QUICK, slow("a.py::test_1", 1, [1]), slow("a.py::test_9", 9, [1]), slow("a.py::test_5", 5, [1])])
    assert defer(suite, 6) == ["a.py::test_9"]
    assert suite.slow_seconds == 6


def test_the_last_test_of_a_line_stays():
    records = [QUICK, slow("a.py::test_long", 9, [1, 2]), slow("a.py::test_short", 1, [2])]
    assert defer(Suite(records), 0) == ["a.py::test_long"]


def test_the_last_test_of_a_file_stays():
    records = [QUICK, slow("b.py::test_long", 9, [1]), slow("b.py::test_short", 1, [1])]
    assert defer(Suite(records), 0) == ["b.py::test_long"]


def test_samples_and_equality_tests_stay():
    loops = [slow(f"tests/combinations/test_loop.py::test_loop[{seed}]", 9, [1]) for seed in range(2)]
    suite = Suite([QUICK, slow("a.py::TestKind::test_sample[0]", 9, [1]), *loops])
    assert defer(suite, 0, {"test_sample"}) == []


@pytest.mark.parametrize(("lines", "left_s"), [([1], 0), ([2], 21)])
def test_a_fixture_leaves_with_its_last_user_unless_only_it_executes_a_line(lines, left_s):
    fixture = Record("study", is_fixture=True, is_slow=True, seconds=20, lines=lines)
    suite = Suite([QUICK, fixture, slow("a.py::test_2", 2, [], ["study"]), slow("a.py::test_1", 1, [], ["study"])])
    defer(suite, 0)
    assert suite.slow_seconds == left_s


def test_each_deferred_test_exists():
    functions = functions_in(ROOT)
    for name in sorted(DEFERRED):
        file, *_, function = name.partition("[")[0].split("::")
        assert (file, function) in functions, "rename or remove it in tests/ci/deferred.txt"


RECORDED = """
import subprocess, sys
import pytest
from ksched.experiments.executors import worthwhile_jobs

pytestmark = pytest.mark.slow

@pytest.fixture(scope="module")
def shared():
    worthwhile_jobs(1, 1, 1)

def test_nothing(shared): ...

def test_again():
    worthwhile_jobs(1, 1, 1)

def test_subprocess():
    code = "from ksched.experiments.executors import worthwhile_jobs; worthwhile_jobs(1, 1, 1)"
    subprocess.run([sys.executable, "-c", code], check=True)
"""


@pytest.mark.skipif(sys.version_info < (3, 12), reason="needs sys.monitoring")
@pytest.mark.slow
def test_lines_are_charged_to_the_test_or_fixture_that_executes_them(tmp_path, monkeypatch):
    monkeypatch.delenv("PYTHONPATH", raising=False)  # it has the probe if this test is being recorded
    (tmp_path / "test_recorded.py").write_text(RECORDED)
    plugin = ["-p", "tests.ci.executed_lines", f"--record-lines={tmp_path}"]
    command = [sys.executable, "-m", "pytest", "-c", "pyproject.toml", "-m", "", *plugin, tmp_path]
    subprocess.run(command, cwd=ROOT, check=True)
    fixture, nothing, again, in_subprocess = read_records(tmp_path)
    assert (nothing.lines, nothing.fixtures) == ([], [fixture.name])
    assert again.lines == fixture.lines != []
    assert set(again.lines) <= set(in_subprocess.lines)
