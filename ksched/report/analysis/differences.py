"""Give each estimate of a comparison its family of tests, and have it decided once."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from ksched.report.analysis.decision import Family, decide
from ksched.report.analysis.difference import Difference, Estimate, Sides
from ksched.report.analysis.estimates import Estimator
from ksched.report.analysis.judge import Eligibility
from ksched.report.analysis.primary import Key
from ksched.report.analysis.variants import corrected_p


class Differences:
    """The differences between any two policies of a comparison.

    Args:
        estimator: The source of their estimates.
        eligibility: The limits.
        primary: The metrics that are tested.
        variants: The groups of policies from each of which a winner is picked.
        totals: The metric that decides for each mean that has a total.
    """

    def __init__(
        self,
        estimator: Estimator,
        eligibility: Eligibility,
        primary: Sequence[Key],
        variants: Sequence[Sequence[str]],
        totals: Mapping[str, str],
    ) -> None:
        self.estimator = estimator
        self.eligibility = eligibility
        self.totals = totals
        self._primary = primary
        self._variants = {policy: group for group in variants for policy in group}
        self._decided: dict[tuple[object, ...], Difference | None] = {}
        self._p_variants: dict[tuple[object, ...], dict[Sides, float]] = {}

    def is_primary(self, key: Key) -> bool:
        """Return whether a metric is tested, itself or through its total."""
        return self.tested_key(key) in self._primary

    def tested_key(self, key: Key) -> Key:
        """Return the key that decides for a metric: that of its total, if it has one."""
        return self.totals.get(key[0], key[0]), key[1]

    def of(self, sides: Sides, workload: str, key: Key, choices: tuple[Sides, ...] = ()) -> Difference | None:
        """Return a policy's difference from another on a workload, or with "" over all; None without two values.

        The test is corrected for the ``choices``: the pairs among which the results have picked this one. Without
        any, these are the policy's variants.
        """
        name = (sides, workload, key, choices)
        if name not in self._decided:
            estimate = self.estimator.estimate(sides, workload, key)
            self._decided[name] = None if estimate is None else self._difference(estimate, choices)
        return self._decided[name]

    def _difference(self, estimate: Estimate, choices: tuple[Sides, ...]) -> Difference:
        sides = (estimate.policy, estimate.other)
        key = (estimate.metric.name, estimate.part)
        tested = self.estimator.estimate(sides, estimate.workload, self.tested_key(key)) or estimate
        family = self._family(tested, choices) if self.is_primary(key) else None
        cells = tuple(self.of(sides, cell.workload, key, choices) for cell in estimate.cells)
        fields: dict[str, Any] = vars(estimate) | {"cells": cells}
        return Difference(**fields, decision=decide(tested, family, self.eligibility))

    def _family(self, estimate: Estimate, choices: tuple[Sides, ...]) -> Family:
        sides = (estimate.policy, estimate.other)
        key = (estimate.metric.name, estimate.part)
        workload = estimate.workload
        choices = choices or tuple((variant, estimate.other) for variant in self._variants[estimate.policy])
        if (choices, workload, key) not in self._p_variants:
            alternatives = [self.estimator.estimate(pair, workload, key) for pair in choices if pair[0] != pair[1]]
            self._p_variants[choices, workload, key] = corrected_p(list(filter(None, alternatives)))
        metrics = [self.estimator.estimate(sides, workload, primary) for primary in self._primary]
        return Family(list(filter(None, metrics)), self._p_variants[choices, workload, key])
