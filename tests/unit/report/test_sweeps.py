"""The figure of a sweep: metrics against an axis of numbers, with the intervals of the typical changes."""

from __future__ import annotations

import io
import json
import re
from dataclasses import replace
from pathlib import Path

import numpy as np
import pandas as pd
import pytest

from ksched.report import Comparison, charts, compare, open_results, write_report
from ksched.report.analysis.axes import axis_scales
from ksched.report.analysis.difference import MetricColumn
from ksched.report.analysis.own_intervals import own_interval
from ksched.report.charts.heat_maps import matrix
from ksched.report.charts.sweep import sweeps
from ksched.report.views.sweep_points import sweep

from .fabricated import Effect, Plan, fabricate
from .invented import invented

pytestmark = pytest.mark.slow

WEIGHTS = {"0": Effect(fail=0.2), "1": Effect(fail=0.1, placement=1), "20": Effect(fail=0.02, placement=2)}
SCHEDULED = MetricColumn("scheduled_pods", "", "Scheduled pods")


def renamed(directory: Path, old: str, new: str) -> Path:
    """The fabricated results with an axis called otherwise."""
    for path in [directory / "plan.json", *sorted(directory.glob("runs/*/run.json"))]:
        document = json.loads(path.read_text())
        for run in document.get("runs", [document]):
            for axes in [run["axes"], *run.get("cells", ())]:
                axes.update({new: axes.pop(old)} if old in axes else {})
        if "runs" in document:
            document["axes"] = {new if name == old else name: v for name, v in document["axes"].items()}
        path.write_text(json.dumps(document))
    (directory / "experiment.yaml").unlink()
    return directory


@pytest.fixture(scope="module")
def weights(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Three weights, the first the baseline, three seeds."""
    made = fabricate(tmp_path_factory.mktemp("weights"), Plan(WEIGHTS, seeds=(1, 2, 3), pods=100, samples=20))
    return renamed(made, "policy", "weight")


@pytest.fixture(scope="module")
def swept(weights: Path) -> Comparison:
    return compare(open_results(weights))


def test_with_few_seeds_a_point_is_the_mean_without_an_interval(swept: Comparison) -> None:
    frame = sweep(swept, "weight", [SCHEDULED])
    base = swept.mean("0", "demo", "scheduled_pods")
    assert frame["x"].tolist() == [0.0, 1.0, 20.0] and frame["baseline"].tolist() == [1, 0, 0]
    for point in frame.itertuples():
        row = swept.row(f"{point.x:g}", "demo", "scheduled_pods") or {"diff": 0.0}
        expected = (base + row["diff"],) * 3
        assert (point.y, point.lo, point.hi) == pytest.approx(expected)
        assert point.y == pytest.approx(swept.mean(f"{point.x:g}", "demo", "scheduled_pods"))


def test_a_point_is_the_mean_and_its_band_that_of_the_test_unless_that_misleads() -> None:
    base = 100.0 + np.arange(20)
    waits = {
        "0": base,
        "1": base * np.repeat([0.4, 0.9], 10),
        "2": base * np.repeat([0.1, 50], [18, 2]),  # the means point the other way
        "3": base * np.repeat([0.1, 1], [6, 14]),  # mostly ties
    }
    comparison = invented({weight: {"job_wait_mean": values} for weight, values in waits.items()})
    comparison.results.axes = {"weight": list(waits)}
    comparison = replace(comparison, compared=("weight",), cells={(w, "demo"): {"weight": w} for w in waits})
    frame = sweep(comparison, "weight", [MetricColumn("job_wait_mean", "", "")])
    # Of the 210 Walsh averages, 55 are 0.4, 100 are 0.6 and 55 are 0.9. The interval leaves out 52 at each end.
    assert frame[["lo", "hi"]].iloc[1].tolist() == pytest.approx(base.mean() * np.array([0.4, 0.9]))
    assert frame["y"].tolist() == pytest.approx([values.mean() for values in waits.values()])
    assert frame["has_interval"].tolist()[1:] == [1, 0, 0]
    assert frame["objection"].tolist() == [0, 0, 1, 0]
    (figure,) = sweeps(comparison)
    assert "boxed" in figure.caption
    assert "95% CI of the typical change" in " ".join(re.findall(r">([^<]+)<", figure.svg(3.33)))


def test_the_figure_holds_the_numbers_and_marks_the_baseline(swept: Comparison) -> None:
    (figure,) = charts.all_figures(swept)[""]
    assert figure.name == "sweep-weight" and "the baseline, 0" in figure.caption
    text = figure.spec["data"]["values"]
    drawn = pd.read_csv(io.StringIO(text))
    mine = drawn[drawn["panel"] == "Scheduled pods"]
    assert mine["y"].tolist() == pytest.approx(sweep(swept, "weight", [SCHEDULED])["y"].tolist(), rel=1e-4)
    assert drawn.loc[drawn["baseline"] == 1, "x"].unique().tolist() == [0.0]


def test_the_figure_is_on_the_first_screen_and_in_files(weights: Path, swept: Comparison) -> None:
    page = write_report(weights, comparison=swept)
    text = page.read_text()
    assert text.index('id="sweep-weight"') < text.index("<details")
    files = {path.name for path in (page.parent / "figures").iterdir()}
    assert {"sweep-weight.svg", "sweep-weight.pdf"} <= files


def test_policies_are_lines_where_the_baseline_is_a_policy(tmp_path: Path) -> None:
    policies = {"default": Effect(fail=0.2), "other": Effect(placement=1)}
    made = fabricate(tmp_path, Plan(policies, traces=("5", "1", "25"), seeds=(1,), pods=60, samples=20))
    comparison = compare(open_results(renamed(made, "trace", "load")))
    frame = sweep(comparison, "load", [SCHEDULED])
    assert list(frame["line"]) == ["default"] * 3 + ["other"] * 3
    assert list(frame["x"]) == [1.0, 5.0, 25.0] * 2
    at_25 = frame[(frame["line"] == "other") & (frame["x"] == 25)].iloc[0]
    row = comparison.row("other", "25", "scheduled_pods")
    assert at_25["y"] == pytest.approx(comparison.mean("default", "25", "scheduled_pods") + row["diff"])
    assert charts.all_figures(comparison)[""][0].name == "sweep-load"


def test_names_and_seeds_are_no_sweep(found: Comparison, swept: Comparison) -> None:
    assert axis_scales(found.results) == {} and list(axis_scales(swept.results)) == ["weight"]


def grid_of(policies: int, loads: dict[str, float], sizes: list[str]) -> Comparison:
    """Invent a grid in which policy i waits 10 + i times the load's factor in the mean."""
    spread = np.array([-1.0, 0.0, 1.0])
    axes = {f"{load} {size}": {"load": load, "nodes": size} for load in loads for size in sizes}
    names = [f"p{i}" for i in range(policies)]
    values = {
        workload: {name: {"job_wait_mean": (10 + i) * loads[cell["load"]] + spread} for i, name in enumerate(names)}
        for workload, cell in axes.items()
    }
    comparison = invented(values)
    comparison.results.axes = {"policy": names, "load": list(loads), "nodes": sizes}
    cells = {(name, workload): {"policy": name, **cell} for name in names for workload, cell in axes.items()}
    return replace(comparison, cells=cells)


def test_each_setting_is_named_with_its_axis() -> None:
    comparison = invented({load: {"a": {"job_wait_mean": [1.0]}, "b": {"job_wait_mean": [2.0]}} for load in "12"})
    comparison.results.axes = {"policy": ["a", "b"], "load": ["1", "2"]}
    assert list(comparison.answer.workloads.values()) == ["load 1", "load 2"]


def test_no_number_of_policies_drops_a_curve() -> None:
    figure = sweeps(grid_of(14, {"0.5": 1, "1": 2, "2": 3}, ["4", "8"]))[0]
    assert figure.name == "sweep-load"
    drawn = pd.read_csv(io.StringIO(figure.spec["data"]["values"]))
    lines = drawn.groupby("panel", sort=False)["line"].agg(set)
    assert len(lines) == 4 and all("p0" in panel and len(panel) <= 9 for panel in lines)
    assert len(drawn.drop_duplicates(["line", "x"])) == 14 * 3
    # The baseline has a band too: t(2) = 4.303 standard errors of 1 / sqrt(3).
    first = drawn.iloc[0]
    assert [first["lo"], first["y"], first["hi"]] == pytest.approx([10 - 2.484, 10, 10 + 2.484], abs=1e-3)


@pytest.mark.parametrize(("panels", "inches"), [(4, 3.33), (8, 3.33), (20, 7)])
def test_a_figure_of_many_panels_fits_a_page_with_text_of_at_least_7_pt(panels: int, inches: float) -> None:
    figure = sweeps(grid_of(3, {"1": 1, "2": 2}, [f"size {number}" for number in range(panels)]))[0]
    sizes = re.search(r'width="([\d.]+)pt" height="([\d.]+)pt" viewBox="0 0 ([\d.]+)', figure.svg(3.33))
    width, height, units = map(float, sizes.groups())
    assert width == pytest.approx(72 * inches, abs=0.5) and height <= 72 * 7.5
    assert 8 * width / units >= 7


def test_each_line_has_its_own_marker_in_a_printed_figure() -> None:
    svg = sweeps(grid_of(5, {"1": 1, "2": 2}, ["4"]))[0].svg(7)
    markers = re.search(r'class="mark-symbol role-mark.*?</g>', svg)[0]
    assert len(set(re.findall(r' d="([^"]+)"', markers))) == 5
    assert len(set(re.findall(r'stroke-dasharray="([^"]+)"', svg))) == 5


def test_shares_of_a_cluster_lie_on_a_scale() -> None:
    comparison = grid_of(2, {"1": 1}, ["50%", "100%"])
    assert axis_scales(comparison.results) == {"nodes": ({"50%": 50, "100%": 100}, "%")}


def test_the_heat_map_shades_every_loss_towards_orange() -> None:
    factors = {"a": 1.02, "b": 1.3, "c": 3.6}
    base = np.array([10.0, 20.0])
    waits = {name: {"base": {"job_wait_mean": base}, "p": {"job_wait_mean": f * base}} for name, f in factors.items()}
    (figure,) = matrix(invented(waits))
    svg = figure.svg(7)
    colours = [tuple(map(int, one)) for one in re.findall(r'fill="rgb\((\d+), ?(\d+), ?(\d+)\)"', svg)]
    assert len(set(colours)) == 3 and all(red >= green >= blue for red, green, blue in colours)
    assert re.findall(r">(\+[^<]*)<", svg) == ["+2.0%", "+30%", "+260%"]


def test_the_band_of_a_resampled_trace_is_not_narrowed_by_its_draws() -> None:
    draws = 100 + np.tile([-3.0, 3.0], 6)
    comparison = invented({"base": {"job_wait_mean": draws}, "p": {"job_wait_mean": draws / 2}})
    comparison = replace(comparison, resampled={"demo": "days"})
    # Seven parts give a variance of 9 * 7 / 6, and t(6) = 2.447.
    margin = 2.447 * (9 * 7 / 6) ** 0.5
    interval = own_interval(comparison, "base", "demo", ("job_wait_mean", ""), draws)
    assert interval == pytest.approx((100 - margin, 100 + margin), abs=0.01)
