"""A check that CI runs in the background fails it like any other, and does not outlive it."""

import subprocess
import sys
from contextlib import suppress
from pathlib import Path

import psutil
import pytest

pytestmark = [pytest.mark.slow, pytest.mark.skipif(sys.platform == "win32", reason="needs bash and process groups")]
LIBRARY = Path(__file__).parents[2] / ".ci" / "background.sh"


def run(folder, *lines):
    script = "\n".join([f'. "{LIBRARY}"', *lines])
    return subprocess.run(["bash", "-euc", script], cwd=folder, capture_output=True, text=True, timeout=60)


@pytest.mark.parametrize("codes", [(0, 0), (3, 0), (0, 3)], ids=str)
def test_any_failure_fails_the_run_and_all_output_is_shown(codes, tmp_path):
    checks = [f"background sh -c 'echo check {number}; exit {code}'" for number, code in enumerate(codes)]
    done = run(tmp_path, *checks, "sleep 0.2", "wait_for_background")
    assert done.returncode == int(any(codes))
    for number, code in enumerate(codes):
        assert f"exit code {code}\ncheck {number}\n" in done.stdout


def test_a_failure_in_the_foreground_stops_the_children_of_a_check(tmp_path):
    check = "background sh -c 'sleep 100 & echo $! >pid; wait'"
    done = run(tmp_path, check, "until [ -s pid ]; do sleep 0.05; done", "exit 5")
    assert done.returncode == 5
    with suppress(psutil.NoSuchProcess):
        child = psutil.Process(int((tmp_path / "pid").read_text()))
        _, remaining = psutil.wait_procs([child], timeout=10)
        assert not remaining or child.status() == psutil.STATUS_ZOMBIE
