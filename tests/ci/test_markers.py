"""CI and ``make release-check`` together run every case of a sampled test, and none twice."""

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
