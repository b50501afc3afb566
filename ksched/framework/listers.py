"""Listers: the objects beside nodes and pods that plugins read, by kind (upstream: client-go's listers and indexers).

The owner of the api-server's watches puts and removes; plugins read through ``cycle.objects``.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterable
from typing import Any, TypeVar

from ksched.framework.diagnostics.plugin_values import PluginValues, Scalar
from ksched.framework.groups.gangs import Gangs
from ksched.framework.pod_groups import PodGroups
from ksched.objects import KubeObject

K = TypeVar("K", bound=KubeObject)
Key = tuple[str, str]
"""(namespace, name) of an object; the namespace is "" for a cluster-scoped kind."""

IndexKey = Callable[[Any], Hashable]
_Kind = type[KubeObject]

_KEEP = 1 << 12
"""Changes remembered per kind; a reader further behind than that starts over."""


class Listers:
    """Objects by kind, namespace and name. Cluster-scoped objects are under namespace ""."""

    def __init__(self, objects: Iterable[KubeObject] = ()) -> None:
        self._kinds: dict[_Kind, dict[str, dict[str, KubeObject]]] = {}
        self._changes: dict[_Kind, _Changes] = {}
        self._indexes: dict[_Kind, dict[IndexKey, _Index]] = {}
        self.kinds_seen: frozenset[type] = frozenset()
        """The kinds of which an object was ever added."""
        self.pod_groups: PodGroups | None = None
        """Pods by group, if a plugin requested them."""
        self.gangs = Gangs()
        """The members of each gang that have succeeded or are leaving."""
        self.plugin_values = PluginValues()
        """Where plugins record values. A run replaces it with one that keeps them."""
        for obj in objects:
            self.put(obj)

    def record(self, /, **values: Scalar) -> None:
        """Record values like ``cycle.record``, from a hook that has no cycle or plan. The row has no plugin or pod."""
        self.plugin_values.add(None, None, values)

    def want_pod_groups(self) -> PodGroups:
        """Enable pod group tracking; call from a plugin's ``observe``."""
        if self.pod_groups is None:
            self.pod_groups = PodGroups()
        return self.pod_groups

    def put(self, obj: KubeObject, kind: type[KubeObject] | None = None) -> None:
        """Add an object or replace the one of the same namespace, name and ``kind``, which defaults to its class."""
        cls, key = kind or type(obj), key_of(obj)
        names = self._kinds.setdefault(cls, {}).setdefault(key[0], {})
        self._changed(cls, key, names.get(key[1]), obj)
        names[key[1]] = obj

    def remove(self, obj: KubeObject) -> None:
        """Remove an object, if present."""
        cls, key = type(obj), key_of(obj)
        gone = self._kinds.get(cls, {}).get(key[0], {}).pop(key[1], None)
        if gone is not None:
            self._changed(cls, key, gone, None)

    def get(self, cls: type[K], namespace: str, name: str) -> K | None:
        """Return an object, or None if it is missing; ``namespace`` is "" for a cluster-scoped kind."""
        found = self._kinds.get(cls, {}).get(namespace, {}).get(name)
        assert found is None or isinstance(found, cls)
        return found

    def list(self, cls: type[K], namespace: str | None = None) -> list[K]:
        """List the objects of a kind in insertion order, in one namespace or in all."""
        spaces = self._kinds.get(cls, {})
        chosen = spaces.values() if namespace is None else (spaces.get(namespace, {}),)
        return [obj for names in chosen for obj in names.values() if isinstance(obj, cls)]

    def having(self, cls: type[K], index: Callable[[K], Hashable], value: Hashable) -> Iterable[K]:
        """Return the objects of a kind for which ``index(obj)`` equals ``value``, in indexing order.

        The index is built on first use and kept current from then on, so ``index`` must be the same function each time.
        """
        indexes = self._indexes.setdefault(cls, {})
        found = indexes.get(index)
        if found is None:
            found = indexes[index] = _Index(index)
            for obj in self.list(cls):
                found.change(key_of(obj), None, obj)
        return found.objects(value)  # type: ignore[return-value]

    def version(self, cls: _Kind) -> int:
        """Return a kind's change counter, for cache invalidation."""
        changes = self._changes.get(cls)
        return changes.version if changes is not None else 0

    def changed_since(self, cls: _Kind, version: int) -> Iterable[Key] | None:
        """Return distinct keys of the objects of this kind that changed after ``version``; None means any of them may
        have.
        """
        changes = self._changes.get(cls)
        return changes.since(version) if changes is not None else ()

    def _changed(self, cls: _Kind, key: Key, old: KubeObject | None, new: KubeObject | None) -> None:
        for index in self._indexes.get(cls, {}).values():
            index.change(key, old, new)
        changes = self._changes.get(cls)
        if changes is None:
            changes = self._changes[cls] = _Changes()
            self.kinds_seen |= {cls}
        changes.note(key)
        self.gangs.version += 1


def key_of(obj: KubeObject) -> Key:
    """Return an object's (namespace, name)."""
    return ((obj.namespace or "default") if obj.NAMESPACED else "", obj.name)


class _Changes:
    """A bounded log of the changed keys of one kind."""

    __slots__ = ("_keys", "version")

    def __init__(self) -> None:
        self._keys: list[Key] = []
        self.version = 0

    def note(self, key: Key) -> None:
        self.version += 1
        self._keys.append(key)
        if len(self._keys) > 2 * _KEEP:
            del self._keys[:_KEEP]

    def since(self, version: int) -> Iterable[Key] | None:
        behind = self.version - version
        if behind > len(self._keys):
            return None
        return dict.fromkeys(self._keys[len(self._keys) - behind :]) if behind else ()


class _Index:
    """The objects of one kind, grouped by a key function."""

    __slots__ = ("_by", "_function")

    def __init__(self, function: IndexKey) -> None:
        self._function = function
        self._by: dict[Hashable, dict[Key, KubeObject]] = {}

    def change(self, key: Key, old: KubeObject | None, new: KubeObject | None) -> None:
        before = self._function(old) if old is not None else None
        if new is None or (old is not None and before != self._function(new)):
            entries = self._by[before]
            del entries[key]
            if not entries:
                del self._by[before]
        if new is not None:
            self._by.setdefault(self._function(new), {})[key] = new

    def objects(self, value: Hashable) -> Iterable[KubeObject]:
        return self._by.get(value, {}).values()
