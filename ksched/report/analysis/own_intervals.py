"""The confidence interval of one policy's own value, for the bands of curves. Verdicts rest on paired changes."""

from __future__ import annotations

import math

import numpy as np

from ksched.report.analysis.comparison import Comparison
from ksched.report.analysis.primary import Key
from ksched.report.statistics.intervals import t_interval
from ksched.report.statistics.samples import Floats
from ksched.report.statistics.trace_bootstrap import trace_change

_NO_INTERVAL = (math.nan, math.nan)


def own_interval(
    comparison: Comparison, policy: str, workload: str, key: Key, replicates: Floats
) -> tuple[float, float]:
    """Return the 95% CI of a policy's value in the tables, given its value in each replicate; NaN if it has none."""
    value = comparison.mean(policy, workload, *key)
    replicates = replicates[np.isfinite(replicates)]
    if len(replicates) < 2:
        return _NO_INTERVAL
    if workload in comparison.of_whole_replays and not _has_paired_interval(comparison, workload, key):
        return _NO_INTERVAL

    if workload in comparison.resampled:
        # The draws are no independent sample: their spread is the standard error itself.
        from_zero = trace_change((value, 0.0), replicates, np.zeros(len(replicates)), relative=False)
        return from_zero.low, from_zero.high
    low, high = t_interval(replicates)
    # The value of a whole replay is close to the mean of its periods, but not equal to it.
    margin = (high - low) / 2
    return value - margin, value + margin


def _has_paired_interval(comparison: Comparison, workload: str, key: Key) -> bool:
    """Return whether the parts or draws of a trace have passed the checks for an interval of some change."""
    rows = (comparison.row(policy, workload, *key) for policy in comparison.policies)
    return any(row is not None and not math.isnan(row["typical_lo"]) for row in rows)
