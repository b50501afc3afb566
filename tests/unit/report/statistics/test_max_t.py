"""The correction for the number of variants, against its definition and its error rate."""

import itertools

import numpy as np
import pytest

from ksched.report.statistics import permutation_p
from ksched.report.statistics.max_t import max_t


def student_t(changes):
    return np.abs(changes.mean(axis=0) / changes.std(axis=0, ddof=1))


def test_it_equals_the_step_down_test_on_students_t():
    changes = np.random.default_rng(1).normal([0, 2, -1, 0.5], size=(7, 4))
    changes[2, 1] = 0
    observed = student_t(changes)
    flipped = np.array([student_t(changes * np.c_[list(signs)]) for signs in itertools.product((-1, 1), repeat=7)])
    steps = np.array([(flipped[:, observed <= t].max(axis=1) >= t - 1e-9).mean() for t in observed])
    assert max_t(changes) == pytest.approx([steps[observed >= t].max() for t in observed])


@pytest.mark.parametrize(("replicates", "tolerance"), [(8, 1e-12), (20, 0.02)])
def test_copies_of_a_variant_cost_nothing(replicates, tolerance):
    changes = np.random.default_rng(2).normal(0.4, size=replicates)
    p_values = max_t(np.column_stack([changes, 2 * changes, 0 * changes]))
    assert p_values == pytest.approx([permutation_p(changes), permutation_p(changes), 1], abs=tolerance)


def test_ten_equal_variants_differ_from_their_baseline_in_one_sweep_of_twenty():
    sweeps = np.random.default_rng(3).normal(size=(1000, 8, 11))
    rate = np.mean([max_t(values[:, 1:] - values[:, :1]).min() < 0.05 for values in sweeps])
    assert 0.03 < rate < 0.065
