"""Estimate the difference between two policies in one metric, from seeds, draws or the windows of one replay."""

from __future__ import annotations

import math
from collections.abc import Sequence
from dataclasses import dataclass, replace

import numpy as np

from ksched.report import statistics
from ksched.report.analysis import unmeasured
from ksched.report.analysis.collection import Collected
from ksched.report.analysis.grid import Grid
from ksched.report.data.windows import ALL_WINDOWS
from ksched.report.metrics.registry import Metric
from ksched.report.statistics.samples import Floats
from ksched.report.statistics.signed_ranks import TypicalChange, typical_change

WINDOWS = "the windows of one replay are not independent"
"""Why a difference between continuous replays has no interval. A row's note begins with it."""
OPPOSITE_MEANS = "the means point the other way"
NOT_OVERALL = "the jobs that are not measured offset it"
NOT_ON_TRACE = "the trace itself does not confirm it"
OBJECTIONS = (OPPOSITE_MEANS, NOT_OVERALL, NOT_ON_TRACE)
"""Why a significant typical change has no verdict. A row's note begins with the objection."""
WAIT_OFFSET_S = 1.0
"""Added to waits before a ratio is taken, since they can be zero."""


@dataclass(frozen=True)
class Estimate:
    """The difference of two policies in one metric.

    Attributes:
        found: The difference of the means; for a recorded trace, that of the trace itself.
        relative: The same in percent of the baseline, as (estimate, low, high).
        typical: The typical change over independent replicates, which the verdict rests on.
        whole: The values over all jobs, if the metric leaves some out.
        objection: One of :data:`OBJECTIONS` if something speaks against the sign of ``typical``.
    """

    found: statistics.PairedDifference
    relative: tuple[float, float, float]
    typical: TypicalChange
    whole: unmeasured.Check | None = None
    objection: str = ""

    @property
    def is_contradicted(self) -> bool:
        """Whether the jobs that are not measured undo the difference."""
        return self.whole is not None and self.whole.contradicts(self.found.difference)

    def as_row(self) -> dict[str, float]:
        """Return the values, the changes and their intervals under their names in a comparison's frame."""
        found, typical = self.found, self.typical
        row = {"value": found.value, "baseline": found.baseline, "diff": found.difference}
        row |= {"lo": found.low, "hi": found.high}
        row |= dict(zip(("relative", "relative_lo", "relative_hi"), self.relative, strict=True))
        row |= {"typical": typical.estimate, "typical_lo": typical.low, "typical_hi": typical.high}
        return row | {"typical_is_relative": typical.is_relative, "p_typical": typical.p}

    def whole_row(self) -> dict[str, float]:
        """Return :meth:`as_row` for the values over all jobs."""
        assert self.whole is not None
        return _exact(self.whole.value, self.whole.baseline).as_row()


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


def typical_of(metric: Metric, values: Floats, baseline: Floats) -> TypicalChange:
    """Estimate a metric's typical change: a ratio, or for a percentage a difference."""
    is_wait = metric.unit == "s" and any(word in metric.name for word in ("wait", "pending"))
    return typical_change(values, baseline, relative=metric.unit != "%", offset=WAIT_OFFSET_S * is_wait)


def estimate(
    grid: Grid, collected: Collected, metric: Metric, key: tuple[str, ...], values: Floats, baseline: Floats
) -> Estimate:
    """Estimate the difference of a (policy, workload, metric, part) from its values in each pair."""
    policy, workload, _, part = key
    typical = typical_of(metric, values, baseline)
    counts = TypicalChange(lower=typical.lower, tied=typical.tied, higher=typical.higher)
    n = counts.lower + counts.tied + counts.higher
    seeds = [pair for pair, _ in grid.of(workload)]
    itself = None
    if all((workload, ALL_WINDOWS, side) in collected.values for side in (policy, grid.baseline)):
        itself = _exact(*pair_values(collected, metric, part, (workload, ALL_WINDOWS, policy), grid.baseline))

    def over_all_jobs(pairs: Sequence[str]) -> unmeasured.Check | None:
        sides = (collected.overall_of(workload, pairs, side, metric.name, part) for side in (policy, grid.baseline))
        return unmeasured.check(*sides)

    if workload in grid.continuous:
        assert itself is not None
        found = itself.found
        if found.n and len(seeds) > 1:
            note = WINDOWS if found.difference or counts.tied < n else statistics.TIED
            found = replace(found, n=max(n, 1), note=note)
        return Estimate(found, itself.relative, counts, over_all_jobs([ALL_WINDOWS]))
    found = statistics.paired_difference(values, baseline, key="\0".join(key))
    if found.note in (statistics.SINGLE, statistics.NO_REPLICATION, statistics.TIED, statistics.NO_PAIRS):
        typical = counts
    result = Estimate(found, statistics.relative_difference(values, baseline), typical, over_all_jobs(seeds))
    sign = np.sign(typical.estimate)
    objections = {OPPOSITE_MEANS: np.sign(found.difference) != sign, NOT_OVERALL: result.is_contradicted}
    if workload in grid.resampled:
        if itself is not None and itself.found.n and found.n:
            note = found.note if found.difference or not itself.found.difference else ""
            own = {name: getattr(itself.found, name) for name in ("value", "baseline", "difference")}
            found = replace(found, **own, low=math.nan, high=math.nan, note=note)
            result = Estimate(found, itself.relative, typical, over_all_jobs([ALL_WINDOWS]))
            objections[NOT_OVERALL] |= result.is_contradicted
        objections[NOT_ON_TRACE] = itself is None or np.sign(itself.found.difference) != sign
    has_sign = typical.low > 0 or typical.high < 0
    return replace(result, objection=next((text for text, holds in objections.items() if holds and has_sign), ""))


def _exact(value: float, baseline: float) -> Estimate:
    """Return the difference of one pair, which has no interval."""
    x, y = np.array([value]), np.array([baseline])
    return Estimate(statistics.paired_difference(x, y), statistics.relative_difference(x, y), TypicalChange())
