"""Estimate the difference between two policies in one metric, from seeds, draws or the parts of one replay.

Over several workloads, each policy's value is its mean. Workloads that share a seed or a recorded trace share its luck,
so they are averaged within each replicate, and these means are tested like the values of one workload. Without
replicates, the test is across the traces that have independent sources.
"""

from __future__ import annotations

import math
from collections.abc import Mapping, Sequence
from dataclasses import replace
from statistics import fmean

import numpy as np
import pandas as pd

from ksched.common import features
from ksched.common.significance import fewest_replicates
from ksched.question import MEAN_JCT
from ksched.report import statistics
from ksched.report.analysis import periods, unmeasured
from ksched.report.analysis.collection import Collected
from ksched.report.analysis.diagnosis import STILL_COMPARED
from ksched.report.analysis.difference import Estimate, Sides
from ksched.report.analysis.grid import Grid
from ksched.report.analysis.primary import Key
from ksched.report.analysis.reasons import NO_INTERVAL, WITHOUT_SPREAD, Reason
from ksched.report.analysis.ties import is_tie
from ksched.report.data.windows import ALL_WINDOWS
from ksched.report.metrics.registry import Metric, part_value
from ksched.report.statistics import samples, trace_bootstrap
from ksched.report.statistics.samples import Floats
from ksched.report.statistics.signed_ranks import TypicalChange, paired_changes, typical_change

TIME_OFFSET_S = 1.0
"""Added to a pair of jobs' times of which one is zero, before their ratio is taken."""
Pairs = Mapping[str, tuple[float, float]]
"""The values of two policies in each replicate."""


def _columns(pairs: Pairs) -> Floats:
    return np.array(list(pairs.values()), dtype=np.float64).reshape(-1, 2).T


def _offset(metric: Metric) -> float:
    return TIME_OFFSET_S if metric.unit == "s" and metric.covers == "jobs" else 0.0


def typical_of(metric: Metric, pairs: Pairs) -> TypicalChange:
    """Estimate a metric's typical change: a ratio, or for a percentage a difference."""
    return typical_change(*_columns(pairs), relative=metric.unit != "%", offset=_offset(metric))


def changes_of(metric: Metric, pairs: Pairs) -> tuple[pd.Series[float], bool]:
    """Return the changes that :func:`typical_of` tests, by replicate, and whether they are log ratios."""
    known = {seed: pair for seed, pair in pairs.items() if not math.isnan(sum(pair))}
    values, others = _columns(known)
    changes, is_log_ratio = paired_changes(values, others, relative=metric.unit != "%", offset=_offset(metric))
    return pd.Series(changes, list(known)), is_log_ratio


def of_replicates(sides: Sides, workload: str, metric: Metric, part: str, pairs: Pairs) -> Estimate:
    """Estimate a difference from independent replicates."""
    found = statistics.paired_difference(*_columns(pairs), key="\0".join([sides[0], workload, metric.name, part]))
    typical = typical_of(metric, pairs)
    return Estimate(
        policy=sides[0],
        other=sides[1],
        workload=workload,
        metric=metric,
        part=part,
        value=found.value,
        other_value=found.baseline,
        found=found,
        typical=_only_counts(typical) if found.note in WITHOUT_SPREAD else typical,
        pairs=pairs,
    )


def _of_whole(like: Estimate, values: tuple[float, float], pairs: Pairs, obstacle: Reason | None) -> Estimate:
    """Estimate the difference between two given values. The ``pairs`` test it, unless there is an ``obstacle``."""
    found = statistics.paired_difference(*([value] for value in values))
    typical = typical_of(like.metric, pairs)
    replicates = typical.lower + typical.tied + typical.higher
    if not (found.difference or typical.lower or typical.higher):
        obstacle = Reason.TIED
    elif like.is_resampled and replicates == typical.tied:
        obstacle = Reason.NOT_IN_DRAWS
    if obstacle:
        typical = _only_counts(typical)
    elif like.is_resampled:  # no statistic treats draws as independent
        own = trace_bootstrap.trace_change(values, *samples.pairs(*_columns(pairs)), relative=like.metric.unit != "%")
        typical = replace(own, lower=typical.lower, tied=typical.tied, higher=typical.higher)
    if found.n:
        method = trace_bootstrap.METHOD if like.is_resampled else found.method
        found = replace(found, n=max(replicates, 1), note=obstacle or "", method=method)
    return replace(like, value=found.value, other_value=found.baseline, found=found, typical=typical, pairs=pairs)


def _only_counts(typical: TypicalChange) -> TypicalChange:
    return TypicalChange(lower=typical.lower, tied=typical.tied, higher=typical.higher)


class Estimator:
    """Estimates the differences between the policies of some collected runs. Each is computed once."""

    def __init__(self, grid: Grid, collected: Collected, known: Mapping[str, Metric]) -> None:
        self._grid = grid
        self._collected = collected
        self._known = known
        self._estimates: dict[tuple[Sides, str, Key], Estimate | None] = {}

    def pairs(self, sides: Sides, workload: str, key: Key) -> Pairs:
        """Return two policies' values in each replicate that they share with the baseline."""
        policies = {*sides, self._grid.baseline}
        if key[0] not in self._known:
            return {}
        if key[0] not in STILL_COMPARED and any((name, workload) in self._collected.refusals for name in policies):
            return {}
        seeds = [seed for seed, runs in self._grid.of(workload) if policies <= runs.keys()]
        return {seed: self._pair(sides, workload, seed, key) for seed in seeds}

    def _pair(self, sides: Sides, workload: str, seed: str, key: Key) -> tuple[float, float]:
        """Return two policies' values in one replicate; on the pods in common with the baseline, if the metric asks."""
        metric = self._known[key[0]]
        values = []
        for side, other in (sides, sides[::-1]):
            if metric.common is None:
                values.append(part_value(metric, self._collected.values[workload, seed, side][metric.name], key[1]))
                continue
            # The baseline's value is stored beside that of the other side.
            is_baseline = side == self._grid.baseline
            common = self._collected.common.get((workload, seed, other if is_baseline else side), {})
            values.append(common.get(metric.name, {}).get(key[1], (math.nan, math.nan))[is_baseline])
        value, other_value = values
        is_same_time = metric.unit == "s" and is_tie(metric, value, other_value)
        return other_value if is_same_time else value, other_value

    def estimate(self, sides: Sides, workload: str, key: Key) -> Estimate | None:
        """Estimate a difference on a workload, or with "" over all; None if no pair has both values."""
        if (sides, workload, key) not in self._estimates:
            estimate = self._on_workload(sides, workload, key) if workload else self._over_workloads(sides, key)
            self._estimates[sides, workload, key] = estimate if estimate and estimate.found.n else None
        return self._estimates[sides, workload, key]

    def _on_workload(self, sides: Sides, workload: str, key: Key) -> Estimate | None:
        grid = self._grid
        pairs = self.pairs(sides, workload, key)
        if not pairs:
            return None
        metric = self._known[key[0]]
        if workload in grid.continuous | grid.separate | grid.resampled:
            estimate = self._of_trace(sides, workload, key, pairs)
            seeds = [ALL_WINDOWS]
        else:
            estimate = of_replicates(sides, workload, metric, key[1], pairs)
            seeds = list(pairs)
        whole = unmeasured.check(*(self._collected.overall_of(workload, seeds, side, *key) for side in sides))
        return replace(estimate, whole=whole, doubt=self._doubt(sides, [workload], metric))

    def _of_trace(self, sides: Sides, workload: str, key: Key, pairs: Pairs) -> Estimate:
        """Estimate the difference on a trace itself, which its windows, periods or draws test."""
        metric = self._known[key[0]]
        is_resampled = workload in self._grid.resampled
        obstacle = self._why_no_test(sides, workload, metric)
        values = (math.nan, math.nan)
        if all((workload, ALL_WINDOWS, side) in self._collected.values for side in sides):
            values = self._pair(sides, workload, ALL_WINDOWS, key)
        known = samples.pairs(*_columns(pairs))
        if len(known[0]) and math.isnan(sum(values)) and (is_resampled or obstacle is Reason.NO_OWN_REPLAY):
            values = (float(known[0].mean()), float(known[1].mean()))
            obstacle = Reason.NO_OWN_REPLAY
        itself = of_replicates(sides, workload, metric, key[1], {ALL_WINDOWS: values})
        if is_resampled and not len(known[0]):
            return itself
        return _of_whole(replace(itself, is_resampled=is_resampled), values, pairs, obstacle)

    def _why_no_test(self, sides: Sides, workload: str, metric: Metric) -> Reason | None:
        """Say why the windows, periods or draws of a trace cannot test a metric; None if they can."""
        grid = self._grid
        if workload in grid.resampled:
            return why_no_bootstrap(grid.replicate(workload))
        if workload in grid.separate and not grid.wholes[workload].keys() >= set(sides):
            return Reason.NO_OWN_REPLAY
        if len(grid.of(workload)) == 1:
            return Reason.SINGLE
        if workload in grid.separate:
            return None if metric.tested_by == "separate_periods" else Reason.UNTESTED_METRIC
        if workload not in grid.periodic:
            return Reason.WINDOWS
        return periods.why_no_test(metric, [self._collected.period_waits[workload, side] for side in sides])

    def _over_workloads(self, sides: Sides, key: Key) -> Estimate | None:
        records = self._collected.records
        lacking = {name for name in self._grid.workloads for side in sides if records.of(side, name).rules.lacked}
        informed = [name for name in self._grid.workloads if name not in lacking]
        cells = tuple(filter(None, (self.estimate(sides, workload, key) for workload in informed)))
        if not cells:
            return None
        values = (
            fmean(cell.other_value if cell.is_zero else cell.value for cell in cells),
            fmean(cell.other_value for cell in cells),
        )
        seeds = [seed for seed in cells[0].pairs if all(seed in cell.pairs for cell in cells)]
        pairs = {seed: tuple(np.mean([cell.pairs[seed] for cell in cells], axis=0).tolist()) for seed in seeds}
        doubt = self._doubt(sides, [cell.workload for cell in cells], cells[0].metric)
        is_resampled = all(cell.is_resampled for cell in cells)
        like = replace(cells[0], workload="", whole=None, doubt=doubt, cells=cells, is_resampled=is_resampled)
        estimate = _of_whole(like, values, pairs, _obstacle_of_mean(cells, pairs))

        by_source: dict[str, list[tuple[float, float]]] = {}
        for cell in cells:
            by_source.setdefault(self._source(cell), []).append((cell.value, cell.other_value))
        if not math.isnan(estimate.typical.p) or len(by_source) < fewest_replicates():
            return estimate
        pairs = {source: tuple(np.mean(own, axis=0).tolist()) for source, own in by_source.items()}
        return _of_whole(replace(like, is_resampled=False, replicate_name="trace"), values, pairs, None)

    def _source(self, cell: Estimate) -> str:
        """Name what a cell's trace was made from. Edits of one trace, and generators with one seed, have the same."""
        trace = self._grid.runs_of(cell.workload, cell.policy)[0].trace
        return f"seed {trace.get('generator_seed')}" if trace.get("synthetic") else str(trace.get("name"))

    def _doubt(self, sides: Sides, workloads: Sequence[str], metric: Metric) -> Reason | None:
        """Return what the replays of two policies on some workloads have against any verdict."""
        grid = self._grid
        if any(rests_on_one_failure(grid, metric, workload) for workload in workloads):
            return Reason.SAME_FAILURES
        recorded = [name for name in workloads if name in grid.continuous | grid.separate | grid.resampled]
        if any(grid.is_tuned(workload, side) for workload in recorded for side in sides):
            return Reason.TUNED_ON_TRACE
        times = self._collected.times_by_period
        keys = [[(workload, side) for workload in workloads] for side in sides]
        if not unmeasured.is_job_time(metric) or any(key not in times for own in keys for key in own):
            return None
        own, other = (np.sum([times[key] for key in own], axis=0) for own in keys)
        return Reason.FEW_INCIDENTS if has_few_incidents(own, other) else None


def _obstacle_of_mean(cells: Sequence[Estimate], pairs: Pairs) -> Reason | None:
    """Say why the replicates of some workloads cannot test their mean; None if they can."""
    for cell in cells:
        if cell.obstacle in NO_INTERVAL and cell.obstacle is not Reason.NOT_IN_DRAWS:
            return cell.obstacle
    if len({cell.is_resampled for cell in cells}) > 1:
        return Reason.MIXED_REPLICATES
    if len(pairs) < 2:
        return Reason.SINGLE
    return Reason.NO_REPLICATION if len(set(pairs.values())) < 2 else None


def rests_on_one_failure(grid: Grid, metric: Metric, workload: str) -> bool:
    """Return whether a metric measures the harm of a failure that may just have missed a policy's pods."""
    if metric.topic != "outages" and metric.name != MEAN_JCT:
        return False
    runs = [run for _, by_policy in grid.of(workload) for run in by_policy.values()]
    if not any(run.counts.get("faults") for run in runs):
        return False
    cluster = runs[0].config.get("cluster") or {}
    return any(one.repeats_failures(cluster) for one in features.modules() if hasattr(one, "repeats_failures"))


def why_no_bootstrap(replicate: Mapping[str, object]) -> Reason | None:
    """Say why the draws that a run's ``replicate`` describes cannot give a standard error; None if they can."""
    parts = replicate.get("parts")
    if not isinstance(parts, int):
        return Reason.FEW_BLOCKS
    return Reason.FEW_USERS if parts < trace_bootstrap.PARTS else None


def has_few_incidents(own: Floats, other: Floats) -> bool:
    """Return whether two policies' times differ in fewer periods than a sign test needs.

    If all waiting comes from two incidents, most draws repeat their ratio exactly, so their spread is too small.
    """
    incidents = (~np.isclose(own, other, rtol=1e-12)).any(axis=0).sum()
    return bool(0 < incidents < fewest_replicates())
