"""The waiting jobs by kind and in a standing order, and the running ones by their expected ends."""

from __future__ import annotations

from array import array
from bisect import bisect_left, insort
from collections.abc import Callable, Iterable, Iterator, Mapping
from heapq import heapify, heappop, heapreplace
from math import inf
from operator import itemgetter

import numpy as np

from ksched.framework.jobs.columns import Row
from ksched.framework.jobs.room import Kind, Room

Entry = tuple[int, float, int, Row]
"""A waiting job, after its negated priority, its rank and its id."""
_ROW = itemgetter(-1)
_MAX_UNREAD = 64


class JobQueue:
    """The waiting jobs. Their *standing order* is by priority, rank and submission, and is kept from its first use.

    Attributes:
        irregular: How many of them are not ``Row.is_regular``.
        rank: Ranks a job once, when it begins to wait. None ranks all equally.
        was_outranked: Whether priority has put a job ahead of one with a better rank.
    """

    def __init__(self, room: Room, rows: list[Row]) -> None:
        self._room = room
        self._rows = rows
        self.irregular = 0
        self.rank: Callable[[Row], float] | None = None
        self.was_outranked = False
        self.entries: list[Entry] = []
        """In the standing order, if that is kept."""
        self._is_kept = False
        self._is_kept_by_kind = False

    def add(self, job: Row, kind: Kind) -> None:
        """Let a job wait until its kind fits."""
        job.kind = kind
        job.kind_number = kind.number
        if not kind.waiting:
            self._room.wanted |= kind.bit
        kind.waiting += 1
        if not job.is_regular:
            self.irregular += 1
        if self._is_kept:
            self._insert(job, kind)

    def remove(self, job: Row) -> None:
        """Take a job out."""
        kind = job.kind
        assert kind is not None
        job.kind = None
        job.kind_number = 0
        kind.waiting -= 1
        if not kind.waiting:
            self._room.wanted ^= kind.bit
        if not job.is_regular:
            self.irregular -= 1
        if self._is_kept:
            entries = self.entries
            del entries[0 if entries[0][-1] is job else bisect_left(entries, job.key)]
        if self._is_kept_by_kind:
            position = bisect_left(kind.entries, job.key)
            del kind.entries[position]
            del kind.work_s[position]

    def _insert(self, job: Row, kind: Kind) -> None:
        entries = self.entries
        if self.rank is not None:
            job.rank = self.rank(job)
        job.key = key = (-job.priority, job.rank, job.id)
        entry = (key[0], job.rank, job.id, job)
        position = bisect_left(entries, key) if entries and entries[-1] > key else len(entries)
        entries.insert(position, entry)
        if entries[0][0] != entries[-1][0] and self.rank is not None:
            ranks = [neighbour[1:3] for neighbour in entries[max(position - 1, 0) : position + 2]]
            self.was_outranked |= ranks != sorted(ranks)
        if self._is_kept_by_kind:
            position = bisect_left(kind.entries, key)
            kind.entries.insert(position, entry)
            kind.work_s.insert(position, job.work_s)

    def rank_by(self, rank: Callable[[Row], float]) -> None:
        """Set the ranks of the standing order."""
        self.rank = rank
        self._sort()

    def _sort(self) -> None:
        self._is_kept = True
        self._is_kept_by_kind = False
        self.entries.clear()
        for job in self._rows:
            if job.kind is not None:
                job.kind.entries.clear()
                del job.kind.work_s[:]
                self._insert(job, job.kind)

    def in_order(self) -> Iterator[Row]:
        """Iterate over the jobs in the standing order."""
        if not self._is_kept:
            self._sort()
        return map(_ROW, self.entries)

    def fitting(self, most_work_s: Mapping[Kind, float], on_skip: Callable[[], object]) -> Iterator[Row]:
        """Yield the jobs whose kinds fit at their turns, in the standing order. The others cost nothing.

        Args:
            most_work_s: For some kinds, the most work that their further jobs may have. It may change meanwhile.
            on_skip: Called for a kind that fitted at first, and no longer does.
        """
        if not self._is_kept_by_kind:
            for job in self.in_order():
                assert job.kind is not None
                job.kind.entries.append((*job.key, job))
                job.kind.work_s.append(job.work_s)
            self._is_kept_by_kind = True
        room = self._room
        turns = [(kind.entries[0], 0, kind) for kind in room.kinds_of(room.fitting & room.wanted)]
        heapify(turns)
        while turns:
            entry, position, kind = turns[0]
            if not room.fitting & kind.bit:
                on_skip()
                heappop(turns)
                continue
            yield entry[-1]
            position += 1
            if kind in most_work_s:
                position = _next_within(kind.work_s, position, most_work_s[kind])
            if position < len(kind.entries):
                heapreplace(turns, (kind.entries[position], position, kind))
            else:
                heappop(turns)


def _next_within(work_s: array[float], first: int, most_work_s: float) -> int:
    """Return the first position from one on that has at most so much work, or the end."""
    if first == len(work_s) or work_s[first] <= most_work_s:
        return first
    is_within = np.frombuffer(work_s)[first:] <= most_work_s
    found = int(is_within.argmax())
    return first + found if found else len(work_s)


class ExpectedEnds:
    """The running jobs by ``Row.end_us``, and how they have changed since :meth:`mark_read`.

    Attributes:
        entries: Each job, after its expected end and its id.
        added: The entries that were added since then.
        latest_removed_us: The latest end among those that were removed since then.
    """

    def __init__(self, rows: Iterable[Row]) -> None:
        self.entries: list[tuple[float, int, Row]] = []
        self.mark_read()
        for job in rows:
            if job.size:
                self.add(job)

    def mark_read(self) -> None:
        """Forget the changes so far."""
        self.added: list[tuple[float, int, Row]] = []
        self.latest_removed_us = -inf

    def add(self, job: Row) -> None:
        """Enter a job that has nodes."""
        job.end_us = end_us = job.expected_end_us()
        entry = (end_us, job.id, job)
        insort(self.entries, entry)
        if len(self.added) < _MAX_UNREAD:
            self.added.append(entry)
        else:  # starting afresh is then cheaper for the reader
            self.latest_removed_us = inf

    def remove(self, job: Row) -> None:
        """Take such a job out."""
        end_us = job.end_us
        assert end_us is not None
        job.end_us = None
        del self.entries[bisect_left(self.entries, (end_us, job.id))]
        if end_us > self.latest_removed_us:
            self.latest_removed_us = end_us
