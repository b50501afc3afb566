"""kube-scheduler's queue for jobs of one priority, as arrays. :class:`~ksched.framework.SchedulingQueue` specifies it.

A job that finds no node is *parked*. It is tried again after an event that concerns a plugin which rejected it, and
otherwise after five minutes. Since decisions take no time, the active and back-off queues are empty between instants.
"""

from __future__ import annotations

import numpy as np

from ksched.framework import ClusterEvent, SchedulingQueue
from ksched.framework.queue.requeueing import BACKOFF_FLUSH_PERIOD, UNSCHEDULABLE_FLUSH_PERIOD
from ksched.runs.direct.omitted import LeavesTableLoop, hand_over
from ksched.runs.recording.recorder import Recorder
from ksched.tables.arrays import BoolArray, Int64Array, IntArray
from ksched.units import SECOND

_NONE: IntArray = np.zeros(0, dtype=np.intp)


class Waiting:
    """The waiting ones among ``count`` jobs, under the options and registered events of the scheduler's ``queue``.

    Attributes:
        attempts: The number of each job's attempts so far.
        lacks_resources: Whether no node had the resources in its last one.
    """

    def __init__(self, count: int, queue: SchedulingQueue, recorder: Recorder) -> None:
        self.attempts = np.zeros(count, dtype=np.int64)
        self.lacks_resources = np.zeros(count, dtype=np.bool_)
        self._tried_ns = np.zeros(count, dtype=np.int64)
        self._cause = np.zeros(count, dtype=np.intp)
        """The position in ``_causes`` of the plugins that last rejected each job."""
        self._causes: dict[frozenset[str], int] = {frozenset(): 0}
        self._helped: dict[ClusterEvent, BoolArray] = {}
        """Whether an event concerns each cause."""
        self._parked = _NONE
        """In the order of their last attempts."""
        self._woken: list[IntArray] = []
        self._queue = queue
        self._recorder = recorder
        failures = range(queue.options.failures_for_longest_backoff() + 1)
        self._backoff_ns = np.array([queue.options.backoff_ends(0, count) for count in failures])
        """By the number of failures. It includes the rest of the second in which the back-off ends."""

    @property
    def has_pods(self) -> bool:
        """Whether any job waits."""
        return bool(len(self._parked) or self._woken)

    def set_cause(self, job: int, plugins: frozenset[str], *, lacks_resources: bool) -> None:
        """Note which plugins have rejected a job. A new cause costs the scheduler an update of the pod's status."""
        if plugins not in self._causes:
            self._causes[plugins] = len(self._causes)
            self._helped.clear()
        if self._cause[job] != self._causes[plugins]:
            self._cause[job] = self._causes[plugins]
            self._recorder.count_new_failure()
        self.lacks_resources[job] = lacks_resources

    def park(self, jobs: IntArray, now: int) -> None:
        """Count a failed attempt of some jobs, and let them wait."""
        self.attempts[jobs] += 1
        self._tried_ns[jobs] = now
        self._parked = np.concatenate([self._parked, jobs])
        self._recorder.decisions.attempts += len(jobs)

    def wake(self, event: ClusterEvent) -> bool:
        """Let the parked jobs that an event may help be tried at this instant. Return whether there are any."""
        if event not in self._helped:
            helped = [self._queue.interest(event).helps_all(plugins) for plugins in self._causes]
            if None in helped:
                hand_over("a plugin has queueing hints", LeavesTableLoop)
            self._helped[event] = np.array(helped)
        is_helped = self._helped[event][self._cause[self._parked]]
        if not np.count_nonzero(is_helped):
            return False
        self._woken.append(self._parked[is_helped])
        self._parked = self._parked[~is_helped]
        return True

    def next_periodic_retry(self) -> int | None:
        """Return when the next parked job is tried without an event; None if there is none."""
        if not len(self._parked):
            return None
        return self._queue.options.periodic_retry(self._tried_ns.item(self._parked.item(0)))

    def take_due(self, now: int) -> tuple[IntArray, IntArray]:
        """Remove the jobs that are tried now. Return in order those whose back-off is over, and the others."""
        if len(self._parked) and now % UNSCHEDULABLE_FLUSH_PERIOD == 0:
            overdue = self._tried_ns[self._parked].searchsorted(now - self._queue.options.unschedulable * SECOND)
            self._woken.append(self._parked[:overdue])
            self._parked = self._parked[overdue:]
        if not self._woken:
            return _NONE, _NONE

        jobs = self._woken[0]
        if len(self._woken) > 1:
            jobs = np.concatenate(self._woken)
            jobs = jobs[self._tried_ns[jobs].argsort(kind="stable")]
        self._woken = []
        if not len(jobs) or self._tried_ns.item(jobs.item(-1)) + self._backoff_ns.item(-1) <= now:
            return jobs, _NONE
        ends = self._backoff_ends(jobs)
        backs_off = ends > now
        return jobs[~backs_off], jobs[backs_off][ends[backs_off].argsort(kind="stable")]

    def _backoff_ends(self, jobs: IntArray) -> Int64Array:
        seconds = self._tried_ns[jobs] // BACKOFF_FLUSH_PERIOD * BACKOFF_FLUSH_PERIOD
        ends: Int64Array = seconds + self._backoff_ns.take(self.attempts[jobs], mode="clip")
        return ends
