"""Verdicts from the periods of one replay."""

import numpy as np
import pandas as pd
import pytest
from rich.console import Console
from scipy import stats

import ksched
from ksched.errors import InputError
from ksched.report.analysis.periods import period_waits
from ksched.report.analysis.reasons import Reason
from ksched.report.data.results import RunTables
from ksched.report.page.screen import one_screen
from tests.benchmarks.period_rates import coin_trace, procedure
from tests.unit.report.answers import finding

pytestmark = pytest.mark.slow
NODE = [{"name": "n", "cpu": 1, "mem_gb": 8}]


class Newest:
    name = "Newest"

    def plan_jobs(self, plan, jobs, nodes):
        plan.fill(np.arange(len(jobs))[::-1])


def pairs(run_times):
    """Submit two jobs at the start of each 1,000 s. One waits for the other."""
    rows = [(1000 * period, run) for period, runs in enumerate(run_times) for run in runs]
    return pd.DataFrame([*rows, (1000 * len(run_times), 1)], columns=["submit", "run"]).assign(cpu=1, mem_gb=1)


def evaluate(jobs, policies=None, **options):
    options = {"replicates": {"periods": 12}, "primary": ["job_wait_mean"], "jobs": 1, "progress": False} | options
    return ksched.evaluate(policies or {"oldest": "Fifo", "newest": Newest}, jobs, nodes=NODE, **options).comparison


def row_of(comparison, metric="job_wait_mean"):
    return comparison.row("newest", comparison.workloads[0], metric)


def test_the_change_is_the_whole_replays_and_the_test_is_over_periods():
    run_times = [(100, 110), (), *((100 + 20 * period, 50) for period in range(10))]
    comparison = evaluate(pairs(run_times), primary=["job_wait_mean", "imbalance_mean.cpu", "job_completion_p999"])
    first, second = np.array(list(filter(None, run_times))).T
    row = row_of(comparison)
    assert len({run.run_id for run in comparison.results.finished}) == 2
    assert row["relative"] == pytest.approx(100 * (second.sum() / first.sum() - 1))
    assert row["p_typical"] == pytest.approx(stats.wilcoxon(np.log(second / first)).pvalue)
    assert (row["verdict"], row["n_better"], row["n_worse"]) == ("better", 10, 1)
    assert "10 of 11 periods" in finding(comparison)
    untested = row_of(comparison, "job_completion_p999")
    assert (untested["verdict"], untested["note"]) == ("untested", Reason.UNTESTED_METRIC)


def test_no_verdict_contradicts_the_whole_replay():
    row = row_of(evaluate(pairs([(300, 600), *[(10, 1)] * 11])))
    assert row["p_typical"] < 0.05 and row["typical"] < 0 < row["diff"]
    assert (row["verdict"], row["note"]) == ("undecided", Reason.OPPOSITE_MEANS)


def test_the_screen_says_why_a_rival_has_no_verdict(capsys):
    policies = {"oldest": "Fifo", "mine": {}, "newest": Newest}
    comparison = evaluate(pairs([(300, 600), *[(10, 1)] * 11]), policies, focus=["mine"])
    Console(width=200).print(one_screen(comparison, 200))
    assert f"newest: no verdict, because {Reason.OPPOSITE_MEANS}" in capsys.readouterr().out


def test_a_backlog_that_outlasts_the_periods_gives_no_verdict():
    row = row_of(evaluate(pairs([(3000, 100)] * 12)))
    assert (row["verdict"], row["note"]) == ("untested", Reason.CONGESTED)
    assert np.isnan(row["typical_lo"])


def test_a_suspended_job_waits_when_it_is_suspended():
    # The first job waits from 900 to 1,300 s, and its period ends at 1,000 s.
    jobs = pd.DataFrame({"submit": [0, 900, 12_000], "run": [5000, 400, 100], "cpu": 1, "mem_gb": 1})
    replay = {"estimates": "run-time", "expand": "pods"}
    periods = evaluate(jobs, ["ShortestRemainingTime"], replay=replay, on_preemption="resume").results.finished
    waits = period_waits(RunTables(periods[0]).replay, periods)
    assert waits.totals_s.tolist() == [400] + [0] * 11
    assert waits.crossing == pytest.approx(0.75)


@pytest.mark.parametrize("option", [{"separate": True}, {"length": "1h"}, {"windows": 3}, {"warm_up": "9d"}])
def test_periods_cover_one_whole_replay(option):
    with pytest.raises(InputError, match="periods"):
        evaluate(pairs([(1, 1)]), replicates={"periods": 12} | option)


def test_coin_flips_rarely_get_a_verdict():
    rows = []
    for seed in range(14):
        random = np.random.default_rng(seed)
        jobs = pd.DataFrame({"submit": random.exponential(300, 200).cumsum(), "run": random.lognormal(6, 0.7, 200)})
        trace = coin_trace(jobs.assign(cpu=random.integers(1, 3, 200)), 3, 0.85, random, by_hour=False)
        rows += procedure(trace, falls_back=False)
    assert len(rows) >= 10
    assert sum(row["job_wait_mean"] for row in rows) <= 2
