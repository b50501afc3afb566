"""How the coverage command counts and prints, with the simulations replaced by known results."""

from types import SimpleNamespace

import numpy as np
import pytest

from ksched.report.statistics import coverage
from ksched.report.statistics.coverage import DISTRIBUTIONS


def test_coverage_counts_the_intervals_that_hold_the_truth(monkeypatch: pytest.MonkeyPatch) -> None:
    """The true change is 10. Of four experiments, two hold it, one is too low and one too high."""
    policy = 100 + np.array([[10], [10], [6], [14]]) + np.tile([-0.1, 0.1], 4)
    chosen = SimpleNamespace(integers=lambda *_: np.arange(32).reshape(4, 8))
    monkeypatch.setattr(coverage, "_draws", lambda *_: {"SJF": policy.ravel(), "FIFO": np.full(32, 100.0)})
    monkeypatch.setattr(coverage, "resampling_generator", lambda _: chosen)
    assert coverage.draw_coverage("", "SJF", 8, rounds=4, seed=0) == (0.5, 0.5, 1)


def test_the_table_of_waits_shows_percentages(monkeypatch: pytest.MonkeyPatch) -> None:
    found = coverage.Coverage(student=0.8, typical=0.95, significant=0.025)
    monkeypatch.setattr(coverage, "draw_coverage", lambda *_, **__: found)
    assert coverage.wait_table()[2] == f"| 75% load, sigma 1 | 8 |{' 95 / 80 |' * 3} 2.5% |"


def test_the_table_of_stops_has_a_row_for_each_distribution_and_minimum(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(coverage, "stopping_coverage", lambda _, least, **__: (0.925, 2 * least))
    rows = [f"| {one.name} | {least} | 92.5 % | {2 * least}.0 |" for one in DISTRIBUTIONS for least in coverage.LEAST]
    assert coverage.stopping_table()[2:] == rows


def test_the_queues_are_what_their_names_say() -> None:
    for name, queue in coverage.QUEUES.items():
        load = "load varies" if queue.load_sigma else f"{queue.load:.0%} load"
        assert name == f"{load}, sigma {queue.size_sigma:g}"
