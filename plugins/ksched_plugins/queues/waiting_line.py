"""The ordered pending pods for head-of-line blocking."""

from __future__ import annotations

from collections.abc import Set
from heapq import heapify, heappop, heappush
from typing import Any


class WaitingLine:
    """Pods by position; pods of one job do not block each other."""

    def __init__(self) -> None:
        self._places: dict[str, tuple[tuple[Any, ...], tuple[Any, ...]]] = {}
        """By uid: place and job."""
        self._heap: list[tuple[tuple[Any, ...], tuple[Any, ...], str]] = []
        self._pods_of: dict[tuple[Any, ...], dict[str, None]] = {}

    def __bool__(self) -> bool:
        return bool(self._places)

    def __contains__(self, uid: str) -> bool:
        return uid in self._places

    def add(self, uid: str, place: tuple[Any, ...], job: tuple[Any, ...]) -> None:
        if self._places.get(uid) != (place, job):
            self._places[uid] = (place, job)
            self._pods_of.setdefault(job, {})[uid] = None
            heappush(self._heap, (place, job, uid))

    def remove(self, uid: str) -> None:
        """Remove a pod if it is waiting."""
        if uid in self._places:
            _, job = self._places.pop(uid)
            del self._pods_of[job][uid]
            if not self._pods_of[job]:
                del self._pods_of[job]

    def remove_job(self, job: tuple[Any, ...]) -> bool:
        """Remove all pods of a job and return whether there were any."""
        uids = list(self._pods_of.get(job, ()))
        for uid in uids:
            self.remove(uid)
        return bool(uids)

    def keep(self, uids: Set[str]) -> None:
        """Remove all pods except the given ones."""
        for uid in self._places.keys() - uids:
            self.remove(uid)
        self._heap = [(*entry, uid) for uid, entry in self._places.items()]
        heapify(self._heap)

    def has_before(self, place: tuple[Any, ...], job: tuple[Any, ...]) -> bool:
        """Return whether another job waits ahead of ``place``."""
        first = self._first()
        return first is not None and first[0] < place and first[1] != job

    def first(self) -> list[str]:
        """Return the uids of the first job's pods: a gang plugin may let only one of them into the queue."""
        first = self._first()
        return [] if first is None else sorted(self._pods_of[first[1]])

    def _first(self) -> tuple[tuple[Any, ...], tuple[Any, ...], str] | None:
        while self._heap and self._places.get(self._heap[0][2]) != self._heap[0][:2]:
            heappop(self._heap)
        return self._heap[0] if self._heap else None
