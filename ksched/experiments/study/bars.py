"""Find out from the first replays that further runs could give the policies under study no verdict."""

from __future__ import annotations

import math
from collections.abc import Mapping, Sequence

from ksched.report.analysis.collection import Collected, collect
from ksched.report.analysis.grid import Grid, baseline_of
from ksched.report.analysis.judge import describe, judge
from ksched.report.analysis.limits import NO_LIMITS
from ksched.report.analysis.primary import Key
from ksched.report.analysis.rules import Conflict, Violation
from ksched.report.data.results import Results
from ksched.report.metrics.registry import Metric, part_value


def lasting_bars(results: Results, keys: Sequence[Key], known: Mapping[str, Metric], *, is_sample: bool) -> list[str]:
    """Say what bars each policy from a verdict against the baseline. The list is empty if any may still get one.

    Args:
        results: The first replays of the baseline and of the policies under study.
        keys: The primary metrics.
        known: The metrics by name.
        is_sample: Whether other replicates have jobs that these replays lack.
    """
    grid = Grid(results, baseline_of(results, None))
    primary = {name: known[name] for name, _ in keys}
    collected = collect(grid, primary, NO_LIMITS, diagnose=False)
    bars = []
    for workload in grid.workloads:
        baseline = collected.records.of(grid.baseline, workload)
        for policy in grid.policies[1:]:
            own = collected.records.of(policy, workload)
            if is_sample and (own.rules.lacked or baseline.rules.lacked):  # another replicate may have that input
                return []
            gap = judge(own, baseline, None, NO_LIMITS)
            # Less work on one side hides a conflict, which bars both.
            if isinstance(conflict := judge(baseline, own, None, NO_LIMITS), Conflict):
                gap = conflict
            if not isinstance(gap, Conflict | Violation):  # work and limits are judged on all replicates
                return []
            # A policy that broke a rule cannot win, but it can still lose.
            if isinstance(gap, Violation):
                gains = [
                    gain for name, part in keys for gain in _gains(grid, collected, known[name], part, workload, policy)
                ]
                if not gains or min(gains) < 0:
                    return []
            bars.append(describe(gap, policy, grid.baseline))
    return list(dict.fromkeys(bars))


def _gains(grid: Grid, collected: Collected, metric: Metric, part: str, workload: str, policy: str) -> list[float]:
    """List by how much a policy is better than the baseline, in each replay and part in which the two differ."""
    gains = []
    for replay in grid.replays(workload, windows=False):
        (pair,) = replay
        values = collected.values[workload, pair, policy].get(metric.name, {})
        of_baseline = collected.values[workload, pair, grid.baseline].get(metric.name, {})
        for name in [part] if part else values:
            change = part_value(metric, values, name) - part_value(metric, of_baseline, name)
            if change == 0 or math.isnan(change):
                continue
            if metric.better == "none":  # any change in it can get a verdict
                gains.append(-abs(change))
            else:
                gains.append(change if metric.better == "higher" else -change)
    return gains
