"""What all nodes of a cluster use: now, and summed over time."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from typing import Final

import numpy as np

from ksched.cluster.kubelet.execution.behavior import Use
from ksched.objects.core.node import Node
from ksched.objects.core.pod import Container, Pod
from ksched.objects.resources import CPU, MEMORY, allocatable_amounts
from ksched.sim.kernel import SECOND, Kernel
from ksched.tables.arrays import BoolArray, FloatArray, StrArray, grown, readonly

RESOURCES: Final = (CPU, MEMORY)
SUMS: Final = ("cpu used", "cpu there", "time overloaded", "time there")
"""What is summed over time: cpu in millicore-seconds, time in seconds."""


class UsageMeter:
    """Columns with a place for each node there ever was. ``source`` says what a container uses that starts.

    ``wanted`` float64[2, places]: millicores and bytes that containers want now; ``room``: what the node has of both, 0
    without a node. Containers can want more cpu than there is, but use no more. ``on_change`` is called before anything
    changes.
    """

    def __init__(self, kernel: Kernel, source: Callable[[Pod, Container], Use]) -> None:
        self.of = source
        """See :class:`ksched.cluster.kubelet.execution.behavior.Usage`."""
        self.places: dict[str, int] = {}
        self.wanted: FloatArray = np.zeros((len(RESOURCES), 16))
        self.room: FloatArray = np.zeros((len(RESOURCES), 16))
        self.silent: BoolArray = np.zeros(16, dtype=np.bool_)
        """Nodes that do not answer."""
        self.on_change: Callable[[], object] = lambda: None
        self._kernel = kernel
        self._sums: FloatArray = np.zeros((len(SUMS), 16))
        """:meth:`sums` as of ``_since`` (seconds)."""
        self._since: FloatArray = np.zeros(16)

    @property
    def used(self) -> FloatArray:
        """What is used now, float64[2, places]."""
        return np.minimum(self.wanted, self.room)

    @property
    def overloaded(self) -> BoolArray:
        """Where containers want more cpu than the node has, bool[places]."""
        overloaded: BoolArray = (self.wanted[0] > self.room[0]) & (self.room[0] > 0)
        return overloaded

    def sums(self, now: int | None = None) -> FloatArray:
        """:data:`SUMS` since the beginning, float64[4, places]."""
        seconds = (self._kernel.now if now is None else now) / SECOND - self._since
        room = self.room[0]
        sums: FloatArray = self._sums + seconds * np.array([self.used[0], room, self.overloaded, room > 0])
        return sums

    def changed(self, node: str, cpu: int, memory: int) -> None:
        """See :class:`ksched.cluster.kubelet.execution.behavior.Usage`."""
        place = self._before_change(node)
        self.wanted[0, place] += cpu
        self.wanted[1, place] += memory

    def node_changed(self, node: Node, *, is_there: bool = True) -> None:
        """A node has joined, changed or left."""
        place = self._before_change(node.name)
        amounts = allocatable_amounts(node.status) if is_there else {}
        self.room[:, place] = [amounts.get(resource, 0) for resource in RESOURCES]

    def answers(self, node: str, *, is_heard: bool) -> None:
        """The node has stopped answering, or answers again."""
        self.silent[self._before_change(node)] = not is_heard

    def _before_change(self, node: str) -> int:
        self.on_change()
        place = self.places.get(node)
        if place is None:
            place = self.places[node] = len(self.places)
            if place == len(self.silent):
                for name in ("wanted", "room", "silent", "_sums", "_since"):
                    setattr(self, name, grown(getattr(self, name), 2 * place))
        now, room, wanted = self._kernel.now / SECOND, self.room.item(0, place), self.wanted.item(0, place)
        if room:
            seconds = now - self._since.item(place)
            self._sums[:, place] += (seconds * min(room, wanted), seconds * room, seconds * (wanted > room), seconds)
        self._since[place] = now
        return place


# What metrics-server says nodes use, as old as it would be in a real cluster (pkg/storage/node.go, types.go).
#
# Every node is asked at fixed intervals for the cpu time it has used so far and for the memory it uses. What is said of
# cpu is the difference of the last two answers over the time between them, and nothing is said of a node that was silent
# at either. Scrapes are made up for when something changes or is asked, and cost nothing before.
class MetricsServer:
    """``interval`` is the time between scrapes, ``window`` that of :meth:`mean` and :meth:`deviation` (ns)."""

    def __init__(self, kernel: Kernel, meter: UsageMeter, interval: int, window: int) -> None:
        self._kernel = kernel
        self._meter = meter
        self._interval = interval
        self._scrapes: deque[FloatArray] = deque(maxlen=max(window // interval, 1) + 1)
        """float64[2, places]: cpu time in millicore-seconds and memory in bytes, NaN where a node did not answer."""
        self._last = -1
        """Number of the last scrape; the first is that of time 0."""
        self._basis: tuple[int, int, StrArray | None] = (-1, 0, None)
        """Number of the last scrape, number of places, and the names of the nodes: what ``_said`` holds for."""
        self._said: dict[tuple[str, str], FloatArray] = {}
        meter.on_change = self._scrape

    @property
    def scraped_at(self) -> int:
        """When nodes were asked last (ns)."""
        self._scrape()
        return self._last * self._interval

    def latest(self, resource: str, names: StrArray) -> FloatArray:
        """By the last two scrapes."""
        return self._told("latest", resource, names)

    def mean(self, resource: str, names: StrArray) -> FloatArray:
        """Over the window, where there is any scrape in it."""
        return self._told("mean", resource, names)

    def deviation(self, resource: str, names: StrArray) -> FloatArray:
        """Standard deviation over the window."""
        return self._told("deviation", resource, names)

    def _told(self, what: str, resource: str, names: StrArray) -> FloatArray:
        """Worked out once a scrape, for the nodes ``names``."""
        self._scrape()
        last, places, known = self._basis
        if last != self._last or places != len(self._meter.places) or known is not names:
            self._basis = (self._last, len(self._meter.places), names)
            self._said = self._work_out(names)
        return self._said[what, resource]

    def _work_out(self, names: StrArray) -> dict[tuple[str, str], FloatArray]:
        places = len(self._meter.silent)
        rows = np.array([self._meter.places.get(name, -1) for name in names.tolist()], dtype=np.intp)
        points = np.array([_padded(scrape, places) for scrape in self._scrapes])[:, :, rows]
        points[:, :, rows < 0] = np.nan
        cpu = np.diff(points[:, 0], axis=0) / (self._interval / SECOND)
        memory = np.where(np.isnan(cpu), np.nan, points[1:, 1])
        said = {}
        for resource, series in zip(RESOURCES, (cpu, memory), strict=True):
            count = (~np.isnan(series)).sum(axis=0)
            known = np.where(count, count, np.nan)
            mean = np.nansum(series, axis=0) / known
            said["latest", resource] = series[-1] if len(series) else np.full(len(names), np.nan)
            said["mean", resource] = mean
            said["deviation", resource] = np.sqrt(np.nansum((series - mean) ** 2, axis=0) / known)
        return {key: readonly(found) for key, found in said.items()}

    def _scrape(self) -> None:
        """Do the scrapes that have come due since anything changed."""
        due = self._kernel.now // self._interval
        if due == self._last:
            return
        assert self._scrapes.maxlen is not None
        meter = self._meter
        answers = (meter.room[0] > 0) & ~meter.silent
        for number in range(max(self._last + 1, due - self._scrapes.maxlen + 1), due + 1):
            at = number * self._interval
            points = np.array([meter.sums(at)[0], meter.used[1]])
            self._scrapes.append(np.where(answers, points, np.nan))
        self._last = due


def _padded(scrape: FloatArray, places: int) -> FloatArray:
    missing = places - scrape.shape[1]
    return np.pad(scrape, ((0, 0), (0, missing)), constant_values=np.nan) if missing else scrape
