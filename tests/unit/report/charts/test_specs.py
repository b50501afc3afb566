"""Axes, tooltips and sizes of charts, read from their specifications."""

import io
import json
from types import SimpleNamespace

import pandas as pd
import pytest

from ksched.report.analysis.work import Work
from ksched.report.charts import all_figures, by_policy, curves, heat_maps
from ksched.report.charts.figure import VERDICT_COLOURS
from ksched.report.charts.spec import Quantity, policy_lines, time_axis, tooltip
from ksched.report.charts.sweep import _x_encoding
from ksched.report.page import metric_tables
from ksched.report.page.sections.fairness import shares_figure
from ksched.report.page.summary_table import summary_table
from ksched.report.page.tables import Section, metric_cell, part_table
from tests.unit.report.invented import invented

WAIT = "job_wait_mean"
BASE = [100, 110, 120, 130, 140, 150, 160, 170]
BETTER = [50, 56, 59, 66, 71, 74, 83, 84]


def data_of(figure):
    return pd.read_csv(io.StringIO(figure.spec["data"]["values"]), keep_default_na=False)


@pytest.mark.parametrize(
    ("seconds", "unit"),
    [(299, "seconds"), (300, "minutes"), (7199, "minutes"), (7200, "hours"), (172_799, "hours"), (172_800, "days")],
)
def test_a_time_axis_has_the_largest_unit_that_suits_it(seconds, unit):
    assert time_axis(seconds).title == f"Time ({unit})"


def test_a_title_has_its_unit_once():
    titles = [
        Quantity("x", *named).title for named in (("Load", "%"), ("Load", ""), ("Load", None), ("Busy nodes", "nodes"))
    ]
    assert titles == ["Load (%)", "Load", "Load", "Busy nodes"]
    assert [row["title"] for row in tooltip("policy", lo="Minimum")] == ["Policy", "Minimum"]


@pytest.mark.parametrize(("highest", "has_band"), [([1, 2], False), ([1, 3], True)])
def test_lines_follow_their_options_and_name_only_a_band_that_exists(found_small, highest, has_band):
    frame = pd.DataFrame({"policy": "default", "x": [0, 1], "y": [1, 2], "lo": [1, 2], "hi": highest})
    options = {"x_options": {"title": "across"}, "y_options": {"title": "up"}}
    _, line = policy_lines(found_small, frame, Quantity("x", "X"), Quantity("y", "Y"), **options)
    assert [line["encoding"][axis]["title"] for axis in "xy"] == ["across", "up"]
    assert ("Maximum" in [row["title"] for row in line["encoding"]["tooltip"]]) == has_band


@pytest.mark.parametrize("panels", [["a", "a"], ["a", "b"]])
def test_a_curve_over_time_shows_the_faults_up_to_its_end(found_small, panels):
    frame = pd.DataFrame({"policy": "default", "x": [0.0, 600.0], "panel": panels, "quantity": "Pods", "unit": ""})
    marks = pd.DataFrame({"begin_s": [120], "end_s": [900], "fault": ["crash"]})
    (figure,) = curves.time_figures(found_small, "demo", frame.assign(value=1, lo=1, hi=1), "n", "N", marks=marks)
    assert data_of(figure)["x"].tolist() == [0, 10]
    assert ("facet" in figure.spec) == (panels[0] != panels[1])
    assert '"begin": 2.0, "end": 10.0' in json.dumps(figure.spec)

    lines = frame.assign(resource="cpu", imbalance=1, imbalance_lo=1, imbalance_hi=1)
    figure = curves.progress(found_small, "demo", lines, "imbalance", marks)
    assert data_of(figure)["x"].tolist() == [0, 10]
    assert '"begin": 2.0, "end": 10.0' in json.dumps(figure.spec)


@pytest.mark.slow
def test_each_chart_of_a_run_of_minutes_has_that_unit_and_space_for_its_rows(found):
    figures = {figure.name: figure for figure in all_figures(found)["demo"]}
    timed = [text for text in (json.dumps(figure.spec) for figure in figures.values()) if "Time (" in text]
    assert len(timed) > 2
    assert not any("Time (seconds)" in text for text in timed)
    for view in figures["seeds"].spec["concat"]:
        assert view["height"] >= 20 * len(found.policies)


def test_changes_have_a_row_for_each_policy_and_an_interval_where_one_was_tested():
    values = {"default": BASE, "same": BASE, **{f"p{number}": BETTER for number in range(3)}}
    comparison = invented({policy: {WAIT: seeds} for policy, seeds in values.items()})
    (figure,) = by_policy.change(comparison, "demo")
    points = data_of(figure).query("verdict != ''").set_index("policy")
    assert points.loc["p0", "interval"] not in ("", "none")
    assert points.loc["same", "interval"] == "none"
    assert "unadjusted" in json.dumps(figure.spec)
    assert figure.spec["spec"]["height"] >= 20 * len(points)
    assert by_policy.change(invented({"default": {WAIT: BASE}, "same": {WAIT: BASE}}), "demo") == []


@pytest.mark.parametrize(
    ("workloads", "head"), [(["a"], "Mean job wait: mine"), (["a", "b"], "Mean job wait, a: mine")]
)
def test_the_table_of_tests_names_workloads_only_if_there_are_several(workloads, head):
    comparison = invented({name: {"default": {WAIT: BASE}, "mine": {WAIT: BETTER}} for name in workloads})
    table = metric_tables.tests_table(comparison)
    name, cells = table.rows[0]
    shown = dict(zip(table.columns, (cell.text for cell in cells), strict=True))
    assert (name, shown["verdict"], shown["better/tied/worse"]) == (head, "better", "8/0/0")
    assert f"95% CI: {shown['95% CI']}" in metric_cell(comparison, "mine", "a", comparison.answer.column).hint


def test_other_metrics_leave_out_what_is_equal_or_repeated():
    same = {"allocation_mean.cpu": BASE}
    default = same | {WAIT: BASE, "pending_mean": BASE, "job_wait_p50": BASE, "job_wait_max": BETTER}
    mine = same | {WAIT: BETTER, "pending_mean": BETTER, "job_wait_p50": [1] * 8, "job_wait_max": BASE}
    comparison = invented({"a": {"default": default, "mine": mine}}, primary=[WAIT])
    rows = metric_tables.other_metrics_table(comparison, "a", []).rows
    assert [name for name, _ in rows] == ["Median job wait", "Maximum job wait"]


@pytest.mark.parametrize(("metric", "unit"), [("imbalance_mean.cpu", "(pp)"), (WAIT, "(%)")])
def test_a_percentage_changes_by_points(metric, unit):
    (figure,) = by_policy.change(invented({"default": {metric: BETTER}, "mine": {metric: [*BETTER[1:], 90]}}), "demo")
    assert data_of(figure)["panel"][0].endswith(unit)


def test_shares_have_the_unit_of_their_last_time():
    shares = pd.DataFrame({"policy": "p", "time_s": [0, 600], "owner": "ann", "share": 1})
    assert data_of(shares_figure(shares, "user"))["time"].tolist() == [0, 10]


def test_swept_values_are_shown_with_the_digits_of_the_longest():
    _, swept = _x_encoding("weight", "", [1, 1.25])
    assert swept.texts(pd.DataFrame({"x": [1.25]})) == ["1.25"]


def test_a_metric_has_one_unit_in_all_rows_of_its_table_and_in_its_figures():
    """The baseline's zeros leave no ratio, so the changes are times too."""
    waits = {"short": [90.0, 100.0], "long": [20_000.0, 30_000.0]}
    values = {name: {"default": {WAIT: [0.0, 0.0]}, "mine": {WAIT: seeds}} for name, seeds in waits.items()}
    comparison = invented(values)
    table = summary_table(comparison, [(name, comparison.answer.column) for name in waits])
    assert [cells[1].text for _, cells in table.rows] == ["1.58 min", "416.7 min"]
    drawn = data_of(by_policy.over_workloads(comparison)[0])
    assert drawn["panel"].tolist() == ["short (min)", "long (min)"]
    assert drawn["diff"].tolist() == pytest.approx([95 / 60, 25_000 / 60], rel=1e-4)
    assert data_of(heat_maps.matrix(comparison)[0])["text"].tolist() == [cells[1].small for _, cells in table.rows]


def test_equal_values_without_a_test_are_equal():
    """Two seeds give no interval, and their differences cancel out."""
    comparison = invented({"default": {WAIT: [4, 6]}, "same": {WAIT: [6, 4]}, "other": {WAIT: [1, 2]}})
    points = data_of(by_policy.over_metrics(comparison, "demo")[0])
    assert dict(zip(points["policy"], points["result"], strict=True)) == {"same": "equal", "other": "no CI"}


def test_each_verdict_has_its_own_marker():
    assert len(set(by_policy._SHAPES.values())) == len(by_policy._SHAPES) == len(VERDICT_COLOURS)


@pytest.mark.parametrize(("end_s", "is_said"), [(4920, True), (6700, False)])
def test_a_time_axis_that_ends_before_a_run_says_so(end_s, is_said):
    runs = [SimpleNamespace(t_end_us=seconds * 10**6) for seconds in (4950, 6750)]
    assert curves.early_end(runs, end_s) == " The longest run continues until 112.5 min." * is_said


def test_a_part_that_a_section_hides_does_not_hide_the_overall_value():
    default = {
        WAIT: BASE,
        "slowdown_mean": BASE,
        "slowdown_by_class_mean.CPU": BASE,
        "slowdown_by_class_mean.long": BETTER,
    }
    mine = {name: [value / 2 for value in values] for name, values in default.items()}
    comparison = invented({"a": {"default": default, "mine": mine}}, primary=[WAIT])
    section = Section("", tables=part_table(comparison, "a", "slowdown_by_class_mean", "", {"long": "long jobs"}))
    ((name, _),) = metric_tables.other_metrics_table(comparison, "a", [section]).rows
    assert name.startswith("Mean slowdown") and "class" not in name


def test_an_untested_lead_with_less_work_is_marked_in_the_figure():
    values = {"default": {WAIT: [100]}, "mine": {WAIT: [50]}}
    comparison = invented({"a": values, "b": values}, work={"mine": Work(0.5, 0.5)})
    (figure,) = by_policy.over_workloads(comparison)
    assert set(data_of(figure)["result"]) == {"incomparable"}
