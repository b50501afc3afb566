"""The queues and Cohorts of a history admit workloads and lend quota only while they exist.

Upstream: AddOrUpdateWorkload in pkg/cache/queue, and AddClusterQueue and DeleteClusterQueue in pkg/cache/scheduler.
"""

from __future__ import annotations

import math
from collections import deque
from collections.abc import Mapping
from dataclasses import replace

from ksched_plugins.shares.kueue_manifests import KueueObjects
from ksched_plugins.shares.quota import ClusterQueue

_ROUNDING_S = 1e-6


class Lenders:
    """Follows the absences of ``objects``, and changes the quotas of ``queues`` and their cohorts."""

    def __init__(self, objects: KueueObjects, queues: Mapping[str, ClusterQueue]) -> None:
        self._always_admitting = objects.always_admitting
        self._absent: set[tuple[str, str]] = set()
        self._queues = queues
        self._cohorts = {queue.cohort.name: queue.cohort for queue in queues.values() if queue.cohort is not None}
        self._quotas = {("ClusterQueue", name): queue.quotas for name, queue in queues.items()}
        self._quotas |= {("Cohort", name): cohort.own for name, cohort in self._cohorts.items()}
        changes = [(time, number, key) for key, times in objects.absences.items() for number, time in enumerate(times)]
        self._changes = deque(sorted(changes))

    @property
    def next_change_s(self) -> float:
        """When an object next appears or vanishes; infinite if none does."""
        return self._changes[0][0] if self._changes else math.inf

    def advance(self, now_s: float) -> bool:
        """Apply the changes that are due, and return whether there were any. Borrowers keep what they have."""
        before = len(self._changes)
        while self.next_change_s <= now_s + _ROUNDING_S:
            _, number, key = self._changes.popleft()
            if number % 2:
                self._absent.remove(key)
            else:
                self._absent.add(key)
            if key in self._quotas:
                self._update_lending(*key)
        return len(self._changes) < before

    def _update_lending(self, kind: str, name: str) -> None:
        exists = (kind, name) not in self._absent
        quotas = self._quotas[kind, name]
        if kind == "Cohort":
            self._cohorts[name].own = quotas if exists else {}
        elif exists:
            self._queues[name].quotas = quotas
        else:
            self._queues[name].quotas = {key: replace(quota, lending_limit=0) for key, quota in quotas.items()}

    def obstacle(self, local_queue: str, queue: ClusterQueue) -> str | None:
        """Say which of a workload's queues does not exist now, if any."""
        for kind, name in ("LocalQueue", local_queue), ("ClusterQueue", queue.name):
            if (kind, name) in self._absent and (kind, name) not in self._always_admitting:
                return f"{kind} {name} does not exist at this time"
        return None
