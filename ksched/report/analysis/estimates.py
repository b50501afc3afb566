"""Estimate the difference between two policies in one metric, from seeds, draws or the windows of one replay."""

from __future__ import annotations

import math
from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import NamedTuple

import numpy as np

from ksched.report import statistics
from ksched.report.analysis.collection import Collected
from ksched.report.analysis.grid import WHOLE_REPLAY, Grid
from ksched.report.data.windows import ALL_WINDOWS
from ksched.report.metrics.registry import Metric
from ksched.report.statistics.batch_means import fewer, merged
from ksched.report.statistics.intervals import widened_interval, widened_relative_interval
from ksched.report.statistics.samples import Floats, differences

GROWING = "the backlog grows, so there is no steady state"
CORRELATED = "the backlog changes too slowly for the windows to be independent"
NOT_A_MEAN = "it is not a mean or total over windows"
NOT_OVERALL = "the whole replay does not confirm it"
REASONS = (GROWING, CORRELATED, NOT_A_MEAN, NOT_OVERALL)
"""Why a difference between continuous replays has no interval. A row's note begins with the reason."""
_TOLERANCE = 1e-6


class Contributions(NamedTuple):
    """Each window's contribution to a pooled value, in order of time and scaled so that their mean is that value."""

    values: Floats
    baseline: Floats
    is_per_job: bool


def contributions(windows: Floats, pooled: Floats, weights: Sequence[tuple[Floats, bool]]) -> Contributions | None:
    """Split the pooled values of a policy and its baseline among their windows.

    A metric does not declare how it pools, so each weighting is checked against the value on the pooled jobs.

    Args:
        windows: A row per window: the policy's value and the baseline's.
        pooled: Their values over all windows.
        weights: Candidate weights, shaped like ``windows``, and whether they count jobs or pods.

    Returns:
        The contributions, or None if the metric is neither a total nor a mean with one of these weights.
    """
    known = np.nan_to_num(windows)
    if np.allclose(known, pooled, rtol=1e-12, atol=0):  # a figure of the whole run, which ignores windows
        return None
    candidates = [(weight / np.maximum(weight.sum(axis=0), 1), is_per_job) for weight, is_per_job in weights]
    for shares, is_per_job in [*candidates, (np.ones_like(known), False)]:
        parts = known * shares
        if np.allclose(parts.sum(axis=0), pooled, rtol=_TOLERANCE, atol=0):
            return Contributions(len(parts) * parts[:, 0], len(parts) * parts[:, 1], is_per_job)
    return None


@dataclass(frozen=True)
class Estimate:
    """A difference with its tests, and the same in percent of the baseline as (estimate, low, high).

    For the windows of a replay, ``parts`` are their contributions to the difference, which form ``batches`` batches.
    If the windows leave jobs out, ``whole`` is the difference over the whole replay.
    """

    found: statistics.PairedDifference
    relative: tuple[float, float, float]
    parts: Floats | None = None
    batches: int = 0
    whole: Estimate | None = None

    @property
    def is_contradicted(self) -> bool:
        """Whether the whole replay's difference has another sign. A policy can gain by delaying unmeasured jobs."""
        return self.whole is not None and bool(np.sign(self.whole.found.difference) != np.sign(self.found.difference))

    def as_row(self) -> dict[str, float]:
        """Return the values, the difference and its intervals under their names in a comparison's frame."""
        found = self.found
        row = {"value": found.value, "baseline": found.baseline, "diff": found.difference}
        relative = zip(("relative", "relative_lo", "relative_hi"), self.relative, strict=True)
        return row | {"lo": found.low, "hi": found.high} | dict(relative)


def pair_values(
    collected: Collected, metric: Metric, part: str, cell: tuple[str, str, str], baseline: str
) -> tuple[float, float]:
    """Return (the policy's value, the baseline's) of one pair; of common pods where the metric asks for them."""
    if metric.common is not None:
        return collected.common.get(cell, {}).get(metric.name, {}).get(part, (math.nan, math.nan))
    workload, pair, _ = cell
    default = metric.parts_default
    base = collected.values[workload, pair, baseline]
    return collected.values[cell][metric.name].get(part, default), base[metric.name].get(part, default)


def of_replicates(
    values: Floats, baseline: Floats, *, key: str, varied: bool, confidence: float = statistics.CONFIDENCE
) -> Estimate:
    """Estimate from independent pairs. ``varied``: they differ in their workload, not only in tie-breaks."""
    found = statistics.paired_difference(
        values, baseline, key=key, confidence=confidence, interval="widened" if varied else "auto"
    )
    relative = statistics.relative_difference(values, baseline, confidence=confidence)
    if varied:
        relative = (relative[0], *widened_relative_interval(values, baseline, confidence=confidence))
    return Estimate(found, (relative[0], math.nan, math.nan) if varied and math.isnan(found.low) else relative)


def of_batches(
    values: Floats, baseline: Floats, *, key: str, bounded: bool = False, confidence: float = statistics.CONFIDENCE
) -> Estimate:
    """Estimate from batches of one replay. A ``bounded`` metric, such as a share, has no long tail to allow for."""
    estimate = of_replicates(values, baseline, key=key, varied=True, confidence=confidence)
    if bounded or math.isnan(estimate.found.low):
        return estimate
    low, high = widened_interval(values, baseline, confidence=confidence, batches=True)
    bounds = widened_relative_interval(values, baseline, confidence=confidence, batches=True)
    return Estimate(replace(estimate.found, low=low, high=high), (estimate.relative[0], *bounds))


def of_replay(
    grid: Grid,
    collected: Collected,
    metric: Metric,
    part: str,
    cell: tuple[str, str],
    confidence: float = statistics.CONFIDENCE,
) -> Estimate:
    """Estimate from the windows of one replay per policy. ``cell`` is (policy, workload).

    The difference is that of all windows measured together. It is tested only if they form independent batches,
    and it has no verdict if the whole replay contradicts it.
    """
    policy, workload = cell
    estimate = _of_windows(grid, collected, metric, part, cell, confidence)
    if (workload, WHOLE_REPLAY, policy) not in collected.values or not estimate.found.n:
        return estimate
    whole = _exact(grid, collected, metric, part, (workload, WHOLE_REPLAY, policy))
    estimate = replace(estimate, whole=whole if whole.found.n else None)
    found = estimate.found
    is_confirmed = whole.found.n and not estimate.is_contradicted
    if is_confirmed or not found.difference or found.low <= 0 <= found.high:
        return estimate
    measured = _exact(grid, collected, metric, part, (workload, ALL_WINDOWS, policy))
    return replace(measured, found=replace(measured.found, n=found.n, note=NOT_OVERALL), whole=estimate.whole)


def _exact(grid: Grid, collected: Collected, metric: Metric, part: str, cell: tuple[str, str, str]) -> Estimate:
    """Return the difference of one pair, which has no interval."""
    value, baseline = pair_values(collected, metric, part, cell, grid.baseline)
    return of_replicates(np.array([value]), np.array([baseline]), key="", varied=False)


def _of_windows(
    grid: Grid, collected: Collected, metric: Metric, part: str, cell: tuple[str, str], confidence: float
) -> Estimate:
    policy, workload = cell
    starts = {pair: runs[policy].replicate["measure_from_us"] for pair, runs in grid.of(workload)}
    pairs = sorted(starts, key=starts.__getitem__)

    def values(pair: str) -> Floats:
        return np.array(pair_values(collected, metric, part, (workload, pair, policy), grid.baseline))

    key = f"{policy}\0{workload}\0{metric.name}\0{part}"
    windows, pooled = np.array([values(pair) for pair in pairs]), values(ALL_WINDOWS)
    measured = _exact(grid, collected, metric, part, (workload, ALL_WINDOWS, policy))
    known = windows[np.isfinite(windows).all(axis=1)]
    if not measured.found.n or len(pairs) == 1:
        return measured

    def untested(note: str) -> Estimate:
        return replace(measured, found=replace(measured.found, n=max(len(known), 1), note=note))

    if not measured.found.difference and not differences(known[:, 0], known[:, 1]).any():
        return untested(statistics.TIED)
    parts = contributions(windows, pooled, _weights(collected, metric, cell, grid.baseline, pairs))
    if parts is None:
        return untested(NOT_A_MEAN)
    sides = (collected.batching[side, workload][not parts.is_per_job] for side in (policy, grid.baseline))
    batching = fewer(*sides)
    if not batching.count:
        return untested(GROWING if batching.growing else CORRELATED)
    x, y = merged(parts.values, batching.count), merged(parts.baseline, batching.count)
    tested = of_batches(x, y, key=key, bounded=metric.unit == "%", confidence=confidence)
    note = f"{len(pairs)} windows merged into {batching.count} batches" if batching.count < len(pairs) else ""
    exact = {name: getattr(measured.found, name) for name in ("value", "baseline", "difference")}
    found = replace(tested.found, **exact, note="; ".join(filter(None, [tested.found.note, note])))
    relative = (measured.relative[0], *tested.relative[1:])
    return Estimate(found, relative, parts.values - parts.baseline, batching.count)


def _weights(
    collected: Collected, metric: Metric, cell: tuple[str, str], baseline: str, pairs: list[str]
) -> list[tuple[Floats, bool]]:
    """List what the metric may be a mean over: common jobs or pods, all jobs, all replicas, and time."""
    policy, workload = cell
    sizes = np.array([[collected.sizes[workload, pair, side] for side in (policy, baseline)] for pair in pairs], float)
    weights = [(sizes[:, :, 0], True), (sizes[:, :, 1], True), (sizes[:, :, 2], False)]
    if common := collected.common_pods.get((workload, policy, str(metric.common), metric.whole_jobs)):
        weights.insert(0, (np.array([[common[pair][0]] * 2 for pair in pairs], float), True))
    return weights
