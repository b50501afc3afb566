"""Decide the verdict on a difference (docs/reference/rules/answers.md).

The baseline, rivals, sweeps, a grid's cells and their mean, and the benchmark all get theirs from :func:`decide`.
"""

from __future__ import annotations

import math
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from typing import NamedTuple

import numpy as np

from ksched.common.significance import SIGNIFICANT, fewest_replicates
from ksched.report import statistics
from ksched.report.analysis.difference import INCOMPARABLE, TRADE_OFF, Bar, Estimate, Sides, Verdict
from ksched.report.analysis.judge import Eligibility
from ksched.report.analysis.reasons import NO_INTERVAL, WITHOUT_SPREAD, Reason
from ksched.report.analysis.rules import Conflict, Violation


class Family(NamedTuple):
    """The tests among which a false verdict has to be rare.

    Attributes:
        metrics: The estimates of the same two policies in each primary metric.
        p_variants: The p-value of each pair of policies from which the results could pick one, corrected for that.
    """

    metrics: Sequence[Estimate]
    p_variants: Mapping[Sides, float] = {}


def decide(estimate: Estimate, family: Family | None, eligibility: Eligibility) -> Verdict:
    """Return the verdict on a difference.

    Args:
        estimate: The two policies' values, and their test.
        family: Its family of tests; None if the metric is not primary, and so gets no verdict.
        eligibility: The limits, and what they need to know of the runs.
    """
    verdict = Verdict("undecided", Reason.CHANCE, _bar(estimate, eligibility, with_limits=family is not None))
    if family is not None:
        verdict = _corrected(verdict, estimate, family)
    differs = estimate.found.difference or any(cell.found.difference for cell in estimate.cells)
    if not differs and estimate.obstacle in WITHOUT_SPREAD:
        return replace(verdict, name="equal", reason=Reason.TIED)
    if family is not None and verdict.bar is not None and _is_beyond_tests(estimate, verdict.bar):
        return replace(verdict, name=INCOMPARABLE, reason=Reason.BARRED)

    if reason := next(_reasons_against(estimate, family, verdict), None):
        if math.isnan(estimate.typical.p):
            return replace(verdict, name="untested", reason=reason)
        return replace(verdict, name="exploratory" if family is None else "undecided", reason=reason)
    if verdict.bar is not None:
        return replace(verdict, name=TRADE_OFF if verdict.bar.breach else INCOMPARABLE, reason=Reason.BARRED)
    name = "worse" if estimate.is_worse else "better"
    if estimate.metric.better == "none":
        name = "higher" if estimate.is_higher else "lower"
    return replace(verdict, name=name, reason=Reason.SIGNIFICANT)


def _is_beyond_tests(estimate: Estimate, bar: Bar) -> bool:
    """Return whether a bar decides without a test. A study adds no replicates once its leader has broken a rule."""
    return bar.is_mutual or (isinstance(bar.gap, Violation) and math.isnan(estimate.typical.p))


def _reasons_against(estimate: Estimate, family: Family | None, verdict: Verdict) -> Iterator[Reason]:
    """Yield what keeps a difference from being significant, the most telling first."""
    typical = estimate.typical
    if estimate.doubt is Reason.SAME_FAILURES:
        yield estimate.doubt
    if family is not None and _has_opposite_resource(estimate, family):
        yield Reason.OPPOSITE_RESOURCE
    if _is_split(estimate):
        yield Reason.OPPOSITE_SETTINGS
    if not estimate.may_be_chance and any(one.overall and not one.is_zero for one in _agreeing(estimate)):
        yield Reason.NOT_OVERALL

    if estimate.obstacle in (*NO_INTERVAL, Reason.SINGLE, Reason.NO_REPLICATION):
        yield Reason(estimate.found.note)
    needed = fewest_replicates(max(verdict.tests, 1))
    if math.isnan(typical.p):
        yield Reason.FEW
    if typical.p < SIGNIFICANT and estimate.doubt:
        yield estimate.doubt
    if typical.p < SIGNIFICANT and np.sign(estimate.found.difference) != np.sign(typical.estimate):
        yield Reason.OPPOSITE_MEANS
    if verdict.p_holm >= SIGNIFICANT and not estimate.is_resampled:
        if estimate.found.n < needed:
            yield Reason.FEW
        # Where the replicates disagree, the ties are not what prevents a verdict.
        if estimate.found.n - typical.tied < needed and not (typical.lower and typical.higher):
            yield Reason.MANY_TIES
    if estimate.may_be_chance:
        yield Reason.CHANCE
    if family is None:
        yield Reason.NOT_PRIMARY
    if verdict.p_holm >= SIGNIFICANT or verdict.p_variants >= SIGNIFICANT:
        yield Reason.CORRECTED


def _agreeing(estimate: Estimate) -> Sequence[Estimate]:
    """List the cells that a mean's lead comes from. The difference on one workload is its own cell."""
    cells = estimate.cells or [estimate]
    return [cell for cell in cells if cell.found.difference and cell.is_higher == estimate.is_higher]


def _bar(estimate: Estimate, eligibility: Eligibility, *, with_limits: bool) -> Bar | None:
    """Return what keeps the side that is ahead from winning, on any workload on which it is."""
    metric = estimate.metric
    sides = (estimate.policy, estimate.other)
    leader, follower = sides if estimate.is_higher == (metric.better == "higher") else sides[::-1]
    bars = []
    for cell in _agreeing(estimate):
        gap = eligibility.gap(leader, follower, cell.workload, metric, with_limits=with_limits)
        if gap is not None:
            # A conflict bars both, so it names them in one order.
            named = sides if isinstance(gap, Conflict) else (leader, follower)
            bars.append(Bar(*named, gap, (cell.workload,)))
    if metric.better == "none":  # nobody is ahead
        bars = [bar for bar in bars if bar.is_mutual]
    # A reason that voids the result comes before a trade-off.
    bars.sort(key=lambda bar: bar.breach is not None)
    return bars[0]._replace(workloads=tuple(bar.workloads[0] for bar in bars)) if bars else None


def _has_opposite_resource(estimate: Estimate, family: Family) -> bool:
    """Return whether the capacity in another resource changes the other way. Only prices can weigh the two."""
    if not estimate.metric.part_units or estimate.is_zero:
        return False
    parts = [one for one in family.metrics if one.metric.name == estimate.metric.name]
    return any(not one.is_zero and one.is_higher != estimate.is_higher for one in parts)


def _is_split(estimate: Estimate) -> bool:
    """Return whether most cells point the other way than their mean, or half of them do by more than noise."""
    if not estimate.cells:
        return False
    if estimate.may_be_chance and all(cell.may_be_chance for cell in estimate.cells):
        return False
    opposite = estimate.opposite_cells
    agreeing = sum(not cell.is_zero for cell in estimate.cells) - len(opposite)
    # Gains and losses that cancel out leave the mean without a direction, whichever are more.
    if len(opposite) == agreeing or estimate.is_zero:
        return not all(cell.is_noise for cell in opposite)
    return len(opposite) > agreeing


def _corrected(verdict: Verdict, estimate: Estimate, family: Family) -> Verdict:
    """Add the p-values after Holm's correction for the primary metrics, and after that for the variants.

    Metrics that restate each other, with differences that are proportional pair by pair, are one test. One that ties
    too often to be significant cannot cause a false verdict, and is none (Tarone, Biometrics 46, 1990).
    """
    tests: dict[tuple[float, ...], float] = {}
    for one in family.metrics:
        if one.typical.smallest_p < SIGNIFICANT:
            tests[_shape(one)] = max(tests.get(_shape(one), 0.0), one.typical.p)
    adjusted = dict(zip(tests, statistics.holm(list(tests.values())), strict=True))
    return replace(
        verdict,
        p_holm=float(adjusted.get(_shape(estimate), estimate.typical.p)),
        tests=len(tests),
        p_variants=family.p_variants.get((estimate.policy, estimate.other), math.nan),
        variants=max(len(family.p_variants), 1),
    )


def _shape(estimate: Estimate) -> tuple[float, ...]:
    """Normalize the differences in the replicates, so that proportional ones are equal."""
    differences = np.nan_to_num([value - other for value, other in estimate.pairs.values()])
    largest = max(differences, key=abs, default=0.0)
    return tuple(np.round(differences / largest, 9).tolist()) if largest else ()
