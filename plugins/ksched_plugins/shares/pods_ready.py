"""Kueue's ``waitForPodsReady``: a workload whose pods do not get ready returns its quota, and waits before it retries.

Upstream: reconcileNotReadyTimeout in pkg/controller/core/workload_controller.go. Its backoff also has a small jitter.
"""

from __future__ import annotations

import math
from collections import Counter

from ksched.common.times import parse_go_duration
from ksched.units import SECOND
from ksched_plugins.shares.kueue_job import KueueJob
from ksched_plugins.shares.kueue_spec import WaitForPodsReady
from ksched_plugins.shares.kueue_submissions import Key

_ROUNDING_S = 1e-6
_MAX_EVICTIONS = 7
"""Of one workload, until demand changes. Workloads that never fit would otherwise keep a replay from ending."""
_NO_TIMEOUT = WaitForPodsReady().model_copy(update={"timeout": "0s"})


class PodsReady:
    """The deadlines of admitted workloads that are not ready, and the backoffs of those that missed one."""

    def __init__(self, spec: WaitForPodsReady | None) -> None:
        spec = spec or _NO_TIMEOUT
        self.strategy = spec.requeuing_strategy
        self._timeout_s = parse_go_duration(spec.timeout) / SECOND
        self._recovery_s = parse_go_duration(spec.recovery_timeout or spec.timeout) / SECOND
        self._deadlines: dict[KueueJob, float] = {}
        self._requeues: dict[Key, float] = {}
        self._evictions: Counter[Key] = Counter()
        self._recent: Counter[Key] = Counter()
        """The evictions since demand last changed."""

    @property
    def next_due_s(self) -> float:
        """When the next deadline or backoff ends."""
        return min(min(times.values(), default=math.inf) for times in (self._deadlines, self._requeues))

    def observe(self, job: KueueJob, is_ready: bool, now_s: float) -> None:
        """Start or clear the deadline of a workload."""
        timeout_s = self._recovery_s if job.was_ready else self._timeout_s
        if is_ready or not job.has_quota:
            job.was_ready = is_ready
            self._deadlines.pop(job, None)
        elif timeout_s:
            is_spared = self._recent[job.key] >= _MAX_EVICTIONS
            self._deadlines.setdefault(job, math.inf if is_spared else now_s + timeout_s)

    def demand_changed(self, now_s: float) -> None:
        """Let all workloads be evicted again."""
        if self._recent:
            self._recent.clear()
            for job, due_s in self._deadlines.items():
                if due_s == math.inf:
                    self._deadlines[job] = now_s + self._timeout_s

    def overdue(self, now_s: float) -> list[KueueJob]:
        """List the workloads whose deadline has passed."""
        return [job for job, due_s in self._deadlines.items() if due_s <= now_s + _ROUNDING_S]

    def back_off(self, job: KueueJob, now_s: float) -> None:
        """Keep an evicted workload out of its queue, twice as long as last time."""
        del self._deadlines[job]
        earlier = self._evictions[job.key]
        self._evictions[job.key] += 1
        self._recent[job.key] += 1
        delay_s: float = min(self.strategy.backoff_base_seconds * 2**earlier, self.strategy.backoff_max_seconds)
        if earlier == self.strategy.backoff_limit_count:
            delay_s = math.inf
        self._requeues[job.key] = now_s + delay_s

    def requeued(self, now_s: float) -> list[Key]:
        """Remove and return the workloads whose backoff has ended."""
        keys = [key for key, due_s in self._requeues.items() if due_s <= now_s + _ROUNDING_S]
        for key in keys:
            del self._requeues[key]
        return keys

    def obstacle(self, key: Key) -> str | None:
        """Return why a workload may not ask for quota now."""
        if key not in self._requeues:
            return None
        outcome = "is deactivated" if self._requeues[key] == math.inf else "waits to be requeued"
        return f"its pods did not get ready in time (waitForPodsReady), so it {outcome}"

    def forget(self, job: KueueJob, *, has_ended: bool) -> None:
        """Drop the deadline of a workload that is gone. One that will queue again keeps its backoff."""
        self._deadlines.pop(job, None)
        if has_ended:
            self._requeues.pop(job.key, None)
            del self._evictions[job.key]
