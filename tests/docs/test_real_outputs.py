"""The outputs that the first pages show for public traces are those that the commands print."""

import os
import re
import shlex
import subprocess
import sys
from pathlib import Path

import pytest

ROOT = Path(__file__).resolve().parents[2]
GUIDES = ("public-traces", "usage", "traffic", "gpu-sharing")
PAGES = [
    (ROOT / name).read_text(encoding="utf-8")
    for name in ("README.md", "docs/tutorial.md", *(f"docs/guides/{guide}.md" for guide in GUIDES))
]
FILES = dict(re.findall(r"```python\n# file: (\S+)\n(.*?)```", "".join(PAGES), re.DOTALL))
SHOWN = re.findall(r"<!-- not run: downloads a trace -->\n```console\n\$ (.*?)\n(.*?)```", "".join(PAGES), re.DOTALL)
TRACES = ("google-overcommitted", "google-jobs", "openb", "kth-busy", "bytedance")


def commands_on(trace):
    """List the commands on a trace in the order of the pages, since a later one reuses the runs of an earlier one."""
    return list(dict.fromkeys(command for command, _ in SHOWN if trace in command.split()))


@pytest.mark.parametrize("name", ["ssd.py", "free.py"])
def test_the_first_scores_are_short(name):
    assert len(FILES[name].splitlines()) <= 15


def test_every_shown_command_is_checked():
    assert {command for trace in TRACES for command in commands_on(trace)} == {command for command, _ in SHOWN}


@pytest.mark.data
@pytest.mark.release(sampled_by="test_one_command_asks_about_nodes_where_nothing_waits")
@pytest.mark.parametrize("trace", TRACES)
def test_a_command_prints_what_is_shown(trace, tmp_path):
    if not os.environ.get("KSCHED_DATA"):
        pytest.skip("needs the public traces under KSCHED_DATA")
    for name, text in FILES.items():
        (tmp_path / name).write_text(text, encoding="utf-8")
    for command in commands_on(trace):
        words = [sys.executable, "-m", *shlex.split(command)]
        done = subprocess.run(words, cwd=tmp_path, capture_output=True, encoding="utf-8", check=True)
        printed = " ".join(done.stdout.split())
        for shown in (text for own, text in SHOWN if own == command):
            for part in shown.split("..."):
                assert " ".join(part.split()) in printed
