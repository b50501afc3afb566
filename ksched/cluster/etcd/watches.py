"""Watch registrations, and the index that finds those of a key.

The key space is cut at every watch's bounds; each piece knows its watchers, so that a write costs one bisection plus
the watchers that are really concerned. etcd uses an interval tree (server/mvcc/watcher_group.go) to the same end.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Callable
from dataclasses import dataclass

from ksched.cluster.etcd.ops import FROM_KEY, KeyValue, WatchBatch

Sink = Callable[[WatchBatch], object]


@dataclass(slots=True, eq=False)
class Watch:
    """One registered watch; ``Store.watch`` makes it, ``Store.cancel_watch`` ends it.

    ``from_revision`` is the first revision it has not delivered.
    """

    id: int
    key: bytes
    range_end: bytes | None
    sink: Sink
    from_revision: int
    prev_kv: bool

    def covers(self, key: bytes) -> bool:
        """True when ``key`` is one the watch asked for."""
        if self.range_end is None:
            return key == self.key
        return self.key <= key and (self.range_end == FROM_KEY or key < self.range_end)

    def deliver(self, revision: int, kvs: tuple[KeyValue, ...], before: Callable[[KeyValue], KeyValue | None]) -> None:
        """Deliver one revision's changes; ``before`` gives the version a change replaced."""
        if revision < self.from_revision:
            return
        self.from_revision = revision + 1
        previous = tuple(map(before, kvs)) if self.prev_kv else ()
        self.sink(WatchBatch(revision, kvs, previous))


class WatchIndex:
    """Finds the watches of a key; ordered by registration."""

    def __init__(self) -> None:
        self._watches: dict[int, Watch] = {}
        self._bounds: list[bytes] = []
        self._pieces: list[tuple[Watch, ...]] = [()]
        self._stale = False

    def add(self, watch: Watch) -> None:
        """Register a watch."""
        self._watches[watch.id] = watch
        self._stale = True

    def remove(self, watch: Watch) -> bool:
        """Remove a watch; False when it was not registered."""
        self._stale = True
        return self._watches.pop(watch.id, None) is not None

    def of(self, key: bytes) -> tuple[Watch, ...]:
        """The watches that cover ``key``."""
        if self._stale:
            self._rebuild()
        return self._pieces[bisect_right(self._bounds, key)]

    def tell(
        self, key: bytes, revision: int, kvs: tuple[KeyValue], before: Callable[[KeyValue], KeyValue | None]
    ) -> None:
        """Deliver a revision that changed ``key`` alone to the watches that cover it."""
        if self._stale:
            self._rebuild()
        batch = WatchBatch(revision, kvs)
        for watch in self._pieces[bisect_right(self._bounds, key)]:
            if not watch.prev_kv and revision >= watch.from_revision:
                watch.from_revision = revision + 1
                watch.sink(batch)
            else:
                watch.deliver(revision, kvs, before)

    def _rebuild(self) -> None:
        # Registrations are rare (one per resource kind of an api-server), so starting over is fine.
        bounds = set()
        for watch in self._watches.values():
            bounds.add(watch.key)
            if watch.range_end is None:
                bounds.add(watch.key + b"\0")
            elif watch.range_end != FROM_KEY:
                bounds.add(watch.range_end)
        self._bounds = sorted(bounds)
        watches = tuple(self._watches.values())
        self._pieces = [()]
        self._pieces.extend(tuple(w for w in watches if w.covers(bound)) for bound in self._bounds)
        self._stale = False
