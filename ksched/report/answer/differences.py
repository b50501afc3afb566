"""Set a policy against the baseline or a rival, and find the bound and the recorded value that stand beside them."""

from __future__ import annotations

import math
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace
from functools import partial
from statistics import fmean
from typing import Any

from ksched.common.significance import SIGNIFICANT
from ksched.question import FILL
from ksched.report.analysis.comparison import (
    INCOMPARABLE,
    PRIMARY,
    TRADE_OFF,
    Comparison,
    change_between,
    change_on_shared_scale,
    gap_between,
    verdict_after,
)
from ksched.report.analysis.estimates import Estimate
from ksched.report.analysis.judge import Shortfall
from ksched.report.analysis.reasons import NO_INTERVAL, Reason
from ksched.report.analysis.rules import Conflict
from ksched.report.analysis.ties import is_tie
from ksched.report.analysis.variants import PairedTest, corrected_p
from ksched.report.answer.leaders import bar_of, overtakers
from ksched.report.answer.record import Bar, Difference, Evidence, MetricColumn, Significance
from ksched.report.data.measurements import kept
from ksched.report.data.opening import runs_placed_again
from ksched.report.data.results import RunTables
from ksched.report.data.windows import pool_windows
from ksched.report.metrics.registry import part_of, unaltered_names
from ksched.report.page.numbers import Change, has_typical, rounds_away
from ksched.report.statistics import trace_bootstrap

Row = Mapping[str, Any]
VERDICTS = ("better", "worse", "higher", "lower")
"""Those of a significant difference."""
_WITHOUT_TEST = (
    Significance.ONE_SEED,
    Significance.ONE_RUN,
    Significance.ONE_REPLAY,
    Significance.CONTRADICTED,
)


def significance(comparison: Comparison, row: Row) -> Significance:
    """Classify the test of a row of the comparison."""
    estimate = comparison.estimate(row["policy"], row["workload"], row["metric"], row["part"])
    assert estimate is not None
    if row["verdict"] == "equal":
        return Significance.EQUAL
    if row["verdict"] in (*VERDICTS, INCOMPARABLE, TRADE_OFF):
        return Significance.SHOWN
    if estimate.obstacle in NO_INTERVAL:
        return Significance.ONE_REPLAY
    if estimate.objection:
        return Significance.CONTRADICTED
    if row["n"] == 1:
        return Significance.ONE_SEED
    if estimate.obstacle is Reason.NO_REPLICATION:
        return Significance.ONE_RUN
    if math.isnan(row["p_typical"]):
        return Significance.FEW
    return Significance.LIKELY if row["p_typical"] < SIGNIFICANT else Significance.OPEN


def is_resampled(row: Row) -> bool:
    """Return whether a row is of a recorded trace, whose draws only measure its standard error."""
    return bool(row["method"] == trace_bootstrap.METHOD)


def from_baseline(comparison: Comparison, policy: str, workload: str, column: MetricColumn) -> Difference | None:
    """Return a policy's difference from the baseline; None for the baseline itself and for an undefined metric."""
    row = comparison.row(policy, workload, column.metric, column.part)
    estimate = comparison.estimate(policy, workload, column.metric, column.part)
    if row is None or estimate is None:
        return None
    difference = Difference(
        policy,
        comparison.baseline,
        workload,
        comparison.metrics[column.metric],
        column.part,
        row["value"],
        row["baseline"],
        row["verdict"],
        _evidence(comparison, row, estimate),
        bool(row["comparable"]),
        is_of_subset=is_of_subset(comparison, row),
    )
    if not difference.is_comparable and row["family"] == PRIMARY:
        difference = replace(difference, bar=_bar_of_leader(comparison, difference, difference.is_worse))
    if estimate.whole is None or not estimate.is_contradicted:
        return difference
    overall = replace(difference, value=estimate.whole.value, other_value=estimate.whole.baseline)
    return replace(difference, overall=overall)


def _bar_of_leader(comparison: Comparison, difference: Difference, is_behind: bool) -> Bar | None:
    """Return what keeps the leader of a difference from winning."""
    sides = (difference.policy, difference.other)
    leader, follower = sides[::-1] if is_behind else sides
    gap = gap_between(comparison, leader, follower, difference.workload, difference.metric)
    if gap is None or (difference.metric.better == "none" and not isinstance(gap, Conflict)):
        return None
    return Bar(leader, follower, gap, (difference.workload,))


def is_of_subset(comparison: Comparison, row: Mapping[Any, Any]) -> bool:
    """Return whether a row has only the pods, jobs and replicates with a value under both policies."""
    key = (row["workload"], row["metric"], row["part"])
    sides = ((row["policy"], row["value"]), (comparison.baseline, row["baseline"]))
    for policy, value in sides:
        own = comparison.mean(policy, *key)
        if not (math.isclose(own, value, abs_tol=1e-9) or is_tie(comparison.metrics[row["metric"]], own, value)):
            return True
    return False


def is_marked_incomparable(comparison: Comparison, row: Mapping[Any, Any]) -> bool:
    """Return whether tables mark a change as incomparable. No sentence then states it as a trade-off.

    Where idle capacity is the primary metric, it is the work, and the headline has already weighed it.
    """
    if row["comparable"]:
        return False
    if row["family"] == PRIMARY:
        return True
    if rounds_away(row["value"], row["baseline"]):
        return False
    if comparison.question.topic is not FILL:
        return True
    sides = (row["policy"], comparison.baseline)
    leader, follower = sides if (row["diff"] > 0) == (row["better"] == "higher") else sides[::-1]
    return not isinstance(gap_between(comparison, leader, follower, row["workload"], None), Shortfall)


def differs_visibly(comparison: Comparison, workload: str, column: MetricColumn) -> bool:
    """Return whether some policy differs from the baseline by more than noise."""
    differences = (from_baseline(comparison, policy, workload, column) for policy in comparison.policies[1:])
    return any(difference and not difference.is_noise for difference in differences)


def _evidence(comparison: Comparison, row: Row, estimate: Estimate) -> Evidence:
    is_tested = not math.isnan(row["p_holm"])
    tests = comparison.test_count(row["policy"], row["workload"]) if is_tested else 0
    return Evidence(
        significance(comparison, row),
        reason=estimate.reason or "",
        replicates=row["n"],
        wins=row["n_better"],
        ties=row["n_tied"],
        losses=row["n_worse"],
        typical=change_on_shared_scale(comparison, row) if has_typical(row) else None,
        is_resampled=is_resampled(row),
        p_holm=row["p_holm"],
        tests=tests,
        p_variants=estimate.p_variants,
        variants=estimate.variants,
    )


def between(comparison: Comparison, policy: str, other: str, workload: str, column: MetricColumn) -> Difference | None:
    """Return a policy's difference from any other, with an uncorrected test; None if one of them has no value."""
    if other == comparison.baseline:
        return from_baseline(comparison, policy, workload, column)
    key = (column.metric, column.part)
    value, other_value = (comparison.mean(side, workload, *key) for side in (policy, other))
    if math.isnan(value - other_value):
        return None
    evidence = Evidence(Significance.UNTESTED)
    if value != other_value and change_between(comparison, [workload], key, policy, other).typical.p >= SIGNIFICANT:
        evidence = Evidence(Significance.OPEN)
    metric = comparison.metrics[column.metric]
    return Difference(policy, other, workload, metric, column.part, value, other_value, "exploratory", evidence)


def from_rival(
    comparison: Comparison, own: Difference, rival: Difference, choices: int, variants: Sequence[str] = ()
) -> Difference:
    """Compare two policies through their differences from the baseline, which rest on the same pods.

    The test is corrected for the number of ``choices`` that the results have made in favour of the leader, and for the
    ``variants`` that were tried against the rival.
    """
    gap = (own.value - own.other_value) - (rival.value - rival.other_value)
    untested = Evidence(Significance.UNTESTED)
    difference = replace(own, other=rival.policy, other_value=rival.value, is_comparable=True, overall=None, bar=None)
    difference = replace(difference, verdict="undecided", evidence=untested)
    if not gap or is_tie(own.metric, rival.value + gap, rival.value):
        return replace(difference, verdict="equal", evidence=Evidence(Significance.EQUAL))
    has_direction = own.metric.better != "none"
    is_ahead = (gap < 0) == (own.metric.better == "lower")
    leader, follower = (own.policy, rival.policy) if is_ahead else (rival.policy, own.policy)
    bar = _bar_of_leader(comparison, difference, is_behind=not is_ahead)
    if bar is not None:
        difference = replace(difference, is_comparable=False, bar=bar)
    if has_direction and overtakers(comparison, own.workload, own.column, leader, [follower]):
        return replace(difference, evidence=Evidence(Significance.CONTRADICTED, Reason.NOT_OVERALL))
    # If the two have different pods in common with the baseline, their own values may rank them the other way.
    if (own.value - rival.value) * gap <= 0:
        return replace(difference, evidence=Evidence(Significance.CONTRADICTED, Reason.OPPOSITE_MEANS))

    key = (own.metric.name, own.part)
    names = variants or [own.policy]
    tests = {name: change_between(comparison, [own.workload], key, name, rival.policy) for name in names}
    p_variants = corrected_p(own.metric, tests)
    tested = with_test(difference, tests[own.policy], choices, p_variants.get(own.policy, math.nan), len(p_variants))
    if bar is not None and tested.verdict in VERDICTS:
        tested = replace(tested, verdict=verdict_after(bar.gap))
    return with_obstacle_of(tested, [own, rival])


def with_obstacle_of(difference: Difference, parts: Iterable[Difference]) -> Difference:
    """Give an untested difference the reason for which one of those that it is made from has no test."""
    reasons = [part.evidence for part in parts if part.evidence.significance in _WITHOUT_TEST]
    if difference.evidence.significance is not Significance.UNTESTED or not reasons:
        return difference
    return replace(difference, evidence=Evidence(reasons[0].significance, reasons[0].reason))


def with_test(difference: Difference, test: PairedTest, tests: int, p_variants: float, variants: int) -> Difference:
    """Give a difference the evidence and the verdict of its test, which is one of some ``tests`` and ``variants``."""
    typical = test.typical
    is_lower_better = difference.metric.better == "lower"
    evidence = Evidence(
        Significance.OPEN,
        replicates=len(test.pairs),
        wins=typical.lower if is_lower_better else typical.higher,
        ties=typical.tied,
        losses=typical.higher if is_lower_better else typical.lower,
        is_resampled=isinstance(typical, trace_bootstrap.TraceChange),
        p_holm=min(typical.p * tests, 1.0),
        tests=tests,
        p_variants=p_variants,
        variants=max(variants, 1),
    )
    if not math.isnan(typical.low):
        evidence = replace(evidence, typical=Change(typical.estimate, typical.low, typical.high, typical.is_relative))
    is_higher = difference.value > difference.other_value
    verdict = "undecided"
    if math.isnan(typical.p):
        is_few = typical.lower + typical.higher > 0 and not evidence.is_resampled
        evidence = replace(evidence, significance=Significance.FEW) if is_few else Evidence(Significance.UNTESTED)
    elif typical.p >= SIGNIFICANT:
        pass
    elif (typical.estimate > 0) != is_higher:
        evidence = replace(evidence, significance=Significance.CONTRADICTED, reason=Reason.OPPOSITE_MEANS)
    elif evidence.p_holm >= SIGNIFICANT or p_variants >= SIGNIFICANT:
        evidence = replace(evidence, significance=Significance.LIKELY)
    else:
        evidence = replace(evidence, significance=Significance.SHOWN)
        verdict = "worse" if difference.is_worse else "better"
        if difference.metric.better == "none":
            verdict = "higher" if is_higher else "lower"
    return replace(difference, verdict=verdict, evidence=evidence)


def bound_of(comparison: Comparison, workload: str, column: MetricColumn) -> float:
    """Return the bound for the baseline's work, as a mean over its runs; NaN without one."""
    metric = comparison.metrics[column.metric]
    if metric.bound is None or (comparison.baseline, workload) in comparison.refusals:
        return math.nan
    rows = comparison.per_replay
    rows = rows[rows["metric"] == column.metric]
    rows = rows[(rows["workload"] == workload) & rows["value"].notna()]
    defined = set(rows["run_id"][rows["policy"] == comparison.baseline])
    is_shipped = bool(unaltered_names([metric]))
    values = []
    for run in comparison.runs[workload].get(comparison.baseline, ()):
        if run.run_id in defined:
            measure = partial(metric.bound.function, comparison.tables(run))
            values.append(kept(run, ("bound", metric.name), measure) if is_shipped else measure())
    if not values:
        return math.nan
    bound = fmean(part_of(value, column.part) for value in values)
    # Smaller requests or cheaper machines get below it with the same work, and it is then no bound.
    for policy in comparison.runs[workload]:
        if comparison.mean(policy, workload, column.metric, column.part) < bound * (1 - 1e-9):
            is_refused = (policy, workload) in comparison.refusals
            if not is_refused and not bar_of(comparison, policy, workload, column):
                return math.nan
    return bound


def shown_bound(comparison: Comparison, workload: str, column: MetricColumn) -> float:
    """Return the bound to draw beside the policies; NaN if one is below it, even by doing less work."""
    bound = bound_of(comparison, workload, column)
    means = (comparison.mean(policy, workload, column.metric, column.part) for policy in comparison.policies)
    return math.nan if any(mean < bound * (1 - 1e-9) for mean in means) else bound


def recorded_value(comparison: Comparison, workload: str, column: MetricColumn) -> float:
    """Return the value that the cluster's own record has; NaN if it has none."""
    measure = comparison.metrics[column.metric].recorded
    if measure is None:
        return math.nan
    runs = comparison.runs[workload].get(comparison.baseline)
    return part_of(measure(comparison.tables(runs[0])), column.part) if runs else math.nan


def value_placed_again(comparison: Comparison, result: Difference) -> float:
    """Return a policy's value from an empty cluster, if the experiment has replayed that too; otherwise NaN."""
    cell = (result.policy, result.workload)
    runs = [run for run in runs_placed_again(comparison.results) if comparison.cells[cell].items() <= run.axes.items()]
    if not runs:
        return math.nan
    if runs[0].is_window_of_replay:
        runs = [pool_windows(runs)]
    return fmean(result.metric(RunTables(run)).get(result.part, math.nan) for run in runs)


def gap_closed(comparison: Comparison, policy: str, workload: str, column: MetricColumn, bound: float) -> float:
    """Return the share of the baseline's distance to a bound that a policy closes; NaN without a distance."""
    own, base = (comparison.mean(one, workload, column.metric, column.part) for one in (policy, comparison.baseline))
    if bar_of(comparison, policy, workload, column) or not base - bound > 1e-9 * abs(base):
        return math.nan
    return (base - own) / (base - bound)
