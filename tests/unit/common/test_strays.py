"""The span of a workload's arrivals, without stray jobs."""

import numpy as np
import pytest

from ksched.common.strays import span_of_work

ARRIVALS = list(range(1000, 2001, 100))
LENGTHS = [5000] * len(ARRIVALS)


@pytest.mark.parametrize("time", [0, 980, 2020, 10**6])
def test_a_tiny_job_apart_from_the_others_is_left_out(time):
    assert span_of_work([*ARRIVALS, time], [*LENGTHS, 10]) == (1000, 2000)


@pytest.mark.parametrize(("time", "span"), [(995, (995, 2000)), (2005, (1000, 2005))])
def test_a_tiny_job_beside_the_others_is_kept(time, span):
    assert span_of_work([*ARRIVALS, time], [*LENGTHS, 10]) == span


@pytest.mark.parametrize("length", [100, np.nan])
def test_a_late_job_with_some_work_or_without_an_end_is_kept(length):
    assert span_of_work([*ARRIVALS, 10**6], [*LENGTHS, length]) == (1000, 10**6)


def test_one_very_long_job_makes_no_strays_of_all_others():
    assert span_of_work([*ARRIVALS, 1550], [*LENGTHS, 10**9]) == (1000, 2000)
