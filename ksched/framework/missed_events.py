"""Events that arrived while pods were being scheduled: they may help a pod whose attempt fails.

Upstream: inFlightPods and inFlightEvents in pkg/scheduler/backend/queue/active_queue.go.
"""

from __future__ import annotations

from collections import OrderedDict, deque
from collections.abc import Iterator
from itertools import islice
from typing import Any

from ksched.framework.events import ClusterEvent

Happened = tuple[ClusterEvent, Any, Any]
"""An event with the old and the new object."""


class MissedEvents:
    """The events since the oldest in-flight pod was popped; empty if no pod is in flight."""

    def __init__(self) -> None:
        self._events: deque[Happened] = deque()
        self._forgotten = 0
        """The number of discarded events; event numbers are absolute."""
        self._since: OrderedDict[str, int] = OrderedDict()
        """Uid of a pod in flight -> number of the first event that came after it was popped."""

    def __len__(self) -> int:
        return len(self._events)

    def note(self, event: ClusterEvent, old: Any, new: Any) -> None:
        """Record an event if any pod is in flight."""
        if self._since:
            self._events.append((event, old, new))

    def begin(self, uid: str) -> None:
        """Start tracking a popped pod."""
        self._since[uid] = self._forgotten + len(self._events)

    def of(self, uid: str) -> Iterator[Happened]:
        """Iterate over the events since the pod was popped."""
        return islice(self._events, self._since.get(uid, self._forgotten) - self._forgotten, None)

    def end(self, uid: str) -> None:
        """Stop tracking a pod that is no longer in flight or can no longer be rejected."""
        if self._since.pop(uid, None) is None:
            return
        needed = next(iter(self._since.values())) if self._since else self._forgotten + len(self._events)
        while self._forgotten < needed:
            self._events.popleft()
            self._forgotten += 1
