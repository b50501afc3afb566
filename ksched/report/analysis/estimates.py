"""Estimate the difference between two policies in one metric, from seeds, draws or the parts of one replay."""

from __future__ import annotations

import math
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any

import numpy as np
import pandas as pd

from ksched.common import features
from ksched.common.significance import fewest_replicates
from ksched.question import MEAN_JCT
from ksched.report import statistics
from ksched.report.analysis import periods, unmeasured
from ksched.report.analysis.collection import Collected
from ksched.report.analysis.grid import Grid
from ksched.report.analysis.reasons import WITHOUT_SPREAD, Reason
from ksched.report.analysis.ties import is_tie
from ksched.report.data.windows import ALL_WINDOWS
from ksched.report.metrics.registry import Metric, part_value
from ksched.report.statistics import samples, trace_bootstrap
from ksched.report.statistics.samples import Floats
from ksched.report.statistics.signed_ranks import TypicalChange, paired_changes, typical_change

WAIT_OFFSET_S = 1.0
"""Added to a pair of waits of which one is zero, before their ratio is taken."""


@dataclass(frozen=True)
class Estimate:
    """The difference of two policies in one metric.

    Attributes:
        found: The difference of the means; for a recorded trace, that of the trace itself.
        relative: The same in percent of the baseline, as (estimate, low, high).
        typical: The typical change over independent replicates, or a recorded trace's own. The verdict rests on it.
        whole: The values over all jobs, if the metric leaves some out.
        objection: What speaks against the sign of ``typical``, if that is significant.
        common: The mean number of pods or jobs that are compared, and of all, if some have a value on one side only.
        p_variants: The p-value after the correction for the number of ``variants``; NaN if it needs none.
    """

    found: statistics.PairedDifference
    relative: tuple[float, float, float]
    typical: TypicalChange
    whole: unmeasured.Check | None = None
    objection: Reason | None = None
    common: tuple[float, float] | None = None
    p_variants: float = math.nan
    variants: int = 1

    @property
    def obstacle(self) -> Reason | None:
        """Why the difference of the means has no interval."""
        return Reason(self.found.note) if self.found.note else None

    @property
    def reason(self) -> Reason | None:
        """The objection, or else the obstacle."""
        return self.objection or self.obstacle

    @property
    def is_contradicted(self) -> bool:
        """Whether the jobs that are not measured undo the difference."""
        return self.whole is not None and self.whole.contradicts(self.found.difference)

    def as_row(self) -> dict[str, float]:
        """Return the values, the changes and their intervals under their names in a comparison's frame."""
        found = self.found
        row = {"value": found.value, "baseline": found.baseline, "diff": found.difference}
        row |= {"lo": found.low, "hi": found.high}
        row |= dict(zip(("relative", "relative_lo", "relative_hi"), self.relative, strict=True))
        return row | typical_row(self.typical)

    def whole_row(self) -> dict[str, float]:
        """Return :meth:`as_row` for the values over all jobs."""
        assert self.whole is not None
        return exact_row(self.whole.value, self.whole.baseline)


def exact_row(value: float, baseline: float) -> dict[str, float]:
    """Return two values and their difference, without an interval, under their names in a comparison's frame."""
    return _exact(value, baseline).as_row()


def typical_row(typical: TypicalChange) -> dict[str, float]:
    """Return a change, its interval and its test under their names in a comparison's frame."""
    row = {"typical": typical.estimate, "typical_lo": typical.low, "typical_hi": typical.high}
    return row | {"typical_is_relative": typical.is_relative, "p_typical": typical.p}


def pair_values(
    collected: Collected, metric: Metric, part: str, cell: tuple[str, str, str], baseline: str
) -> tuple[float, float]:
    """Return (the policy's value, the baseline's) of one pair; of common pods where the metric asks for them."""
    workload, pair, _ = cell
    if metric.common is not None:
        value, base = collected.common.get(cell, {}).get(metric.name, {}).get(part, (math.nan, math.nan))
    else:
        value = part_value(metric, collected.values[cell][metric.name], part)
        base = part_value(metric, collected.values[workload, pair, baseline][metric.name], part)
    return (base, base) if metric.unit == "s" and is_tie(metric, value, base) else (value, base)


def typical_of(metric: Metric, values: Floats, baseline: Floats) -> TypicalChange:
    """Estimate a metric's typical change: a ratio, or for a percentage a difference."""
    return typical_change(values, baseline, relative=metric.unit != "%", offset=_offset(metric))


def changes_of(metric: Metric, pairs: pd.DataFrame) -> tuple[pd.Series[float], bool]:
    """Return the changes that :func:`typical_of` tests in two columns of values, and whether they are log ratios."""
    pairs = pairs.dropna()
    values, baseline = pairs.to_numpy(dtype=np.float64).T
    changes, is_log_ratio = paired_changes(values, baseline, relative=metric.unit != "%", offset=_offset(metric))
    return pd.Series(changes, pairs.index), is_log_ratio


def _offset(metric: Metric) -> float:
    is_wait = metric.unit == "s" and any(word in metric.name for word in ("wait", "pending"))
    return WAIT_OFFSET_S * is_wait


def estimate(
    grid: Grid, collected: Collected, metric: Metric, key: tuple[str, ...], values: Floats, baseline: Floats
) -> Estimate:
    """Estimate the difference of a (policy, workload, metric, part) from its values in each pair."""
    policy, workload, _, part = key
    sides = (policy, grid.baseline)
    typical = typical_of(metric, values, baseline)
    counts = _only_counts(typical)
    seeds = [pair for pair, _ in grid.of(workload)]
    on_trace = (math.nan, math.nan)
    if all((workload, ALL_WINDOWS, side) in collected.values for side in sides):
        on_trace = pair_values(collected, metric, part, (workload, ALL_WINDOWS, policy), grid.baseline)

    def over_all_jobs(pairs: Sequence[str]) -> unmeasured.Check | None:
        return unmeasured.check(*(collected.overall_of(workload, pairs, side, metric.name, part) for side in sides))

    if workload in grid.continuous | grid.separate:
        obstacle = why_parts_give_no_test(grid, collected.period_waits, metric, workload, sides)
        if obstacle is Reason.NO_OWN_REPLAY and np.isfinite(values - baseline).any():
            on_trace = (float(np.nanmean(values)), float(np.nanmean(baseline)))
        result = replace(_of_one_replay(on_trace, typical, obstacle), whole=over_all_jobs([ALL_WINDOWS]))
        objection = Reason.OPPOSITE_REPLAY if np.sign(result.found.difference) != np.sign(typical.estimate) else None
        if any(grid.is_tuned(workload, side) for side in sides):
            objection = Reason.TUNED_ON_TRACE
    elif workload in grid.resampled:
        result = _of_resampled(grid.replicate(workload), metric, on_trace, values, baseline, counts)
        result = replace(result, whole=over_all_jobs([ALL_WINDOWS]))
        objection = trace_objection(grid, collected.times_by_period, metric, [workload], sides)
    else:
        found = statistics.paired_difference(values, baseline, key="\0".join(key))
        if found.note in WITHOUT_SPREAD:
            typical = counts
        result = Estimate(found, statistics.relative_difference(values, baseline), typical, over_all_jobs(seeds))
        objection = Reason.OPPOSITE_MEANS if np.sign(found.difference) != np.sign(typical.estimate) else None
    if not objection and result.is_contradicted:
        objection = Reason.NOT_OVERALL
    has_sign = result.typical.low > 0 or result.typical.high < 0
    if not has_sign:
        objection = None
    if rests_on_one_failure(grid, metric, workload):
        objection = Reason.SAME_FAILURES
    return replace(result, objection=objection, common=_common_counts(collected, metric, workload, policy))


def rests_on_one_failure(grid: Grid, metric: Metric, workload: str) -> bool:
    """Return whether a metric measures the harm of a failure that may just have missed a policy's pods."""
    if metric.topic != "outages" and metric.name != MEAN_JCT:
        return False
    runs = [run for _, by_policy in grid.of(workload) for run in by_policy.values()]
    if not any(run.counts.get("faults") for run in runs):
        return False
    cluster = runs[0].config.get("cluster") or {}
    return any(one.repeats_failures(cluster) for one in features.modules() if hasattr(one, "repeats_failures"))


def _common_counts(collected: Collected, metric: Metric, workload: str, policy: str) -> tuple[float, float] | None:
    by_pair = collected.common_pods.get((workload, policy, str(metric.common), metric.whole_jobs), {})
    if (workload, ALL_WINDOWS, policy) in collected.values:
        by_pair = {pair: counts for pair, counts in by_pair.items() if pair == ALL_WINDOWS}
    if not by_pair:
        return None
    compared, total = (sum(counts) / len(by_pair) for counts in zip(*by_pair.values(), strict=True))
    return (compared, total) if compared < total else None


def _of_one_replay(on_trace: tuple[float, float], typical: TypicalChange, obstacle: Reason | None) -> Estimate:
    """Estimate the difference of a whole replay. Its parts give the test, unless there is an ``obstacle``."""
    itself = _exact(*on_trace)
    if not itself.found.n:
        return itself
    note = obstacle
    if not (itself.found.difference or typical.lower or typical.higher):
        note = Reason.TIED
    found = replace(itself.found, n=max(typical.lower + typical.tied + typical.higher, 1), note=note or "")
    return Estimate(found, itself.relative, _only_counts(typical) if note else typical)


def _only_counts(typical: TypicalChange) -> TypicalChange:
    return TypicalChange(lower=typical.lower, tied=typical.tied, higher=typical.higher)


def why_parts_give_no_test(
    grid: Grid,
    period_waits: Mapping[tuple[str, str], periods.PeriodWaits],
    metric: Metric,
    workload: str,
    sides: Sequence[str],
) -> Reason | None:
    """Say why the windows or periods of two policies' replays cannot test a metric; None if they can."""
    if workload in grid.separate and not grid.wholes[workload].keys() >= set(sides):
        return Reason.NO_OWN_REPLAY
    if len(grid.of(workload)) == 1:
        return Reason.SINGLE
    if workload in grid.separate:
        return None if metric.tested_by == "separate_periods" else Reason.UNTESTED_METRIC
    if workload not in grid.periodic:
        return Reason.WINDOWS
    return periods.why_no_test(metric, [period_waits[workload, side] for side in sides])


def _of_resampled(
    replicate: Mapping[str, Any],
    metric: Metric,
    on_trace: tuple[float, float],
    values: Floats,
    baseline: Floats,
    counts: TypicalChange,
) -> Estimate:
    """Estimate a recorded trace's own difference. No statistic treats its draws as independent."""
    values, baseline = samples.pairs(values, baseline)
    itself = _exact(*on_trace)
    note = why_no_bootstrap(replicate)
    if not len(values):
        return itself
    if not itself.found.n:
        itself = _exact(float(values.mean()), float(baseline.mean()))
        note = Reason.NO_OWN_REPLAY
    if counts.tied == len(values):
        note = Reason.NOT_IN_DRAWS if itself.found.difference else Reason.TIED
    change = counts
    if not note:
        change = trace_bootstrap.trace_change(on_trace, values, baseline, relative=metric.unit != "%")
        change = replace(change, lower=counts.lower, tied=counts.tied, higher=counts.higher)
    found = replace(itself.found, n=len(values), note=note or "", method=trace_bootstrap.METHOD)
    return Estimate(found, itself.relative, change)


def why_no_bootstrap(replicate: Mapping[str, Any]) -> Reason | None:
    """Say why the draws that a run's ``replicate`` describes cannot give a standard error; None if they can."""
    if "parts" not in replicate:
        return Reason.FEW_BLOCKS
    return Reason.FEW_USERS if replicate["parts"] < trace_bootstrap.PARTS else None


def trace_objection(
    grid: Grid,
    times_by_period: Mapping[tuple[str, str], Floats],
    metric: Metric,
    workloads: Sequence[str],
    sides: Sequence[str],
) -> Reason | None:
    """Return what speaks against a significant difference between two policies on some resampled traces together."""
    keys = [[(workload, side) for workload in workloads] for side in sides]
    if any(grid.is_tuned(*key) for own in keys for key in own):
        return Reason.TUNED_ON_TRACE
    if not unmeasured.is_job_time(metric) or any(key not in times_by_period for own in keys for key in own):
        return None
    own, other = (np.sum([times_by_period[key] for key in own], axis=0) for own in keys)
    return Reason.FEW_INCIDENTS if has_few_incidents(own, other) else None


def has_few_incidents(own: Floats, other: Floats) -> bool:
    """Return whether two policies' times differ in fewer periods than a sign test needs.

    If all waiting comes from two incidents, most draws repeat their ratio exactly, so their spread is too small.
    """
    incidents = (~np.isclose(own, other, rtol=1e-12)).any(axis=0).sum()
    return bool(0 < incidents < fewest_replicates())


def _exact(value: float, baseline: float) -> Estimate:
    """Return the difference of one pair, which has no interval."""
    x, y = np.array([value]), np.array([baseline])
    return Estimate(statistics.paired_difference(x, y), statistics.relative_difference(x, y), TypicalChange())
