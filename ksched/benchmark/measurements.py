"""Measure the runs of a benchmark scenario, and derive speed-ups and verdicts."""

from __future__ import annotations

import math
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from statistics import geometric_mean

import numpy as np
import numpy.typing as npt

from ksched.benchmark.suite import DEFAULT, Scenario, Suite
from ksched.question import MEAN_JCT
from ksched.report.analysis.decision import Family, decide
from ksched.report.analysis.difference import Estimate
from ksched.report.analysis.estimates import of_replicates
from ksched.report.analysis.grid import Grid
from ksched.report.analysis.judge import Eligibility, Gap, judge
from ksched.report.analysis.limits import NO_LIMITS, Limits, Tolerance
from ksched.report.analysis.means import Key, Values
from ksched.report.analysis.measures import Measures, PolicyRecord, Records
from ksched.report.analysis.primary import limits_of
from ksched.report.analysis.rules import Conflict, Violation
from ksched.report.analysis.variants import corrected_p
from ksched.report.data.results import Results, RunTables
from ksched.report.metrics.registry import Metric, all_metrics

WIN, LOSS, UNDECIDED, EQUAL, LESS_WORK, MORE_WORK = "win", "loss", "n.s.", "equal", "less work", "more work"
UNTESTED = "no CI"
_VERDICTS = {"better": WIN, "worse": LOSS, "undecided": UNDECIDED, "equal": EQUAL, "untested": UNTESTED}
CANDIDATE = "candidate"
"""The value of the axis ``policy`` for the policy under test."""
RIVAL = "rival"
_FLOOR_S = 1.0
"""Shorter times count as this long, so that ratios stay finite."""


@dataclass(frozen=True)
class Measurements:
    """One scenario's metric by policy and replicate and what the judge needs: the ``records`` by policy.

    If the replicates are windows of one replay, ``whole`` has each policy's value over all of it. ``tails`` has the
    measurements of further metrics, and ``nominal`` each replicate's lower bound, such as its mean JCT without waiting.
    """

    values: Mapping[str, Sequence[float]]
    records: Mapping[str, PolicyRecord]
    whole: Mapping[str, float] = field(default_factory=dict)
    tails: Mapping[str, Measurements] = field(default_factory=dict)
    nominal: Sequence[float] = ()
    limits: Limits = NO_LIMITS

    def _gap(self, policy: str, other: str) -> Gap | None:
        own, theirs = (self.records.get(side) or PolicyRecord({}) for side in (policy, other))
        gap = judge(own, theirs, None, self.limits)
        # The suite fixes the rules and the inputs, and a policy has to do without one that a scenario lacks.
        return None if isinstance(gap, Conflict) else gap

    def did_less(self, policy: str, other: str) -> bool:
        """Return whether a policy completed less work than another, or broke a rule that the other kept."""
        if math.isnan(self.mean(policy)):  # nothing was served
            return True
        return self._gap(policy, other) is not None

    def violation(self, policy: str) -> Violation | None:
        """Return how a policy broke a rule that the default profile kept, if it did."""
        gap = self._gap(policy, DEFAULT)
        return gap if isinstance(gap, Violation) else None

    def mean(self, policy: str) -> float:
        """Return a policy's value over the whole replay, or its mean over the draws."""
        return self.whole[policy] if self.whole else float(np.mean(self.values[policy]))

    def logs(self, policy: str) -> npt.NDArray[np.float64]:
        """Return the logarithm of each replicate's value."""
        return np.asarray(np.log(np.maximum(self.values[policy], _FLOOR_S)))

    def speedup(self, policy: str, baseline: str = DEFAULT) -> float:
        """Return baseline / policy of the whole replay, or its geometric mean over draws; NaN after less work."""
        if self.did_less(policy, baseline):
            return math.nan
        if self.whole:
            return max(self.whole[baseline], _FLOOR_S) / max(self.whole[policy], _FLOOR_S)
        return math.exp((self.logs(baseline) - self.logs(policy)).mean())

    def ceiling(self, baseline: str = DEFAULT) -> float:
        """Return the speed-up of a policy that reached the lower bound."""
        if self.whole:
            return self.whole[baseline] / self.nominal[0]
        return math.exp((self.logs(baseline) - np.log(np.maximum(self.nominal, _FLOOR_S))).mean())

    def judge(self, policy: str, baseline: str) -> tuple[str, float, float]:
        """Return the verdict on a policy against one baseline, and the interval of its speed-up."""
        if self.did_less(policy, baseline):
            return LESS_WORK, math.nan, math.nan
        if self.did_less(baseline, policy):
            return MORE_WORK, math.nan, math.nan
        if np.array_equal(self.logs(policy), self.logs(baseline), equal_nan=True):
            return EQUAL, math.nan, math.nan
        if self.whole:  # the speed-up is exact for the trace, and its windows are not independent
            return UNTESTED, math.nan, math.nan
        estimates = {name: self._estimate(policy, name) for name in self.values if name != policy}
        estimate = estimates[baseline]
        family = Family([estimate], corrected_p(list(estimates.values())))
        # The suite has its own labels for less work, whichever policy is ahead.
        verdict = decide(estimate, family, Eligibility(Records(), NO_LIMITS, baseline))
        low, high = (100 / (100 + percent) for percent in (estimate.typical.high, estimate.typical.low))
        return _VERDICTS[verdict.name], low, high

    def _estimate(self, policy: str, baseline: str) -> Estimate:
        columns = (np.maximum(self.values[side], _FLOOR_S).tolist() for side in (policy, baseline))
        pairs = {str(number): pair for number, pair in enumerate(zip(*columns, strict=True))}
        return of_replicates((policy, baseline), "", all_metrics()[MEAN_JCT], "", pairs)


def measure(
    results: Results, scenario: Scenario, tails: Iterable[str] = (), *, with_bound: bool = False
) -> Measurements:
    """Compute a scenario's metric for all its runs, the metrics ``tails``, and the bound if asked for."""
    policies = results.axes["policy"]
    grid = Grid(results, {"policy": CANDIDATE if CANDIDATE in policies else policies[0]})
    objective = scenario.objective()
    tail_metrics = [all_metrics()[name] for name in tails]
    limits = limits_of(results, all_metrics())
    if not scenario.needs_equal_work:
        limits = limits._replace(work=Tolerance(math.inf))
    measured = Values([objective, *tail_metrics], limits)
    measured.add(grid, per_window=[objective])
    replicates = [(workload, seed) for workload in grid.workloads for seed, _ in grid.of(workload)]

    def values_of(metric: str, part: str = "") -> dict[str, list[float]]:
        return {
            policy: [
                measured.replicates(Key(workload, policy, metric, part)).get(seed, math.nan)
                for workload, seed in replicates
            ]
            for policy in policies
        }

    by_policy: dict[str, dict[str, Measures]] = {}
    for (policy, workload), record in measured.records.by_cell.items():
        by_policy.setdefault(policy, {}).update({f"{workload}/{seed}": run for seed, run in record.by_seed.items()})
    records = {policy: PolicyRecord(by_seed) for policy, by_seed in by_policy.items()}
    bounds = _bounds(grid, scenario.bound()) if with_bound else []
    measurements = Measurements(values_of(objective.name, scenario.part), records, nominal=bounds, limits=limits)
    if grid.continuous:
        means = {key.policy: mean for key, mean in measured.means().items()}
        return replace(measurements, whole=dict.fromkeys(policies, math.nan) | means)
    by_tail = {tail.name: Measurements(values_of(tail.name), records, limits=limits) for tail in tail_metrics}
    return replace(measurements, tails=by_tail)


def _bounds(grid: Grid, bound: Metric) -> list[float]:
    """Compute a bound for each replay. It depends only on the workload, so one policy's tables suffice."""
    groups = (group for workload in grid.workloads for group in grid.replays(workload, windows=False))
    return [bound(RunTables(runs[DEFAULT]))[""] for group in groups for runs in group.values()]


def pool(policy: str, scenarios: Iterable[tuple[Measurements, str]]) -> Measurements:
    """Join the replicates of scenarios, each given with a rival, as one comparison of a policy with ``RIVAL``."""
    values: dict[str, list[float]] = {policy: [], RIVAL: []}
    for measured, rival in scenarios:
        values[policy] += measured.values[policy]
        values[RIVAL] += measured.values[rival]
    return Measurements(values, {})


def overall_score(suite: Suite, measurements: Mapping[str, Measurements], policy: str) -> float:
    """Return the geometric mean speed-up over the default profile; NaN unless every scored scenario has one."""
    if not measurements.keys() >= set(suite.scored):
        return math.nan
    if any(measured.violation(policy) for measured in measurements.values()):
        return math.nan
    return geometric_mean(measurements[name].speedup(policy) for name in suite.scored)
