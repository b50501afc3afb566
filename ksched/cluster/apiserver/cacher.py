"""The api-server's watch cache: one etcd watch per kind, fanned out to any number of clients.

It holds the current objects and a window of recent changes (apiserver pkg/storage/cacher). Watches that select one
value of the kind's index field (``spec.nodeName`` of pods) are looked up by that value. The cost of a write therefore
depends on the watchers that it concerns, not on the number of kubelets.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterable, Iterator
from typing import Any

from ksched.cluster.apiserver.errors import ApiError, gone
from ksched.cluster.apiserver.selection import Selection
from ksched.cluster.etcd.ops import KeyValue, WatchBatch
from ksched.objects.machinery.kind import FieldGetter, Kind
from ksched.sim.kernel import SECOND, Kernel

ADDED = "ADDED"
MODIFIED = "MODIFIED"
DELETED = "DELETED"
ERROR = "ERROR"

FIRST_REVISION = 1
"""The revision of an empty etcd. A watch from it sees every object's creation."""

# Changes younger than this stay in the window (cacher's eventFreshDuration); the bounds are upstream's too.
_FRESH = 75 * SECOND
_MIN_WINDOW = 100
_MAX_WINDOW = 100 * 1024


class WatchEvent:
    """A watch event; for ERROR ``object`` is the ApiError that ends the watch."""

    __slots__ = ("object", "type")

    def __init__(self, type_: str, obj: Any) -> None:
        self.type = type_
        self.object = obj


class _Change(WatchEvent):
    """The change of one object in one revision, and its event for a watch without selectors."""

    __slots__ = ("_gone", "new", "old", "revision", "time")

    def __init__(self, type_: str, obj: Any, old: Any, new: Any, revision: int, time: int) -> None:
        self.type = type_
        self.object = obj
        self.old = old
        self.new = new
        self.revision = revision
        self.time = time
        self._gone: WatchEvent | None = None

    @property
    def gone(self) -> WatchEvent:
        """The event for watches that select the old object only: DELETED, with the old state and this revision."""
        if self.new is None:
            return self
        if self._gone is None:
            self._gone = WatchEvent(DELETED, self.old.at_revision(self.revision))
        return self._gone


class Watcher:
    """One client's watch. ``notice`` sends a change if the watch selects the object, before or after it."""

    __slots__ = ("by_index_alone", "id", "index_value", "notice", "outlasts_gaps", "send")

    def __init__(self, watcher_id: int, selection: Selection, send: Callable[[WatchEvent], object]) -> None:
        self.id = watcher_id
        self.send = send
        self.notice: Callable[[_Change], object] = send if selection.everything else _selective(selection, send)
        self.index_value: str | None = None
        # The watch selects only by the index field, so an indexed lookup needs no further test.
        self.by_index_alone = False
        self.outlasts_gaps = False


def _selective(selection: Selection, send: Callable[[WatchEvent], object]) -> Callable[[_Change], object]:
    """Filter a change by the selectors: an object that starts to match is ADDED, and one that stops is DELETED."""
    matches = selection.matches

    def notice(change: _Change) -> None:
        old, new = change.old, change.new
        was = old is not None and matches(old)
        if new is not None and matches(new):
            send(change if was or old is None else WatchEvent(ADDED, new))
        elif was:
            send(change.gone)

    return notice


_NO_WATCHERS: dict[int, Watcher] = {}


class Cacher:
    """Current objects, recent changes and watchers of one kind."""

    def __init__(self, kernel: Kernel, kind: Kind[Any]) -> None:
        self._index_field = kind.index_field
        self._index_of: FieldGetter = kind.fields[kind.index_field] if kind.index_field else lambda obj: None
        self.revision = 1
        self.objects: dict[bytes, Any] = {}
        self.spec_changes = 0
        """Grows whenever an object is added or removed, or gets a new generation."""
        self.on_change: tuple[Callable[[], object], ...] = ()
        self.on_trim: Callable[[], object] | None = None
        """Called at most once in a hundred changes."""
        self.on_gap: Callable[[], object] | None = None
        """Called when etcd has compacted changes that this cache has not received; :meth:`replace` must follow."""
        self._kernel = kernel
        self._window: deque[_Change] = deque()
        self._trim_at = _MIN_WINDOW  # the length of the window at which it is trimmed next
        self._forgotten = 1  # the last revision that may have left the window
        self._everyone: dict[int, Watcher] = {}
        self._by_index: dict[str, dict[int, Watcher]] = {}
        # Built on the first list or watch by the index field, and kept up to date from then on.
        self._objects_by_index: dict[str, dict[bytes, Any]] | None = None
        self._next_id = 0

    # -- reading ----------------------------------------------------------------------------------------------

    def list(self, selection: Selection) -> list[Any]:
        """Return the selected objects, sorted by key."""
        value = self._index_value(selection)
        objects = self.objects if value is None else self._indexed().get(value, {})
        return [objects[key] for key in sorted(objects) if selection.matches(objects[key])]

    def removed(self, obj: Any, revision: int) -> Any:
        """Return the response to a deletion: ``obj`` at the deletion's revision, as watchers receive it."""
        newest = self._window[-1] if self._window else None
        if newest is not None and newest.revision == revision and newest.old is obj:
            gone: Any = newest.gone.object
            return gone
        return obj.at_revision(revision)

    def watch(self, selection: Selection, revision: int, send: Callable[[WatchEvent], object]) -> Watcher:
        """Send every change after ``revision``. Raise ApiError 410 if it is older than the window."""
        self._forget_old()
        if revision < self._forgotten:
            raise gone(revision, self._forgotten)
        self._next_id += 1
        watcher = Watcher(self._next_id, selection, send)
        watcher.index_value = self._index_value(selection)
        watcher.by_index_alone = watcher.index_value is not None and selection.is_one_test
        if self._window and self._window[-1].revision > revision:
            for change in self._window:
                if change.revision > revision:
                    watcher.notice(change)
        if watcher.index_value is None:
            self._everyone[watcher.id] = watcher
        else:
            self._indexed()
            self._by_index.setdefault(watcher.index_value, {})[watcher.id] = watcher
        return watcher

    def observe(self, selection: Selection, send: Callable[[WatchEvent], object]) -> None:
        """Send all past and future changes.

        Unlike a client's watch, this one survives a gap in the history: it then receives the net changes.
        """
        self.watch(selection, FIRST_REVISION, send).outlasts_gaps = True

    def unwatch(self, watcher: Watcher) -> None:
        """End a watch."""
        if watcher.index_value is None:
            self._everyone.pop(watcher.id, None)
            return
        group = self._by_index.get(watcher.index_value, {})
        group.pop(watcher.id, None)
        if not group:
            self._by_index.pop(watcher.index_value, None)

    def expire(self, revision: int) -> None:
        """Forget the changes up to ``revision``: etcd has compacted them."""
        self._forget_old()
        while self._window and self._window[0].revision <= revision:
            self._window.popleft()
        self._forgotten = max(self._forgotten, min(revision, self.revision))

    # -- etcd's watch -----------------------------------------------------------------------------------------

    def receive(self, batch: WatchBatch) -> None:
        """Apply one revision's changes and send them to the watchers."""
        if batch.canceled:
            if self.on_gap is not None:
                self.on_gap()
            return
        objects, window, revision, now = self.objects, self._window, batch.revision, self._kernel.now
        for key, value, _, _, version, _, _ in batch.kvs:
            old = objects.get(key)
            if version:
                objects[key] = value
                change = _Change(ADDED if old is None else MODIFIED, value, old, value, revision, now)
            else:
                old = objects.pop(key)
                change = _Change(DELETED, old.at_revision(revision), old, None, revision, now)
            if old is None or not version or old.metadata.generation != value.metadata.generation:
                self.spec_changes += 1
            window.append(change)
            for watcher in self._everyone.values():
                watcher.notice(change)
            if self._objects_by_index is not None:
                self._apply_indexed(key, change, self._objects_by_index)
        self.revision = revision
        if len(window) > self._trim_at:
            self._forget_old()
            if self.on_trim is not None:
                self.on_trim()
        for notify in self.on_change:
            notify()

    def replace(self, kvs: Iterable[KeyValue], revision: int) -> None:
        """Replace all objects by those of ``revision``. Watches end, since what they have missed is unknown."""
        before, self.objects = self.objects, {kv.key: kv.value for kv in kvs}
        self.spec_changes += 1
        self._objects_by_index = None
        self._window.clear()
        missed, self.revision, self._forgotten = self.revision, revision, revision
        self._fail(gone(missed, revision))
        for change in self._since(before):
            for observer in self._everyone.values():
                observer.notice(change)
        for notify in self.on_change:
            notify()

    def _since(self, before: dict[bytes, Any]) -> Iterator[_Change]:
        """Compute the changes from an earlier set of objects, at most one per object."""
        revision, now = self.revision, self._kernel.now
        for key in sorted(before.keys() | self.objects.keys()):
            old: Any = before.get(key)
            new: Any = self.objects.get(key)
            if new is None:
                yield _Change(DELETED, old.at_revision(revision), old, None, revision, now)
            elif old is None:
                yield _Change(ADDED, new, None, new, revision, now)
            elif old.metadata.resource_version != new.metadata.resource_version:
                yield _Change(MODIFIED, new, old, new, revision, now)

    def _apply_indexed(self, key: bytes, change: _Change, index: dict[str, dict[bytes, Any]]) -> None:
        getter = self._index_of
        before = (getter(change.old) or "") if change.old is not None else None
        after = (getter(change.new) or "") if change.new is not None else None
        if before is not None and before != after:
            group = index[before]
            del group[key]
            if not group:
                del index[before]
            for watcher in self._by_index.get(before, _NO_WATCHERS).values():
                if watcher.by_index_alone:
                    watcher.send(change.gone)
                else:
                    watcher.notice(change)
        if after is not None:
            index.setdefault(after, {})[key] = change.new
            for watcher in self._by_index.get(after, _NO_WATCHERS).values():
                if watcher.by_index_alone:
                    watcher.send(change if before == after else WatchEvent(ADDED, change.new))
                else:
                    watcher.notice(change)

    def _forget_old(self) -> None:
        """Trim the window to what it has to hold after the newest change.

        Done every 100 changes and before each read of it; the result is the same as trimming after every change.
        """
        window = self._window
        stale = window[-1].time - _FRESH if window else 0
        while len(window) > _MIN_WINDOW and (window[0].time < stale or len(window) > _MAX_WINDOW):
            self._forgotten = window.popleft().revision
        self._trim_at = len(window) + _MIN_WINDOW

    def _fail(self, error: ApiError) -> None:
        watchers = [watcher for watcher in self._everyone.values() if not watcher.outlasts_gaps]
        for value in sorted(self._by_index):
            watchers.extend(self._by_index[value].values())
        self._everyone = {number: watcher for number, watcher in self._everyone.items() if watcher.outlasts_gaps}
        self._by_index = {}
        for watcher in watchers:
            watcher.send(WatchEvent(ERROR, error))

    def _indexed(self) -> dict[str, dict[bytes, Any]]:
        """Return the objects by the value of the index field."""
        index = self._objects_by_index
        if index is None:
            getter = self._index_of
            index = self._objects_by_index = {}
            for key, obj in self.objects.items():
                index.setdefault(getter(obj) or "", {})[key] = obj
        return index

    def _index_value(self, selection: Selection) -> str | None:
        field = self._index_field
        return None if field is None or selection.fields is None else selection.fields.exact(field)
