"""The automatic rival is the best of a panel of built-in policies, and a placebo never beats it."""

from pathlib import Path
from unittest.mock import Mock

import numpy as np
import pandas as pd
import pytest

import ksched
from ksched.experiments.study.panel_replays import _Goal
from ksched.report.analysis.panel import stored_ranking

pytestmark = pytest.mark.slow

NODES = pd.DataFrame({"name": list("abcd"), "cpu": [4, 8, 4, 8], "mem_gb": 32})
PLACEBO = """
import numpy as np

class Placebo:
    name = "Placebo"

    def score(self, cycle, pod, nodes):
        return np.full(len(nodes), 50)
"""


@pytest.fixture
def compared(cli):
    draw = np.random.default_rng(1)
    jobs = pd.DataFrame(
        {"submit": np.arange(40) * 20, "run": draw.integers(40, 90, 40), "cpu": draw.choice([1, 2], 40)}
    )
    Path("placebo.py").write_text(PLACEBO)

    def compare(*words, job_columns=None, node_columns=None):
        jobs.assign(**job_columns or {}).to_csv("jobs.csv", index=False)
        NODES.assign(**node_columns or {}).to_csv("nodes.csv", index=False)
        tables = ("jobs.csv", "--nodes", "nodes.csv", "--policy", "default+placebo.py")
        done = cli("compare", *tables, *words, "--draws", "0", "-j", "1", "--no-figures", "-o", "out")
        assert done.code == 0, done.err
        return ksched.compare(ksched.open_results("out")), " ".join(done.out.split())

    return compare


def values_of(comparison, metric):
    rows = comparison.per_run
    return rows[rows["metric"] == metric].groupby("policy")["value"].mean().to_dict()


def test_a_placebo_gains_nothing_in_preferences(compared):
    comparison, _ = compared(
        "--metric", "preferences_met", job_columns={"prefers": "disk=ssd"}, node_columns={"disk": ["ssd", *["hdd"] * 3]}
    )
    values = values_of(comparison, "preferences_met")
    assert comparison.baseline == "default"
    assert values["default+placebo"] == values["default"]
    assert "MostAllocated" in values


def test_a_specialist_that_beats_the_usual_rival_is_shown(compared):
    def deadlines(jobs):
        return jobs["submit"] + jobs["run"]

    words = ("--metric", "deadline_misses")
    comparison, summary = compared(
        *words, job_columns={"deadline": deadlines}, node_columns={"speed": [0.5, 2, 0.5, 2]}
    )
    values = values_of(comparison, "deadline_misses")
    ranking = stored_ranking(comparison.results)
    assert {"default", "edf", "mct"} <= set(ranking.policies)
    assert values[ranking.winners[0]] == min(one.value for one in ranking.standings) == 0 < values["edf"]
    # Several members miss no deadline, so none is the best.
    assert f"Of {len(ranking.policies)} built-in policies, " in summary and "the best of" not in summary
    assert comparison.answer.panel_ties == tuple(one.policy for one in ranking.standings if one.value == 0)


def day(seed, jobs=40, gap=6):
    draw = np.random.default_rng(seed)
    sizes = {"run": draw.integers(40, 90, jobs), "cpu": draw.choice([1, 3, 4, 8], jobs, p=[0.5, 0.2, 0.2, 0.1])}
    return pd.DataFrame({"submit": np.arange(jobs) * gap} | sizes)


def studied(tables, **keys):
    Path("placebo.py").write_text(PLACEBO)
    keys |= {"nodes": NODES, "defaults": "auto", "primary": ["job_wait_mean"], "progress": False, "jobs": 1}
    return ksched.evaluate({"mine": "placebo.py"}, tables, **keys)


def test_the_panel_is_ranked_on_the_mean_of_all_tables(cli):
    result = studied([day(1, gap=500), day(2), day(3)])
    ranking = stored_ranking(result.results)
    means = result.summary("job_wait_mean")["job_wait_mean"]
    assert (ranking.axes, ranking.replicate) == ({}, "")
    for standing in ranking.standings:
        assert standing.value > 0 and standing.value == pytest.approx(means.get(standing.policy, standing.value))


@pytest.mark.parametrize("busiest", [0, 2])
def test_of_costly_tables_the_panel_takes_the_baselines_worst_and_names_no_best(cli, monkeypatch, busiest):
    monkeypatch.setattr("ksched.experiments.study.panel_replays._MAX_TOTAL_PODS", 500)
    result = studied([day(number, gap=3 if number == busiest else 12) for number in range(3)])
    (worst,) = {run.replicate_label for run in result.results.finished if run.axes["seed"] == str(busiest + 1)}
    summary = str(result.comparison.answer)
    assert f"were ranked on {worst} only" in summary and "the best of" not in summary


@pytest.mark.parametrize("long_gap, worst", [(3, "1"), (500, "2")])
def test_a_long_table_among_several_does_not_stop_the_panel(cli, monkeypatch, long_gap, worst):
    monkeypatch.setattr("ksched.experiments.study.panel_replays.MAX_PODS", 50)
    results = studied([day(1, 60, long_gap), day(2)]).results
    (label,) = {run.replicate_label for run in results.finished if run.axes["seed"] == worst}
    assert stored_ranking(results).replicate == label


@pytest.mark.parametrize("busy_first", [True, False])
def test_of_a_long_trace_the_panel_takes_the_window_in_which_jobs_wait(cli, monkeypatch, busy_first):
    monkeypatch.setattr("ksched.experiments.study.panel_replays.MAX_PODS", 60)
    gaps = np.repeat([3, 500] if busy_first else [500, 3], 60)
    result = studied(day(1, 120).assign(submit=np.cumsum(gaps)), replicates={"draws": 0})
    ranking = stored_ranking(result.results)
    assert ranking.replicate and min(one.value for one in ranking.standings) > 0
    assert result.comparison.answer.best_built_in == ""


def test_the_panel_has_the_values_of_the_study_if_periods_give_way_to_draws(cli):
    draw = np.random.default_rng(1)
    jobs = {"submit": np.arange(240) * 5, "run": draw.integers(100, 900, 240), "cpu": draw.integers(1, 5, 240)}
    pd.DataFrame(jobs).to_csv("jobs.csv", index=False)
    NODES.to_csv("nodes.csv", index=False)
    Path("mine.py").write_text(PLACEBO)
    done = cli(
        "compare", "jobs.csv", "--nodes", "nodes.csv", "--policy", "mine.py", "-j", "1", "--no-figures", "-o", "out"
    )
    assert "for periods: under" in done.err
    results = ksched.open_results("out")
    panel = {one.policy: one.value for one in stored_ranking(results).standings}
    itself = {run.axes["policy"]: run for run in results.finished if run.axes["seed"] == "0"}
    for policy in itself.keys() - {"mine"}:
        assert panel[policy] == pytest.approx(itself[policy].table("jobs")["wait_s"].mean())


def test_a_named_rival_skips_the_panel(compared):
    comparison, _ = compared("--rival", "WorstFit")
    assert stored_ranking(comparison.results) is None
    assert {"default", "WorstFit"} <= set(comparison.policies)


@pytest.mark.parametrize("rivals", [["best-fit"], ["best-fit", "FirstFit"]])
def test_a_metric_without_a_direction_names_only_a_single_rival(compared, rivals):
    comparison, _ = compared("--metric", "nodes_used", *(word for rival in rivals for word in ("--rival", rival)))
    opponents = {matchup.result.other for matchup in comparison.answer.matchups}
    assert opponents & set(rivals) == (set(rivals) if len(rivals) == 1 else set())


def test_heft_is_a_rival_on_a_workflow(compared):
    columns = {"job": range(40), "submit": 0, "after": [None, *(job // 3 for job in range(39))]}
    comparison, _ = compared(job_columns=columns, node_columns={"speed": [0.5, 2, 1, 1]})
    assert comparison.answer.column.metric == "makespan"
    assert {"heft", "cpop", "peft"} <= set(stored_ranking(comparison.results).policies)
    assert "heft" in comparison.policies


@pytest.mark.parametrize("better", ["lower", "higher"])
@pytest.mark.parametrize("values", [{}, {"cpu": np.nan}, {"gpu": 1.0}])
def test_a_table_without_a_value_is_never_the_baselines_worst(values, better):
    metric = Mock(return_value=values, better=better)
    assert _Goal(metric, "cpu").badness(None) == -np.inf
