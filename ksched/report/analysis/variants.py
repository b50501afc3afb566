"""Correct tests for the number of variants that were tried, since each is a further chance of a false winner."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence

import numpy as np
import pandas as pd

from ksched.common.significance import SIGNIFICANT
from ksched.report import statistics
from ksched.report.analysis.difference import Estimate, Sides
from ksched.report.analysis.estimates import changes_of
from ksched.report.data.results import POLICY_AXIS
from ksched.report.statistics.max_t import max_t


def variant_sets(cells: Mapping[tuple[str, str], Mapping[str, str]], focus: Collection[str]) -> list[list[str]]:
    """Group the policies from which a winner is picked: those under study, or else all. A rival has its own group."""
    sets: dict[str | None, list[str]] = {}
    names = {policy: axes.get(POLICY_AXIS) for (policy, _), axes in cells.items()}
    for policy, name in names.items():
        is_rival = bool(focus) and name not in focus
        sets.setdefault(name if is_rival else None, []).append(policy)
    return list(sets.values())


def corrected_p(estimates: Sequence[Estimate]) -> dict[Sides, float]:
    """Correct the p-values of some pairs of policies in one metric. Those that need no correction are left out."""
    # A variant that ties too often to be significant cannot cause a false verdict.
    tests = [estimate for estimate in estimates if estimate.typical.smallest_p < SIGNIFICANT]
    if len(tests) < 2:
        return {}
    changes = pd.concat([changes_of(test.metric, test.pairs)[0] for test in tests], axis=1)
    own_p = [test.typical.p for test in tests]

    # Variants with the same results are one test.
    results = np.vstack([own_p, changes.fillna(0.0).to_numpy()])
    distinct, positions = np.unique(results, axis=1, return_inverse=True)
    if distinct.shape[1] < 2:
        return {}
    if any(test.is_resampled for test in tests):
        # Draws share the luck of their trace, so their signs cannot be flipped. Their p-values have no floor, which
        # is what rules out Holm's method for a few independent replicates.
        corrected = np.asarray(statistics.holm(distinct[0].tolist()))
    else:
        corrected = np.maximum(distinct[0], max_t(distinct[1:]))
    sides = [(test.policy, test.other) for test in tests]
    return dict(zip(sides, corrected[positions.ravel()].tolist(), strict=True))
