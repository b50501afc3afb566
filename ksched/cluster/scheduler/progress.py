"""Detection of futile retries and of endless loops at one instant."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable

from ksched.cluster.scheduler.attempt import Attempt
from ksched.errors import PluginError
from ksched.framework import Cycle, Framework
from ksched.framework.queue.entries import Members, QueuedPod
from ksched.sim.kernel import MILLISECOND, SECOND, Kernel
from ksched.tables import PodView
from ksched.tables.arrays import Int64Array

_FUTILE_AFTER = 3
"""Failures in an unchanged cluster after which a pod's back-offs and Permit timeouts only repeat themselves.

One is too few: gangs that block each other release their nodes at a timeout, and one of them may then start.
"""
_INSTANT = MILLISECOND
"""Events this close count as simultaneous: ``cycle.retry_after(0)`` advances the clock by a nanosecond."""
_STALL_AFTER = 500
"""Repetitions at one instant that are always tolerated."""


class RetryTracker:
    """Tracks the failed attempts of pending pods against the changes of the cluster."""

    def __init__(self) -> None:
        self.version = 0
        """Incremented for each cluster event that the scheduler receives."""
        self.single_retries = 0
        """The failed attempts, other than first ones, that were not made in bulk."""
        self._counted_in = -1
        """The version at the latest failure."""

    def record_failure(self, attempt: Attempt, plugins: frozenset[str], now: int, *, contended: bool) -> None:
        """Count an attempt that ``plugins`` rejected; none of them means an error.

        ``contended``: capacity was reserved for pods that are nominated or held by Permit.
        """
        cycle, queued, self._counted_in = attempt.cycle, attempt.queued, self.version
        self.single_retries += queued.attempts > 1
        if queued.failed_in != self.version:
            queued.failed_in, queued.unchanged_since = self.version, queued.attempts
        waits_for_time = cycle.retry_at is not None or depends_on_time(attempt.framework, cycle, plugins)
        queued.transient = attempt.posted or waits_for_time
        timed_out = bool(cycle.waits) and now >= cycle.time_ns + int(min(cycle.waits.values()) * SECOND)
        queued.contended = contended or timed_out

    def record_failures(self, members: Members, slots: Int64Array, *, contended: bool) -> None:
        """Count attempts that failed in bulk. Such failures never depend on time."""
        changed = slots if self._counted_in != self.version else slots[members.failed_in[slots] != self.version]
        self._counted_in = self.version
        members.failed_in[changed], members.unchanged_since[changed] = self.version, members.attempts[changed]
        members.contended[slots] = contended

    def is_futile(self, queued: QueuedPod) -> bool:
        """Return whether the pod will keep failing until the cluster changes."""
        failures = queued.attempts - queued.unchanged_since + queued.waits
        return not queued.transient and queued.failed_in == self.version and failures >= _FUTILE_AFTER


class StallDetector:
    """Raises PluginError when the scheduler repeats itself endlessly at one instant of virtual time.

    There are two such loops: a pod fails repeatedly in an unchanged cluster, or it is bound, removed and replaced
    repeatedly. In a burst every pod may cause a retry of every other, so the limit grows with ``pod_count()``.
    """

    def __init__(self, kernel: Kernel, pod_count: Callable[[], int]) -> None:
        self._kernel = kernel
        self._pod_count = pod_count
        self._instant_ends = 0
        self._events = 0
        self._limit = _STALL_AFTER
        self._version = -1
        self._failures: Counter[str] = Counter()
        self._bindings: Counter[tuple[str, str, int]] = Counter()
        self._preempting_plugin = ""

    def record_failure(self, attempt: Attempt, plugins: frozenset[str], message: str, version: int) -> None:
        """Count an attempt that ``plugins`` rejected at this ``version`` of the cluster."""
        if not self._is_busy_instant():
            return
        if version != self._version:
            self._version = version
            self._failures.clear()
        pod = attempt.pod
        self._failures[pod.uid] += 1
        if self._failures[pod.uid] > self._limit:
            rejecting = plugins or {rejection.plugin for rejection in attempt.decision.rejections}
            names = ", ".join(sorted({*rejecting, self._preempting_plugin} - {""})) or attempt.cycle.plugin
            raise self._error(
                f"pod {pod.key} was rejected over {self._limit:,} times by {names}: {message}",
                "call cycle.activate only after a change that helps the pod; to wait, use cycle.retry_after(seconds)",
            )

    def record_preemption(self, attempt: Attempt) -> None:
        """Note which plugin evicts pods at this instant."""
        if self._is_busy_instant():
            self._preempting_plugin = attempt.post_filter_plugin

    def record_binding(self, pod: PodView) -> None:
        """Count the binding of a pod together with those of the pods it replaces."""
        if not self._is_busy_instant():
            return
        member = (pod.namespace, pod.job, pod.index)
        self._bindings[member] += 1
        if self._bindings[member] <= self._limit:
            return
        problem = f"pod {pod.key} of {pod.job} was bound and replaced over {self._limit:,} times"
        if self._preempting_plugin:
            raise self._error(
                f"{problem} while {self._preempting_plugin} kept preempting",
                "a victim's replacement must neither take the freed capacity nor preempt its preemptor",
            )
        raise self._error(problem, "its node may be rejecting it: enable the default Filter plugins")

    def _is_busy_instant(self) -> bool:
        """Count an event and return whether this instant has had enough of them to count by pod."""
        if self._kernel.now >= self._instant_ends:
            if self._events > _STALL_AFTER:
                self._failures.clear()
                self._bindings.clear()
                self._limit, self._preempting_plugin = _STALL_AFTER, ""
            self._instant_ends, self._events = self._kernel.now + _INSTANT, 0
        self._events += 1
        if self._events <= _STALL_AFTER:
            return False
        self._limit = max(self._limit, _STALL_AFTER + 2 * self._pod_count())
        return True

    def _error(self, problem: str, hint: str) -> PluginError:
        return PluginError(f"the run makes no progress at {self._kernel.now / SECOND:,.3f} s: {problem}", hint=hint)


def depends_on_time(framework: Framework, cycle: Cycle, plugins: frozenset[str]) -> bool:
    """Return whether one of ``plugins`` read the clock and declares no events that end its rejection."""
    readers = cycle.clock_readers
    if not readers:
        return False
    registering = {plugin.name for plugin in framework.with_hook("events_to_register")}
    return not plugins.intersection(readers) <= registering
