"""Compute each policy's own value of a few metrics and judge it, without testing differences."""

from __future__ import annotations

import math
from collections.abc import Iterable, Sequence
from copy import copy
from statistics import fmean
from typing import NamedTuple

from ksched.errors import InputError
from ksched.report.analysis.grid import Grid
from ksched.report.analysis.judge import Gap, Shortfall, judge
from ksched.report.analysis.limits import NO_LIMITS, Limits
from ksched.report.analysis.measures import Records
from ksched.report.analysis.rules import Violation
from ksched.report.analysis.unmeasured import BySeed, Overall, charge, over_all_jobs
from ksched.report.data.measured_time import measured_time
from ksched.report.data.results import RunTables
from ksched.report.metrics.registry import Metric
from ksched.report.metrics.totals import deciding_name

ByPart = dict[tuple[str, str], float]
"""Values by metric and part."""


class Key(NamedTuple):
    """A number that is measured on each replicate."""

    workload: str
    policy: str
    metric: str
    part: str


class Values:
    """The values of some metrics, and what the judge needs under some limits, in the runs added so far.

    Attributes:
        by_seed: The values that are defined. The windows of a replay count as one seed.
        by_window: The values of single windows, where they were asked for.
    """

    def __init__(self, metrics: Iterable[Metric], limits: Limits = NO_LIMITS) -> None:
        self.by_seed: dict[Key, dict[str, float]] = {}
        self.by_window: dict[Key, dict[str, float]] = {}
        self.records = Records()
        self._overall: dict[Key, dict[str, Overall]] = {}
        self._metrics = list(metrics)
        self._limits = limits
        self._lengths_us: dict[tuple[str, str], dict[str, float]] = {}
        """(workload, policy) -> seed -> what turns a mean into its total. It is noted only for such metrics."""
        self._has_open_time = False

    def with_metrics(self, metrics: Iterable[Metric], limits: Limits = NO_LIMITS) -> Values:
        """Return a view that measures these from now on. Without any, it can be pickled."""
        view = copy(self)
        view._metrics = list(metrics)
        view._limits = limits
        return view

    def add(self, grid: Grid, *, per_window: Iterable[Metric] = ()) -> None:
        """Measure the runs of a grid. Raise PluginError if a metric fails."""
        per_window = list(per_window)
        for workload in grid.workloads:
            windows = grid.of(workload) if per_window and workload in grid.continuous else []
            for group in grid.replays(workload, windows=False):
                ((seed, runs),) = group.items()
                for policy in (policy for policy in grid.policies if policy in runs):
                    tables = RunTables(runs[policy])
                    for name, value in _defined(self._metrics, tables).items():
                        self.by_seed.setdefault(Key(workload, policy, *name), {})[seed] = value
                    for name, overall in over_all_jobs(self._metrics, tables).items():
                        self._overall.setdefault(Key(workload, policy, *name), {})[seed] = overall
                    for window, cells in windows:
                        for name, value in _defined(per_window, tables.of_window(cells[policy])).items():
                            self.by_window.setdefault(Key(workload, policy, *name), {})[window] = value
                    self.records.add(workload, policy, seed, tables, self._limits)
                    if any(metric.total for metric in self._metrics):
                        time = measured_time(tables)
                        length_us = 0.0 if time.is_instant else time.length_us  # an instant has no total
                        self._lengths_us.setdefault((workload, policy), {})[seed] = length_us
                        self._has_open_time |= time.is_open

    def for_ranking(self, baseline: str) -> Values:
        """Return a view whose averages rank policies as a comparison does.

        Where a mean gives way to its total, each of its values is that total over the mean length of the
        ``baseline``'s runs. A long replay then counts for more than a short one, and the unit stays.
        """
        means = {metric.name for metric in self._metrics if deciding_name(metric, self._has_open_time) != metric.name}
        lengths_us = [fmean(own.values()) for (_, policy), own in self._lengths_us.items() if policy == baseline]
        if not means or not any(lengths_us):
            return self
        mean_length_us = fmean(lengths_us)
        view = copy(self)
        view.by_seed = dict(self.by_seed)
        view._overall = dict(self._overall)
        for key in (key for key in self.by_seed if key.metric in means):
            weights = {seed: us / mean_length_us for seed, us in self._lengths_us[key.workload, key.policy].items()}
            view.by_seed[key] = {seed: value * weights[seed] for seed, value in self.by_seed[key].items()}
            overall = self._overall.get(key, {})
            view._overall[key] = {seed: one._replace(value=one.value * weights[seed]) for seed, one in overall.items()}
        return view

    def replicates(self, key: Key) -> dict[str, float]:
        """Return the defined values of each draw or seed, or of each window if they were asked for."""
        return self.by_window.get(key, self.by_seed.get(key, {}))

    def differences(self, policy: str, baseline: str, metric: str, part: str) -> list[float]:
        """Return policy minus baseline by workload and seed; nothing unless both have values on the same ones."""
        own, other = (
            {
                (key.workload, seed): value
                for key, values in self.by_seed.items()
                if key[1:] == (side, metric, part)
                for seed, value in values.items()
            }
            for side in (policy, baseline)
        )
        return [own[pair] - other[pair] for pair in own] if own.keys() == other.keys() else []

    def gaps(self, policy: str, other: str, metric: Metric | None = None, part: str = "") -> dict[str, Gap]:
        """Map each workload on which a policy may not win against another in a metric to the reason."""
        gaps = {}
        for name, workload in self.records.by_cell:
            if name != policy:
                continue
            is_ahead = metric is not None and self._is_ahead(Key(workload, policy, metric.name, part), other, metric)
            own, theirs = (self.records.of(side, workload) for side in (policy, other))
            if gap := judge(own, theirs, metric if is_ahead else None, self._limits):
                gaps[workload] = gap
        return gaps

    def gaps_in_work(
        self, policies: Sequence[str], metric: Metric | None = None
    ) -> dict[tuple[str, str], tuple[str, Gap]]:
        """Map each policy and workload with a broken rule or less work to the other policy and the gap.

        The first policy sets the rules. Nobody has to match the work of one that breaks them.
        """
        found: dict[tuple[str, str], tuple[str, Gap]] = {}
        for other in policies:
            unfit = {place for place, gap in self.gaps(other, policies[0]).items() if isinstance(gap, Violation)}
            for policy in policies:
                for workload, gap in self.gaps(policy, other, metric).items():
                    if isinstance(gap, Shortfall | Violation) and workload not in unfit:
                        found.setdefault((policy, workload), (other, gap))
        return found

    def _is_ahead(self, key: Key, other: str, metric: Metric) -> bool:
        value, other_value = (self._mean(key._replace(policy=side)) for side in (key.policy, other))
        return value > other_value if metric.better == "higher" else value < other_value

    def _mean(self, key: Key) -> float:
        return fmean(self.by_seed[key].values()) if key in self.by_seed else math.nan

    def charges(self, policy: str, baseline: str, metric: Metric, part: str) -> dict[str, float]:
        """Return, by workload, what to add to a policy's value because jobs that are not measured paid for it."""
        charges = {}
        for own in (key for key in self.by_seed if key[1:] == (policy, metric.name, part)):
            other = own._replace(policy=baseline)
            charges[own.workload] = charge(metric, self._with_overall(own), self._with_overall(other))
        return charges

    def _with_overall(self, key: Key) -> BySeed:
        overall = self._overall.get(key, {})
        return {seed: (value, overall.get(seed)) for seed, value in self.by_seed.get(key, {}).items()}

    def credited(self, policy: str, baseline: str, metric: Metric, part: str) -> float:
        """Return the mean of :meth:`differences` with the :meth:`charges`; NaN without differences."""
        if not (differences := self.differences(policy, baseline, metric.name, part)):
            return math.nan
        charges = self.charges(policy, baseline, metric, part).items()
        total = sum(amount * len(self.by_seed[Key(name, policy, metric.name, part)]) for name, amount in charges)
        return fmean(differences) + total / len(differences)

    def means(self) -> dict[Key, float]:
        """Return the ``mean`` column of ``Comparison.summary``."""
        return {key: self._mean(key) for key in self.by_seed}

    def require_bounded_values(self, baseline: str, where: str) -> None:
        """Raise InputError if a bound's metric has no value under the baseline, since it would check nothing."""
        records = [record for (policy, _), record in self.records.by_cell.items() if policy == baseline]
        for limit in (limit for limit in self._limits.stated if limit.bound is not None):
            readings = (run.readings.get(limit.key) for record in records for run in record.by_seed.values())
            if not any(reading and reading.values for reading in readings):
                problem = f"the metric {limit.metric.name} has no value under the baseline, so it cannot be limited"
                raise InputError(problem, where=where, hint="remove the limit, or name a metric that this workload has")


def _defined(metrics: Iterable[Metric], tables: RunTables) -> ByPart:
    return {(metric.name, part): value for metric in metrics for part, value in metric.defined(tables).items()}
