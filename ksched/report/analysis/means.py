"""Compute each policy's own value of a few metrics and the work that it did, without testing differences."""

from __future__ import annotations

import math
from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping
from copy import copy
from statistics import fmean
from typing import NamedTuple

from ksched.report.analysis.eligibility import Claim, Eligibility, check_win, gaps_to_others
from ksched.report.analysis.grid import Grid
from ksched.report.analysis.idling import Loads
from ksched.report.analysis.unmeasured import BySeed, Overall, over_all_jobs
from ksched.report.analysis.work import Gap, Work, WorkBySeed, WorkMeter, summarized
from ksched.report.data.counting import common_periods, longest_run, with_common_periods
from ksched.report.data.power import has_energy
from ksched.report.data.results import Run, RunTables
from ksched.report.metrics.registry import Metric, is_shipped

ByPart = dict[tuple[str, str], float]
"""Values by metric and part."""


class Key(NamedTuple):
    """A number that is measured on each replicate."""

    workload: str
    policy: str
    metric: str
    part: str


class Values:
    """The values of some metrics, and the work done, in the runs added so far.

    Args:
        metrics: The metrics.
        baseline: In a search, the policy whose runs are added first. Any other is measured by :func:`search_values`.
        automatic: The names of the primary metrics, if ksched chose them.

    Attributes:
        by_seed: The values that are defined. The windows of a replay count as one seed.
        by_window: The values of single windows, where they were asked for.
    """

    def __init__(self, metrics: Iterable[Metric], baseline: str = "", automatic: Collection[str] = ()) -> None:
        self._baseline = baseline
        self._references: dict[tuple[str, str], Run] = {}
        """The baseline's runs by workload and seed, if a value may depend on them."""
        self.by_seed: dict[Key, dict[str, float]] = {}
        self.by_window: dict[Key, dict[str, float]] = {}
        self._overall: dict[Key, dict[str, Overall]] = {}
        self._metrics = list(metrics)
        self._loads = Loads(automatic)
        self._meters: dict[tuple[str, str], WorkMeter] = {}

    def with_metrics(self, metrics: Iterable[Metric]) -> Values:
        """Return a view that measures these metrics from now on. Without any, it can be pickled."""
        view = copy(self)
        view._metrics = list(metrics)
        return view

    def add(self, grid: Grid, *, per_window: Iterable[Metric] = (), work: bool = True) -> None:
        """Measure the runs of a grid, with or without their ``work``. Raise PluginError if a metric fails."""
        per_window = list(per_window)
        for workload in grid.workloads:
            windows = grid.of(workload) if per_window and workload in grid.continuous else []
            for group in grid.replays(workload, windows=False):
                ((seed, runs),) = group.items()
                for policy in (policy for policy in grid.policies if policy in runs):
                    tables = RunTables(self._alone(runs[policy]))
                    for name, value in self._measure(self._metrics, tables, (workload, seed), policy).items():
                        self.by_seed.setdefault(Key(workload, policy, *name), {})[seed] = value
                    for name, overall in over_all_jobs(self._metrics, tables).items():
                        self._overall.setdefault(Key(workload, policy, *name), {})[seed] = overall
                    for window, cells in windows:
                        own = tables.of_window(self._alone(cells[policy]))
                        for name, value in self._measure(per_window, own, (workload, window), policy).items():
                            self.by_window.setdefault(Key(workload, policy, *name), {})[window] = value
                    self._loads.add(workload, policy, seed, tables, self._metrics)
                    if work:
                        self._meters.setdefault((workload, seed), WorkMeter()).add(policy, tables.replay)

    def _alone(self, run: Run) -> Run:
        """In a search, keep a candidate's periods from depending on the others of its batch."""
        return with_common_periods([run])[0] if self._baseline else run

    def _measure(self, metrics: list[Metric], tables: RunTables, place: tuple[str, str], policy: str) -> ByPart:
        if policy == self._baseline and depends_on_period(metrics, tables.run):
            self._references[place] = tables.run
        elif place in self._references:
            return search_values(metrics, tables.run, self._references[place])
        return _defined(metrics, tables)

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

    def eligibility(
        self, policy: str, baseline: str, metric: Metric, part: str, work: Mapping[str, Mapping[str, WorkBySeed]]
    ) -> dict[str, Eligibility]:
        """Check a policy's win in a metric on each workload, given :meth:`work_by_policy` if it may have a gap."""
        checks = {}
        for workload, done in work.get(policy, {}).items():
            checks[workload] = check_win(done, work.get(baseline, {}).get(workload, {}), metric.name)
        means = self.means()
        for own in (key for key in means if key[1:] == (policy, metric.name, part)):
            other = own._replace(policy=baseline)
            values = {policy: means[own], baseline: means.get(other, math.nan)}
            overall = (self._with_overall(own), self._with_overall(other))
            claim = Claim(own.workload, metric, part, values, self._loads, overall)
            checks[own.workload] = checks.get(own.workload, Eligibility()).with_claim(claim)
        return checks

    def _with_overall(self, key: Key) -> BySeed:
        overall = self._overall.get(key, {})
        return {seed: (value, overall.get(seed)) for seed, value in self.by_seed.get(key, {}).items()}

    def charges(self, policy: str, baseline: str, metric: Metric, part: str) -> dict[str, float]:
        """Return the charge of :meth:`eligibility` for each workload on which the policy has a value."""
        checks = self.eligibility(policy, baseline, metric, part, work={})
        return {workload: check.charge for workload, check in checks.items()}

    def credited(self, policy: str, baseline: str, metric: Metric, part: str) -> float:
        """Return the mean of :meth:`differences` with the :meth:`charges`; NaN without differences."""
        if not (differences := self.differences(policy, baseline, metric.name, part)):
            return math.nan
        charges = self.charges(policy, baseline, metric, part).items()
        total = sum(amount * len(self.by_seed[Key(name, policy, metric.name, part)]) for name, amount in charges)
        return fmean(differences) + total / len(differences)

    def means(self) -> dict[Key, float]:
        """Return the ``mean`` column of ``Comparison.summary``."""
        return {key: fmean(values.values()) for key, values in self.by_seed.items()}

    def work(self) -> dict[str, dict[str, dict[str, Work]]]:
        """Return workload -> policy -> seed -> the work done."""
        work: dict[str, dict[str, dict[str, Work]]] = {}
        for (workload, seed), meter in self._meters.items():
            for policy, done in meter.measure().items():
                work.setdefault(workload, {}).setdefault(policy, {})[seed] = done
        return work

    def work_by_policy(self) -> defaultdict[str, dict[str, dict[str, Work]]]:
        """Return policy -> workload -> seed -> the work done."""
        found: defaultdict[str, dict[str, dict[str, Work]]] = defaultdict(dict)
        for workload, policies in self.work().items():
            for policy, done in policies.items():
                found[policy][workload] = done
        return found

    def shortfalls(self) -> Iterator[tuple[str, str, str, Gap]]:
        """Yield (workload, policy, other policy, shortfall) for each policy that cannot win against some other."""
        for workload, policies in self.work().items():
            summaries = summarized(policies)
            for policy in policies:
                if gaps := gaps_to_others(policy, summaries):
                    yield workload, policy, *next(iter(gaps.items()))


def depends_on_period(metrics: Iterable[Metric], run: Run) -> bool:
    """Return whether a value of a run may change with the end of another, as its energy and imbalance do."""
    for metric in metrics:
        if metric.is_time_average and run.pending_time_meaningful:
            return True
        if has_energy(run) and (metric.covers == "total" or not is_shipped(metric)):
            return True
    return False


def search_values(metrics: list[Metric], run: Run, baseline: Run) -> ByPart:
    """Return the baseline's own values plus a run's differences from it over their common periods.

    These periods vary with the run, so the values over them would not rank two runs as a comparison does. The result
    does. The difference in a time average is spread over the baseline's time, so that a slow run cannot dilute it.
    """
    extended, own = with_common_periods([baseline, run])
    values = _defined(metrics, RunTables(own))
    if longest_run(extended).t_end_us == baseline.t_end_us:
        return values
    alone = _defined(metrics, RunTables(baseline))
    beside = _defined(metrics, RunTables(extended))
    common_us, baseline_us = (sum(end - begin for begin, end in common_periods(one)) for one in (own, baseline))
    averages = {metric.name for metric in metrics if metric.is_time_average and baseline_us}
    for key in values.keys() & alone.keys() & beside.keys():
        stretch = common_us / baseline_us if key[0] in averages else 1
        values[key] = alone[key] + stretch * (values[key] - beside[key])
    return values


def _defined(metrics: Iterable[Metric], tables: RunTables) -> ByPart:
    values = {(metric.name, part): value for metric in metrics for part, value in metric(tables).items()}
    return {key: value for key, value in values.items() if not math.isnan(value)}
