"""The ClusterQueues and Cohorts of a history lend quota only while they exist.

Upstream: AddClusterQueue and DeleteClusterQueue in pkg/cache/scheduler. An absent queue still admits its own jobs,
which another policy or a resampled trace may move out of its lifetime.
"""

from __future__ import annotations

import math
from collections import deque
from collections.abc import Mapping, Sequence
from dataclasses import replace

from ksched_plugins.shares.quota import ClusterQueue

_ROUNDING_S = 1e-6


class Lenders:
    """Changes the quotas of ``queues`` and their cohorts. ``absences`` are by kind and name."""

    def __init__(self, absences: Mapping[tuple[str, str], Sequence[float]], queues: Mapping[str, ClusterQueue]) -> None:
        self._queues = queues
        self._cohorts = {queue.cohort.name: queue.cohort for queue in queues.values() if queue.cohort is not None}
        self._quotas = {("ClusterQueue", name): queue.quotas for name, queue in queues.items()}
        self._quotas |= {("Cohort", name): cohort.own for name, cohort in self._cohorts.items()}
        changes = [(time, number, key) for key in self._quotas for number, time in enumerate(absences.get(key, ()))]
        self._changes = deque(sorted(changes))

    @property
    def next_change_s(self) -> float:
        """When a lender next appears or vanishes; infinite if none does."""
        return self._changes[0][0] if self._changes else math.inf

    def advance(self, now_s: float) -> bool:
        """Apply the changes that are due, and return whether there were any. Borrowers keep what they have."""
        before = len(self._changes)
        while self.next_change_s <= now_s + _ROUNDING_S:
            _, number, (kind, name) = self._changes.popleft()
            exists = number % 2 == 1
            quotas = self._quotas[kind, name]
            if kind == "Cohort":
                self._cohorts[name].own = quotas if exists else {}
            elif exists:
                self._queues[name].quotas = quotas
            else:
                self._queues[name].quotas = {key: replace(quota, lending_limit=0) for key, quota in quotas.items()}
        return len(self._changes) < before
