"""Plugin views of pending pods (``cycle.queue``) and assigned pods (``cycle.running``).

Both are built when a plugin first reads them, and then follow the changes (:mod:`ksched.tables.pod_store`).
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterable
from copy import copy
from itertools import groupby
from operator import attrgetter
from typing import Any

import numpy as np

from ksched.common.times import virtual_time
from ksched.framework.executed_ends import ExecutedEnds
from ksched.framework.queue import QueuedPod, SchedulingQueue
from ksched.framework.queue.entries import NO_SLOT, Entry, Listing, Place
from ksched.tables import NodeTable, PodView
from ksched.tables.arrays import BoolArray, FloatArray, Int64Array, IntArray, StrArray, readonly
from ksched.tables.node_view import speeds_differ
from ksched.tables.pod_columns import PodColumns
from ksched.tables.pod_store import ListedPods, PlacedPods
from ksched.tables.run_times import expected_execution
from ksched.tables.unknown_names import note
from ksched.units import SECOND


class QueuedPods(PodColumns):
    """The pods that wait for a node, next first, without the one being placed; :class:`PodColumns` has more columns."""

    __slots__ = ("_now",)

    def __init__(self, waiting: Iterable[tuple[str, QueuedPod]], now: int) -> None:
        waiting = list(waiting)
        listed = ListedPods()
        self._list(Listing.of([queued for _, queued in waiting], [place for place, _ in waiting], listed), listed, now)

    def _list(self, listing: Listing, listed: ListedPods, now: int) -> QueuedPods:
        self._select(listed.store, listing.slots)
        self._now = now
        self._made["place"] = readonly(listing.places)
        self._made["attempts"] = readonly(listing.attempts)
        self._made["since"] = listing.first_seen
        return self

    def _at(self, now: int) -> QueuedPods:
        """Return the same pods at another time."""
        if now == self._now:
            return self
        other = copy(self)
        other._now = now
        return other

    def _only(self, kept: slice | BoolArray) -> QueuedPods:
        """Return a view of some of the pods."""
        other = copy(self)
        other._select(self._store, self._slots[kept])
        other._made.update({name: readonly(column[kept]) for name, column in self._made.items()})
        return other

    def _without(self, uid: str) -> QueuedPods:
        """Return a view without one pod."""
        return self._only(self.column("ksched uid", attrgetter("uid"), np.str_, is_fixed=True) != uid)

    @property
    def place(self) -> StrArray:
        """Location in the queue, U[n]: active, backoff, unschedulable (until an event may help) or gated."""
        return self._made["place"]

    @property
    def attempts(self) -> Int64Array:
        """Attempts made so far to place the pod, int64[n]."""
        return self._made["attempts"]

    @property
    def waited_s(self) -> FloatArray:
        """Seconds since the scheduler first saw the pod, float64[n]."""
        return np.asarray((self._now - self._made["since"]) / SECOND)


class Batch(QueuedPods):
    """The pods to plan for: the current pod, then those of ``cycle.queue`` that may be placed now.

    Examples:
        >>> class LastNode:
        ...     name = "LastNode"
        ...
        ...     def place(self, cycle, pods, nodes):
        ...         return np.where(pods.fits, np.arange(len(nodes)), -1).max(axis=1)
        >>> cluster = ksched.testing.Cluster(nodes=3, plugins=[LastNode])
        >>> cluster.apply(ksched.testing.make_pod("web", cpu=1))
        >>> cluster.until("web is Running").spec.node_name
        'n2'
    """

    __slots__ = ("_fits", "_fitting")

    def __init__(
        self, pods: Iterable[tuple[str, QueuedPod]], now: int, fitting: Callable[[PodView], BoolArray]
    ) -> None:
        super().__init__(pods, now)
        self._fitting = fitting
        self._fits: dict[int, BoolArray] = {}

    def fitting(self, number: int) -> BoolArray:
        """Return the feasible nodes of pod ``number``, ignoring the rest of the batch, bool[nodes].

        PreFilter and Filter run on the first call.
        """
        found = self._fits.get(number)
        if found is None:
            found = self._fits[number] = readonly(self._fitting(self.pods[number]))
        return found

    def fitting_other(self, pod: PodView) -> BoolArray:
        """Return :meth:`fitting` for a pod of ``cycle.queue`` that is not in the batch; runs the filters each time."""
        return self._fitting(pod)

    @property
    def fits(self) -> BoolArray:
        """:meth:`fitting` of all pods, bool[pods, nodes]."""
        return np.array([self.fitting(number) for number in range(len(self))], dtype=np.bool_)


class RunningPods(PodColumns):
    """The pods that have a node, in the order of the nodes; :class:`PodColumns` has more columns.

    Includes pods that are being bound.
    """

    __slots__ = ("_ends", "_head_start_s", "_now", "_started", "_table")

    def __init__(
        self,
        table: NodeTable,
        now: int,
        started: Callable[[str], int],
        head_start_s: Callable[[PodView], float] = lambda pod: 0.0,
        ends: ExecutedEnds | None = None,
    ) -> None:
        self._ends = ends
        self._started = started
        self._head_start_s = head_start_s
        self._now = now
        placed = PlacedPods(table)
        placed.refresh()
        self._show(placed, table)

    def _show(self, placed: PlacedPods, table: NodeTable) -> None:
        self._table = table
        self._select(placed.store, placed.slots)
        self._made["rows"] = readonly(placed.rows)

    def _at(self, now: int) -> RunningPods:
        """Return another view of the same pods, which shares their columns."""
        other = RunningPods.__new__(RunningPods)
        other._store = self._store
        other._slots = self._slots
        other._pods = self._pods
        other._made = self._made
        other._started = self._started
        other._head_start_s = self._head_start_s
        other._ends = self._ends
        other._table = self._table
        other._now = now
        return other

    @property
    def rows(self) -> IntArray:
        """The row of the pod's node, intp[n]: ``cycle.cluster.names[running.rows]`` are the nodes' names."""
        return self._made["rows"]

    @property
    def ran_s(self) -> FloatArray:
        """Seconds since the kubelet accepted the pod, float64[n]; 0 before it has.

        Kubernetes keeps that time (status.startTime) in whole seconds.
        """

        def since(pod: PodView) -> float:
            start_ns = pod.start_ns(self._started)
            return np.inf if start_ns is None else start_ns

        ran_ns = self._now - self.column("since", since, np.float64, is_fixed=True)
        ran_s: FloatArray = np.maximum(ran_ns / SECOND, 0.0)
        return ran_s

    @property
    def estimated_left_s(self) -> FloatArray:
        """Estimated remaining run time, float64[n]: 0 where a pod runs longer, NaN where it is unknown.

        It takes account of the pod's present speed, the work that earlier attempts have saved, and the overhead of the
        start.
        """
        if self._ends is not None:
            uids = self.column("uid", attrgetter("uid"), object, is_fixed=True)
            ends_s = self._ends.of(self, uids, self.estimated_run_s, self._table, self._now)
            return np.maximum(ends_s - self._now / SECOND, 0.0)
        # Nothing reports the progress, or else each pod keeps the speed of its node.
        head_start = self.column("head start", self._head_start_s, np.float64, is_fixed=True)
        needed_s = self.estimated_run_s - head_start
        if speeds_differ(self._table):
            needed_s = needed_s / self.column("speed on node", self._speed_on_node, np.float64, is_fixed=True)
        return np.maximum(needed_s - self.ran_s, 0.0)

    def _speed_on_node(self, pod: PodView) -> float:
        return expected_execution(pod, self._table, self._table.node_of(pod.uid), 0, self._now).speed


class OtherPodsView:
    """Provides each scheduling cycle with its view of the other pods.

    Without a ``queue`` no pod waits. ``started`` reads the time at which a pod started, in ns of the scheduler's clock.
    """

    def __init__(self, table: NodeTable) -> None:
        self._table = table
        self.queue: SchedulingQueue | None = None
        self.started: Callable[[str], int] = virtual_time
        self.head_start_s: Callable[[PodView], float] = lambda pod: 0.0
        """Returns the saved work that a pod begins with, less the overhead of its start."""
        self.ends: ExecutedEnds | None = None
        """Set where the speeds of pods vary."""
        self.not_admitted: Callable[[ListedPods], Listing | None] = lambda listed: None
        """Returns the pods that a job policy keeps out of the queue: one object for as long as they are the same."""
        self.before_listing: Callable[[], object] = lambda: None
        """Called before a plugin reads the queue, which a loop does not have."""
        self._listed = ListedPods()
        self.unshown_queue: str | None = None
        """The warning for a plugin that reads the queue, if that is another scheduler's."""
        self._queued = QueuedPods((), 0)
        self._active: list[Entry] = []
        """The entries of the active queue that ``_queued`` begins with."""
        self._queue_version: tuple[Hashable, int] | None = None
        self._held_back: Listing | None = None
        self._placed = PlacedPods(table)
        self._running: RunningPods | None = None

    def queued(self, now: int, placing: str) -> QueuedPods:
        """Return the pods that wait, without the one of uid ``placing``."""
        if self.unshown_queue is not None:
            note("unshown", self.unshown_queue)
        if self.queue is None:
            return self._queued
        self.before_listing()
        self._refresh(self.queue, now)
        found = self._queued._at(now)
        current = self.queue.find(placing)
        return found._without(placing) if current is not None and current.waits else found

    def _refresh(self, queue: SchedulingQueue, now: int) -> None:
        if self._listed.store.is_sparse(len(self._queued)):
            self._listed = ListedPods()
            self._queue_version = None
        before = self._queue_version
        rest, active = self._queue_version = queue.version()
        held_back = self.not_admitted(self._listed)
        if before is not None and before[0] == rest and held_back is self._held_back:
            taken = before[1] - active
            if not taken:
                return
            # Only the active queue became shorter: mostly because its first pods were taken.
            if all(map(_has_left, self._active[:taken])):
                del self._active[:taken]
                self._queued = self._queued._only(slice(taken, None))
                return
        entries = queue.entries()
        parts = [Listing.of([], [], self._listed)]
        for place, own in entries.items():
            parts += [self._listing(queue, place, list(run)) for _, run in groupby(own, type)]
        if held_back is not None:
            parts.append(held_back)
        self._held_back = held_back
        self._active = entries[Place.ACTIVE]
        self._queued = QueuedPods.__new__(QueuedPods)._list(Listing.joined(parts), self._listed, now)

    def _listing(self, queue: SchedulingQueue, place: Place, run: list[Any]) -> Listing:
        """List neighbouring entries that are all bundles or all single pods."""
        if isinstance(run[0], QueuedPod):
            return Listing.of(run, np.full(len(run), place.value), self._listed)
        slots = np.concatenate([bundle.slots for bundle in run])
        return queue.members.listing(slots, np.full(len(slots), place.value), self._listed)

    def running(self, now: int) -> RunningPods:
        """Return the pods that have a node."""
        has_changed = self._placed.refresh()
        if self._running is None:
            self._running = RunningPods(NodeTable(), now, self.started, self.head_start_s, self.ends)
        if has_changed or now != self._running._now:
            self._running = self._running._at(now)  # a plugin may have kept the last one
        if has_changed:
            self._running._show(self._placed, self._table)
        return self._running


def _has_left(entry: Entry) -> bool:
    return isinstance(entry, QueuedPod) and not entry.waits and entry.slot == NO_SLOT
