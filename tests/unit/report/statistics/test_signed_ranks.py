"""The typical change, against scipy's signed-rank test and against its definition."""

import itertools
import math
from dataclasses import replace

import numpy as np
import pytest
from scipy import stats

from ksched.report.statistics.signed_ranks import fewest_replicates, typical_change


def of_differences(changes, **options):
    return typical_change(changes, np.zeros(len(changes)), relative=False, **options)


def walsh_averages(changes):
    first, second = np.triu_indices(len(changes))
    return np.sort(changes[first] + changes[second]) / 2


@pytest.mark.parametrize("n", [6, 7, 8, 12, 25, 50])
@pytest.mark.parametrize("shift", [0, 0.5, -3])
def test_the_p_value_is_that_of_the_exact_test_of_log_ratios(n, shift):
    rng = np.random.default_rng(n)
    baseline, logs = rng.lognormal(3, 2, n), rng.normal(shift, 1, n)
    found = typical_change(baseline * np.exp(logs), baseline)
    assert found.p == pytest.approx(stats.wilcoxon(logs, method="exact").pvalue)
    assert found.is_relative and found.estimate == pytest.approx(100 * math.expm1(np.median(walsh_averages(logs))))
    assert (found.lower, found.tied, found.higher) == ((logs < 0).sum(), 0, (logs > 0).sum())
    assert (found.p < 0.05) == (found.low * found.high > 0)


@pytest.mark.parametrize(("n", "confidence"), [(6, 0.95), (9, 0.95), (14, 0.95), (11, 0.8), (12, 0.99)])
def test_the_interval_holds_the_shifts_that_the_test_does_not_reject(n, confidence):
    changes = np.random.default_rng(n).standard_t(2, n)
    averages = walsh_averages(changes)
    edges = [averages[0] - 1, *averages, averages[-1] + 1]
    kept = [
        pair
        for pair in itertools.pairwise(edges)
        if stats.wilcoxon(changes - np.mean(pair), method="exact").pvalue >= 1 - confidence
    ]
    found = of_differences(changes, confidence=confidence)
    assert (found.low, found.high) == pytest.approx((kept[0][0], kept[-1][1]))


@pytest.mark.parametrize("seed", range(12))
def test_equal_magnitudes_count_against_the_leader(seed):
    rng = np.random.default_rng(seed)
    changes = rng.choice([-2.0, -1, 1, 1, 2, 2, 2, 3], 10) * rng.choice([-1, 1])
    sums = np.array(list(itertools.product((0, 1), repeat=10))) @ np.arange(1, 11)

    def p_value(shift):
        """Break all ties by a tiny shift in either direction, and take the less favourable test."""
        sides = (changes - shift + 1e-6, shift - changes + 1e-6)
        ranked = [stats.rankdata(abs(moved), "ordinal")[moved > 0].sum() for moved in sides]
        return min(1.0, 2 * (sums <= min(ranked)).mean())

    found, kept = of_differences(changes), [shift for shift in np.arange(-4, 4, 0.25) if p_value(shift) >= 0.05]
    assert found.p == pytest.approx(p_value(0)) and found.smallest_p <= found.p
    assert (found.low, found.high) == (kept[0], kept[-1])


@pytest.mark.parametrize("tied", [1, 4, 30])
def test_ties_are_dropped(tied):
    changes = np.random.default_rng(tied).normal(1, 1, 8)
    with_ties = of_differences(np.append(changes, np.zeros(tied)))
    assert with_ties == replace(of_differences(changes), tied=tied)
    assert with_ties.p == pytest.approx(stats.wilcoxon(changes, method="exact").pvalue)


def test_ties_alone_have_no_change():
    change = of_differences(np.zeros(8))
    assert change.tied == 8 and np.isnan([change.estimate, change.low, change.p, change.smallest_p]).all()


@pytest.mark.parametrize("magnitudes", [[0, 0, 1, 1, 1, 2, 2, 5], [1] * 9, [0, 1, 2, 3, 4, 5, 6, 7, 8]])
def test_at_most_five_percent_of_all_signs_are_significant(magnitudes):
    signs = np.array(list(itertools.product((-1.0, 1.0), repeat=len(magnitudes))))
    assert 0 < np.mean([of_differences(one * magnitudes).p < 0.05 for one in signs]) <= 0.05


@pytest.mark.parametrize("decimals", [12, 1, 0])
def test_many_replicates_agree_with_the_listed_averages(decimals):
    n = 1200
    changes = np.random.default_rng(1).normal(0.06, 1, n).round(decimals)
    found, averages = of_differences(changes), walsh_averages(changes)
    outside = math.floor(n * (n + 1) / 4 - 1.959964 * math.sqrt(n * (n + 1) * (2 * n + 1) / 24) - 0.5)
    expected = (np.median(averages), averages[outside], averages[-1 - outside])
    assert (found.estimate, found.low, found.high) == pytest.approx(expected, abs=1e-12)
    assert (found.p < 0.05) == (found.low * found.high > 0)
    if decimals == 12:
        assert found.p == pytest.approx(stats.wilcoxon(changes, method="approx", correction=True).pvalue)


def test_an_outlier_moves_the_interval_continuously():
    baseline, values = np.full(8, 100.0), np.array([1.0, 5, 20, 30, 40, 50, 60, 99])
    before, after = (typical_change(values + step * (np.arange(8) == 7), baseline) for step in (0, 2))
    assert (after.low, after.high) == pytest.approx((before.low, before.high), abs=1)


def test_ratios_need_positive_values_or_an_offset():
    values, baseline = np.arange(6.0), 2 * np.arange(6.0) + 1
    assert not typical_change(values, baseline).is_relative and typical_change(values, baseline).estimate == -3.5
    logs = np.log([0.01 / 1.01, 1 / 3, 2 / 5, 3 / 7, 4 / 9, 5 / 11])
    expected = 100 * math.expm1(np.median(walsh_averages(logs)))
    assert typical_change(values, baseline, offset=1).estimate == pytest.approx(expected)


@pytest.mark.parametrize(("zeros", "is_relative"), [(10, False), (3, False), (2, True)])
def test_a_baseline_that_is_often_zero_gives_differences(zeros, is_relative):
    baseline = np.where(np.arange(10) < zeros, 0.0, 100.0)
    found = typical_change(baseline + 300, baseline, offset=1)
    assert found.is_relative == is_relative
    assert found.estimate == pytest.approx(300)  # 300 s, or 400 s against 100 s


@pytest.mark.parametrize(("value", "baseline", "ratio"), [(0.001, 0.002, 1 / 2), (0, 0.002, 1 / 101), (0, 999, 0.001)])
def test_only_a_pair_with_a_zero_gets_an_offset(value, baseline, ratio):
    assert typical_change([value], [baseline], offset=1).estimate == pytest.approx(100 * (ratio - 1))


def test_five_pairs_have_an_estimate_but_no_test():
    found = typical_change([1, 1, 1, 1, 1, math.nan], [2] * 6)
    assert (found.estimate, found.lower) == (-50, 5) and np.isnan([found.low, found.high, found.p]).all()
    assert math.isnan(typical_change([], []).estimate)


@pytest.mark.parametrize("tests", range(1, 15))
def test_the_fewest_replicates_are_the_first_that_survive_the_correction(tests):
    n = fewest_replicates(tests)
    assert tests * 2 / 2**n < 0.05 <= tests * 2 / 2 ** (n - 1)
    assert of_differences(np.arange(1.0, n + 1)).p == 2 / 2**n
