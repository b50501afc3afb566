"""The demand of running containers on their nodes, in the full model and on the direct path.

Python runs when a container starts or stops, when it exceeds its memory limit, and while a node's sum is above a
threshold that somebody watches. Everything else is computed from the log of stays when it is asked for.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from typing import NamedTuple, Protocol

import numpy as np

from ksched.cluster.kubelet.execution.series import NEVER, Series, SeriesTable, Stays
from ksched.cluster.priorities import END, LOAD, OUT_OF_MEMORY
from ksched.objects.core.pod import Container, PodSpec
from ksched.objects.resources import CPU, MEMORY
from ksched.sim.kernel import Kernel, Timer
from ksched.tables.pod_view import PodView
from ksched.tables.usage_history import History

_SEARCHED_WINDOWS = 4096
"""The windows of all series of a node that one search for a crossing covers, which bounds the cost of a start."""
_MIN_LOOK_AHEAD = 16


class Replica(NamedTuple):
    """Whose demand it is: the replica ``number`` of a ``workload``, its ``job``, and its present ``pod``."""

    workload: str
    number: int
    job: str
    pod: str
    uid: str
    spec: PodSpec
    node: str = ""


class Demand(NamedTuple):
    """What a container wants of one resource from now on.

    Attributes:
        position: Where it is in its ``series`` (ns).
        limit: The value above which it is killed.
        follows_work: Whether the series advances with the pod's work, instead of with time.
        sequel: For a series that is made in pieces: when the next one begins, and the function that makes it.
        container: The container's name, unless its demand is merely taken to be its request.
        is_sampled: Whether it adds to the past that plugins read.
    """

    series: Series
    position: int = 0
    limit: int = NEVER
    follows_work: bool = False
    sequel: tuple[int, Callable[[], Demand]] | None = None
    container: str = ""
    is_sampled: bool = True


class DemandSource(Protocol):
    """Knows the demand of every replica. ``tables`` has the series by resource."""

    tables: dict[str, SeriesTable]

    def replica(self, pod: PodView, node: str) -> Replica:
        """Identify the replica that a pod runs."""

    def is_unmeasured(self, pod: PodView) -> bool:
        """Return whether a pod lacks the series that others have, and is taken to use its requests."""

    def demand(self, replica: Replica, container: Container, resource: str, now: int, work_done: int) -> Demand:
        """Return the demand of a container that starts ``now``, after earlier attempts have saved some work (ns)."""


@dataclass(slots=True)
class _NodeLoad:
    """A node's open stays by number, and the sum of their peaks. ``values`` are valid at ``measured``."""

    rows: dict[int, None] = field(default_factory=dict)
    peak: int = 0
    watchers: dict[Callable[[str], object], int] = field(default_factory=dict)
    threshold: int = NEVER
    """The lowest of the watchers' thresholds."""
    timer: Timer | None = None
    bound: int = 0
    bound_ends: int = 0
    """The time of the next look. Until then, the sum is at most ``bound``."""
    values: dict[int, int] = field(default_factory=dict)
    measured: int = -1


class Follower(Protocol):
    """Is notified of the stays of a :class:`Load`, by their numbers."""

    def opened(self, row: int, demand: Demand) -> None:
        """Note that a stay begins now."""

    def closed(self, row: int) -> None:
        """Note that a stay ends now."""


class Load:
    """The demand for one resource on all nodes.

    Attributes:
        stays: Its log. ``replicas`` and ``containers`` have the owner of each stay.
        numbers: The number of each node.
    """

    def __init__(self, kernel: Kernel, table: SeriesTable, numbers: dict[str, int]) -> None:
        self.kernel = kernel
        self.stays = Stays(table)
        self.replicas: list[Replica] = []
        self.containers: list[str] = []
        self.numbers = numbers
        self.follower: Follower | None = None
        self._nodes: defaultdict[str, _NodeLoad] = defaultdict(_NodeLoad)
        self._due: set[str] = set()

    def watch(self, node: str, watcher: Callable[[str], object], threshold: int) -> None:
        """Have a function called with the node whenever its sum changes to or from a value above a threshold.

        It may also be called in between. Another call replaces its threshold.
        """
        load = self._nodes[node]
        if load.watchers.get(watcher) != threshold:
            load.watchers[watcher] = threshold
            load.threshold = min(load.watchers.values())
            self._look_soon(node)

    def log(self, node: str, replica: Replica, demand: Demand, pace: float = 1.0) -> int:
        """Add a stay that begins now to the log alone, and return its number."""
        number = self.numbers.setdefault(node, len(self.numbers))
        row = self.stays.add(demand.series, demand.position, number, self.kernel.now, pace=pace)
        self.replicas.append(replica)
        self.containers.append(demand.container if demand.is_sampled else "")
        return row

    def open(self, node: str, replica: Replica, demand: Demand, pace: float) -> int:
        """Begin a stay now, and return its number."""
        row = self.log(node, replica, demand, pace)
        if self.follower is not None:
            self.follower.opened(row, demand)
        load = self._nodes[node]
        load.rows[row] = None
        load.peak += demand.series.peak
        load.bound += demand.series.peak
        if load.bound > load.threshold or load.bound_ends <= self.kernel.now:
            self._look_soon(node)
        return row

    def close(self, node: str, row: int, series: Series) -> None:
        """End a stay now. The sum only falls, so the node's next look is still early enough."""
        self.stays.end[row] = self.kernel.now
        if self.follower is not None:
            self.follower.closed(row)
        load = self._nodes[node]
        del load.rows[row]
        load.peak -= series.peak

    def value(self, node: str, row: int) -> int:
        """Return the present value of an open stay."""
        load = self._nodes[node]
        # Callers usually read all pods of a node in turn.
        if load.measured != self.kernel.now or row not in load.values:
            values = self.stays.values_at(np.fromiter(load.rows, np.int64), self.kernel.now)
            load.values = dict(zip(load.rows, values.tolist(), strict=True))
            load.measured = self.kernel.now
        return load.values[row]

    def total(self, node: str) -> int:
        """Return a node's present sum."""
        return sum(self.value(node, row) for row in self._nodes[node].rows)

    def may_exceed(self, node: str, amount: int) -> bool:
        """Return whether a node's present stays could ever add up to more than an amount."""
        return self._nodes[node].peak > amount

    def changed(self, node: str) -> None:
        """Report a change of a node's sum that may matter, and find the next one."""
        self._report(node)
        self._look_soon(node)

    def _report(self, node: str) -> None:
        for watcher in self._nodes[node].watchers:
            watcher(node)

    def _look_soon(self, node: str) -> None:
        if self.may_exceed(node, self._nodes[node].threshold):
            if not self._due:
                self.kernel.call_later(0, self._look_at_due, priority=LOAD)
            self._due.add(node)

    def _look_at_due(self) -> None:
        # By name, since the two paths may start the pods of one instant in different orders.
        nodes = sorted(self._due)
        self._due.clear()
        for node in nodes:
            self._look(node)

    def _look(self, node: str) -> None:
        """Set a node's timer to its next change above the threshold, or to the end of the search for one."""
        load = self._nodes[node]
        if load.timer is not None:
            load.timer.cancel()
        load.bound_ends = 0
        if not load.rows or load.peak <= load.threshold:
            return
        now = self.kernel.now
        rows = np.fromiter(load.rows, np.int64)
        windows = self.stays.windows_at(rows, now)
        if self.stays.table.values[windows].sum() > load.threshold:
            self._report(node)
            time = self.stays.starts_of(rows, windows + 1).min()
            then = self.changed
        else:
            ahead = max(_SEARCHED_WINDOWS // len(rows), _MIN_LOOK_AHEAD)
            time = self.stays.starts_of(rows, windows + ahead).min()
            steps = self.stays.sums(rows, now, min(time, NEVER // 2))
            time = steps.time[steps.level > load.threshold].min(initial=time)
            load.bound = int(steps.level[steps.time < time].max(initial=0))
            load.bound_ends = int(time)
            then = self._look_soon
        if time < NEVER:
            load.timer = self.kernel.call_at(max(int(time), now + 1), then, node, priority=LOAD)


class _Stream:
    """One container's demand for one resource, as a succession of stays."""

    __slots__ = ("consumer", "demand", "load", "row", "timers")

    def __init__(self, consumer: Consumer, load: Load, demand: Demand) -> None:
        self.consumer = consumer
        self.load = load
        self._open(demand)

    def _open(self, demand: Demand) -> None:
        consumer = self.consumer
        kernel = self.load.kernel
        self.demand = demand
        self.row = self.load.open(consumer.node, consumer.replica, demand, consumer.pace if demand.follows_work else 1)
        self.timers: list[Timer] = []
        if demand.sequel is not None:
            time, make = demand.sequel
            self.timers.append(kernel.call_at(time, self._continue, make, priority=END))
        if demand.series.peak > demand.limit and (time := self._first_above_limit()) < NEVER:
            self.timers.append(kernel.call_at(time, consumer.exceed_limit, demand.container, priority=OUT_OF_MEMORY))

    def _first_above_limit(self) -> int:
        stays = self.load.stays
        now = self.load.kernel.now
        rows = np.array([self.row])
        window = stays.windows_at(rows, now)
        is_above = stays.table.values[window.item() : self.demand.series.last + 1] > self.demand.limit
        if is_above[0]:
            return now
        return int(stays.starts_of(rows, window + is_above.argmax()).item()) if is_above.any() else NEVER

    def _continue(self, make: Callable[[], Demand]) -> None:
        self.close()
        self._open(make())
        self.load.kernel.call_later(0, self.load.changed, self.consumer.node, priority=LOAD)

    def follow_pace(self) -> None:
        """Go on at the consumer's new pace."""
        if self.demand.follows_work and self.demand.series.first < self.demand.series.last:
            position = self.load.stays.position_at(self.row, self.load.kernel.now)
            self.close()
            self._open(self.demand._replace(position=position))

    def close(self) -> None:
        """End the present stay."""
        self.load.close(self.consumer.node, self.row, self.demand.series)
        for timer in self.timers:
            timer.cancel()


class Consumer:
    """Some running containers of one pod."""

    __slots__ = ("_kill", "_streams", "_usage", "node", "pace", "replica")

    def __init__(self, usage: Usage, replica: Replica, node: str, kill: Callable[[], object]) -> None:
        self.replica = replica
        self.node = node
        self.pace = 1.0
        self._usage = usage
        self._kill = kill
        self._streams: list[_Stream] = []

    def add(self, resource: str, demand: Demand) -> None:
        """Begin to demand a resource."""
        self._streams.append(_Stream(self, self._usage.loads[resource], demand))

    def demand(self, resource: str) -> int:
        """Return the present demand, in millicores or bytes."""
        load = self._usage.loads[resource]
        return sum(load.value(self.node, stream.row) for stream in self._streams if stream.load is load)

    def set_pace(self, pace: float) -> None:
        """Note that the pod works at another speed."""
        if pace != self.pace:
            self.pace = pace
            for stream in self._streams:
                stream.follow_pace()

    def exceed_limit(self, container: str = "") -> None:
        """Have the containers killed for the memory of one."""
        self._usage.kills.append(Kill(self._usage.kernel.now, self.node, self.replica, "oom_kill", container))
        self._kill()

    def stop(self) -> None:
        """Demand nothing more."""
        while self._streams:
            self._streams.pop().close()


class Kill(NamedTuple):
    """A pod that lost its process for lack of memory, by an ``eviction`` or the ``oom_kill`` of a container."""

    time: int
    node: str
    replica: Replica
    cause: str
    container: str = ""


class Usage:
    """The ``loads`` of a cluster by resource, the ``numbers`` of its nodes in them, and the ``kills`` so far."""

    def __init__(self, kernel: Kernel, source: DemandSource) -> None:
        self.kernel = kernel
        self.numbers: dict[str, int] = {}
        self.loads = {resource: Load(kernel, source.tables[resource], self.numbers) for resource in (CPU, MEMORY)}
        self.kills: list[Kill] = []
        self.on_pressure: Callable[[str], object] = lambda node: None
        """Gets a node whose pods may be using more memory than it has."""
        self.history: History | None = None
        """The past as plugins see it."""
        self.source = source

    def check_memory(self, node: str) -> None:
        """Have a node checked for memory pressure."""
        self.on_pressure(node)

    def start(
        self, pod: PodView, containers: Sequence[Container], node: str, work_done: int, kill: Callable[[], object]
    ) -> Consumer:
        """Let containers demand their series. ``kill`` is called if one exceeds its memory limit."""
        replica = self.source.replica(pod, node)
        consumer = Consumer(self, replica, node, kill)
        for container in containers:
            for resource in self.loads:
                consumer.add(resource, self.source.demand(replica, container, resource, self.kernel.now, work_done))
        return consumer

    def declare(self, consumer: Consumer, cpu: int, memory: int) -> None:
        """Replace a consumer's demand with the amounts that its manifest gives for now."""
        consumer.stop()
        for resource, amount in ((CPU, cpu), (MEMORY, memory)):
            if amount:
                consumer.add(resource, Demand(self.source.tables[resource].constant(amount)))

    def evicted(self, pod: PodView, node: str) -> None:
        """Note that a kubelet evicts a pod for its node's memory."""
        self.kills.append(Kill(self.kernel.now, node, self.source.replica(pod, node), "eviction"))


def memory_limit(spec: PodSpec, container: Container) -> int:
    """Return the bytes above which a container is killed: its own limit, or else its pod's. A limit of zero is none."""
    for resources in (container.resources, spec.resources):
        if resources is not None and (limit := resources.limits.get(MEMORY)) is not None and limit.value():
            return limit.value()
    return NEVER
