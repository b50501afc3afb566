"""Measure what the judge needs of a run: its work, the rules that it kept, and its values in the limited metrics."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from contextlib import suppress
from functools import cached_property, partial
from typing import NamedTuple

from ksched.errors import NoReplay, PluginError
from ksched.report.analysis.limits import Limit, Limits
from ksched.report.analysis.rules import Quotas, Rules, Violation, combined, quotas_of, rules_of
from ksched.report.analysis.work import Work, mean_work, work_of
from ksched.report.data.measurements import kept
from ksched.report.data.results import RunTables
from ksched.report.data.windows import ALL_WINDOWS
from ksched.report.metrics.registry import has_shipped_code


class Reading(NamedTuple):
    """A run's values in a limited metric.

    Attributes:
        values: By part, or by service if the limit holds for each service. Undefined values are left out.
        allowance: The metric's own tolerance on this workload.
    """

    values: Mapping[str, float]
    allowance: float = 0.0


Readings = list[Reading | None]
"""One for each replicate; None where the metric failed."""


class Measures(NamedTuple):
    """What the judge knows of one run. ``readings`` are by the key of the limit, and lack a metric that failed."""

    work: Work = Work(1.0, 1.0)
    rules: Rules = Rules()
    readings: Mapping[str, Reading] = {}


class PolicyRecord:
    """A policy's measures on one workload, by seed."""

    def __init__(self, by_seed: Mapping[str, Measures]) -> None:
        self.by_seed = by_seed
        self._work: dict[tuple[str, ...], Work] = {}

    @cached_property
    def rules(self) -> Rules:
        """The rules under which it ran, over all seeds."""
        return combined(run.rules for run in self.by_seed.values())

    def common_seeds(self, other: PolicyRecord) -> tuple[str, ...]:
        """List the seeds that both policies have."""
        return tuple(seed for seed in self.by_seed if seed in other.by_seed)

    def work(self, seeds: tuple[str, ...]) -> Work:
        """Return its mean work on some seeds. It is reduced once, since a policy is checked against many others."""
        if seeds not in self._work:
            self._work[seeds] = mean_work([self.by_seed[seed].work for seed in seeds])
        return self._work[seeds]

    def readings(self, limit: Limit, seeds: Sequence[str]) -> Readings:
        """List its readings on those of some seeds that give the values of a summary."""
        if ALL_WINDOWS in seeds:  # the trace itself
            seeds = [ALL_WINDOWS]
        return [self.by_seed[seed].readings.get(limit.key) for seed in seeds]


class Records:
    """The measures of the runs added so far. The first run of a workload and seed sets the quotas for the others."""

    def __init__(self) -> None:
        self.by_cell: dict[tuple[str, str], PolicyRecord] = {}
        """By policy and workload."""
        self._quotas: dict[tuple[str, str], Quotas | None] = {}

    def add(self, workload: str, policy: str, seed: str, run: RunTables, limits: Limits) -> None:
        """Measure a run."""
        if (workload, seed) not in self._quotas:
            self._quotas[workload, seed] = quotas_of(run.replay)
        measures = measure(run, limits, self._quotas[workload, seed])
        self.by_cell[policy, workload] = PolicyRecord({**self.of(policy, workload).by_seed, seed: measures})

    def of(self, policy: str, workload: str) -> PolicyRecord:
        """Return a policy's record, which is empty if it has no run."""
        return self.by_cell.get((policy, workload)) or PolicyRecord({})


def measure(run: RunTables, limits: Limits, quotas: Quotas | None = None) -> Measures:
    """Measure one run. Work and rules cover its whole replay: dropping a job that is not measured is less work too."""
    replay = run.replay
    work = Work(*kept(replay.run, "work", partial(work_of, replay)))
    inputs = ("rules", quotas and quotas.run_id, run.run._chosen_keys)
    rules = Rules(*kept(replay.run, inputs, partial(rules_of, replay, quotas)))
    rules = rules._replace(violations=tuple(Violation(*violation) for violation in rules.violations))
    readings = {}
    for limit in limits.rows:
        read = partial(_read, run, limit)
        # The comparison reports the failure, and the judge that the limit is unchecked.
        with suppress(PluginError, NoReplay):
            key = ("reading", limit.key, limit.metric.name)
            readings[limit.key] = Reading(*(kept(run.run, key, read) if has_shipped_code(limit.metric) else read()))
    return Measures(work, rules, readings)


def _read(run: RunTables, limit: Limit) -> Reading:
    metric = limit.metric
    values = {part: value for part, value in metric.defined(run).items() if limit.part in ("", part)}
    if not values:
        return Reading({})
    if metric.by_service is not None:
        # The whole metric is that of the worst service.
        values |= metric.by_service(run.replay)
    return Reading(values, 0.0 if metric.allowance is None else metric.allowance(run.replay))
