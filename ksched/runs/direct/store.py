"""Pods in memory, with the api-server's rules for creating and deleting them and its order of notifications."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, Protocol

from ksched.cluster.apiserver.deletion import DeleteOptions, Remove, begin_deletion, ready_to_remove
from ksched.cluster.apiserver.errors import ApiError
from ksched.cluster.apiserver.server import ApiServer
from ksched.cluster.scheduler.port import Handlers
from ksched.objects import ObjectMeta, Pod
from ksched.objects.core.pod import POD
from ksched.objects.wellknown import FINISHED, SUCCEEDED
from ksched.runs.workloads import PodObservers
from ksched.sim.kernel import Kernel


class NeedsFullModel(Exception):
    """The run has met something that only the full model covers. The message is the reason."""


class Owner(Protocol):
    """The controller of some pods. The store keeps its ``pods``, in order of creation."""

    pods: dict[StoredPod, None]

    def pod_changed(self, stored: StoredPod, old: Pod) -> None:
        """React to an update of one of its pods."""


class StoredPod:
    """The latest version of a pod, and its controller."""

    __slots__ = ("exists", "owner", "pod")

    def __init__(self, pod: Pod, owner: Owner | None) -> None:
        self.pod = pod
        self.owner = owner
        self.exists = True


class PodWatch:
    """A :class:`~ksched.cluster.scheduler.port.Subscription` that delivers changes in batches, as an informer does."""

    synced = True
    is_lost = False
    on_connection: tuple[Callable[[], object], ...] = ()

    def __init__(self, kernel: Kernel, handlers: Handlers) -> None:
        self.store: dict[tuple[str, str], Any] = {}
        self._post = kernel.post
        self._handlers = handlers
        self._changes: list[tuple[Any, bool]] = []

    def send(self, pod: Pod, is_gone: bool = False) -> None:
        """Queue a new version of a pod, or its removal."""
        if not self._changes:
            self._post(self._deliver)
        self._changes.append((pod, is_gone))

    def _deliver(self) -> None:
        changes, self._changes = self._changes, []
        store, (on_add, on_update, on_delete) = self.store, self._handlers
        for pod, is_gone in changes:
            meta = pod.metadata
            key = (meta.namespace, meta.name)
            if is_gone:
                if store.pop(key, None) is not None and on_delete is not None:
                    on_delete(pod)
                continue
            old, store[key] = store.get(key), pod
            if old is None:
                if on_add is not None:
                    on_add(pod)
            elif on_update is not None:
                on_update(old, pod)


class PodStore:
    """The pods of a trace, which share one namespace.

    Observers and owners are notified during a write, watches in a later event.
    """

    unfinished: PodWatch
    """The scheduler's watch."""

    def __init__(self, api: ApiServer, observers: PodObservers) -> None:
        self.by_name: dict[str | None, StoredPod] = {}
        self.everything: PodWatch | None = None
        self.succeeded: PodWatch | None = None
        self.on_bound_pod: Callable[[StoredPod], object] = lambda stored: None
        """Called after each update of a pod that has a node and has not finished."""
        self.on_unbound_deletion: Callable[[StoredPod], object] = lambda stored: None
        """Called when the deletion of a pod without a node begins."""
        self._observers = observers
        self._kernel = api.kernel
        self._clock = api.clock
        self._names = api.names
        self._admit = api.admission.admit

    def find(self, name: str, uid: str | None) -> StoredPod | None:
        """Return the pod of this name, unless a ``uid`` is given and differs."""
        stored = self.by_name.get(name)
        return stored if stored is not None and uid in (None, stored.pod.metadata.uid) else None

    def create(self, pod: Pod) -> None:
        """Create a bare pod."""
        if pod.metadata.name in self.by_name:
            raise NeedsFullModel(f"two pods are named {pod.name}")
        uid, now = self._names.uid(), self._clock.timestamp()
        self._add(pod, pod.metadata.replaced(uid=uid, creation_timestamp=now, generation=1), None)

    def generate(self, blank: Pod, owner: Owner, prefix: str, **metadata: Any) -> None:
        """Create a copy of ``blank`` with further ``metadata`` and a generated name."""
        while (name := self._names.generate(prefix)) in self.by_name:
            pass
        uid, now = self._names.uid(), self._clock.timestamp()
        meta = blank.metadata.replaced(name=name, generate_name=prefix, uid=uid, creation_timestamp=now, **metadata)
        owner.pods[self._add(blank, meta, owner)] = None

    def _add(self, pod: Pod, metadata: ObjectMeta, owner: Owner | None) -> StoredPod:
        try:
            pod = self._admit(pod, metadata)
        except ApiError as error:
            raise NeedsFullModel(f"admission refuses a pod: {error}") from None
        stored = self.by_name[metadata.name] = StoredPod(pod, owner)
        t_us = self._kernel.now // 1000
        for added in self._observers.added:
            added(pod, t_us)
        self.unfinished.send(pod)
        if self.everything is not None:
            self.everything.send(pod)
        return stored

    def update(self, stored: StoredPod, pod: Pod) -> None:
        """Store a new version of a pod."""
        old, stored.pod = stored.pod, pod
        t_us, phase = self._kernel.now // 1000, pod.status.phase
        for changed in self._observers.changed:
            changed(pod, t_us)
        if stored.owner is not None:
            stored.owner.pod_changed(stored, old)
        is_finished = phase in FINISHED
        self.unfinished.send(old if is_finished else pod, is_finished)
        if self.everything is not None:
            self.everything.send(pod)
        if not is_finished:
            if pod.spec.node_name:
                self.on_bound_pod(stored)
        elif phase == SUCCEEDED and self.succeeded is not None:
            # The scheduler only asks for additions, so the watch need not keep the pod.
            self.succeeded.send(pod)
            self.succeeded.send(pod, True)

    def set_status(self, stored: StoredPod, **changes: Any) -> None:
        """Change fields of a pod's status."""
        self.update(stored, stored.pod.replaced(status=stored.pod.status.replaced(**changes)))

    def delete(self, stored: StoredPod, grace_seconds: int | None = None) -> None:
        """Delete a pod, or begin to if it has a grace period or a finalizer."""
        if not stored.exists:
            return
        marked = begin_deletion(POD, stored.pod, DeleteOptions(grace_seconds=grace_seconds), self._clock)
        if type(marked) is not Remove and marked is not stored.pod:
            self.update(stored, marked)
            if not marked.spec.node_name:
                self.on_unbound_deletion(stored)
        if ready_to_remove(stored.pod):
            self.remove(stored)

    def remove_finalizers(self, stored: StoredPod) -> None:
        """Remove a pod's finalizers, and the pod if its deletion waits only for them."""
        if stored.exists and stored.pod.metadata.finalizers:
            released = stored.pod.replaced(metadata=stored.pod.metadata.replaced(finalizers=()))
            if ready_to_remove(released):
                self.remove(stored)
            else:
                self.update(stored, released)

    def remove(self, stored: StoredPod, requested: bool = True) -> None:
        """Drop a pod. ``requested``: it was deleted, not garbage-collected after its end."""
        pod, t_us = stored.pod, self._kernel.now // 1000
        stored.exists = False
        del self.by_name[pod.metadata.name]
        if stored.owner is not None:
            del stored.owner.pods[stored]
        for deleted in self._observers.deleted:
            deleted(pod, t_us, requested)
        if pod.status.phase not in FINISHED:
            self.unfinished.send(pod, True)
        if self.everything is not None:
            self.everything.send(pod, True)
