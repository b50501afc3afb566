"""Windows of one continuous replay, policy variants, and what a report says without a test."""

import shutil
from types import SimpleNamespace

import numpy as np
import pandas as pd
import pytest
from typer.testing import CliRunner

import ksched
from ksched.cli.app import app
from ksched.cli.report import report_if_changed
from ksched.errors import PluginError
from ksched.report import RunTables, all_metrics
from ksched.report.analysis.reasons import Reason
from ksched.report.answer import validity
from ksched.report.charts.by_policy import by_seed
from ksched.report.page.sections.explanation import explanation
from tests.unit.report.answers import finding

from . import random_windows
from .invented import invented
from .window_policies import Lifo

NODE = [{"name": "n0", "cpu": 4, "mem_gb": 64}]
ENERGY = {"carbon": [400] * 9 + [200] * 7 + [400] * 8, "switch_off_empty": True}


def evaluate(policies, submits, run=100, **keys):
    jobs = pd.DataFrame({"job": [f"j{i}" for i in range(len(submits))], "submit": submits, "run": run})
    keys = {"replay": {"expand": "pods"}, "primary": ["job_wait_mean"], **keys}
    return ksched.evaluate(policies, jobs.assign(cpu=4, mem_gb=1), nodes=NODE, jobs=1, progress=False, **keys)


def delay(**args):
    return {"plugins": [f"{random_windows.FILE}:Delay"], "args": {"Delay": args}}


@pytest.fixture(scope="module")
def overloaded():
    """48 jobs of 100 s arrive every 80 s, so that job i waits 20 i seconds under Fifo."""
    return evaluate({"fifo": "Fifo", "lifo": Lifo}, 80 * np.arange(48), replicates={"windows": 4}, energy=ENERGY)


@pytest.mark.slow
def test_every_headline_value_is_that_of_the_whole_replay(overloaded):
    whole = evaluate({"fifo": "Fifo", "lifo": Lifo}, 80 * np.arange(48), energy=ENERGY)
    columns = ["metric", "part", "value", "baseline", "diff"]
    pd.testing.assert_frame_equal(overloaded.comparison.frame[columns], whole.comparison.frame[columns])
    pd.testing.assert_frame_equal(overloaded.summary(), whole.summary())
    assert overloaded.summary("job_wait_mean")["job_wait_mean"].tolist() == [470, 470]
    assert len(overloaded.sweep.plan.runs) == 2


@pytest.mark.slow
def test_a_window_has_its_own_jobs_and_the_backlog_of_the_earlier_ones(overloaded):
    expected = [110, 350, 590, 830]
    jobs = overloaded.table("jobs", policy="fifo")
    assert jobs["job"].is_unique and jobs.groupby("seed")["wait_s"].mean().tolist() == expected
    assert len(overloaded.table("pods", ["node"], policy="fifo", seed=2)) == 12
    assert overloaded.table("decisions", ["t_us"], seed=2)["t_us"].between(960e6, 1920e6, inclusive="left").all()
    listed = ksched.results(overloaded.directory, only=["policy=fifo"], metrics=["job_wait_mean"])
    assert (listed["seed"].tolist(), listed["job_wait_mean"].tolist()) == (list("1234"), expected)
    energy = overloaded.comparison.per_run.query("metric == 'energy' and policy == 'fifo'")["value"]
    assert energy.sum() == pytest.approx(overloaded.summary("energy")["energy"]["fifo"])


@pytest.mark.slow
def test_windows_have_no_verdict_and_the_report_says_why(overloaded, tmp_path):
    row = overloaded.comparison.frame.query("metric == 'job_wait_mean'").iloc[0]
    assert (row["verdict"], row["diff"], row["note"]) == ("untested", 0, Reason.WINDOWS)
    text = " ".join(repr(overloaded).split())
    assert "A single replay gives no verdict" in text and "not significant" not in text
    assert "2 of 2" in overloaded.report(tmp_path, figures=False).read_text()


@pytest.mark.slow
def test_the_bar_among_the_windows_is_the_value_of_the_table(overloaded, monkeypatch):
    frames = []
    monkeypatch.setattr("ksched.report.charts.by_policy.chart", lambda frame, *_, **__: frames.append(frame) or {})
    by_seed(ksched.compare(overloaded.results, primary=["job_wait_p99"]), "jobs")
    fifo = frames[0].query("policy == 'fifo'")
    assert fifo["mean"].iloc[0] / fifo["value"].min() == pytest.approx(47 / 11, rel=0.02)  # not the mean, 29 / 11


@pytest.mark.slow
def test_windows_reopen_as_the_run_that_was_stored(overloaded):
    session = ksched.open_run(overloaded.directory, policy="lifo", seed=3)
    assert session.spec.run_id == overloaded.results.finished[-1].run_id


@pytest.mark.slow
def test_windows_that_all_agree_are_counted_but_not_tested():
    rng = np.random.default_rng(1)
    result = evaluate({"fifo": "Fifo", "late": delay()}, rng.exponential(300, 100).cumsum(), replicates={"windows": 8})
    row = result.comparison.frame.query("metric == 'job_wait_mean'").iloc[0]
    assert (row["verdict"], row["diff"], row["n_worse"]) == ("untested", pytest.approx(20), 8)
    assert row[["lo", "hi", "p", "typical_lo", "typical_hi", "p_holm"]].isna().all()


@pytest.mark.slow
def test_waiting_that_is_moved_onto_the_warm_up_wins_nothing():
    submits = np.concatenate([np.zeros(8), 100 + 105 * np.arange(40)])
    policies = {"fifo": "Fifo", "hold": delay(seconds=5000, before_s=1)}
    result = evaluate(policies, submits, replicates={"windows": 2, "warm_up": "50s"})
    row = result.comparison.frame.query("metric == 'job_wait_mean'").iloc[0]
    assert row["diff"] < 0 and row["verdict"] != "better" and "is better" not in finding(result.comparison)


def hold_early_jobs(policies, **keys):
    """Eight jobs at time 0, then a queue that grows. Holding the eight helps the others, and raises the mean wait."""
    submits = np.concatenate([np.zeros(8), 100 + 80 * np.arange(24)])
    return evaluate(policies | {"hold": delay(seconds=5000, before_s=1)}, submits, **keys)


@pytest.mark.slow
@pytest.mark.parametrize(
    "keys",
    [
        {"replicates": {"windows": 4, "warm_up": "50s"}},
        {"replicates": {"windows": 4}, "seed": [3, 4]},
        {"replicates": {"windows": 4}, "seed": [4], "baseline": "hold"},
    ],
    ids=["warm-up", "seeds", "one window, baseline leads"],
)
def test_a_lead_that_the_whole_replay_reverses_names_no_winner(keys):
    result = hold_early_jobs({"fifo": "Fifo"}, **keys)
    text = " ".join(repr(result).split())
    assert "there is no winner" in text and "ahead" not in text and "exact" not in text
    # The waits add up to 2,800 + 22,320 s under fifo, and to 42,800 + 5,520 s under hold.
    whole = "48% lower" if "baseline" in keys else "92% higher"
    assert f"Over all jobs, it has {whole} mean job wait" in text
    row = result.comparison.frame.query("metric == 'job_wait_mean'").iloc[0]
    assert (
        row["verdict"] == "untested" and f"over all jobs: {'−48.0' if 'baseline' in keys else '+92.4'}%" in row["note"]
    )


@pytest.mark.slow
def test_the_leader_of_the_windows_must_also_beat_the_other_policies_on_the_whole_replay():
    policies = {"late": delay(seconds=3000), "fifo": "Fifo"}
    comparison = hold_early_jobs(policies, replicates={"windows": 2, "warm_up": "50s"}).comparison
    text = finding(comparison)
    assert comparison.answer.matchups[-1].result.other == "fifo"
    assert "there is no winner, because the jobs that are not measured offset it" in text


@pytest.mark.slow
def test_a_tie_in_the_windows_does_not_hide_a_difference_outside_them():
    policies, keys = {"hold": delay(before_s=1), "fifo": "Fifo"}, {"replicates": {"windows": 2, "warm_up": "50s"}}
    text = finding(evaluate(policies, 200 * np.arange(5), **keys).comparison)
    assert "Over all jobs, it has 100% lower mean job wait" in text and "No policy does better" not in text


@pytest.mark.slow
def test_the_whole_replay_is_stated_for_each_workload():
    axes = {"cluster": {"a": {}, "b": {}}}
    text = finding(hold_early_jobs({"fifo": "Fifo"}, replicates={"windows": 2}, seed=[2], axes=axes).comparison)
    assert "over both settings" in text and "the jobs that are not measured offset it" in text


@pytest.mark.slow
@pytest.mark.parametrize(("seeds", "span"), [([3, 4], 23 * 80), ([1, 4], 23 * 80), ([2, 3], 24 * 80)])
def test_the_offered_load_of_windows_leaves_out_the_drain(overloaded, seeds, span):
    comparison = ksched.compare(overloaded.results.of_seeds(list(map(str, seeds))))
    (profile,) = comparison.profiles["jobs"]
    assert profile.span_s == span and profile.load["cpu"] == pytest.approx(24 * 100 / span)


@pytest.mark.slow
def test_sampled_windows_keep_the_clock_and_are_weighted_by_time():
    submits = [0, *(3600 * (24 * day + 10) + 200 * i for day in (1, 2, 3) for i in range(day))]
    result = evaluate({"fifo": "Fifo"}, submits, replicates={"starts": ["72h", "24h"], "length": "24h"}, energy=ENERGY)
    values = result.summary(["submitted_jobs", "allocation_mean.cpu", "carbon", "energy"]).iloc[0]
    assert values["submitted_jobs"] == 4 and values["allocation_mean.cpu"] == pytest.approx(100 * 400 / (2 * 86400))
    assert 1000 * values["carbon"] / values["energy"] == pytest.approx(200)
    assert [all_metrics()["submitted_jobs"](RunTables(run))[""] for run in result.results.finished] == [3, 1]


@pytest.mark.slow
def test_separate_windows_warn_and_those_of_earlier_releases_reopen(tmp_path):
    result = evaluate({"fifo": "Fifo"}, 80 * np.arange(16), replicates={"windows": 2, "separate": True})
    assert "again without `separate`" in " ".join(validity.warnings(result.comparison))
    earlier = shutil.copytree(result.directory, tmp_path / "earlier")
    file = earlier / "experiment.yaml"
    file.write_text(file.read_text().replace("separate: true", "separate: false"))
    listed = " ".join(CliRunner().invoke(app, ["results", str(earlier)]).stderr.split())
    assert "replayed separately" in listed and "earlier release" in listed and "`separate`" not in listed
    assert ksched.open_run(earlier, seed=2).spec.run_id == result.results.finished[1].run_id


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(2))
def test_random_workloads_agree_with_their_whole_replay(seed, tmp_path):
    assert random_windows.check(seed, tmp_path)


@pytest.mark.slow
def test_an_axis_that_only_policies_use_makes_variants():
    late = delay(seconds="${hold}")
    result = evaluate({"fifo": "Fifo", "late": late}, 500 * np.arange(6), axes={"hold": [30, 10]}, seed=[1, 2])
    comparison = result.comparison
    assert comparison.policies == ("fifo", "late, hold 30", "late, hold 10") and len(comparison.workloads) == 1
    assert result.summary("job_wait_mean")["job_wait_mean"].tolist() == [0, 30, 10]
    assert "late is best with hold 10" in explanation(comparison)[0]


@pytest.mark.slow
def test_a_summary_computes_only_the_metrics_asked_for():
    def broken(run):
        raise AssertionError

    result = evaluate({"fifo": "Fifo"}, [0, 50], metrics=[broken])
    assert result.summary("job_wait_mean").to_numpy().tolist() == [[25]]
    with pytest.raises(PluginError, match="broken"):
        result.summary()


@pytest.mark.slow
def test_compare_prints_its_verdict_first_and_draws_figures_on_request(overloaded, tmp_path, monkeypatch, capsys):
    directory, calls = shutil.copytree(overloaded.directory, tmp_path / "results"), []

    def write_report(directory, *, comparison, figures, details):
        calls.append((figures, "A single replay gives no verdict" in " ".join(capsys.readouterr().out.split())))
        return directory / "report" / "index.html"

    monkeypatch.setattr("ksched.report.write.write_report", write_report)
    monkeypatch.setattr("ksched.report.cache.is_cacheable", lambda experiment: False)
    shutil.rmtree(directory / "report", ignore_errors=True)
    sweep = SimpleNamespace(directory=directory, own_results=lambda: ksched.open_results(directory))
    report_if_changed(sweep)
    (directory / "report" / "figures").mkdir(parents=True)
    report_if_changed(sweep)
    assert calls == [(False, True), (True, True)]


def test_one_replicate_on_several_workloads_is_not_called_not_significant():
    comparison = invented({w: {"a": {"job_wait_mean": [1.0]}, "b": {"job_wait_mean": [9.0]}} for w in ("x", "y")})
    assert "over both settings (9.00 s against 1.00 s), which was not tested" in str(comparison.answer)
