"""Status 0 means that the work was done, and a plugin that prevents it is named."""

import os
import shlex
import signal
import subprocess
import sys
import time

import pytest

pytestmark = [pytest.mark.slow, pytest.mark.skipif(sys.platform == "win32", reason="needs signals and /dev/full")]

QUITS = """\
from os import _exit

class Quits:
    name = "Quits"
    def score(self, cycle, pod, nodes):
        _exit(0)
"""
HANGS = """\
from pathlib import Path

class Hangs:
    name = "Hangs"
    def score(self, cycle, pod, nodes):
        if "real" in pod.name:
            Path("hanging").touch()
            while True: nodes.free("cpu")
        return 0 * nodes.free("cpu")
"""
FORKS = """\
import os

class Forks:
    name = "Forks"
    def __init__(self):
        if (pid := os.fork()) == 0:
            os._exit(0)
        assert os.waitpid(pid, 0)[1] == 0

    def score(self, cycle, pod, nodes):
        return 0 * nodes.free("cpu")
"""
COMPARE = "-m ksched compare jobs.csv --nodes nodes.csv --rival none --draws 0 --no-figures --policy"
EVALUATE = """-c 'import ksched, os; ksched.evaluate("{}", "jobs.csv", nodes="nodes.csv", jobs={}); os._exit(0)'"""


@pytest.fixture(autouse=True)
def folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    files = {"quits.py": QUITS, "hangs.py": HANGS, "forks.py": FORKS, "nodes.csv": "name,cpu\nn0,4\nn1,4\n"}
    files["metric.py"] = "import os, sys\ndef quits(run): os._exit(0)\ndef exits(run): sys.exit(0)\n"
    files["jobs.csv"] = "job,submit,run,cpu\nreal1,0,5,1\nreal2,1,5,1\n"
    for name, text in files.items():
        (tmp_path / name).write_text(text)


def start(words, **options):
    return subprocess.Popen([sys.executable, *shlex.split(words)], stderr=subprocess.PIPE, text=True, **options)


@pytest.mark.parametrize(
    "words",
    [
        f"{COMPARE} quits.py",
        "-m ksched plugins check quits.py:Quits",
        "-m ksched capacity jobs.csv --nodes nodes.csv --target makespan<=1h -j 1 --policy quits.py",
        EVALUATE.format("quits.py", 1),
    ],
)
def test_a_plugin_that_ends_the_process_fails_with_its_name(words):
    process = start(words)
    _, errors = process.communicate()
    assert "error: Quits.score (quits.py:6) ended the process" in errors
    assert process.returncode == 2


@pytest.mark.parametrize("name", ["quits", "exits"])
def test_a_metric_that_ends_the_process_fails_with_its_name(name):
    process = start(f"{COMPARE} BestFit -j 1 --metric metric.py:{name}")
    _, errors = process.communicate()
    assert name in errors.rpartition("error: ")[2]
    assert process.returncode == 2


def test_a_script_and_a_plugins_fork_may_end_with_status_0():
    process = start(EVALUATE.format("forks.py", 1))
    _, errors = process.communicate()
    assert process.returncode == 0, errors


@pytest.mark.parametrize("jobs", [1, 2])
def test_ctrl_c_names_the_plugin_that_hangs(jobs):
    process = start(f"{COMPARE} hangs.py -j {jobs}", preexec_fn=lambda: signal.signal(signal.SIGINT, signal.SIG_DFL))
    try:
        while not os.path.exists("hanging") and process.poll() is None:
            time.sleep(0.05)
        time.sleep(0.5)
        process.send_signal(signal.SIGINT)
        _, errors = process.communicate(timeout=120)
    finally:
        process.kill()
    assert "interrupted in Hangs.score (hangs.py:8)" in errors
    assert process.returncode == 130


@pytest.mark.skipif(not os.path.exists("/dev/full"), reason="needs /dev/full")
@pytest.mark.parametrize("words", ["--version", "traces list", "profile show default"])
def test_a_full_disk_behind_standard_output_is_an_error(words):
    with open("/dev/full", "w") as full:
        process = start(f"-m ksched {words}", stdout=full)
        _, errors = process.communicate()
    assert errors == "error: the output cannot be written: No space left on device\n"
    assert process.returncode == 2
