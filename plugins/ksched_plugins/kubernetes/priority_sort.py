"""PrioritySort: the order of the scheduling queue.

Upstream: pkg/scheduler/framework/plugins/queuesort/priority_sort.go
"""

from __future__ import annotations

from collections.abc import Hashable

from ksched.framework import Cycle
from ksched.tables import PodView


class PrioritySort:
    """Orders the queue by priority, then by time in the queue."""

    name = "PrioritySort"
    node_local = True

    def retry_signature(self, cycle: Cycle, pod: PodView) -> Hashable | None:
        """Sign all pods: the priority is part of the spec."""
        return ()

    def queue_sort_key(self, pod: PodView, queued_at: int) -> tuple[int, int]:
        """Return the sort key, smallest first; ``queued_at`` is in nanoseconds."""
        return (-pod.priority, queued_at)
