"""Workload replicates and the schedule's views, on runs small enough to compute by hand."""

from __future__ import annotations

import math
from dataclasses import replace
from pathlib import Path

import numpy as np
import pytest

from ksched.report import Comparison, Results, Run, RunTables, all_metrics, compare, write_report
from ksched.report.analysis.diagnosis import workload_profile
from ksched.report.analysis.difference import MetricColumn
from ksched.report.answer import validity
from ksched.report.export.latex import main_table
from ksched.report.page import overview
from ksched.report.views import node_use, series
from tests.unit.messages import Mentions
from tests.unit.report.answers import finding

from .fabricated import small_run

S = 1_000_000
MINE = "my_policy"


def window(begin: int = 10, end: int | None = 20, wait: int = 2) -> Run:
    """Build a run on 4 CPUs with a warm-up job, a job submitted at 10 s and one at 20 s."""
    jobs = [(0, 0, 15, 2000), (10, 10 + wait, 20 + wait, 1000), (20, 30, 100, 4000)]
    pods = [
        {"t_create_us": a * S, "t_scheduled_us": b * S, "t_finished_us": c * S, "cpu_milli": cpu}
        for a, b, c, cpu in jobs
    ]
    samples = {"t_us": [0, 15 * S, 100 * S], "running_pods": [1, 1, 0], "stranded_cpu": [0.1, 0.3, 0.25]}
    samples |= {"allocated_cpu": [0.0] * 3, "imbalance_cpu": [0.0] * 3}
    replicate = {"kind": "window", "label": "day", "measure_from_us": begin * S, "measure_to_us": end and end * S}
    run = small_run(pods, end_us=100 * S, samples=samples).run
    return replace(run, config={"replicate": replicate}, facts={"schema_version": 1})


def compared(pairs: list[tuple[Run, Run]]) -> Comparison:
    runs = [
        replace(run, run_id=f"{policy}{seed}", axes={"policy": policy, "seed": str(seed)})
        for seed, pair in enumerate(pairs)
        for policy, run in zip(("default", MINE), pair, strict=True)
    ]
    results = Results(Path("nowhere"), plan={}, experiment={}, finished=runs, failed=[], planned=len(runs), stale=0)
    return compare(results, primary=["pending_mean"])


@pytest.fixture(scope="module")
def windows() -> Comparison:
    return compared([(window(wait=base), window(wait=own)) for base, own in ((2, 1), (9, 1), (1, 2))])


@pytest.mark.parametrize(
    ("interval", "name", "expected"),
    [
        ((10, 20), "submitted_jobs", 1),
        ((10, 20), "pending_mean", 2),
        ((10, 20), "job_completion_mean", 12),
        ((10, 20), "allocation_mean", 100 * (2 * 5 + 8) / 40),
        ((10, 20), "goodput", 100 * (2 * 5 + 8) / 40),
        ((10, 20), "allocation_max", 75),
        ((10, 20), "stranded_mean", (10 * (2 * 5 + 3) + 30 * 5) / 18),
        ((10, None), "pending_mean", 6),
        ((50, 150), "allocation_mean", 50),
        ((50, 150), "job_completion_mean", math.nan),
    ],
)
def test_metrics_cover_only_the_measurement_interval(interval: tuple, name: str, expected: float) -> None:
    (value,) = all_metrics()[name](RunTables(window(*interval))).values()
    assert value == pytest.approx(expected, nan_ok=True)


def test_offered_load_is_that_of_the_measured_jobs() -> None:
    profile = workload_profile(RunTables(window()).measured)
    assert (profile.jobs, profile.span_s, profile.load["cpu"], profile.immediate) == (1, 10, 0.25, 0)


def test_the_headline_counts_windows(windows: Comparison) -> None:
    assert finding(windows) == Mentions("may be chance", MINE, "ahead of default in 2 of 3 windows", "needs 6 windows")
    row = windows.row(MINE, "workload", "pending_mean")
    assert row["diff"] == pytest.approx(-8 / 3)
    assert row["method"] == "t" and row["lo"] < 0 < row["hi"]
    assert (row["n_better"], row["n_tied"], row["n_worse"], row["verdict"]) == (2, 0, 1, "untested")
    assert "Each window was replayed separately" in " ".join(validity.warnings(windows))


@pytest.mark.slow
def test_a_window_without_jobs_is_reported(tmp_path: Path) -> None:
    comparison = compared([(window(200, 300), window(200, 300)), (window(), window(wait=1))])
    assert not comparison.failed_metrics
    row = comparison.row(MINE, "workload", "pending_mean")
    assert (row["n"], row["diff"]) == (1, -1) and "not defined in 1 of 2 pairs" in row["note"]
    assert "which was not tested" in write_report(tmp_path, comparison=comparison, figures=False).read_text()


def test_the_area_under_the_queue_length_is_the_total_wait(windows: Comparison) -> None:
    means = series.queue_length(windows, "workload").groupby("policy")["value"].mean()
    assert (100 * means).tolist() == pytest.approx([4 + 10, 4 / 3 + 10])


def test_the_fragmentation_of_the_empty_cluster_is_stated(windows: Comparison) -> None:
    assert overview.table_notes(windows, [MetricColumn("stranded_mean", "cpu", "")])[-1] == Mentions("empty", "25%")


def test_gantt_bars_are_the_pods(windows: Comparison, monkeypatch: pytest.MonkeyPatch) -> None:
    default, mine = node_use.gantt(windows, "workload").runs
    assert np.cumsum(default["gap"]).tolist() == [0, 12_000, 30_000]
    assert (mine["duration"], mine["wait"]) == ([15_000, 10_000, 70_000], [0, 1000, 10_000])
    monkeypatch.setattr(node_use, "BAR_BUDGET", 4)
    limited = node_use.gantt(windows, "workload")
    assert limited.jobs == ["w0", "w1"] and "2 pods" in limited.caption


def test_the_latex_table_is_escaped(windows: Comparison) -> None:
    text = main_table(windows)
    assert text.isascii() and r"& {my\_policy} \\" in text and "{1.33 s}" in text
    assert text.count("%") - text.count(r"\%") == sum(line.startswith("% ") for line in text.splitlines())
    assert text.count("{") == text.count("}")
