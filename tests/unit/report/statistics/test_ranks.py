"""Friedman's test against scipy, Nemenyi's difference against the published table, groups by hand."""

from __future__ import annotations

import math

import numpy as np
import pytest
from numpy.typing import NDArray
from scipy import stats

from ksched.report import statistics as s

TABLE = np.random.default_rng(3).normal([0.0, 0.2, 1.0, 2.5], 1.0, (14, 4))


@pytest.mark.parametrize("table", [TABLE, np.round(TABLE), -TABLE], ids=["no ties", "ties", "reversed"])
def test_friedmans_test_is_scipys(table: NDArray[np.float64]) -> None:
    chi_square, p, _, _ = s.friedman(table)
    expected = stats.friedmanchisquare(*table.T)
    assert (chi_square, p) == pytest.approx((expected.statistic, expected.pvalue))


@pytest.mark.slow
def test_demsars_worked_example() -> None:
    """Section 3.2.2: 14 data sets, 4 algorithms, average ranks 3.143, 2.000, 2.893, 1.964: F(3, 39) = 3.69.

    The table is Demsar's table 6, area under the curve of C4.5 with none, one or both of two parameters tuned. One
    0.975 has a digit more here, because the paper ranked it before rounding.
    """
    auc = [
        (0.763, 0.768, 0.771, 0.798), (0.599, 0.591, 0.590, 0.569), (0.954, 0.971, 0.968, 0.967),
        (0.628, 0.661, 0.654, 0.657), (0.882, 0.888, 0.886, 0.898), (0.936, 0.931, 0.916, 0.931),
        (0.661, 0.668, 0.609, 0.685), (0.583, 0.583, 0.563, 0.625), (0.775, 0.838, 0.866, 0.875),
        (1.000, 1.000, 1.000, 1.000), (0.940, 0.962, 0.965, 0.962), (0.619, 0.666, 0.614, 0.669),
        (0.972, 0.981, 0.9751, 0.975), (0.957, 0.978, 0.946, 0.970),
    ]  # fmt: skip
    names = ["C4.5", "C4.5+m", "C4.5+cf", "C4.5+m+cf"]
    found = s.compare_ranks(auc, names, better="higher", alpha=0.1)
    ranks = dict(zip(found.policies, found.ranks, strict=True))
    assert [ranks[name] for name in names] == pytest.approx([3.143, 2.0, 2.893, 1.964], abs=0.001)
    # Demsar's formula does not correct for ties: his 9.28 follows from the ranks, ours is larger.
    uncorrected = 12 * 14 / (4 * 5) * (sum(rank**2 for rank in found.ranks) - 4 * 5**2 / 4)
    assert uncorrected == pytest.approx(9.28, abs=0.01)
    assert 13 * uncorrected / (14 * 3 - uncorrected) == pytest.approx(3.69, abs=0.01)
    assert found.chi_square == pytest.approx(stats.friedmanchisquare(*np.transpose(auc)).statistic)
    assert found.chi_square > uncorrected
    assert found.f == pytest.approx(13 * found.chi_square / (14 * 3 - found.chi_square))
    assert found.critical_difference == pytest.approx(1.12, abs=0.005)
    assert found.groups == (("C4.5+m+cf", "C4.5+m", "C4.5+cf"), ("C4.5+cf", "C4.5"))


@pytest.mark.parametrize(
    ("policies", "q"), [(2, 1.960), (3, 2.343), (4, 2.569), (5, 2.728), (6, 2.850), (8, 3.031), (10, 3.164)]
)
def test_the_critical_difference_is_that_of_the_published_table(policies: int, q: float) -> None:
    expected = q * math.sqrt(policies * (policies + 1) / (6 * 15))
    assert s.nemenyi_difference(policies, 15) == pytest.approx(expected, abs=0.001)


def test_rank_one_is_the_best() -> None:
    table = [[1.0, 2.0, 3.0], [1.0, 3.0, 3.0]]
    assert s.average_ranks(table, better="lower").tolist() == [1.0, 2.25, 2.75]
    assert s.average_ranks(table, better="higher").tolist() == [3.0, 1.75, 1.25]


def test_groups_are_the_largest_runs_not_told_apart() -> None:
    found = s.compare_ranks(TABLE, ["a", "b", "c", "d"], better="lower")
    ranks = dict(zip(found.policies, found.ranks, strict=True))
    for first in found.policies:
        for second in found.policies:
            together = any(first in group and second in group for group in found.groups) or first == second
            assert together == (abs(ranks[first] - ranks[second]) <= found.critical_difference)
    assert all(not set(a) < set(b) for a in found.groups for b in found.groups)
    assert found.policies[-1] == "d"


def test_policies_that_always_rank_alike_are_beyond_doubt() -> None:
    chi_square, p, f, p_f = s.friedman([[1.0, 2.0, 3.0]] * 10)
    assert chi_square == pytest.approx(20.0)
    assert (f, p_f) == (math.inf, 0.0)
    assert p == pytest.approx(stats.chi2.sf(20.0, 2))


def test_nothing_is_tested_on_one_workload_or_where_all_are_equal() -> None:
    for table in ([[1.0, 2.0, 3.0]], [[1.0, 1.0, 1.0]] * 5):
        assert all(math.isnan(x) for x in s.friedman(table))


@pytest.mark.slow
def test_without_a_difference_one_test_in_twenty_rejects() -> None:
    rng = np.random.default_rng(10)
    rate = float(np.mean([s.friedman(rng.normal(0, 1, (12, 5)))[3] < 0.05 for _ in range(1500)]))
    assert rate == pytest.approx(0.05, abs=0.02)


@pytest.mark.parametrize(
    ("table", "complaint"),
    [([[1.0, math.nan]], "every policy on every workload"), ([[1.0]], "two or more policies"), ([], "not shape")],
)
def test_an_incomplete_table_is_refused(table: list[list[float]], complaint: str) -> None:
    with pytest.raises(ValueError, match=complaint):
        s.compare_ranks(table, ["a", "b"], better="lower")
    with pytest.raises(ValueError, match="3 policies, but the table has 4"):
        s.compare_ranks(TABLE, ["a", "b", "c"], better="lower")
