"""The smallest samples that each statistic accepts, with values from its definition."""

import math

import numpy as np
import pytest

from ksched.report import statistics as s


def test_skewness_needs_three_values():
    """The deviations are -1, -1 and 2: the third moment is 2, the variance 2, and the adjustment sqrt(6)."""
    assert s.skewness(np.array([0.0, 0, 3])) == pytest.approx(math.sqrt(3))
    assert s.skewness(np.array([0.0, 0, 0, -4])) == pytest.approx(-2)
    assert s.skewness(np.array([0.0, 3])) == 0


@pytest.mark.parametrize("differences", [[], [0.0]])
def test_no_difference_is_no_evidence(differences):
    assert (s.permutation_p(differences), s.wilcoxon_p(differences), s.rank_biserial(differences)) == (1, 1, 0)
    assert math.isnan(s.hedges_g(differences))


def test_friedman_needs_two_workloads():
    """The rank sums are 3, 3 and 6. Both distributions have two degrees of freedom, and so closed forms."""
    assert s.friedman([[1, 2, 3], [2, 1, 3]]) == pytest.approx((3, math.exp(-3 / 2), 3, 1 / (1 + 3)))
    assert np.isnan(s.friedman([[1, 2, 3]])).all()


def test_ranks_need_one_workload():
    assert s.average_ranks([[5, 7]], better="higher").tolist() == [2, 1]
    with pytest.raises(ValueError, match="two or more policies"):
        s.average_ranks(np.empty((0, 2)), better="higher")


def test_two_jobs_can_be_resampled():
    """A quarter of the resamples hold only the first job, and a quarter only the second."""
    assert s.job_bootstrap([1, 5], resamples=200)[:3] == (3, 1, 5)


def test_a_constant_difference_has_no_spread_to_plan_with():
    note = s.power_note([2, 3], [1, 2])
    assert (note.sd, note.needed, note.note) == (0, None, "no spread between pairs")


@pytest.mark.parametrize(("width", "needed"), [(3.19, 4), (3.18, 5), (2.49, 5), (2.48, 6)])
def test_the_replicates_needed_follow_the_table_of_students_t(width, needed):
    """With a standard deviation of 1, four values give a width of 2 * 3.182 / 2, and five 2 * 2.776 / sqrt(5)."""
    assert s.enough([-1, 0, 1], width, least=2).needed == needed
