"""External programs end with the process that started them."""

import signal
import subprocess
import sys

import pytest

PARENT = """
import time
from pathlib import Path
from ksched.common.programs import Program

program = Program(["/bin/sh", "-c", "sleep 600 > pipe; true"], Path("log"))
print("started", flush=True)
time.sleep(600)
"""


@pytest.mark.slow
def test_a_grandchild_ends_when_the_parent_is_killed(tmp_path):
    subprocess.run(["mkfifo", tmp_path / "pipe"], check=True)
    parent = subprocess.Popen([sys.executable, "-c", PARENT], cwd=tmp_path, stdout=subprocess.PIPE)
    with parent, open(tmp_path / "pipe") as pipe:
        assert parent.stdout.readline() == b"started\n"
        parent.send_signal(signal.SIGKILL)
        # The pipe ends only when the grandchild that holds it open is gone.
        assert subprocess.run(["cat"], stdin=pipe, capture_output=True, timeout=30).stdout == b""
