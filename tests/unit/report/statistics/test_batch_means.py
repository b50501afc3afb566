"""Batch means on series whose autocorrelations are known exactly."""

import numpy as np
import pytest

from ksched.report.statistics.batch_means import Batching, batching, correlation_time, fewer, merged

SQUARE = np.tile([11.0, 11, 11, 11, 9, 9, 9, 9], 5)
"""Of its 39 pairs of neighbours 9 differ, and of the 38 pairs at lag two 18. At lag three most do."""
SQUARE_TIME = 1 + 2 * ((39 - 2 * 9) + (38 - 2 * 18)) / 40


def test_the_correlation_time_sums_the_positive_autocorrelations_around_the_mean():
    assert correlation_time(SQUARE) == pytest.approx(SQUARE_TIME)
    assert correlation_time(np.array([1.0, 3, 1, 3])) == pytest.approx(1)
    assert correlation_time(np.array([4.0, 4, 4])) == 1


@pytest.mark.parametrize(
    ("windows", "spacing", "count"), [(8, 5, 8), (8, 4, 4), (12, 3, 6), (12, 2, 4), (8, 2, 0), (3, 5, 3), (3, 1, 0)]
)
def test_a_batch_spans_two_correlation_times(windows, spacing, count):
    """That is 4.3 arrivals."""
    assert batching(SQUARE, spacing * np.arange(float(windows))) == Batching(count, growing=False)


def test_a_growing_backlog_has_no_batches_and_a_constant_one_needs_no_merging():
    growing, constant = (batching(series, np.arange(8.0)) for series in (np.arange(40.0), np.ones(40)))
    assert (growing, constant) == (Batching(0, growing=True), Batching(8, growing=False))
    assert fewer(constant, growing) == Batching(0, growing=True)


def test_unequal_batches_keep_the_mean_of_the_windows():
    """The batches sum three and two windows, and are divided by their mean size."""
    assert merged(np.array([1.0, 2, 3, 4, 15]), 2) == pytest.approx([6 / 2.5, 19 / 2.5])
