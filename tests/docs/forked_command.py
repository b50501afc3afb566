"""``ksched`` in a process of its own that has its imports already: they take longer than most commands do.

A server process imports what commands need, and each command is a fork of it.
"""

from __future__ import annotations

import multiprocessing
import os
import sys
import tempfile
from collections.abc import Mapping, Sequence
from pathlib import Path
from types import ModuleType
from unittest import mock

from ksched.cli import main

TIMEOUT_S = 300
FORKS = multiprocessing.get_context("forkserver")
# Not ksched.cli.app, which asks at its import how wide the terminal is.
FORKS.set_forkserver_preload(
    [
        __name__,
        "typer",
        "rich.table",
        "ksched.experiments.sweep",
        "ksched.runs.direct.cluster",
        "ksched.experiments.study.planner",
        "ksched.report.write",
        "ksched.report.charts",
        "ksched.report.analysis.comparison",
    ]
)


def run(words: Sequence[str], folder: Path, environment: Mapping[str, str]) -> tuple[int | None, str]:
    """Exit code (None: it took too long) of ``ksched WORDS...`` in ``folder``, and what it printed on both streams."""
    with tempfile.NamedTemporaryFile() as output:
        command = FORKS.Process(target=_command, args=(words, folder, dict(environment), output.name))
        with mock.patch.dict(sys.modules, __main__=ModuleType("__main__")):  # it would be imported in the process
            command.start()
        command.join(TIMEOUT_S)
        if command.is_alive():
            command.kill()
        return command.exitcode, output.read().decode()


def _command(words: Sequence[str], folder: Path, environment: Mapping[str, str], output: str) -> None:
    os.chdir(folder)
    os.environ.clear()
    os.environ.update(environment)
    said = os.open(output, os.O_WRONLY | os.O_APPEND)
    for stream in (sys.stdout, sys.stderr):
        os.dup2(said, stream.fileno())
    sys.path.insert(0, str(folder))
    sys.argv = ["ksched", *words]
    main()
