"""Resource usage: the CPU that containers get under limits and weights, its sums by node, and metrics-server."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Mapping
from typing import Final

import numpy as np

from ksched.cluster.kubelet.execution.behavior import Use
from ksched.objects.core.node import Node
from ksched.objects.core.pod import Container, Pod, PodSpec, ResourceRequirements
from ksched.objects.resources import CPU, MEMORY, allocatable_amounts, pod_requests
from ksched.sim.kernel import SECOND, Kernel
from ksched.tables.arrays import BoolArray, FloatArray, StrArray, grown, readonly

_LEAST_WEIGHT = 2
"""The CPU shares of a pod without a request."""


def limited(demand: int, resources: ResourceRequirements | None) -> int:
    """Cap a demand in millicores at the CPU limit. A limit of zero is none."""
    limit = None if resources is None else resources.limits.get(CPU)
    return demand if limit is None else min(demand, limit.milli_value() or demand)


def cpu_usage(pods: Mapping[str, tuple[PodSpec, Mapping[str, int]]], capacity: int | None) -> dict[str, dict[str, int]]:
    """Return the millicores by pod and container, given the spec and the containers' demands of each pod on a node.

    Pods share the ``capacity`` in proportion to their requests, and what one leaves goes to the others.
    """
    usage, wanted, weights = {}, {}, {}
    for uid, (spec, demands) in pods.items():
        resources = {one.name: one.resources for one in (*spec.init_containers, *spec.containers)}
        usage[uid] = {name: limited(demand, resources.get(name)) for name, demand in demands.items()}
        wanted[uid] = limited(sum(usage[uid].values()), spec.resources)
        weights[uid] = max(pod_requests(spec).get(CPU, 0), _LEAST_WEIGHT)
    free, weight = capacity or sum(wanted.values()), sum(weights.values())
    for uid in sorted(pods, key=lambda uid: wanted[uid] / weights[uid]):
        granted, total = min(wanted[uid], free * weights[uid] // weight), sum(usage[uid].values())
        free, weight = free - granted, weight - weights[uid]
        usage[uid] = {name: used * granted // (total or 1) for name, used in usage[uid].items()}
    return usage


RESOURCES: Final = (CPU, MEMORY)
SUMS: Final = ("cpu used", "cpu there", "time overloaded", "time there")
"""Time integrals: CPU in millicore-seconds, time in seconds."""


class UsageMeter:
    """Usage arrays with a slot for every node ever seen. ``source`` supplies each container's usage series.

    ``wanted`` (demand) and ``allocatable`` are float64[2, places], in millicores and bytes; an absent node has 0
    allocatable. Usage is demand capped at allocatable. ``on_change`` is called before each change.
    """

    def __init__(self, kernel: Kernel, source: Callable[[Pod, Container], Use]) -> None:
        self.of = source
        self.places: dict[str, int] = {}
        self.wanted: FloatArray = np.zeros((len(RESOURCES), 16))
        self.allocatable: FloatArray = np.zeros((len(RESOURCES), 16))
        self.silent: BoolArray = np.zeros(16, dtype=np.bool_)
        """Unreachable nodes."""
        self.on_change: Callable[[], object] = lambda: None
        self._kernel = kernel
        self._sums: FloatArray = np.zeros((len(SUMS), 16))
        """:meth:`sums` as of ``_since`` (seconds)."""
        self._since: FloatArray = np.zeros(16)

    @property
    def used(self) -> FloatArray:
        """Current usage, float64[2, places]."""
        return np.minimum(self.wanted, self.allocatable)

    @property
    def overloaded(self) -> BoolArray:
        """Nodes whose CPU demand exceeds allocatable, bool[places]."""
        overloaded: BoolArray = (self.wanted[0] > self.allocatable[0]) & (self.allocatable[0] > 0)
        return overloaded

    def sums(self, now: int | None = None) -> FloatArray:
        """Return the cumulative :data:`SUMS`, float64[4, places]."""
        seconds = (self._kernel.now if now is None else now) / SECOND - self._since
        allocatable = self.allocatable[0]
        sums: FloatArray = self._sums + seconds * np.array(
            [self.used[0], allocatable, self.overloaded, allocatable > 0]
        )
        return sums

    def changed(self, node: str, cpu: int, memory: int) -> None:
        """Add a usage delta to ``node``, in millicores and bytes."""
        place = self._before_change(node)
        self.wanted[0, place] += cpu
        self.wanted[1, place] += memory

    def node_changed(self, node: Node, *, is_there: bool = True) -> None:
        """Update the allocatable resources of an added, changed or deleted node."""
        place = self._before_change(node.name)
        amounts = allocatable_amounts(node.status) if is_there else {}
        self.allocatable[:, place] = [amounts.get(resource, 0) for resource in RESOURCES]

    def set_reachable(self, node: str, *, is_reachable: bool) -> None:
        """Mark the node as reachable or unreachable."""
        self.silent[self._before_change(node)] = not is_reachable

    def _before_change(self, node: str) -> int:
        self.on_change()
        place = self.places.get(node)
        if place is None:
            place = self.places[node] = len(self.places)
            if place == len(self.silent):
                for name in ("wanted", "allocatable", "silent", "_sums", "_since"):
                    setattr(self, name, grown(getattr(self, name), 2 * place))
        now, allocatable, wanted = (
            self._kernel.now / SECOND,
            self.allocatable.item(0, place),
            self.wanted.item(0, place),
        )
        if allocatable:
            seconds = now - self._since.item(place)
            self._sums[:, place] += (
                seconds * min(allocatable, wanted),
                seconds * allocatable,
                seconds * (wanted > allocatable),
                seconds,
            )
        self._since[place] = now
        return place


class MetricsServer:
    """Node usage with the staleness of metrics-server (pkg/storage/node.go, types.go).

    Nodes are scraped every ``interval`` ns, lazily. CPU is the rate between two scrapes; a node that missed either has
    no value. :meth:`mean` and :meth:`deviation` cover ``window`` ns.
    """

    def __init__(self, kernel: Kernel, meter: UsageMeter, interval: int, window: int) -> None:
        self._kernel = kernel
        self._meter = meter
        self._interval = interval
        self._scrapes: deque[FloatArray] = deque(maxlen=max(window // interval, 1) + 1)
        """float64[2, places]: cpu time in millicore-seconds and memory in bytes, NaN where a node did not answer."""
        self._last = -1
        """Number of the last scrape; the first is that of time 0."""
        self._basis: tuple[int, int, StrArray | None] = (-1, 0, None)
        """Cache key of the statistics: last scrape, slot count and node names."""
        self._statistics: dict[tuple[str, str], FloatArray] = {}
        meter.on_change = self._scrape

    @property
    def scraped_at(self) -> int:
        """Time of the last scrape (ns)."""
        self._scrape()
        return self._last * self._interval

    def latest(self, resource: str, names: StrArray) -> FloatArray:
        """Return the usage between the last two scrapes."""
        return self._statistic("latest", resource, names)

    def mean(self, resource: str, names: StrArray) -> FloatArray:
        """Return the mean of the scrapes in the window."""
        return self._statistic("mean", resource, names)

    def deviation(self, resource: str, names: StrArray) -> FloatArray:
        """Return the standard deviation over the window."""
        return self._statistic("deviation", resource, names)

    def _statistic(self, what: str, resource: str, names: StrArray) -> FloatArray:
        """Return a statistic for the nodes ``names``, cached per scrape."""
        self._scrape()
        last, places, known = self._basis
        if last != self._last or places != len(self._meter.places) or known is not names:
            self._basis = (self._last, len(self._meter.places), names)
            self._statistics = self._compute(names)
        return self._statistics[what, resource]

    def _compute(self, names: StrArray) -> dict[tuple[str, str], FloatArray]:
        places = len(self._meter.silent)
        rows = np.array([self._meter.places.get(name, -1) for name in names.tolist()], dtype=np.intp)
        points = np.array([_padded(scrape, places) for scrape in self._scrapes])[:, :, rows]
        points[:, :, rows < 0] = np.nan
        cpu = np.diff(points[:, 0], axis=0) / (self._interval / SECOND)
        memory = np.where(np.isnan(cpu), np.nan, points[1:, 1])
        statistics = {}
        for resource, series in zip(RESOURCES, (cpu, memory), strict=True):
            count = (~np.isnan(series)).sum(axis=0)
            known = np.where(count, count, np.nan)
            mean = np.nansum(series, axis=0) / known
            statistics["latest", resource] = series[-1] if len(series) else np.full(len(names), np.nan)
            statistics["mean", resource] = mean
            statistics["deviation", resource] = np.sqrt(np.nansum((series - mean) ** 2, axis=0) / known)
        return {key: readonly(found) for key, found in statistics.items()}

    def _scrape(self) -> None:
        """Run the scrapes due since the last change."""
        due = self._kernel.now // self._interval
        if due == self._last:
            return
        assert self._scrapes.maxlen is not None
        meter = self._meter
        reachable = (meter.allocatable[0] > 0) & ~meter.silent
        for number in range(max(self._last + 1, due - self._scrapes.maxlen + 1), due + 1):
            at = number * self._interval
            points = np.array([meter.sums(at)[0], meter.used[1]])
            self._scrapes.append(np.where(reachable, points, np.nan))
        self._last = due


def _padded(scrape: FloatArray, places: int) -> FloatArray:
    missing = places - scrape.shape[1]
    return np.pad(scrape, ((0, 0), (0, missing)), constant_values=np.nan) if missing else scrape
