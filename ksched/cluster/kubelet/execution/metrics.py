"""Node usage with the staleness of metrics-server (pkg/storage/node.go, types.go)."""

from __future__ import annotations

from collections import defaultdict
from typing import NamedTuple

import numpy as np

from ksched.cluster.kubelet.execution.series import NEVER, Stays
from ksched.cluster.kubelet.execution.usage import Usage
from ksched.objects.resources import CPU, MEMORY
from ksched.tables.arrays import FloatArray, Int64Array, StrArray, readonly
from ksched.units import MINUTE

_LONGEST_LAG = 5 * MINUTE
"""The scrapes of this time are at hand. Older ones take a search of the whole log."""


class Size(NamedTuple):
    """A node's allocatable millicores and bytes from some time on; 0 once it is gone."""

    since: int
    cpu: int
    memory: int


_ABSENT = Size(0, 0, 0)


class _Nodes(NamedTuple):
    """Columns over the nodes of a table. Those that an autoscaler only simulates have the number -1."""

    names: StrArray
    numbers: Int64Array
    joined: Int64Array
    allocatable: dict[str, Int64Array]


class MetricsServer:
    """Computes scrapes when a plugin asks for them. A scrape precedes all other events of its instant.

    CPU is the rate between two scrapes, and a node that missed either has no value.

    Args:
        interval: The time between scrapes (ns).
        window: The time that means and deviations cover (ns).
        is_warm: Whether the first nodes were scraped before time 0, when they were empty.

    Attributes:
        sizes: The history of each node.
    """

    def __init__(self, usage: Usage, interval: int, window: int, *, is_warm: bool = False) -> None:
        self.sizes: defaultdict[str, list[Size]] = defaultdict(list)
        self._usage = usage
        self._kernel = usage.kernel
        self._interval = interval
        self._window = max(window // interval, 1)
        self._is_warm = is_warm
        self._joined: dict[str, int] = {}
        self._silences: defaultdict[str, list[int]] = defaultdict(list)
        """The times at which each node stopped and resumed answering."""
        self._nodes: _Nodes | None = None
        self._recent = {resource: (np.empty(0, np.int64), 0) for resource in usage.loads}
        """The stays that recent scrapes may see, and how much of the log has been searched for them."""
        self._statistics: dict[tuple[str, str, int], FloatArray] = {}
        self._cached_at = -1

    def set_size(self, node: str, cpu: int, memory: int) -> None:
        """Note the allocatable resources of a node."""
        now = self._kernel.now
        history = self.sizes[node]
        if history and history[-1][1:] == (cpu, memory):
            return
        if not (history and history[-1].cpu):
            self._joined[node] = -NEVER if self._is_warm and not self._usage.loads[CPU].replicas else now
        history.append(Size(now, cpu, memory))
        self._usage.numbers.setdefault(node, len(self._usage.numbers))
        self._nodes = None

    def set_reachable(self, node: str, is_reachable: bool) -> None:
        """Note that a node has stopped answering, or answers again."""
        if len(self._silences[node]) % 2 == is_reachable:
            self._silences[node].append(self._kernel.now)

    @property
    def scraped_at(self) -> int:
        """The time of the last scrape (ns)."""
        return self._kernel.now - self._kernel.now % self._interval

    def statistic(self, what: str, resource: str, names: StrArray, at: int | None = None) -> FloatArray:
        """Implement :meth:`ksched.tables.node_table.Metrics.statistic`."""
        if self._nodes is None or self._nodes.names is not names:
            self._nodes = self._columns(names)
            self._cached_at = -1
        if self._cached_at != self.scraped_at:
            self._cached_at = self.scraped_at
            self._statistics = {}
        last = self.scraped_at if at is None else min(at - at % self._interval, self.scraped_at)
        if (what, resource, last) not in self._statistics:
            self._compute(what, resource, last, self._nodes)
        return self._statistics[what, resource, last]

    def _columns(self, names: StrArray) -> _Nodes:
        listed = names.tolist()
        sizes = [self.sizes[name][-1] if name in self.sizes else _ABSENT for name in listed]
        _, cpu, memory = np.array(sizes, np.int64).reshape(-1, 3).T
        joined = np.where(cpu > 0, [self._joined.get(name, NEVER) for name in listed], NEVER)
        numbers = np.array([self._usage.numbers.get(name, -1) for name in listed], np.int64)
        return _Nodes(names, numbers, joined, {CPU: cpu, MEMORY: memory})

    def _compute(self, what: str, resource: str, last: int, nodes: _Nodes) -> None:
        if what == "latest":
            self._statistics[what, resource, last] = readonly(self._scrapes(resource, last, 1, nodes)[:, 0])
            return
        values = self._scrapes(resource, last, self._window, nodes)
        count = (~np.isnan(values)).sum(axis=1)
        known = np.where(count, count, np.nan)
        mean = np.nansum(values, axis=1) / known
        deviation = np.sqrt(np.nansum((values - mean[:, None]) ** 2, axis=1) / known)
        self._statistics["mean", resource, last] = readonly(mean)
        self._statistics["deviation", resource, last] = readonly(deviation)

    def _scrapes(self, resource: str, last: int, count: int, nodes: _Nodes) -> FloatArray:
        """Return the values of some scrapes up to the time ``last``, float64[nodes, count]."""
        begin = last - count * self._interval
        times = np.arange(begin, last + 1, self._interval)
        stays = self._usage.loads[resource].stays
        rows = self._stays_since(resource, begin)
        allocatable = np.zeros(len(self._usage.numbers) + 1, np.int64)
        allocatable[nodes.numbers] = nodes.allocatable[resource]
        if resource == MEMORY:
            values = np.minimum(_before(stays, rows, times[1:], len(allocatable)), allocatable[:, None])
        else:
            values = _rates(stays, rows, times, allocatable)
        has_answered = times > nodes.joined[:, None]
        for name, switches in self._silences.items():
            if len(switches) % 2 or (switches and switches[-1] >= begin):
                has_answered[nodes.numbers == self._usage.numbers[name]] &= np.searchsorted(switches, times) % 2 == 0
        return np.where(has_answered[:, 1:] & has_answered[:, :-1], values[nodes.numbers], np.nan)

    def _stays_since(self, resource: str, begin: int) -> Int64Array:
        stays = self._usage.loads[resource].stays
        oldest = self.scraped_at - self._window * self._interval - _LONGEST_LAG
        if begin < oldest:
            return np.arange(stays.count)
        known, searched = self._recent[resource]
        rows = np.concatenate([known, np.arange(searched, stays.count)])
        rows = rows[stays.end[rows] > oldest]
        self._recent[resource] = (rows, stays.count)
        return np.asarray(rows)


def _before(stays: Stays, rows: Int64Array, times: Int64Array, nodes: int) -> FloatArray:
    """Return each node's sum just before some times, float64[nodes, times]."""
    stay, scrape = np.nonzero((stays.begin[rows, None] < times) & (times <= stays.end[rows, None]))
    rows = rows[stay]
    cells = stays.node[rows] * len(times) + scrape
    sums = np.bincount(cells, stays.values_at(rows, times[scrape] - 1), nodes * len(times))
    return sums.astype(np.float64, copy=False).reshape(nodes, -1)


def _rates(stays: Stays, rows: Int64Array, times: Int64Array, allocatable: Int64Array) -> FloatArray:
    """Return the mean that each node served between evenly spaced times, float64[nodes, times - 1]."""
    interval = times[1] - times[0]
    steps = stays.sums(rows, times[0], times[-1], stays.node[rows])
    changes = np.minimum(steps.level, allocatable[steps.group]).astype(np.float64)
    changes[1:] -= changes[:-1]
    scrape, elapsed = np.divmod(steps.time - times[0], interval)
    cells = steps.group * len(times) + scrape
    size = len(allocatable) * len(times)
    levels = np.bincount(cells, changes, size).reshape(-1, len(times)).cumsum(axis=1)
    # A change counts only for the rest of its interval.
    too_early = np.bincount(cells, changes * elapsed, size).reshape(-1, len(times)) / interval
    return np.asarray(levels - too_early)[:, :-1]
