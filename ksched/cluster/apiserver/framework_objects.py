"""Informers that fill a scheduling framework's listers with every kind except nodes and pods.

The scheduler uses them, and so do autoscalers, which run the scheduler's filters on their own view of the cluster.
Upstream: pkg/scheduler/eventhandlers.go, addAllEventHandlers.
"""

from __future__ import annotations

from collections.abc import Callable, Collection
from typing import Any

from ksched.cluster.apiserver.client import Client
from ksched.framework import Action, ClusterEvent
from ksched.framework.listers import Listers
from ksched.objects import KubeObject, Namespace
from ksched.objects.kinds import DECLARED
from ksched.objects.machinery.kind import Kind
from ksched.tables import Namespaces

Moved = Callable[[ClusterEvent, Any, Any], object]


def start_informers(
    client: Client, objects: Listers, namespaces: Namespaces, moved: Moved, awaited: Collection[str] = ()
) -> None:
    """Start the informers. ``moved(event, old, new)`` is called after the listers are updated.

    ``awaited`` are the kinds for whose events plugins wait.
    """
    for kind in DECLARED.values():
        if kind.watched_on_demand and kind.event_resource not in awaited:
            continue
        if kind.scheduler_event:
            _watch(client, objects, kind, moved)
        elif kind.scheduler_event is not None:
            client.informer(kind.model, on_add=objects.put, on_update=_second(objects.put), on_delete=objects.remove)

    def put(namespace: Namespace) -> None:
        namespaces.put(namespace.name, namespace.metadata.labels)

    client.informer(Namespace, on_add=put, on_update=_second(put), on_delete=lambda gone: namespaces.remove(gone.name))


def _watch(client: Client, objects: Listers, kind: Kind[Any], moved: Moved) -> None:
    """Keep a kind in the listers, and report its changes as cluster events."""
    label = kind.scheduler_event
    came = ClusterEvent(kind.event_resource, Action.ADD, f"{label}Add")
    changed = ClusterEvent(kind.event_resource, Action.UPDATE, f"{label}Update")
    gone = ClusterEvent(kind.event_resource, Action.DELETE, f"{label}Delete")

    def added(new: KubeObject) -> None:
        objects.put(new)
        moved(came, None, new)

    def updated(old: KubeObject, new: KubeObject) -> None:
        objects.put(new)
        moved(changed, old, new)

    def deleted(old: KubeObject) -> None:
        objects.remove(old)
        moved(gone, old, None)

    client.informer(kind.model, on_add=added, on_update=updated, on_delete=deleted)


def _second(put: Callable[[Any], object]) -> Callable[[Any, Any], object]:
    return lambda old, new: put(new)
