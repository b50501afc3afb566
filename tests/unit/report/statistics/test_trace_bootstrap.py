"""The change on a recorded trace: against a computation by hand, and how often it gives a verdict."""

import math

import numpy as np
import pandas as pd
import pytest
from scipy import stats

import ksched
from ksched.report.analysis.estimates import has_few_incidents
from ksched.report.statistics.trace_bootstrap import trace_change
from tests.benchmarks.verdict_rates import REPLAY, false_verdicts, pool


@pytest.mark.parametrize(("draws", "freedom"), [(6, 5), (12, 6), (48, 6)])
def test_the_change_is_the_traces_own_and_the_spread_its_error(draws, freedom):
    baseline = 10.0 + np.arange(draws)
    change = trace_change((50, 100), baseline * np.exp([-0.2, -0.4] * (draws // 2)), baseline)
    error = math.hypot(0.1, math.log(2) - 0.3) * math.sqrt(7 / 6)  # the draws' spread and their bias
    factor = math.exp(stats.t.ppf(0.975, freedom) * error)
    assert change.is_relative
    assert (change.estimate, change.low, change.high) == pytest.approx((-50, 50 / factor - 100, 50 * factor - 100))
    assert change.p == pytest.approx(2 * stats.t.sf(math.log(2) / error, freedom))


def test_a_zero_makes_the_change_a_difference():
    change = trace_change((1, 5), [0, 2] * 3, [4] * 6)
    assert not change.is_relative
    assert (change.low, change.high) == pytest.approx(stats.t.interval(0.95, 5, -4, math.sqrt(2 * 7 / 6)))


@pytest.mark.parametrize(
    ("own", "values"),
    [(1, [1, 2, 3, 1, 2, math.nan]), (math.nan, [1, 2, 3] * 2), (1, [4] * 6)],
    ids=["five draws", "no own value", "only ties"],
)
def test_without_a_standard_error_there_is_no_test(own, values):
    change = trace_change((own, 4), values, [4] * 6)
    assert np.isnan([change.low, change.high, change.p]).all()


@pytest.mark.slow
def test_more_draws_do_not_narrow_the_interval():
    samples = np.random.default_rng(0).lognormal(0, 0.2, (400, 48))

    def mean_width(draws):
        changes = [trace_change((1, 1), sample[:draws], np.ones(draws)) for sample in samples]
        return np.mean([change.high - change.low for change in changes])

    assert 1 <= mean_width(48) / mean_width(12) < 1.05


def heavy_tailed_jobs(count, random):
    submit = random.exponential(600, count).cumsum().round()
    run = np.ceil(random.lognormal(6.5, 1.2, count))
    return pd.DataFrame({"submit": submit, "run": run, "cpu": random.choice([1, 2, 4], count)})


@pytest.mark.slow
def test_coin_flips_rarely_get_a_verdict():
    rows = []
    for seed in range(14):
        random = np.random.default_rng(seed)
        rows += false_verdicts(heavy_tailed_jobs(40, random), 0.95, random, by_hour=seed % 2, draws={"days": (12,)})
    table = pd.DataFrame(rows)
    assert (table["metric"] == "mean wait").sum() >= 10
    assert table["verdict"].mean() <= 0.07


@pytest.mark.slow
def test_shortest_first_keeps_its_verdict_against_strict_fifo():
    jobs = heavy_tailed_jobs(120, np.random.default_rng(0))
    options = {"replay": REPLAY, "replicates": {"draws": 12}, "primary": ["job_wait_mean"], "progress": False}
    result = ksched.evaluate(
        {"fifo": "fcfs", "sjf": "ShortestJobFirst"}, jobs, nodes=pool(jobs, 0.95), jobs=1, **options
    )
    comparison = result.comparison
    assert comparison.row("sjf", comparison.workloads[0], "job_wait_mean")["verdict"] == "better"


@pytest.mark.slow
def test_one_incident_gets_no_verdict_even_if_it_moves_the_end_of_the_run():
    quiet = [(100 * number, 10 + number) for number in range(40)]
    burst = [(4000, 5), (4000, 5), (4001, 3000), (4001, 2000)] + [(4002, 100)] * 10
    jobs = pd.DataFrame(quiet + burst, columns=["submit", "run"]).assign(cpu=1)
    nodes = [{"name": "pool", "cpu": 2, "mem_gb": 1}]
    policies = {"fifo": "fcfs", "sjf": {"plugins": ["ShortestJobFirst"]}}
    options = {"replay": REPLAY, "replicates": {"draws": 6}, "primary": ["job_wait_mean"], "progress": False}
    comparison = ksched.evaluate(policies, jobs, nodes=nodes, jobs=1, **options).comparison
    row = comparison.row("sjf", comparison.workloads[0], "job_wait_mean")
    assert row["verdict"] == "undecided"
    assert has_few_incidents(*comparison._differences.estimator._collected.times_by_period.values())
