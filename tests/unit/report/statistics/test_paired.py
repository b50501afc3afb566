"""A paired comparison, its tests and Holm's correction: against scipy, by hand, and what it refuses to infer."""

from __future__ import annotations

import math
from collections.abc import Callable

import numpy as np
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from numpy.typing import NDArray
from scipy import stats

from ksched.report import holm, paired_difference
from ksched.report import statistics as s

RNG = np.random.default_rng(2024)
A = RNG.normal(10.4, 2, 12)
B = RNG.normal(10, 2, 12)
LONG_A, LONG_B = RNG.lognormal(1.2, 0.8, 40), RNG.lognormal(1.0, 0.8, 40)


def test_interval_and_p_below_thirty_pairs_are_those_of_scipys_paired_t_test() -> None:
    found = paired_difference(A, B)
    expected = stats.ttest_rel(A, B)
    assert (found.low, found.high) == pytest.approx(tuple(expected.confidence_interval(0.95)))
    assert found.p == pytest.approx(expected.pvalue)
    assert found.p_wilcoxon == pytest.approx(stats.wilcoxon(A, B).pvalue)
    assert (found.n, found.method, found.note) == (12, "t", "")
    assert found.difference == pytest.approx(np.mean(A) - np.mean(B))


def test_interval_from_thirty_pairs_on_is_the_bca_bootstrap_of_the_differences() -> None:
    found = paired_difference(LONG_A, LONG_B, key="k")
    assert (found.low, found.high) == s.bca_interval(LONG_A - LONG_B, key="k")
    assert found.method == "BCa bootstrap"
    assert found.p == pytest.approx(stats.ttest_rel(LONG_A, LONG_B).pvalue)


def test_another_interval_can_be_asked_for() -> None:
    found = paired_difference(A, B, key="k", interval="studentised")
    assert (found.low, found.high) == s.studentised_interval(A - B, key="k")
    assert found.method == "studentised bootstrap"
    assert paired_difference(LONG_A, LONG_B, interval="t").method == "t"


def test_every_number_depends_on_the_key_and_on_no_global_state() -> None:
    first = paired_difference(LONG_A, LONG_B, key="one")
    np.random.seed(1)
    paired_difference(LONG_B, LONG_A, key="something else in between")
    assert paired_difference(LONG_A, LONG_B, key="one") == first
    other = paired_difference(LONG_A, LONG_B, key="two")
    assert other.low != first.low
    assert other.p_permutation != first.p_permutation


def test_bootstrap_of_nearly_constant_differences_still_gives_an_interval() -> None:
    d = np.zeros(35)
    d[7] = 1.0
    found = paired_difference(np.arange(35) + d, np.arange(35))
    assert found.low <= found.difference <= found.high


NOTES = [
    # what the replicates look like, values, baseline, note, p
    ("one pair has no interval", [3.0], [2.0], s.SINGLE, math.nan),
    ("no pair at all", [], [], s.NO_PAIRS, math.nan),
    ("all replicates alike are no replication", [3.0] * 5, [2.0] * 5, s.NO_REPLICATION, math.nan),
    ("all alike and equal are no replication either", [2.0] * 5, [2.0] * 5, s.NO_REPLICATION, math.nan),
    ("varying but equal in every pair", [1.0, 2.0, 4.0], [1.0, 2.0, 4.0], s.TIED, 1.0),
    ("equal but for rounding error", [0.1 + 0.2, 1.0, 2.0], [0.3, 1.0, 2.0], s.TIED, 1.0),
    ("the same difference in every pair", [2.0, 3.0, 5.0], [1.0, 2.0, 4.0], s.CONSTANT, 0.25),
    ("pairs with a NaN are left out", [1.0, math.nan, 4.0], [2.0, 3.0, math.nan], s.SINGLE, math.nan),
]


@pytest.mark.parametrize(("values", "baseline", "note", "p"), [row[1:] for row in NOTES], ids=[row[0] for row in NOTES])
def test_what_cannot_be_inferred_is_not(values: list[float], baseline: list[float], note: str, p: float) -> None:
    found = paired_difference(values, baseline)
    assert found.note == note
    assert math.isnan(found.low) and math.isnan(found.high) and math.isnan(found.effect)
    for tested in (found.p, found.p_wilcoxon, found.p_permutation):
        assert tested == p or (math.isnan(tested) and math.isnan(p))


def test_samples_of_different_lengths_are_a_defect() -> None:
    with pytest.raises(ValueError, match="equally long"):
        paired_difference([1.0, 2.0], [1.0])


def test_pairs_are_matched_by_key_in_the_order_of_the_baseline() -> None:
    x, y = s.matched({43: 3.0, 42: 1.0, 99: 7.0}, {42: 10.0, 43: 30.0, 7: 5.0})
    assert x.tolist() == [1.0, 3.0]
    assert y.tolist() == [10.0, 30.0]
    assert paired_difference(*s.matched({1: 2.0}, {2: 2.0})).note == s.NO_PAIRS


SAMPLES = [
    ("the smallest sample", [1.0]),
    ("no ties", [1.0, -2.0, 3.0, 4.5, 5.0, -6.5, 7.0]),
    ("ties", [1.0, 1.0, -2.0, 3.0, 3.0, 4.0]),
    ("zeros", [0.0, 1.0, 2.0, -3.0, 5.0, 5.0]),
    ("all of one sign", [1.0, 2.0, 2.0, 4.0, 5.0]),
    ("decimal ties", [0.1, 0.2, -0.3, 0.1, 0.6, 0.7]),
]
LONG = [float(x) for x in range(-4, 14)]


@pytest.mark.parametrize("d", [*(row[1] for row in SAMPLES), LONG], ids=[*(row[0] for row in SAMPLES), "long"])
def test_the_rank_test_is_scipys(d: list[float]) -> None:
    assert s.wilcoxon_p(d) == pytest.approx(stats.wilcoxon(d).pvalue)


@pytest.mark.parametrize("d", [row[1] for row in SAMPLES[1:]], ids=[row[0] for row in SAMPLES[1:]])
def test_the_exact_permutation_test_is_scipys(d: list[float]) -> None:
    expected = stats.permutation_test((d,), np.mean, permutation_type="samples", n_resamples=np.inf)
    # scipy doubles the smaller tail; the statistic is symmetric, so that is the same up to its cap at one.
    assert s.permutation_p(d) == pytest.approx(min(1.0, expected.pvalue))


@pytest.mark.slow
def test_the_drawn_permutation_test_comes_close_to_the_exact_p() -> None:
    d = np.random.default_rng(3).normal(0.4, 1, 16)
    exact = stats.permutation_test((d,), np.mean, permutation_type="samples", n_resamples=np.inf).pvalue
    drawn = s.permutation_p(d, key="k")
    assert drawn == pytest.approx(exact, abs=4 * math.sqrt(exact * (1 - exact) / 9999))
    assert drawn == s.permutation_p(d, key="k") != s.permutation_p(d, key="another")


def test_one_difference_could_always_be_chance() -> None:
    assert s.permutation_p([3.0]) == s.wilcoxon_p([3.0]) == 1.0


def test_a_drawn_p_is_never_zero() -> None:
    assert s.permutation_p(np.linspace(10, 11, 40)) == 1 / 10_000


def test_differences_that_are_all_zero_are_no_evidence() -> None:
    assert s.permutation_p([0.0] * 20) == s.wilcoxon_p([0.0] * 20) == 1.0
    assert math.isnan(s.t_test_p([0.0] * 20))


@pytest.mark.slow
@given(st.lists(st.floats(-100, 100), min_size=1, max_size=8))
@settings(max_examples=60, deadline=None)
def test_no_test_depends_on_which_policy_is_called_the_baseline(d: list[float]) -> None:
    flipped = [-x for x in d]
    assert s.permutation_p(d) == s.permutation_p(flipped)
    assert s.wilcoxon_p(d) == pytest.approx(s.wilcoxon_p(flipped))


@pytest.mark.parametrize("test", [s.t_test_p, s.permutation_p, s.wilcoxon_p])
def test_without_an_effect_one_test_in_twenty_rejects_at_most(test: Callable[[NDArray[np.float64]], float]) -> None:
    """1,500 experiments of eight pairs; the bounds are 0.05 plus or minus three Monte Carlo standard errors, and the
    attainable levels of the discrete tests lie just below 0.05."""
    samples = np.random.default_rng(11).normal(0, 1, (1500, 8))
    rate = float(np.mean([test(d) <= 0.05 for d in samples]))
    assert 0.025 <= rate <= 0.05 + 3 * math.sqrt(0.05 * 0.95 / 1500)


HOLM = [
    ("the textbook example", [0.01, 0.04, 0.03, 0.005], [0.03, 0.06, 0.06, 0.02]),
    ("order of the input is kept", [0.5, 0.001], [0.5, 0.002]),
    ("never above one", [0.6, 0.7, 0.9], [1.0, 1.0, 1.0]),
    ("what was not tested does not count", [0.02, math.nan, 0.04], [0.04, math.nan, 0.04]),
    ("a single test stays", [0.04], [0.04]),
    ("an empty family", [], []),
]


@pytest.mark.parametrize(("p", "adjusted"), [row[1:] for row in HOLM], ids=[row[0] for row in HOLM])
def test_holm(p: list[float], adjusted: list[float]) -> None:
    assert holm(p).tolist() == pytest.approx(adjusted, nan_ok=True)


@given(st.lists(st.floats(0, 1), min_size=1, max_size=20))
@pytest.mark.slow
def test_holm_lies_between_no_correction_and_bonferroni_and_keeps_the_order(p: list[float]) -> None:
    adjusted = holm(p)
    assert (adjusted >= np.array(p)).all()
    assert (adjusted <= np.minimum(1.0, np.array(p) * len(p)) + 1e-12).all()
    assert (np.diff(adjusted[np.argsort(p, kind="stable")]) >= 0).all()


def test_holm_keeps_the_chance_of_any_false_alarm_where_single_tests_do_not() -> None:
    p = np.random.default_rng(4).random((2000, 10))
    assert np.mean((p <= 0.05).any(axis=1)) > 0.35
    family = float(np.mean([(holm(row) <= 0.05).any() for row in p]))
    assert family <= 0.05 + 3 * math.sqrt(0.05 * 0.95 / 2000)
