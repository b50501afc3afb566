"""The end of the log that is not known to be durable yet (etcd: raft/log_unstable.go)."""

from __future__ import annotations

from collections.abc import Sequence

from ksched.cluster.etcd.raft.errors import InvariantViolated
from ksched.cluster.etcd.raft.messages import Entry, Snapshot


class Unstable:
    """Entries from ``offset`` on, and a snapshot that came from the leader.

    Both stay here while they are written, because only then can the storage be asked for them. ``in_progress`` is
    the first index not handed out for writing. ``offset`` may lie inside the storage's log: what is there from
    ``offset`` on is about to be overwritten.
    """

    __slots__ = ("entries", "in_progress", "offset", "snapshot")

    def __init__(self, offset: int) -> None:
        self.snapshot: Snapshot | None = None
        self.entries: list[Entry] = []
        self.offset = offset
        self.in_progress = offset

    def last_index(self) -> int:
        """Where the whole log ends: what is stored ends at ``offset`` or is about to."""
        return self.offset + len(self.entries) - 1

    def has_next_entries(self) -> bool:
        return self.offset + len(self.entries) > self.in_progress

    def next_entries(self) -> list[Entry]:
        """Entries not handed out for writing yet."""
        return self.entries[self.in_progress - self.offset :]

    def accept(self) -> None:
        """Everything here has been handed out for writing."""
        if self.entries:
            self.in_progress = self.offset + len(self.entries)

    def stable_to(self, index: int, term: int) -> None:
        """Entries up to ``index`` are durable, if the one there is still the one of ``term`` that was written."""
        position = index - self.offset
        if 0 <= position < len(self.entries) and self.entries[position].term == term:
            del self.entries[: position + 1]
            self.offset = index + 1
            self.in_progress = max(self.in_progress, self.offset)

    def snapshot_stable_to(self, index: int) -> None:
        if self.snapshot is not None and self.snapshot.index == index:
            self.snapshot = None

    def restore(self, snapshot: Snapshot) -> None:
        """Replaces all entries by ``snapshot``."""
        self.snapshot = snapshot
        self.entries = []
        self.offset = self.in_progress = snapshot.index + 1

    def append(self, entries: Sequence[Entry]) -> None:
        """Adds entries, in place of those from the first one's index on."""
        first = entries[0].index
        if first == self.offset + len(self.entries):
            self.entries.extend(entries)
        elif first <= self.offset:
            self.entries = list(entries)
            self.offset = self.in_progress = first
        else:
            self.entries[first - self.offset :] = entries
            # What is being written from there on is void: its replacement has to be written, too.
            self.in_progress = min(self.in_progress, first)

    def slice(self, low: int, high: int) -> list[Entry]:
        if not self.offset <= low <= high <= self.offset + len(self.entries):
            upper = self.offset + len(self.entries)
            raise InvariantViolated(f"unstable.slice[{low},{high}) out of bound [{self.offset},{upper}]")
        return self.entries[low - self.offset : high - self.offset]
