"""Correct tests for the number of variants that were tried, since each is a further chance of a false winner."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from typing import NamedTuple

import numpy as np
import pandas as pd

from ksched.common.significance import SIGNIFICANT
from ksched.report import statistics
from ksched.report.analysis.estimates import changes_of
from ksched.report.data.results import POLICY_AXIS
from ksched.report.metrics.registry import Metric
from ksched.report.statistics.max_t import max_t
from ksched.report.statistics.signed_ranks import TypicalChange
from ksched.report.statistics.trace_bootstrap import TraceChange


class PairedTest(NamedTuple):
    """A policy's test against another. ``pairs`` has their two values, with a row for each seed."""

    typical: TypicalChange
    pairs: pd.DataFrame


def variant_sets(cells: Mapping[tuple[str, str], Mapping[str, str]], focus: Collection[str]) -> list[list[str]]:
    """Group the policies from which a winner is picked: those under study, or else all. A rival has its own group."""
    sets: dict[str | None, list[str]] = {}
    names = {policy: axes.get(POLICY_AXIS) for (policy, _), axes in cells.items()}
    for policy, name in names.items():
        is_rival = bool(focus) and name not in focus
        sets.setdefault(name if is_rival else None, []).append(policy)
    return list(sets.values())


def corrected_p(metric: Metric, tests: Mapping[str, PairedTest]) -> dict[str, float]:
    """Correct the p-values of some variants against the same policy. Those that need no correction are left out."""
    # A variant that ties too often to be significant cannot cause a false verdict.
    tests = {name: test for name, test in tests.items() if test.typical.smallest_p < SIGNIFICANT}
    if len(tests) < 2:
        return {}
    changes = pd.DataFrame({name: changes_of(metric, test.pairs)[0] for name, test in tests.items()})
    own_p = [test.typical.p for test in tests.values()]

    # Variants with the same results are one test.
    results = np.vstack([own_p, changes.fillna(0.0).to_numpy()])
    distinct, positions = np.unique(results, axis=1, return_inverse=True)
    if distinct.shape[1] < 2:
        return {}
    if any(isinstance(test.typical, TraceChange) for test in tests.values()):
        # Draws share the luck of their trace, so their signs cannot be flipped. Their p-values have no floor, which
        # is what rules out Holm's method for a few independent replicates.
        corrected = np.asarray(statistics.holm(distinct[0].tolist()))
    else:
        corrected = np.maximum(distinct[0], max_t(distinct[1:]))
    return dict(zip(tests, corrected[positions.ravel()].tolist(), strict=True))
