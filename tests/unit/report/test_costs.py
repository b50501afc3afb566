"""What the report says of start-up time, load and faults, on results whose differences are planted."""

from __future__ import annotations

import json
import re
from pathlib import Path

import numpy as np
import pandas as pd
import pyarrow as pa
import pyarrow.parquet as pq
import pytest
from rich.console import Console

from ksched.features.control_plane import report as control_plane
from ksched.features.traffic import report as traffic
from ksched.report import Comparison, charts, compare, comparison_table, open_results
from ksched.report.charts.curves import collect_marks
from ksched.report.page import html
from ksched.report.page.sections import all_sections

from .fabricated import Effect, Plan, fabricate

S = 1_000_000
PODS = 60


def add_table(folder: Path, name: str, table: pa.Table) -> None:
    pq.write_table(table, folder / f"{name}.parquet")
    facts = json.loads((folder / "run.json").read_text())
    facts["counts"][name] = len(table)
    (folder / "run.json").write_text(json.dumps(facts))


def startup(ran: np.ndarray, pull_s: float, start_s: float, seed: int) -> pa.Table:
    """All pods take the same, but for a pull that depends on the seed and a hundredth that pulls ten times as long."""
    pull = np.full(len(ran), pull_s + 0.1 * seed) * np.where(np.arange(len(ran)) == 3, 10, 1)
    phases = {"queue_us": 2.0, "schedule_us": 0.01, "bind_us": 0.01, "pull_us": pull, "start_us": start_s}
    columns = {name: (np.broadcast_to(s, len(ran)) * S).astype(np.int64) for name, s in phases.items()}
    return pa.table({"pod": [f"default/p{i}" for i in ran], "row": ran, **columns})


def load(t_end_us: int) -> pa.Table:
    """Ten requests a second, one in five a write of 4 ms; three pods wait."""
    times = np.linspace(0, t_end_us, 11).astype(np.int64)
    passed = np.diff(times, prepend=0) // S
    some = {
        f"{who}_requests": passed * n for who, n in (("scheduler", 1), ("controller", 2), ("kubelet", 6), ("other", 1))
    }
    writes = {"etcd_writes": passed * 2, "etcd_write_mean_us": np.where(passed > 0, 4000.0, np.nan)}
    queues = {name: np.full(11, 1) for name in ("active_pods", "backoff_pods", "unschedulable_pods")}
    return pa.table(
        {"t_us": times, **some, "watch_events": passed, **writes, "etcd_write_p99_us": 9000.0 + times * 0, **queues}
    )


def calls(t_end_us: int) -> pa.Table:
    """A request a second, of a MiB: three of four reach another zone in 5 ms, the fourth is lost."""
    times = np.repeat(np.arange(0, t_end_us, 10 * S), 2)
    far = np.arange(len(times)) % 2 == 0
    return pa.table(
        {
            "t_us": times,
            "reached": np.where(far, "far", None),
            "requests": np.where(far, 7.5, 2.5),
            "latency_us": np.where(far, 5000, 1_000_000),
            "bytes": np.where(far, 7.5 * 2**20, 0),
        }
    )


@pytest.fixture(scope="module")
def found(tmp_path_factory: pytest.TempPathFactory) -> Comparison:
    """Pods of "packing" wait 9 s longer for images and 3 s longer for the rest. A zone is lost; a member dies in one
    seed and never returns."""
    directory = tmp_path_factory.mktemp("costs")
    fabricate(directory, Plan({"default": Effect(), "packing": Effect(placement=1)}, seeds=(1, 2, 3), pods=PODS))
    for folder in sorted((directory / "runs").iterdir()):
        facts = json.loads((folder / "run.json").read_text())
        ran = np.flatnonzero(pq.read_table(folder / "pods.parquet")["t_scheduled_us"].is_valid())
        packing = facts["axes"]["policy"] == "packing"
        add_table(folder, "startup", startup(ran, 14 if packing else 5, 4 if packing else 1, facts["seed"]))
        add_table(folder, "control_plane", load(facts["t_end_us"]))
        add_table(folder, "traffic", calls(facts["t_end_us"]))
        pods = pq.read_table(folder / "pods.parquet")
        lost = np.isin(np.arange(PODS), ran[: 4 if packing else 2])
        outcomes = pa.array(np.where(lost, "preempted", pods["outcome"].to_pylist()))
        pq.write_table(pods.drop(["outcome"]).append_column("outcome", outcomes), folder / "pods.parquet")
        rows = [(100 * S, 200 * S, "zone_outage", "zone-b"), (150 * S, None, "etcd_crash", "member 2")]
        names = ("t_begin_us", "t_end_us", "kind", "target")
        some = rows if facts["seed"] == 1 else rows[:1]
        add_table(folder, "faults", pa.table(dict(zip(names, map(list, zip(*some, strict=True)), strict=True))))
    return compare(open_results(directory))


@pytest.mark.slow
def test_start_up_time_is_the_sum_of_its_phases(found: Comparison) -> None:
    phases = found.summary().query("policy == 'default' and metric == 'startup_phase_mean'").set_index("part")["mean"]
    assert phases.sum() == pytest.approx(found.mean("default", "demo", "startup_mean"))
    assert phases["start"] == pytest.approx(1)
    assert found.mean("default", "demo", "startup_p50") == pytest.approx(2 + 0.02 + 5.2 + 1)
    assert found.mean("default", "demo", "startup_p99") > 20


@pytest.mark.slow
def test_a_sentence_says_when_pods_start_and_why(found: Comparison) -> None:
    first, second = control_plane.section(found, "demo").sentences
    assert first.startswith("Under default a pod runs ")
    assert second.startswith("Under packing a pod runs 22.4 s after its submission: 16.4 s of it is pulling images")


@pytest.mark.slow
def test_bars_are_the_phases_and_the_slowest_pods_have_a_panel(found: Comparison) -> None:
    bars = control_plane.start_up(found, "demo").set_index(["policy", "panel", "phase"])["seconds"]
    queue, rest, slowest = dict.fromkeys(bars.index.get_level_values("panel"))
    assert bars["default", queue, "queue"] == pytest.approx(2)
    assert bars["packing", rest, "start"] == pytest.approx(4)
    assert bars["packing", slowest, "pull"] == pytest.approx(142)


@pytest.mark.slow
def test_requests_are_summed_and_writes_weighed(found: Comparison) -> None:
    seconds = found.censoring["horizon_s"].mean()
    assert found.mean("default", "demo", "api_requests") == pytest.approx(10 * seconds, rel=0.05)
    assert found.mean("default", "demo", "etcd_write_mean") == pytest.approx(0.004)


@pytest.mark.slow
def test_load_is_per_second_however_long_the_samples_are(found: Comparison) -> None:
    means = control_plane.time_series(found, "demo").groupby("panel", sort=False)["value"].mean()
    assert means.tolist() == pytest.approx([10, 4, 3], rel=0.02)


@pytest.mark.slow
def test_lost_requests_have_no_latency(found: Comparison) -> None:
    means = traffic.time_series(found, "demo").groupby("panel", sort=False)["value"].mean()
    assert means.tolist() == pytest.approx([25, 5, 0.75], rel=0.02)


@pytest.mark.slow
def test_faults_of_some_seeds_say_so(found: Comparison) -> None:
    marked = collect_marks(found, "demo")
    assert marked["fault"].tolist() == ["zone_outage zone-b", "etcd_crash member 2 (1 of 3 seeds)"]
    assert marked["end_s"].tolist() == [200, np.inf]


@pytest.mark.slow
def test_every_chart_over_time_marks_the_faults(found: Comparison) -> None:
    over_time = {"queue_length", "utilisation", "imbalance", "fragmentation", "nodes", "control-plane", "traffic"}
    figures = [
        *charts.workload_figures(found, "demo"),
        *(f for part in all_sections(found)["demo"] for f in part.figures),
    ]
    assert {figure.name for figure in figures if "zone_outage zone-b" in json.dumps(figure.spec)} == over_time
    printed = next(figure for figure in figures if figure.name == "utilisation").svg()
    assert "zone_outage zone-b" in printed


@pytest.mark.slow
def test_the_page_has_a_section_only_where_there_is_something_to_tell(
    found: Comparison, found_small: Comparison
) -> None:
    page = html.render(found, charts.all_figures(found), sections=all_sections(found))
    assert "Start-up" in page and 'id="startup"' in page
    ordinary = found_small
    page = html.render(ordinary, {}, sections=all_sections(ordinary))
    assert "Start-up" not in page


@pytest.mark.slow
def test_the_terminal_shows_costs_only_where_there_are_some(found: Comparison, found_small: Comparison) -> None:
    console = Console(width=80)
    with console.capture() as capture:
        console.print(comparison_table(found, width=80))
        console.print("---")
        console.print(comparison_table(found_small, width=80))
    costly, plain = capture.get().split("---")
    assert "start-up" in costly
    assert "start-up" not in plain


@pytest.mark.parametrize(
    ("seconds", "said"), [(0, "as soon as it is submitted."), (1, "1.00 s of it is starting containers.")]
)
@pytest.mark.slow
def test_pods_may_start_in_no_time(tmp_path: Path, seconds: int, said: str) -> None:
    fabricate(tmp_path, Plan({"default": Effect(), "slow": Effect()}, seeds=(1,), pods=PODS))
    for folder in (tmp_path / "runs").iterdir():
        ran = np.flatnonzero(pq.read_table(folder / "pods.parquet")["t_scheduled_us"].is_valid())
        is_slow = json.loads((folder / "run.json").read_text())["axes"]["policy"] == "slow"
        phases = {f"{name}_us": np.full(len(ran), 0) for name in ("queue", "schedule", "bind", "pull")}
        names = [f"default/p{i}" for i in ran]
        add_table(
            folder,
            "startup",
            pa.table({"pod": names, "row": ran, **phases, "start_us": ran * 0 + is_slow * seconds * S}),
        )
    comparison = compare(open_results(tmp_path))
    first, second = control_plane.section(comparison, "demo").sentences
    assert "default" in first and not re.search(r"\d", first)
    assert second.endswith(said)
    drawn = [figure.name for figure in control_plane.section(comparison, "demo").figures]
    assert ("startup" in drawn) == bool(seconds)


def test_a_window_of_requests_fills_all_of_its_bins() -> None:
    calls = pd.DataFrame({"t_us": [0, 60e6], "requests": 60, "reached": "far", "latency_us": [1000, 3000]})
    _, latency_ms, far_mib_s = traffic._calls(calls.assign(bytes=60 * 2**20), np.linspace(0, 120, 9))
    assert latency_ms.tolist() == pytest.approx([1] * 4 + [3] * 4)
    assert far_mib_s.tolist() == pytest.approx([1] * 8)


@pytest.mark.slow
def test_the_workload_names_a_few_faults_and_counts_many(found: Comparison, monkeypatch) -> None:
    assert "Faults: zone_outage zone-b at " in html._described(found, "demo")
    monkeypatch.setattr(html, "MAX_NAMED", 1)
    assert html._described(found, "demo").endswith("a run has 1.3 faults on average.")


@pytest.mark.slow
def test_of_too_many_faults_only_those_of_all_seeds_are_marked(found: Comparison, monkeypatch) -> None:
    monkeypatch.setattr("ksched.features.faults.report.MAX_FAULTS", 1)
    assert collect_marks(found, "demo")["fault"].tolist() == ["zone_outage zone-b"]
