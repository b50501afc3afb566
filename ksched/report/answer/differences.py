"""Set a policy against the baseline or a rival, and find the bound and the recorded value that stand beside them."""

from __future__ import annotations

import math
from collections.abc import Mapping, Sequence
from dataclasses import replace
from functools import partial
from statistics import fmean
from typing import Any

from ksched.question import FILL
from ksched.report.analysis.comparison import Comparison, gap_between
from ksched.report.analysis.difference import Bar, Difference, MetricColumn, Sides
from ksched.report.analysis.ties import is_tie
from ksched.report.data.measurements import kept
from ksched.report.data.opening import runs_placed_again
from ksched.report.data.results import RunTables
from ksched.report.data.windows import pool_windows
from ksched.report.metrics.registry import part_of, unaltered_names
from ksched.report.page.numbers import rounds_away


def between(
    comparison: Comparison, policy: str, other: str, workload: str, column: MetricColumn, choices: Sequence[Sides] = ()
) -> Difference | None:
    """Return a policy's difference from another on a workload, or with "" over all; None if one has no value.

    The test is corrected for the ``choices``: the pairs among which the results have picked this one.
    """
    if policy == other:
        return None
    if len(comparison.workloads) == 1:
        workload = comparison.workloads[0]
    difference = comparison._differences.of((policy, other), workload, (column.metric, column.part), tuple(choices))
    row = comparison.row(policy, workload, column.metric, column.part)
    if difference is None or row is None or other != comparison.baseline:
        return difference
    return replace(difference, is_of_subset=is_of_subset(comparison, row))


def from_baseline(comparison: Comparison, policy: str, workload: str, column: MetricColumn) -> Difference | None:
    """Return a policy's difference from the baseline; None for the baseline itself and for an undefined metric."""
    return between(comparison, policy, comparison.baseline, workload, column)


def bar_of(comparison: Comparison, policy: str, workload: str, column: MetricColumn) -> Bar | None:
    """Return what would keep a policy's gain on the baseline in a metric from being a win."""
    gap = gap_between(comparison, policy, comparison.baseline, workload, comparison.metrics[column.metric])
    return None if gap is None else Bar(policy, comparison.baseline, gap, (workload,))


def is_of_subset(comparison: Comparison, row: Mapping[Any, Any]) -> bool:
    """Return whether a row has only the pods, jobs and replicates with a value under both policies."""
    key = (row["workload"], row["metric"], row["part"])
    sides = ((row["policy"], row["value"]), (comparison.baseline, row["baseline"]))
    for policy, value in sides:
        own = comparison.mean(policy, *key)
        if not (math.isclose(own, value, abs_tol=1e-9) or is_tie(comparison.metrics[row["metric"]], own, value)):
            return True
    return False


def is_marked(comparison: Comparison, difference: Difference) -> bool:
    """Return whether tables mark a change as no win. No sentence then states it as a regression.

    Where idle capacity is the primary metric, it is the work, and the headline has already weighed it.
    """
    bar = difference.decision.bar
    if bar is None:
        return False
    if comparison._differences.is_primary((difference.metric.name, difference.part)):
        return True
    if rounds_away(difference.value, difference.other_value):
        return False
    return not (comparison.question.topic is FILL and bar.is_less_work)


def is_marked_incomparable(comparison: Comparison, row: Mapping[Any, Any]) -> bool:
    """Return whether tables mark a row of the comparison as no win."""
    sides = (row["policy"], comparison.baseline)
    difference = comparison._differences.of(sides, row["workload"], (row["metric"], row["part"]))
    return difference is not None and is_marked(comparison, difference)


def differs_visibly(comparison: Comparison, workload: str, column: MetricColumn) -> bool:
    """Return whether some policy differs from the baseline by more than noise."""
    differences = (from_baseline(comparison, policy, workload, column) for policy in comparison.policies[1:])
    return any(difference and not difference.is_noise for difference in differences)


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
