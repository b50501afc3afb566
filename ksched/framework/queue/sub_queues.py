"""The containers of the scheduling queue: heaps for pods with a turn, pools for pods that wait for an event."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections import OrderedDict
from collections.abc import Callable
from heapq import heapify, heappop, heappush
from operator import itemgetter
from typing import Any

from ksched.framework.queue.entries import Bundle, Entry, HeapItem, Place, QueuedPod
from ksched.framework.queue.requeueing import Interest
from ksched.tables.arrays import BoolArray

_ORDER = itemgetter(0, 1)
_BUNDLE_COST = 128
"""Looking at a bundle takes about as long as array operations on this many members."""


class SubQueue(ABC):
    """Entries in one place. ``size`` counts pods, and ``entered`` counts insertions."""

    def __init__(self, place: Place) -> None:
        self.place = place
        self.size = 0
        self.entered = 0
        self.bundles: dict[Bundle, None] = {}
        self._last: Bundle | None = None
        """The latest insertion, if it is a bundle that is still here."""

    @abstractmethod
    def remove(self, entry: Entry) -> None:
        """Remove an entry."""

    @abstractmethod
    def entries(self) -> list[Entry]:
        """List the entries in order."""

    def keep(self, bundle: Bundle, members: BoolArray | slice) -> None:
        """Remove all but the selected members of a bundle."""
        self.size -= bundle.size
        bundle.keep(members)
        self.size += bundle.size
        if not bundle.size:
            self.remove(bundle)

    def _merges(self, bundle: Bundle) -> bool:
        """Merge a bundle that is being inserted into the previous one if possible, or else register it."""
        if self._last is not None and self._last.absorb(bundle):
            return True
        self.bundles[bundle], self._last = None, bundle
        return False

    def _forget(self, bundle: Bundle) -> None:
        del self.bundles[bundle]
        if self._last is bundle:
            self._last = None


class Heap(SubQueue):
    """A sub-queue ordered by key, FIFO among equal keys.

    Removal is lazy: a stale item is dropped when it reaches the top or most items are stale.
    """

    def __init__(self, place: Place) -> None:
        super().__init__(place)
        self._items: list[HeapItem] = []
        self._last_key: Any = None

    def push(self, key: Any, entry: Entry) -> None:
        """Insert an entry behind those with the same key."""
        self.entered += 1
        self.size += entry.size
        if type(entry) is Bundle:
            if key != self._last_key:
                self._last, self._last_key = None, key
            if self._merges(entry):
                return
        else:
            self._last = None
        entry.place = self.place
        entry.entry = item = (key, self.entered, entry)
        heappush(self._items, item)

    def first(self) -> HeapItem:
        """Return the smallest item."""
        items = self._items
        while items[0][2].entry is not items[0]:
            heappop(items)
        return items[0]

    def leading_bundles(self, most: int) -> list[Bundle]:
        """List the bundles before the first single pod, until they have ``most`` members."""
        items, taken, bundles = self._items, [], []
        while items and most > 0:
            entry = items[0][2]
            if entry.entry is not items[0]:
                heappop(items)
            elif isinstance(entry, Bundle):
                taken.append(heappop(items))
                bundles.append(entry)
                most -= entry.size + _BUNDLE_COST
            else:
                break
        for item in taken:
            heappush(items, item)
        return bundles

    def remove(self, entry: Entry) -> None:
        entry.place = entry.entry = None
        self.size -= entry.size
        if type(entry) is Bundle:
            self._forget(entry)
        if not self.size:
            self._items.clear()
        elif len(self._items) > 2 * self.size + 32:
            self._items = [item for item in self._items if item[2].entry is item]
            heapify(self._items)

    def resort(self, queued: QueuedPod, key: Any) -> None:
        """Move a pod if its key has changed."""
        assert queued.entry is not None
        if queued.entry[0] != key:
            self.size -= 1
            self.push(key, queued)

    def sort_again(self, key_of: Callable[[Entry], Any]) -> bool:
        """Recompute all keys and return whether any changed."""
        items: list[HeapItem] = []
        changed = False
        for old in self._items:
            entry = old[2]
            if entry.entry is old:
                entry.entry = item = (key_of(entry), old[1], entry)
                items.append(item)
                changed = changed or item[0] != old[0]
        heapify(items)
        self._items = items
        return changed

    def entries(self) -> list[Entry]:
        return [item[2] for item in sorted(self._items, key=_ORDER) if item[2].entry is item]


class Pool(SubQueue):
    """A sub-queue in insertion order, with single pods indexed by rejecting plugin."""

    def __init__(self, place: Place) -> None:
        super().__init__(place)
        self._sequence: OrderedDict[Entry, int] = OrderedDict()
        self._by_plugin: dict[str, dict[str, QueuedPod]] = {}
        self.seen: set[str] = set()
        """The plugins that have rejected any entry so far."""

    def put(self, entry: Entry) -> None:
        """Append an entry."""
        self.entered += 1
        self.size += entry.size
        self.seen |= entry.plugins
        if isinstance(entry, QueuedPod):
            self._last = None
            for plugin in entry.plugins:
                self._by_plugin.setdefault(plugin, {})[entry.pod.uid] = entry
        elif self._merges(entry):
            return
        entry.place = self.place
        self._sequence[entry] = self.entered

    def remove(self, entry: Entry) -> None:
        entry.place = None
        self.size -= entry.size
        del self._sequence[entry]
        if isinstance(entry, QueuedPod):
            for plugin in entry.plugins:
                del self._by_plugin[plugin][entry.pod.uid]
        else:
            self._forget(entry)

    def concerned_by(self, interest: Interest) -> list[Entry]:
        """List in order the entries that an event may help, without visiting the other pods."""
        found: set[Entry] = {bundle for bundle in self.bundles if not bundle.plugins <= interest.ignoring}
        for plugin, pods in self._by_plugin.items():
            if pods and plugin not in interest.ignoring:
                uids = interest.only_for(plugin)
                found.update(pods.values() if uids is None else map(pods.__getitem__, pods.keys() & uids))
        return sorted(found, key=self._sequence.__getitem__)

    def oldest(self) -> Entry:
        """Return the first entry."""
        return next(iter(self._sequence))

    def entries(self) -> list[Entry]:
        return list(self._sequence)
