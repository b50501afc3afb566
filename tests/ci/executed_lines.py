"""A pytest plugin that records the time of each test, and the lines of source that it executes. It needs Python 3.12.

    pytest -p tests.ci.executed_lines --record-lines FOLDER ...

``tests.ci.defer`` reads the folder. coverage.py can tell tests apart only with a tracer that would distort their times.
"""

import json
import os
import sys
import tempfile
import time
from dataclasses import dataclass, field
from pathlib import Path

import numpy as np
import pytest

from tests.ci.line_probe import sitecustomize

ROOT = Path(__file__).resolve().parents[2]


@dataclass
class Record:
    """A test, or a fixture that tests share. A line is known by its position in the concatenated source."""

    name: str
    is_fixture: bool = False
    is_slow: bool = False
    seconds: float = 0.0
    lines: list[int] = field(default_factory=list)
    fixtures: list[str] = field(default_factory=list)


def read_records(folder):
    """Return the records of all sessions in a folder."""
    records = []
    for path in sorted(Path(folder).glob("*.jsonl")):
        with path.open(encoding="utf-8") as file:
            records += [Record(**json.loads(line)) for line in file]
    return records


def pytest_addoption(parser):
    parser.addoption("--record-lines", type=Path, required=True, metavar="FOLDER", help="where to write the records")


def pytest_configure(config):
    if sys.version_info < (3, 12):
        raise pytest.UsageError("--record-lines needs Python 3.12 or later")
    config.pluginmanager.register(Recorder(config))


def _start_probe(scratch):
    """Watch this process and those that it starts, and return their marks."""
    offsets = {}
    size = 0
    for path in sorted([*ROOT.glob("ksched/**/*.py"), *ROOT.glob("plugins/**/*.py")]):
        offsets[str(path)] = size
        size += path.read_bytes().count(b"\n") + 1
    (scratch / "offsets").write_text(json.dumps(offsets), encoding="utf-8")
    (scratch / "marks").write_bytes(bytes(size + 1))
    os.environ["LINE_PROBE_OFFSETS"] = str(scratch / "offsets")
    os.environ["LINE_PROBE_MARKS"] = str(scratch / "marks")
    os.environ["PYTHONPATH"] = str(Path(sitecustomize.__file__).parent)
    return np.frombuffer(sitecustomize.watch(scratch / "offsets", scratch / "marks"), np.uint8)


class Recorder:
    """Charges time and lines to the running test, or to the shared fixture that it is setting up."""

    def __init__(self, config):
        self._config = config
        self._running = []
        self._shared_fixtures = {}

    @pytest.hookimpl(wrapper=True)
    def pytest_runtestloop(self):
        # xdist's workers have started by now, so they do not inherit the probe of this process.
        folder = self._config.getoption("record_lines")
        folder.mkdir(parents=True, exist_ok=True)
        with (
            tempfile.TemporaryDirectory() as scratch,
            tempfile.NamedTemporaryFile("w", suffix=".jsonl", dir=folder, delete=False) as self._output,
        ):
            self._marks = _start_probe(Path(scratch))
            return (yield)

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_protocol(self, item):
        test = Record(item.nodeid, is_slow=item.get_closest_marker("slow") is not None)
        self._begin(test)
        try:
            return (yield)
        finally:
            test.fixtures = [self._shared_fixtures[name] for name in item.fixturenames if name in self._shared_fixtures]
            self._end()

    @pytest.hookimpl(wrapper=True)
    def pytest_fixture_setup(self, fixturedef, request):
        if fixturedef.scope == "function":
            self._shared_fixtures.pop(fixturedef.argname, None)  # it hides a shared fixture of its name
            return (yield)
        name = f"{request.node.nodeid}::{fixturedef.argname}[{request.param_index}]"
        self._shared_fixtures[fixturedef.argname] = name
        self._begin(Record(name, is_fixture=True, is_slow=self._running[0].is_slow))
        try:
            return (yield)
        finally:
            self._end()

    def _begin(self, record):
        if self._running:
            self._charge(self._running[-1])
        self._running.append(record)
        # A line reports only its first execution. That suffices among the quick tests, which CI always runs.
        if record.is_slow:
            sys.monitoring.restart_events()
        self._started = time.monotonic()

    def _end(self):
        record = self._running.pop()
        self._charge(record)
        print(json.dumps(vars(record)), file=self._output, flush=True)
        if self._running and record.is_slow:
            sys.monitoring.restart_events()
        self._started = time.monotonic()

    def _charge(self, record):
        record.seconds += time.monotonic() - self._started
        record.lines += np.flatnonzero(self._marks).tolist()
        self._marks[:] = 0
