"""Plugin views of pending pods (``cycle.queue``) and assigned pods (``cycle.running``).

Both are built lazily and cached until a pod is added, removed or changed.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterable
from typing import Any

import numpy as np

from ksched.common.times import virtual_time
from ksched.framework.queue import QueuedPod, SchedulingQueue
from ksched.tables import NodeTable, PodView
from ksched.tables.arrays import BoolArray, FloatArray, Int64Array, IntArray, StrArray, readonly
from ksched.tables.pod_columns import PodColumns
from ksched.units import SECOND


class QueuedPods(PodColumns):
    """The pods that wait for a node, next first, without the one being placed; :class:`PodColumns` has more columns."""

    __slots__ = ("_now",)

    def __init__(self, waiting: Iterable[tuple[str, QueuedPod]], now: int) -> None:
        waiting = list(waiting)
        super().__init__([queued.pod for _, queued in waiting])
        self._now = now
        # The queue mutates its entries later, so read these eagerly.
        self._keep("place", [place for place, _ in waiting], np.str_)
        self._keep("attempts", [queued.attempts for _, queued in waiting], np.int64)
        self._keep("since", [queued.first_seen for _, queued in waiting], np.int64)

    def _at(self, now: int) -> QueuedPods:
        """Return the same pods at another time."""
        return self if now == self._now else self._copy_with(self.pods, now, self._made)

    def _after_first(self, count: int) -> QueuedPods:
        """Return a view without the first ``count`` pods."""
        rest = {name: column[count:] for name, column in self._made.items()}
        return self._copy_with(self.pods[count:], self._now, rest)

    def _without(self, uid: str) -> QueuedPods:
        """Return a view without one pod."""
        keep = np.array([pod.uid != uid for pod in self.pods], dtype=np.bool_)
        pods = tuple(pod for pod in self.pods if pod.uid != uid)
        return self._copy_with(pods, self._now, {name: column[keep] for name, column in self._made.items()})

    def _copy_with(self, pods: tuple[PodView, ...], now: int, columns: dict[str, Any]) -> QueuedPods:
        other = QueuedPods.__new__(QueuedPods)
        other.pods, other._now, other._made = pods, now, columns
        return other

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

    __slots__ = ("_head_start_s", "_now", "_started")

    def __init__(
        self,
        table: NodeTable,
        now: int,
        started: Callable[[str], int],
        head_start_s: Callable[[PodView], float] = lambda pod: 0.0,
    ) -> None:
        placed = [(table.index[name], found.pod.on_node(name)) for name, found in table.pods()]
        super().__init__([pod for _, pod in placed])
        self._now = now
        self._started = started
        self._head_start_s = head_start_s
        self._keep("rows", [row for row, _ in placed], np.intp)

    def _at(self, now: int) -> RunningPods:
        """Return the same pods at another time."""
        if now == self._now:
            return self
        other = RunningPods.__new__(RunningPods)
        other.pods = self.pods
        other._made = self._made
        other._now = now
        other._started = self._started
        other._head_start_s = self._head_start_s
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
            text = pod.pod.status.start_time
            return np.nan if text is None else self._started(text)

        ran = (self._now - self.column("since", since, np.float64)) / SECOND
        return np.asarray(np.nan_to_num(ran, copy=False).clip(min=0))

    @property
    def estimated_left_s(self) -> FloatArray:
        """Estimated remaining run time, float64[n]: 0 where a pod runs longer, NaN where it is unknown.

        It takes account of the work that earlier attempts have saved, and of the overhead of the start.
        """
        head_start = self.column("head start", self._head_start_s, np.float64)
        return np.asarray((self.estimated_run_s - head_start - self.ran_s).clip(min=0))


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
        self.not_admitted: Callable[[], list[tuple[str, QueuedPod]]] = list
        """Returns the pods that a job policy keeps out of the queue: the same list for as long as they are the same."""
        self.before_listing: Callable[[], object] = lambda: None
        """Completes the queue, if pods may have bypassed it."""
        self._all: tuple[Hashable, object, QueuedPods] | None = None
        self._queued = QueuedPods((), 0)
        self._entries: list[QueuedPod] = []
        self._queue_version: tuple[Hashable, int] | None = None
        self._running: RunningPods | None = None
        self._running_version: Hashable = None

    def queued(self, now: int, placing: str) -> QueuedPods:
        """Return the pods that wait, without the one of uid ``placing``."""
        if self.queue is None:
            return self._queued
        self.before_listing()
        if others := self.not_admitted():
            if self._all is None or self._all[0] != self.queue.version() or self._all[1] is not others:
                self._all = (self.queue.version(), others, QueuedPods([*self.queue.waiting(), *others], now))
            found = self._all[2]._at(now)
        else:
            self._refresh(self.queue, now)
            found = self._queued._at(now)
        current = self.queue.find(placing)
        return found._without(placing) if current is not None and current.waits else found

    def _refresh(self, queue: SchedulingQueue, now: int) -> None:
        before, (rest, active) = self._queue_version, queue.version()
        self._queue_version = rest, active
        if before is not None and before[0] == rest:
            taken = before[1] - active
            if not taken:
                return
            # Only the active queue became shorter: mostly because its first pods were taken.
            if not any(entry.waits for entry in self._entries[:taken]):
                del self._entries[:taken]
                self._queued = self._queued._after_first(taken)
                return
        waiting = list(queue.waiting())
        self._entries = [queued for _, queued in waiting]
        self._queued = QueuedPods(waiting, now)

    def running(self, now: int) -> RunningPods:
        """Return the pods that have a node."""
        version = self._table.pods_version
        if self._running is None or version is None or version != self._running_version:
            self._running = RunningPods(self._table, now, self.started, self.head_start_s)
            self._running_version = version
        return self._running._at(now)
