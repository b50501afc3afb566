"""How the coverage command counts and prints, against known results and a plain recomputation."""

import math
from dataclasses import replace
from types import SimpleNamespace

import numpy as np
import pytest
from scipy import stats

from ksched.common.randomness import resampling_generator
from ksched.report.statistics import coverage
from ksched.report.statistics.coverage import DISTRIBUTIONS
from ksched.report.statistics.intervals import mean_interval
from ksched.report.statistics.signed_ranks import typical_change


def test_coverage_counts_the_intervals_that_hold_the_truth(monkeypatch: pytest.MonkeyPatch) -> None:
    """The true change is 10. Of four experiments, two hold it, one is too low and one too high."""
    policy = 100 + np.array([[10], [10], [6], [14]]) + np.tile([-0.1, 0.1], 4)
    chosen = SimpleNamespace(integers=lambda *_: np.arange(32).reshape(4, 8))
    monkeypatch.setattr(coverage, "_draws", lambda *_: {"SJF": policy.ravel(), "FIFO": np.full(32, 100.0)})
    monkeypatch.setattr(coverage, "resampling_generator", lambda _: chosen)
    assert coverage.draw_coverage("", "SJF", 8, rounds=4, seed=0) == (0.5, 0.5, 1)


def test_the_queues_are_what_their_names_say() -> None:
    for name, queue in coverage.QUEUES.items():
        load = "load varies" if queue.load_sigma else f"{queue.load:.0%} load"
        assert name == f"{load}, sigma {queue.size_sigma:g}"


def test_the_server_takes_the_lowest_rank_among_the_jobs_that_have_arrived() -> None:
    arrivals, sizes, ranks = np.array([[0, 0, 1, 3, 20, 20.5], [3, 2, 4, 1, 1, 1], [1, 5, 4, 2, 9, 0]])
    assert coverage.waits(arrivals, sizes, ranks).tolist() == [0, 8, 3, 0, 0, 0.5]


def plain_draws(name, count, seed):
    """Draw 150 jobs with a mean size of 1 at a load with the queue's mean, and serve them by each policy."""
    (load, size_sigma, load_sigma), rng = coverage.QUEUES[name], resampling_generator(f"{seed}/{name}")
    for _ in range(count):
        rate = load * rng.lognormal(0, load_sigma) / stats.lognorm.mean(load_sigma or 1e-12)
        arrivals = rng.exponential(size=150).cumsum() / rate
        sizes = rng.lognormal(0, size_sigma, 150) / math.exp(size_sigma * size_sigma / 2)
        inputs = [(sizes, arrivals), (sizes, sizes), (sizes * 0.9, arrivals), *((sizes, rng.random(150)) for _ in "ab")]
        yield [coverage.waits(arrivals, *one).mean() for one in inputs]


@pytest.mark.slow
@pytest.mark.parametrize("queue", ["70% load, sigma 1.8", "load varies, sigma 1"])
def test_the_coverage_of_waits_is_recomputed(queue: str) -> None:
    assert coverage.QUEUES["load varies, sigma 1"] == (0.7, 1, 0.4)
    draws = np.array(list(plain_draws(queue, 60, 4))).T
    assert np.array(list(coverage._draws(queue, 60, 4).values())) == pytest.approx(draws)
    chosen = resampling_generator(f"4/{queue}/6").integers(60, size=(20, 6))
    for pair, (x, y) in {"SJF": draws[[1, 0]], "10% faster": draws[[2, 0]], "A/A": draws[3:]}.items():
        student = stats.ttest_1samp((x - y)[chosen], (x - y).mean(), axis=1).pvalue > 0.05
        changes, truth = [typical_change(x[rows], y[rows]) for rows in chosen], typical_change(x, y).estimate
        expected = np.mean(
            [student, *zip(*((one.low <= truth <= one.high, one.p < 0.05) for one in changes), strict=True)], 1
        )
        assert coverage.draw_coverage(queue, pair, 6, rounds=20, seed=4) == pytest.approx(tuple(expected))


@pytest.mark.parametrize("distribution", DISTRIBUTIONS, ids=lambda one: one.name)
def test_the_coverage_of_a_method_is_recomputed(distribution: coverage.Distribution) -> None:
    name = f"1/{distribution.name}/5"
    for method, rounds in (("t", 200), ("studentised", 9)):
        samples = distribution.draw(resampling_generator(name), (rounds, 5))
        found = [mean_interval(d, key=f"{name}/{i}", resamples=999, method=method) for i, d in enumerate(samples)]
        share = np.mean([low < distribution.mean < high for low, high, _ in found])
        width = np.median([high - low for low, high, _ in found]) / distribution.sd
        assert coverage.interval_coverage(distribution, 5, method, rounds=rounds) == pytest.approx((share, width))


@pytest.mark.parametrize("least", [2, 45])
@pytest.mark.parametrize("sd", [1.5, 0.25])
def test_the_coverage_at_the_stop_is_recomputed(least: int, sd: float) -> None:
    """With the smaller declared deviation, a run that does not stop at once reaches the cap of 400."""
    normal, rounds = replace(DISTRIBUTIONS[0], sd=sd), 40 if sd > 1 else 2
    values, n = resampling_generator("1/normal/stop").normal(size=(rounds, 400)), np.arange(2, 401)
    means = values.cumsum(axis=1)[:, 1:] / n
    half = stats.t.ppf(0.975, n - 1) * np.sqrt(((values**2).cumsum(axis=1)[:, 1:] / n - means**2) / (n - 1))
    stop = ((half <= 1.96 * sd / math.sqrt(40)) & (n >= least) | (n == 400)).argmax(axis=1)
    expected = ((abs(means) <= half)[range(rounds), stop].mean(), n[stop].mean())
    assert coverage.stopping_coverage(normal, least, rounds=rounds) == pytest.approx(expected)


def test_the_distributions_have_the_moments_of_their_names() -> None:
    for ours, theirs in zip(DISTRIBUTIONS, (stats.norm(), stats.lognorm(1), stats.t(3)), strict=True):
        assert (ours.mean, ours.sd) == pytest.approx((theirs.mean(), theirs.std()))
        assert ours.draw(np.random.default_rng(0), (2, 3)) == pytest.approx(
            theirs.rvs((2, 3), np.random.default_rng(0))
        )


@pytest.mark.parametrize(
    ("arguments", "rounds", "seed", "noise"), [([], 1000, 1, "1.4"), (["--rounds", "1", "--seed", "7"], 1, 7, "42.7")]
)
def test_the_command_prints_three_tables(monkeypatch, capsys, arguments, rounds, seed, noise) -> None:
    def returning(result):
        def measure(*_, **options):
            assert options == {"rounds": rounds, "seed": seed}
            return result

        return measure

    monkeypatch.setattr(coverage, "interval_coverage", returning((0.925, 1.5)))
    monkeypatch.setattr(coverage, "stopping_coverage", returning((0.875, 33)))
    monkeypatch.setattr(coverage, "draw_coverage", returning(coverage.Coverage(0.8, 0.95, 0.025)))
    coverage.main(arguments)
    printed = capsys.readouterr().out
    assert f"{rounds} rounds" in printed and f"95 ± {noise} %" in printed
    tables = [
        [line[2:-2].split(" | ") for line in block.splitlines()] for block in printed.split("\n\n") if block[0] == "|"
    ]
    names = [one.name for one in DISTRIBUTIONS]
    assert [table[2:] for table in tables] == [
        [[name, str(n), *["92.5 % (1.50)"] * 3] for name in names for n in (5, 10, 30, 100)],
        [[name, str(n), "87.5 %", "33.0"] for name in names for n in (3, 5, 10, 20)],
        [[name, str(n), *["95 / 80"] * 3, "2.5%"] for name in coverage.QUEUES for n in (8, 16)],
    ]
    assert [table[1][0].count("|") + 1 for table in tables] == [len(table[0]) for table in tables]


def test_an_interval_that_ends_at_the_truth_covers_it(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(coverage, "_draws", lambda *_: {"SJF": np.ones(9), "FIFO": np.full(9, 2.0)})
    assert coverage.draw_coverage("", "SJF", 8, rounds=2, seed=0) == (1, 1, 1)


def test_ties_have_no_interval_and_are_not_significant(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(coverage, "_draws", lambda *_: {"SJF": np.ones(9), "FIFO": np.ones(9)})
    assert coverage.draw_coverage("", "SJF", 8, rounds=2, seed=0) == (1, 0, 0)


def test_the_bootstrap_has_999_resamples_named_after_their_round(monkeypatch: pytest.MonkeyPatch) -> None:
    calls = []
    monkeypatch.setattr(coverage, "mean_interval", lambda _, **options: calls.append(options) or (0, 0, ""))
    assert coverage.interval_coverage(DISTRIBUTIONS[0], 5, "BCa", rounds=2) == (1, 0)
    assert calls == [{"key": f"1/normal/5/{i}", "resamples": 999, "method": "BCa"} for i in (0, 1)]
