"""Compute each policy's own value of a few metrics and the work that it did, without testing differences."""

from __future__ import annotations

import math
from collections.abc import Iterable, Iterator
from statistics import fmean
from typing import NamedTuple

from ksched.report.analysis.grid import Grid
from ksched.report.analysis.work import Shortfall, Work, WorkMeter, shortfall
from ksched.report.data.results import RunTables
from ksched.report.metrics.registry import Metric


class Key(NamedTuple):
    """A number that is measured on each replicate."""

    workload: str
    policy: str
    metric: str
    part: str


class Values:
    """The values of some metrics, and the work done, in the runs added so far.

    Attributes:
        by_seed: The values that are defined. The windows of a replay count as one seed.
        by_window: The values of single windows, where they were asked for.
    """

    def __init__(self, metrics: Iterable[Metric]) -> None:
        self.by_seed: dict[Key, dict[str, float]] = {}
        self.by_window: dict[Key, dict[str, float]] = {}
        self._metrics = list(metrics)
        self._meters: dict[tuple[str, str], WorkMeter] = {}

    def add(self, grid: Grid, *, per_window: Iterable[Metric] = ()) -> None:
        """Measure the runs of a grid. Raise PluginError if a metric fails."""
        per_window = list(per_window)
        for workload in grid.workloads:
            windows = grid.of(workload) if per_window and workload in grid.continuous else []
            for group in grid.replays(workload, windows=False):
                ((seed, runs),) = group.items()
                for policy in (policy for policy in grid.policies if policy in runs):
                    tables = RunTables(runs[policy])
                    for name, value in _defined(self._metrics, tables):
                        self.by_seed.setdefault(Key(workload, policy, *name), {})[seed] = value
                    for window, cells in windows:
                        for name, value in _defined(per_window, tables.of_window(cells[policy])):
                            self.by_window.setdefault(Key(workload, policy, *name), {})[window] = value
                    self._meters.setdefault((workload, seed), WorkMeter()).add(policy, tables.replay)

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

    def shortfalls(self) -> Iterator[tuple[str, str, str, Shortfall]]:
        """Yield (workload, policy, other policy, shortfall) for each policy that did less work than some other."""
        for workload, policies in self.work().items():
            for policy, own in policies.items():
                for other, theirs in policies.items():
                    if (behind := shortfall(own, theirs)) is not None:
                        yield workload, policy, other, behind
                        break


def _defined(metrics: Iterable[Metric], tables: RunTables) -> Iterator[tuple[tuple[str, str], float]]:
    for metric in metrics:
        yield from (((metric.name, part), value) for part, value in metric(tables).items() if not math.isnan(value))
