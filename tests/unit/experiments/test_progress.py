"""What a sweep says of itself while it runs is true."""

from __future__ import annotations

from io import StringIO
from types import SimpleNamespace

import pytest
from rich.console import Console

from ksched.experiments.progress import ConsoleWatcher
from ksched.runs.run_spec import RunOutcome
from tests.unit.messages import Mentions


@pytest.fixture
def said(monkeypatch: pytest.MonkeyPatch):
    """A watcher of three runs that writes a line at every step of a clock, one second each, and the last line."""
    clock = iter(range(10_000))
    monkeypatch.setattr("ksched.experiments.progress.time.monotonic", lambda: float(next(clock)))
    monkeypatch.setattr("ksched.experiments.progress._LOG_EVERY_S", 0.0)
    text = StringIO()
    watcher = ConsoleWatcher(3, Console(file=text, width=200))
    return watcher, lambda: text.getvalue().splitlines()[-1]


def test_the_time_left_is_an_estimate_only_while_pods_arrive(said) -> None:
    watcher, last = said
    watcher.running("a", 1000, 1000)
    assert "at least" in last()
    watcher.finished(RunOutcome("a", "done"))
    watcher.running("b", 500, 1000)
    assert " about " in last()
    watcher.running("b", 1000, 1000)
    watcher.running("c", 1000, 1000)
    assert last() == Mentions("submitted", "waiting")


def test_a_slow_first_replay_soon_gives_the_time_left_of_the_whole_comparison(monkeypatch) -> None:
    now = 0
    monkeypatch.setattr("ksched.experiments.progress.time.monotonic", lambda: now)
    text = StringIO()
    watcher = ConsoleWatcher(1, Console(file=text))
    watcher.follow(SimpleNamespace(begin=lambda plan, root: {"a": 1, "b": 1, "c": 0.5}), None, None)
    for now in range(1, 11):
        assert not text.getvalue()
        watcher.running("a", 90 + now, 1000)  # 90 pods exist from the start
    assert text.getvalue() == Mentions("0/1 runs", "about 40 min left", "2 later runs")
