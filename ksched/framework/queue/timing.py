"""The back-off and retry times of the scheduling queue, in ns."""

from __future__ import annotations

from dataclasses import dataclass

from ksched.units import SECOND

UNSCHEDULABLE_FLUSH_PERIOD = 30 * SECOND
"""Flush interval of the unschedulable pool (upstream: flushUnschedulablePodsLeftover)."""
BACKOFF_FLUSH_PERIOD = SECOND
"""Upstream's flush interval of the back-off queue."""
MAX_DOUBLINGS = 40


@dataclass(frozen=True, slots=True)
class QueueOptions:
    """Back-off in seconds: doubles from ``initial_backoff`` with each failure up to ``max_backoff``.

    ``unschedulable``: after so many seconds a pod is tried again without any event. ``queueing_hints``: whether
    plugins' hints are asked, or an event of the right kind is enough. ``pop_from_backoff``: a pod that plugins rejected
    is tried before its back-off ends if no other is ready. ``errors_keep_backoff``: errors are counted apart, so that
    they do not lengthen the back-off after a rejection. What a version of Kubernetes does is in
    :mod:`ksched.framework.kubernetes`.
    """

    initial_backoff: int = 1
    max_backoff: int = 10
    queueing_hints: bool = True
    unschedulable: int = 300
    pop_from_backoff: bool = False
    errors_keep_backoff: bool = False

    def failure_counter(self, *, rejected: bool) -> str:
        """Name the counter of a queued pod that sets its back-off, after a rejection or else an error."""
        if not self.errors_keep_backoff:
            return "attempts"
        return "rejections" if rejected else "errors"

    def backoff_ends(self, queued_at: int, failures: int) -> int:
        """Return when the exponential back-off ends (upstream: calculateBackoffDuration)."""
        doublings = min(max(failures - 1, 0), MAX_DOUBLINGS)
        ends = queued_at + min(self.initial_backoff << doublings, self.max_backoff) * SECOND
        if self.pop_from_backoff:
            # All pods whose back-off ends in one second leave together when it is over (upstream: alignToWindow).
            return (ends // BACKOFF_FLUSH_PERIOD + 1) * BACKOFF_FLUSH_PERIOD
        return ends

    def periodic_retry(self, queued_at: int) -> int:
        """Return the first flush time after the timeout of an unschedulable pod."""
        return next_flush(queued_at + self.unschedulable * SECOND + 1, UNSCHEDULABLE_FLUSH_PERIOD)


def next_flush(time: int, period: int = BACKOFF_FLUSH_PERIOD) -> int:
    """Return the first periodic flush time at or after ``time``."""
    return -(-time // period) * period
