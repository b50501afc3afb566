"""What a sweep says of itself while it runs is true."""

from __future__ import annotations

from io import StringIO
from types import SimpleNamespace

import pytest
from rich.console import Console

from ksched.experiments import progress
from ksched.runs.run_spec import RunOutcome
from tests.unit.messages import Mentions


@pytest.fixture
def sweep(monkeypatch):
    """Return a function that plays runs (policy, start, end, status), and returns the logged lines by their second."""

    def play(*runs, later=0, every_second=True):
        now = 0
        monkeypatch.setattr(progress, "time", SimpleNamespace(monotonic=lambda: now))
        if every_second:
            monkeypatch.setattr(progress, "_FIRST_LOG_S", 0)
        lines = {}
        console = Console(file=StringIO(), force_terminal=False)
        console.print = lambda text, **style: lines.update({now: text})
        watcher = progress.ConsoleWatcher(len(runs), console)
        sizes = dict.fromkeys(range(len(runs) + later), 1)
        outlook = SimpleNamespace(begin=lambda *_: sizes, first_values=lambda _: [], failures=set())
        watcher.follow(outlook, None, None)
        watcher.planned([SimpleNamespace(run_id=n, axes={"policy": run[0], "seed": n}) for n, run in enumerate(runs)])
        for now in range(runs[-1][2] + 1):
            for run_id, (_, start, end, *status) in enumerate(runs):
                if now == end:
                    watcher.finished(RunOutcome(run_id, *status or ["done"], seconds=end - start))
                elif start <= now < end:
                    watcher.running(run_id, min(now - start, 20), 20)
        return lines

    return play


def test_no_time_is_promised_for_a_policy_that_has_not_finished_a_run(sweep):
    lines = sweep(("fast", 0, 10), ("slow", 10, 110), ("fast", 110, 120), ("slow", 120, 220))
    assert "25%" in lines[5]
    assert "left" not in lines[5]
    assert lines[50] == Mentions("10 s for 1 run", "2 more")
    assert not any("about" in lines[now] for now in range(110))
    assert all(f"about {220 - now} s left" in lines[now] for now in range(110, 220))


def test_workers_share_the_runs_but_not_the_last_one(sweep):
    lines = sweep(*[("a", start, start + 30) for start in (0, 0, 30, 30, 60, 60)])
    assert "about 50 s left" in lines[40]
    assert "about 25 s left" in sweep(("a", 0, 30), ("a", 0, 30), ("a", 30, 60))[35]


@pytest.mark.parametrize("status", ["kept", "failed"])
def test_only_a_computed_run_is_a_basis(sweep, status):
    assert not any("left" in line for line in sweep(("a", 0, 5, status), ("a", 5, 60)).values())


def test_an_estimate_is_withdrawn_when_a_run_outlasts_it(sweep):
    line = sweep(("a", 0, 10), ("a", 10, 100))[40]
    assert line == Mentions("submitted", "waiting")
    assert "left" not in line


def test_the_later_runs_of_a_comparison_are_counted(sweep):
    lines = sweep(("a", 0, 10), ("a", 10, 20), later=7)
    assert "7 later runs" in lines[5]
    assert lines[15] == Mentions("5 s for 1 run", "7 more")


def test_a_log_gets_ever_fewer_lines(sweep):
    assert list(sweep(("a", 0, 2000), every_second=False)) == [10, 30, 70, 150, 310, 630, 1230, 1830]
