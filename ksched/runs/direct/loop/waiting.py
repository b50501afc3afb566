"""kube-scheduler's queue as arrays. :class:`~ksched.framework.SchedulingQueue` specifies it.

A pod that finds no node is *parked*. It is tried again after an event that concerns a plugin which rejected it, and
otherwise after five minutes. Since decisions take no time, the active and back-off queues are empty between instants.
"""

from __future__ import annotations

from collections.abc import Callable

import numpy as np

from ksched.cluster.priorities import SCHEDULE
from ksched.cluster.scheduler.dispatch import Dispatcher
from ksched.framework import ClusterEvent, SchedulingQueue
from ksched.framework.events import UNSCHEDULED_POD_DELETE
from ksched.framework.queue.requeueing import BACKOFF_FLUSH_PERIOD, UNSCHEDULABLE_FLUSH_PERIOD
from ksched.runs.direct.loop.gangs import LoopGangs
from ksched.runs.direct.loop.table_jobs import TablePod
from ksched.runs.direct.omitted import leave_table_loop
from ksched.sim.kernel import Kernel, Timer
from ksched.tables import PodView
from ksched.tables.arrays import BoolArray, Int64Array, IntArray
from ksched.units import SECOND

_NONE: IntArray = np.zeros(0, dtype=np.intp)


class LoopQueue(Dispatcher):
    """The pods without a node, under the options and events of the scheduler's ``queue``. ``turn`` tries the due ones.

    Attributes:
        pods: All of them by number.
        new: Those that have arrived at this instant, or that a job policy has just admitted.
        attempts: The number of each pod's attempts so far.
        lacks_resources: Whether its last one failed for that alone, so that only a freed node is worth another.
        waits_for_time: Whether a plugin that rejected it has read the clock.
    """

    def __init__(
        self, priorities: Int64Array, gangs: LoopGangs, queue: SchedulingQueue, kernel: Kernel, turn: Callable[[], None]
    ) -> None:
        count = len(priorities)
        self.pods: dict[int, TablePod] = {}
        self.new: list[TablePod] = []
        self.attempts = np.zeros(count, dtype=np.int64)
        self.lacks_resources = np.zeros(count, dtype=np.bool_)
        self.waits_for_time = np.zeros(count, dtype=np.bool_)
        self._ranks = -priorities if np.ptp(priorities) else None
        self._tried_ns = np.zeros(count, dtype=np.int64)
        self._cause = np.zeros(count, dtype=np.intp)
        """The position in ``_causes`` of the plugins that last rejected each pod."""
        self._causes: dict[frozenset[str], int] = {frozenset(): 0}
        self._helped: dict[ClusterEvent, BoolArray] = {}
        """Whether an event concerns each cause; empty if it concerns none."""
        self._parked = _NONE
        """In the order of their last attempts."""
        self._woken: list[IntArray] = []
        self._gangs = gangs
        self._has_gangs = bool(gangs.follows.any())
        self._queue = queue
        self._kernel = kernel
        self._turn = turn
        self._is_turn_due = False
        self._periodic_retry: Timer | None = None
        failures = range(queue.options.failures_for_longest_backoff() + 1)
        self._backoff_ns = np.array([queue.options.backoff_ends(0, count) for count in failures])
        """By the number of failures. It includes the rest of the second in which the back-off ends."""

    def take_admitted(self, pod: PodView) -> bool:
        assert isinstance(pod, TablePod)
        self.new.append(pod)
        self.request_turn()
        return True

    def set_cause(self, pod: int, plugins: frozenset[str]) -> None:
        """Note which plugins have rejected a pod."""
        if plugins not in self._causes:
            self._causes[plugins] = len(self._causes)
            self._helped.clear()
        self._cause[pod] = self._causes[plugins]

    def park(self, pods: IntArray) -> None:
        """Count a failed attempt of some pods, and let them wait."""
        self.attempts[pods] += 1
        self._tried_ns[pods] = self._kernel.now
        if self._has_gangs:
            pods = pods[~self._gangs.follows[pods]]
        self._parked = np.concatenate([self._parked, pods])

    def with_followers(self, first: TablePod, due: IntArray, *, are_active: bool) -> IntArray:
        """Add the rest of a gang, which its ``first`` pod has activated, to the pods that are ``due`` after that one.

        The rest was last tried at its arrival. Active pods that were last tried at that same instant come before it.
        """
        followers = np.arange(first.number + 1, first.number + first.gang_min)
        self.lacks_resources[followers] = False
        position = 0
        if are_active:
            is_as_old = (self._tried_ns[due] == self._tried_ns[followers[0]]) & (self.attempts[due] > 0)
            if self._ranks is not None:
                is_as_old &= self._ranks[due] == self._ranks[first.number]
            position = int(np.count_nonzero(is_as_old))
        return np.insert(due, position, followers)

    def remove(self, pod: int) -> None:
        """Forget a pod that the trace deletes."""
        del self.pods[pod]
        self.new = [other for other in self.new if other.number != pod]
        self._woken = [pods[pods != pod] for pods in self._woken]
        self._parked = self._parked[self._parked != pod]
        if self._queue.awaits(UNSCHEDULED_POD_DELETE):
            self.cluster_changed(UNSCHEDULED_POD_DELETE)

    def cluster_changed(self, event: ClusterEvent) -> None:
        """Give a turn to the parked pods that an event may help."""
        by_cause = self._helped.get(event)
        if by_cause is None:
            helped = [self._helps(event, plugins) for plugins in self._causes]
            if None in helped:
                leave_table_loop("a plugin has queueing hints")
            by_cause = self._helped[event] = np.array(helped if any(helped) else [])
        if not len(by_cause):
            return
        is_helped = by_cause[self._cause[self._parked]]
        if np.count_nonzero(is_helped):
            self._woken.append(self._parked[is_helped])
            self._parked = self._parked[~is_helped]
            self.request_turn()

    def _helps(self, event: ClusterEvent, plugins: frozenset[str]) -> bool | None:
        """Return whether an event may help a pod that some plugins rejected; None if that depends on the pod."""
        interest = self._queue.interest(event)
        # Its hints select the first pod of each gang, and no other is parked.
        if plugins and plugins == self._gangs.plugins:
            return bool(plugins - interest.ignoring)
        return interest.helps_all(plugins)

    def request_turn(self) -> None:
        """Ask for a turn after the other events of this instant."""
        if not self._is_turn_due:
            self._is_turn_due = True
            self._kernel.call_at(self._kernel.now, self._turn, priority=SCHEDULE)

    def request_periodic_retry(self) -> None:
        """Ask for a turn when the next parked pod is tried without an event."""
        is_requested = self._periodic_retry is not None and self._periodic_retry.pending  # it can only be too early
        if len(self._parked) and not is_requested:
            due = self._queue.options.periodic_retry(self._tried_ns.item(self._parked.item(0)))
            self._periodic_retry = self._kernel.call_at(due, self.request_turn, priority=SCHEDULE)

    def take_due(self) -> tuple[IntArray, list[TablePod], IntArray]:
        """Remove the pods that are tried now. Return the woken ones, the new ones and those that still back off.

        kube-scheduler takes the highest priority first, then the oldest, but those that back off only when no other
        is left. With several priorities, the new ones are therefore among the first.
        """
        self._is_turn_due = False
        now = self._kernel.now
        new = self.new
        self.new = []
        ready = self._take_woken(now)
        backing_off = _NONE
        if len(ready) and self._tried_ns.item(ready.item(-1)) + self._backoff_ns.item(-1) > now:
            woken = self._by_priority(ready)
            ends = self._backoff_ends(woken)
            backs_off = ends > now
            ready = woken[~backs_off]
            backing_off = woken[backs_off][ends[backs_off].argsort(kind="stable")]
        if self._ranks is None or len(ready) + len(new) < 2:
            return ready, new, backing_off
        numbers = np.array([pod.number for pod in new], dtype=np.intp)
        return self._by_priority(np.concatenate([ready, numbers])), [], backing_off

    def _take_woken(self, now: int) -> IntArray:
        """Remove the pods that an event or the periodic retry has woken, and return them, the longest waiting first."""
        if len(self._parked) and now % UNSCHEDULABLE_FLUSH_PERIOD == 0:
            overdue = self._tried_ns[self._parked].searchsorted(now - self._queue.options.unschedulable * SECOND)
            self._woken.append(self._parked[:overdue])
            self._parked = self._parked[overdue:]
        if not self._woken:
            return _NONE
        pods = self._woken[0]
        if len(self._woken) > 1:
            pods = np.concatenate(self._woken)
            pods = pods[self._tried_ns[pods].argsort(kind="stable")]
        self._woken = []
        return pods

    def _by_priority(self, pods: IntArray) -> IntArray:
        return pods if self._ranks is None else pods[self._ranks[pods].argsort(kind="stable")]

    def _backoff_ends(self, pods: IntArray) -> Int64Array:
        seconds = self._tried_ns[pods] // BACKOFF_FLUSH_PERIOD * BACKOFF_FLUSH_PERIOD
        ends: Int64Array = seconds + self._backoff_ns.take(self.attempts[pods], mode="clip")
        return ends

    # -- what the end of the run asks -----------------------------------------------------------------------

    def next_change(self) -> int | None:
        pods = self._parked[self.waits_for_time[self._parked]]
        return self._queue.options.periodic_retry(self._tried_ns.item(pods.item(0))) if len(pods) else None
