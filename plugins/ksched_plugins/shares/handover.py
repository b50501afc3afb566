"""The time that quota takes from a pod that has ended to a workload that waits.

The Job controller reports pods in batches, and Kueue then requeues inadmissible workloads in batches. A workload that
arrives between the two overtakes the others. The head of a StrictFIFO queue is retried all the time.
"""

from __future__ import annotations

from ksched_plugins.shares.quota import ClusterQueue

_REQUEUE_BATCH_S = 1.0
"""Upstream: requeueBatchPeriod in pkg/cache/queue."""
_ROUNDING_S = 1e-6


class Handover:
    """Delays the release of quota and the retry of waiting workloads, by ``total_s`` together."""

    def __init__(self, total_s: float) -> None:
        self._total_s = total_s
        self._releases: dict[str, float] = {}
        """By the uid of a pod."""
        self._retries: dict[str, float] = {}
        """By the name of a queue."""

    def _requeue_s(self, queue: ClusterQueue) -> float:
        return 0 if queue.strict else min(_REQUEUE_BATCH_S, self._total_s / 2)

    def delays_release(self, uid: str, queue: ClusterQueue, now_s: float) -> bool:
        """Return whether a pod that is gone still holds its quota. The first call starts the delay."""
        if not self._total_s:
            return False
        due_s = self._releases.setdefault(uid, now_s + self._total_s - self._requeue_s(queue))
        return due_s > now_s + _ROUNDING_S

    def forget(self, uid: str) -> None:
        """Drop a pod that holds no quota any more."""
        self._releases.pop(uid, None)

    def delays_retry(self, queue: ClusterQueue, now_s: float) -> bool:
        """Schedule the retry of a queue's workloads; return False if it is due at once."""
        if delay_s := self._requeue_s(queue):
            self._retries.setdefault(queue.name, now_s + delay_s)
        return bool(delay_s)

    def due_retries(self, now_s: float) -> list[str]:
        """Remove and return the names of the queues whose workloads are to be retried."""
        names = [name for name, due_s in self._retries.items() if due_s <= now_s + _ROUNDING_S]
        for name in names:
            del self._retries[name]
        return names

    def next_due_s(self, now_s: float) -> float | None:
        """Return when the next delay ends."""
        times = (*self._releases.values(), *self._retries.values())
        return min((due_s for due_s in times if due_s > now_s + _ROUNDING_S), default=None)
