"""A local copy of some of the cluster's objects, kept up to date by a watch (client-go's shared informer)."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING, Any, Generic, TypeVar

from ksched.cluster.apiserver.cacher import DELETED, ERROR, WatchEvent
from ksched.cluster.apiserver.errors import ApiError
from ksched.cluster.apiserver.outages import Unreachable
from ksched.cluster.apiserver.selection import Selection
from ksched.objects.machinery.meta import KubeObject
from ksched.sim.kernel import MILLISECOND, MINUTE, SECOND

if TYPE_CHECKING:
    from ksched.cluster.apiserver.client import Client, Watch

K = TypeVar("K", bound=KubeObject)
Key = tuple[str, str]
"""(namespace, name); the namespace of a cluster-scoped object is ""."""


class Informer(Generic[K]):
    """A cache of objects: ``store`` maps (namespace, name) to each. Handlers are called after it is updated.

    It lists, then watches from the list's revision. If the watch ends because history was compacted (410), it lists
    again and reports the differences. ``synced`` is True after the first list, and ``listed`` is the revision of the
    latest.
    """

    def __init__(self, client: Client, cls: type[K], selection: Selection) -> None:
        self.cls = cls
        self.store: dict[Key, K] = {}
        self.synced = False
        self.listed = 0
        self.stopped = False
        self.is_lost = False
        """True from the loss of the connection to the api-server until the store is up to date again."""
        self.on_connection: tuple[Callable[[], object], ...] = ()
        """Called when the connection is lost, and when the store has caught up again."""
        self._client = client
        self._selection = selection
        self._on_add: list[Callable[[K], object]] = []
        self._on_update: list[Callable[[K, K], object]] = []
        self._on_delete: list[Callable[[K], object]] = []
        self.on_relist: list[Callable[[], object]] = []
        """Called after a new list. Objects that were created and deleted in the gap are never reported."""
        self._watch: Watch | None = None
        self._pause = self._failed_at = 0

    def add_handler(
        self,
        on_add: Callable[[K], object] | None = None,
        on_update: Callable[[K, K], object] | None = None,
        on_delete: Callable[[K], object] | None = None,
    ) -> None:
        """Register ``on_add(obj)``, ``on_update(old, new)`` and ``on_delete(last)``.

        A handler that is added late receives the existing objects as additions.
        """
        if on_add is not None:
            self._on_add.append(on_add)
            for obj in self.list():
                on_add(obj)
        if on_update is not None:
            self._on_update.append(on_update)
        if on_delete is not None:
            self._on_delete.append(on_delete)

    def follow(self, changed: Callable[[K], object], deleted: Callable[[K], object] | None = None) -> None:
        """Like :meth:`add_handler`, with one function for new and updated objects."""
        self.add_handler(changed, lambda old, new: changed(new), deleted)

    def get(self, namespace: str | None, name: str) -> K | None:
        """Return the cached object, or None."""
        return self.store.get((namespace or "", name))

    def find(self, key: str) -> K | None:
        """Return the cached object with the key ``namespace/name``, or None."""
        namespace, _, name = key.partition("/")
        return self.store.get((namespace, name))

    def list(self) -> list[K]:
        """Return all objects, in the order in which they were first seen."""
        return list(self.store.values())

    def start(self) -> None:
        """List and begin to watch; ``Client.informer`` does this."""
        if self.stopped:
            return
        self._client.list_selected(self.cls, self._selection, self._listed)

    def stop(self) -> None:
        """Stop watching, and keep the store as it is."""
        self.stopped = True
        if self._watch is not None:
            self._watch.stop()
            self._watch = None

    def _listed(self, result: Any, error: ApiError | None) -> None:
        if self.stopped:
            return
        if error is not None:
            self._list_later()
            return
        self._watch = self._client.watch(
            self.cls, self._receive, resource_version=result.resource_version, selection=self._selection
        )
        self._replace(result.items)
        self.listed = int(result.resource_version)
        if self.synced:
            for relisted in self.on_relist:
                relisted()
        self.synced = True
        if self.is_lost:
            self._found(is_lost=False)

    def _list_later(self) -> None:
        """Retry a failed list after 0.8 s, then twice as long up to 30 s, each stretched at random up to twofold.

        The pause starts over after two quiet minutes (client-go tools/cache, NewReflectorWithOptions).
        """
        api = self._client.api
        is_quiet, self._failed_at = api.kernel.now - self._failed_at > 2 * MINUTE, api.kernel.now
        self._pause = 800 * MILLISECOND if is_quiet or not self._pause else min(2 * self._pause, 30 * SECOND)
        jitter = api.streams.generator(f"client/{self._client.user}/backoff/{self.cls.KIND}").random()
        api.kernel.call_later(int(self._pause * (1 + jitter)), self.start)

    def _found(self, *, is_lost: bool) -> None:
        """Record that the connection to the api-server was lost, or that the store has caught up since."""
        self.is_lost = is_lost
        for tell in self.on_connection:
            tell()

    def _receive(self, events: Sequence[WatchEvent]) -> None:
        store = self.store
        for event in events:
            obj = event.object
            if event.type == ERROR:
                if self._watch is not None:
                    self._watch.open = False
                if type(obj) is Unreachable:
                    self._found(is_lost=True)
                self.start()
                return
            meta = obj.metadata
            key = (meta.namespace or "", meta.name)
            if event.type == DELETED:
                if store.pop(key, None) is not None:
                    for gone in self._on_delete:
                        gone(obj)
                continue
            old = store.get(key)
            store[key] = obj
            if old is None:
                for added in self._on_add:
                    added(obj)
            else:
                for updated in self._on_update:
                    updated(old, obj)
            if self.stopped:
                return

    def _replace(self, items: Sequence[K]) -> None:
        listed = {(obj.namespace, obj.name): obj for obj in items}
        for key in [key for key in self.store if key not in listed]:
            gone = self.store.pop(key)
            for on_delete in self._on_delete:
                on_delete(gone)
        for key, obj in listed.items():
            old = self.store.get(key)
            if old is not None and old.metadata.resource_version == obj.metadata.resource_version:
                continue
            self.store[key] = obj
            if old is not None and old.metadata.uid == obj.metadata.uid:
                for on_update in self._on_update:
                    on_update(old, obj)
                continue
            if old is not None:  # deleted and created again between the end of the watch and this list
                for on_delete in self._on_delete:
                    on_delete(old)
            for on_add in self._on_add:
                on_add(obj)
