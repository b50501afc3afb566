"""Head-of-line blocking for users' PreFilter plugins. Job policies use ``plan.fill(head_of_line=True)`` instead."""

from __future__ import annotations

from collections.abc import Set
from heapq import heapify, heappop, heappush
from typing import Any

_Key = tuple[Any, ...]


class WaitingLine:
    """Pods ordered by a sort key, their ``place``. The pods of one job do not block each other."""

    def __init__(self) -> None:
        self._entries: dict[str, tuple[_Key, _Key, str]] = {}
        self._heap: list[tuple[_Key, _Key, str]] = []

    def __bool__(self) -> bool:
        return bool(self._entries)

    def __contains__(self, uid: str) -> bool:
        return uid in self._entries

    def add(self, uid: str, place: _Key, job: _Key) -> None:
        """Add a pod, or change its place."""
        if self._entries.get(uid) != (entry := (place, job, uid)):
            self._entries[uid] = entry
            heappush(self._heap, entry)

    def remove(self, uid: str) -> None:
        """Remove a pod, if present."""
        self._entries.pop(uid, None)

    def keep(self, uids: Set[str]) -> None:
        """Remove all other pods."""
        self._entries = {uid: entry for uid, entry in self._entries.items() if uid in uids}
        self._heap = list(self._entries.values())
        heapify(self._heap)

    def has_before(self, place: _Key, job: _Key) -> bool:
        """Return whether the first pod belongs to another job and comes before ``place``."""
        return bool(self.first()) and self._heap[0][0] < place and self._heap[0][1] != job

    def first(self) -> list[str]:
        """Return the uid of the first pod, if there is one."""
        while self._heap and self._entries.get(self._heap[0][2]) != self._heap[0]:
            heappop(self._heap)
        return [uid for _, _, uid in self._heap[:1]]
