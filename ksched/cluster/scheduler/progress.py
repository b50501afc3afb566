"""Whether a scheduler's retries can still lead anywhere."""

from __future__ import annotations

from dataclasses import dataclass

from ksched.cluster.scheduler.attempt import Attempt
from ksched.units import SECOND

_FUTILE_AFTER = 3
"""Failures in an unchanged cluster after which a pod's back-offs and Permit timeouts only repeat themselves.

One is too few: gangs that block each other release their nodes at a timeout, and one of them may then start.
"""


@dataclass(slots=True)
class _Failures:
    """The failed attempts of one pod."""

    version: int = -1
    """The version of the cluster at the latest one."""
    repeats: int = 0
    """How many there were at that version."""
    transient: bool = False
    """Whether the cause of the latest one may pass with time alone."""
    timed_out: bool = False
    """Whether the latest one ended in a Permit timeout."""


class Progress:
    """Tracks the failed attempts of pending pods against the changes of the cluster."""

    def __init__(self) -> None:
        self.version = 0
        """Incremented for each cluster event that the scheduler receives."""
        self._failures: dict[str, _Failures] = {}

    def record_failure(self, attempt: Attempt, plugins: frozenset[str], now: int) -> None:
        """Count an attempt that ``plugins`` rejected; none of them means an error."""
        cycle, uid = attempt.cycle, attempt.pod.uid
        failures = self._failures.get(uid)
        if failures is None:
            failures = self._failures[uid] = _Failures()
        failures.repeats = failures.repeats + 1 if failures.version == self.version else 1
        failures.version = self.version
        failures.transient = attempt.posted or cycle.retry_at is not None or _depends_on_time(attempt, plugins)
        failures.timed_out = bool(cycle.waits) and now >= cycle.time_ns + int(min(cycle.waits.values()) * SECOND)

    def forget(self, uid: str) -> None:
        """Drop the record of a pod that was bound or deleted."""
        self.version += 1
        self._failures.pop(uid, None)

    def is_futile(self, uid: str) -> bool:
        """Return whether the pod will keep failing until the cluster changes."""
        failures = self._failures.get(uid)
        if failures is None or failures.transient:
            return False
        return failures.version == self.version and failures.repeats >= _FUTILE_AFTER

    def needs_periodic_retry(self, uid: str) -> bool:
        """Return whether an unschedulable pod may succeed later although no event announces it."""
        failures = self._failures.get(uid)
        return failures is not None and (failures.transient or failures.timed_out)


def _depends_on_time(attempt: Attempt, plugins: frozenset[str]) -> bool:
    """Return whether one of ``plugins`` read the clock and declares no events that end its rejection."""
    readers, instances = attempt.cycle.clock_readers, attempt.framework.plugins
    return bool(readers) and any(
        name in plugins and not hasattr(instances.get(name), "events_to_register") for name in readers
    )
