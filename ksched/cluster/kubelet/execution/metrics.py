"""The usage of nodes and pods with the staleness of metrics-server (pkg/storage/node.go, pod.go, types.go)."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Sequence
from typing import NamedTuple

import numpy as np

from ksched.cluster.kubelet.execution.cpu_shares import share_cpu
from ksched.cluster.kubelet.execution.series import NEVER, Stays
from ksched.cluster.kubelet.execution.usage import Usage
from ksched.objects.core.pod import PodSpec
from ksched.objects.resources import CPU, MEMORY
from ksched.tables.arrays import (
    BoolArray,
    FloatArray,
    Int64Array,
    StrArray,
    deviation_of_known,
    mean_of_known,
    readonly,
)
from ksched.tables.pod_view import PodView
from ksched.units import MINUTE

_LONGEST_LAG = 5 * MINUTE
"""The scrapes of this time are at hand. Older ones take a search of the whole log."""
_MAX_CACHED = 16
_STATISTICS = {"mean": mean_of_known, "deviation": deviation_of_known}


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


class _Span(NamedTuple):
    """``length`` scrapes, up to the time ``last``."""

    last: int
    length: int


class _PodScrapes(NamedTuple):
    """Values by resource, float64[pods + 1, scrapes], and the row of each uid. The last row is NaN."""

    rows: dict[str, int]
    values: dict[str, FloatArray]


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
        self._cache: dict[tuple[str, str, _Span], FloatArray] = {}
        """Scrapes and their statistics. They never change, and plugins that poll ask for them again."""
        self._pod_cache: dict[_Span, _PodScrapes] = {}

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
        self._pod_cache = {}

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
        last = self.scraped_at if at is None else min(at - at % self._interval, self.scraped_at)
        if what == "latest":
            return self._cached("scrapes", resource, names, _Span(last, 1))[:, 0]
        return self._cached(what, resource, names, _Span(last, self._window))

    def samples(self, resource: str, names: StrArray, times: Int64Array) -> FloatArray:
        """Implement :meth:`ksched.tables.node_table.Metrics.samples`."""
        span, columns = self._covering(times)
        return self._cached("scrapes", resource, names, span).take(columns, axis=1)

    def pod_samples(self, resource: str, pods: Sequence[PodView], times: Int64Array) -> FloatArray:
        """Implement :meth:`ksched.tables.node_table.Metrics.pod_samples`."""
        span, columns = self._covering(times)
        if span not in self._pod_cache:
            self._pod_cache = {span: self._pod_scrapes(span)}
        rows, values = self._pod_cache[span]
        return values[resource][[rows.get(pod.uid, -1) for pod in pods]].take(columns, axis=1)

    def _covering(self, times: Int64Array) -> tuple[_Span, Int64Array]:
        """Return a span with the latest scrape of each time, and their positions in it."""
        scrapes = np.minimum(times, self._kernel.now) // self._interval
        first = int(scrapes.min())
        last = int(scrapes.max())
        return _Span(last * self._interval, last - first + 1), scrapes - first

    def _cached(self, what: str, resource: str, names: StrArray, span: _Span) -> FloatArray:
        if self._nodes is None or self._nodes.names is not names:
            self._nodes = self._columns(names)
            self._cache = {}
        values = self._cache.get((what, resource, span))
        if values is not None:
            return values
        if what == "scrapes":
            values = self._scrapes(resource, span, self._nodes)
        else:
            values = _STATISTICS[what](self._cached("scrapes", resource, names, span))
        if len(self._cache) == _MAX_CACHED:
            del self._cache[next(iter(self._cache))]
        values = self._cache[what, resource, span] = readonly(values)
        return values

    def _columns(self, names: StrArray) -> _Nodes:
        listed = names.tolist()
        sizes = [self.sizes[name][-1] if name in self.sizes else _ABSENT for name in listed]
        _, cpu, memory = np.array(sizes, np.int64).reshape(-1, 3).T
        joined = np.where(cpu > 0, [self._joined.get(name, NEVER) for name in listed], NEVER)
        numbers = np.array([self._usage.numbers.get(name, -1) for name in listed], np.int64)
        return _Nodes(names, numbers, joined, {CPU: cpu, MEMORY: memory})

    def _times(self, span: _Span) -> Int64Array:
        """Return the times of some scrapes, and of the one before them."""
        return np.arange(span.last - span.length * self._interval, span.last + 1, self._interval)

    def _scrapes(self, resource: str, span: _Span, nodes: _Nodes) -> FloatArray:
        """Return the values of nodes, float64[nodes, scrapes]."""
        times = self._times(span)
        stays = self._usage.loads[resource].stays
        rows = self._stays_since(resource, times.item(0))
        allocatable = np.zeros(len(self._usage.numbers) + 1, np.int64)
        allocatable[nodes.numbers] = nodes.allocatable[resource]
        values = _MEASURES[resource](stays, rows, stays.node[rows], times, allocatable)
        is_known = self._is_known(times > nodes.joined[:, None], nodes.numbers, times)
        return np.where(is_known, values[nodes.numbers], np.nan)

    def _is_known(self, exists: BoolArray, nodes: Int64Array, times: Int64Array) -> BoolArray:
        """Return where something existed, and its node answered, at both a scrape and the one before."""
        has_answered = exists.copy()
        for name, switches in self._silences.items():
            if len(switches) % 2 or (switches and switches[-1] >= times[0]):
                has_answered[nodes == self._usage.numbers[name]] &= np.searchsorted(switches, times) % 2 == 0
        return has_answered[:, 1:] & has_answered[:, :-1]

    def _pod_scrapes(self, span: _Span) -> _PodScrapes:
        times = self._times(span)
        loads = self._usage.loads
        recent = {resource: self._stays_since(resource, times.item(0)) for resource in loads}
        owners = {resource: [loads[resource].replicas[row] for row in recent[resource].tolist()] for resource in loads}
        specs = {replica.uid: replica.spec for replicas in owners.values() for replica in replicas}
        numbers = {uid: number for number, uid in enumerate(specs)}

        nodes = np.full(len(numbers) + 1, -1)
        runs = np.zeros((len(nodes), len(times)), np.bool_)
        values = {}
        for resource, rows in recent.items():
            stays = loads[resource].stays
            pods = np.array([numbers[replica.uid] for replica in owners[resource]], np.int64)
            nodes[pods] = stays.node[rows]
            stay, scrape = _seen(stays, rows, times).nonzero()
            runs[pods[stay], scrape] = True
            values[resource] = _MEASURES[resource](stays, rows, pods, times, np.full(len(nodes), NEVER))
        values[CPU] = self._served(values[CPU], list(specs.values()), nodes, runs[:, 1:] | runs[:, :-1])
        is_known = self._is_known(runs, nodes, times)
        return _PodScrapes(numbers, {name: np.where(is_known, used, np.nan) for name, used in values.items()})

    def _served(self, demand: FloatArray, specs: Sequence[PodSpec], nodes: Int64Array, runs: BoolArray) -> FloatArray:
        """Return the millicores that pods got of their mean demand between scrapes, float64[pods, scrapes]."""
        served = demand.copy()
        peaks = np.bincount(nodes[:-1], demand[:-1].max(axis=1), len(self._usage.numbers))
        for name, history in self.sizes.items():
            number = self._usage.numbers[name]
            if 0 < history[-1].cpu < peaks[number]:
                pods = np.flatnonzero(nodes == number)
                capacity = np.full(demand.shape[1], float(history[-1].cpu))
                served[pods] = share_cpu([specs[pod] for pod in pods.tolist()], demand[pods], capacity, runs[pods])
        # The order of the pods, which differs between the two paths, must not show in the last digits.
        return served.round(6)

    def _stays_since(self, resource: str, begin: int) -> Int64Array:
        stays = self._usage.loads[resource].stays
        oldest = self.scraped_at - self._window * self._interval - _LONGEST_LAG
        if begin < oldest:
            return np.flatnonzero(stays.end[: stays.count] >= begin)
        known, searched = self._recent[resource]
        rows = np.concatenate([known, np.arange(searched, stays.count)])
        rows = rows[stays.end[rows] >= oldest]
        self._recent[resource] = (rows, stays.count)
        return np.asarray(rows[stays.end[rows] >= begin])


def _seen(stays: Stays, rows: Int64Array, times: Int64Array) -> BoolArray:
    """Return which stays each scrape finds, bool[rows, times]."""
    return np.asarray((stays.begin[rows, None] < times) & (times <= stays.end[rows, None]))


def _levels(stays: Stays, rows: Int64Array, groups: Int64Array, times: Int64Array, caps: Int64Array) -> FloatArray:
    """Return each group's capped sum just before all times but the first, float64[groups, times - 1]."""
    times = times[1:]
    stay, scrape = _seen(stays, rows, times).nonzero()
    cells = groups[stay] * len(times) + scrape
    sums = np.bincount(cells, stays.values_at(rows[stay], times[scrape] - 1), len(caps) * len(times))
    return np.minimum(sums.astype(np.float64, copy=False).reshape(len(caps), -1), caps[:, None])


def _rates(stays: Stays, rows: Int64Array, groups: Int64Array, times: Int64Array, caps: Int64Array) -> FloatArray:
    """Return the mean of each group's capped sum between evenly spaced times, float64[groups, times - 1]."""
    interval = times[1] - times[0]
    steps = stays.sums(rows, times[0], times[-1], groups)
    changes = np.minimum(steps.level, caps[steps.group]).astype(np.float64)
    changes[1:] -= changes[:-1]
    scrape, elapsed = np.divmod(steps.time - times[0], interval)
    cells = steps.group * len(times) + scrape
    size = len(caps) * len(times)
    levels = np.bincount(cells, changes, size).reshape(-1, len(times)).cumsum(axis=1)
    # A change counts only for the rest of its interval.
    too_early = np.bincount(cells, changes * elapsed, size).reshape(-1, len(times)) / interval
    return np.asarray(levels - too_early)[:, :-1]


_MEASURES = {CPU: _rates, MEMORY: _levels}
