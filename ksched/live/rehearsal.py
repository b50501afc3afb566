"""Scheduling without writing: what the scheduler would do to pods is done to its own view of them alone."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, TypeVar, cast

from ksched.cluster.apiserver.cacher import DELETED, MODIFIED, WatchEvent
from ksched.cluster.apiserver.client import Then
from ksched.cluster.apiserver.deletion import DeleteOptions
from ksched.cluster.apiserver.selection import Selection
from ksched.cluster.apiserver.subresources import Assignment
from ksched.live.api import RemoteApi, Send
from ksched.objects import KubeObject, Pod

K = TypeVar("K", bound=KubeObject)
Change = Callable[[Pod], Pod]


class Rehearsal(RemoteApi):
    """Reads the cluster and writes nothing to it.

    Later decisions see the earlier ones as if they had been carried out: pods are bound, victims are gone.
    """

    def __init__(self, *args: Any, **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        self._changes: dict[str, dict[str, Change]] = {}
        """By a pod's uid what would have been written, each part as it was written last."""
        self._evicted: set[str] = set()
        self._send: Send = lambda event: None

    def watch(self, cls: type[KubeObject], selection: Selection, revision: int, send: Send) -> Any:
        """Watch the cluster, including the pod changes that the dry run withholds."""
        if cls is Pod:
            self._send = send
        return super().watch(cls, selection, revision, send)

    def read(self, cls: type[K], document: dict[str, Any]) -> K | None:
        """Return the object as the scheduler is to see it."""
        obj = super().read(cls, document)
        if not isinstance(obj, Pod):
            return obj
        uid = obj.metadata.uid or ""
        if uid in self._evicted:
            return None
        pod: Pod = obj
        for change in self._changes.get(uid, {}).values():
            pod = change(pod)
        self._last[Pod, pod.key] = pod
        return cast(K, pod)

    def create(self, obj: KubeObject, then: Then) -> None:
        """Skip the creation."""
        self._clock.call(then, obj, None)

    def update(self, obj: KubeObject, then: Then) -> None:
        """Skip the update."""
        self._clock.call(then, obj, None)

    def patch(
        self,
        cls: type[K],
        namespace: str | None,
        name: str,
        change: Callable[[K], K],
        subresource: str | None,
        uid: str | None,
        then: Then,
    ) -> None:
        """Patch the pod in the scheduler's view."""
        if cls is Pod and uid is not None:
            self._pretend(uid, f"{namespace}/{name}", subresource or "", cast(Change, change))
        self._clock.call(then, None, None)

    def bind(self, namespace: str, name: str, wanted: Assignment, then: Then) -> None:
        """Bind the pod in the scheduler's view."""

        def bound(pod: Pod) -> Pod:
            return pod if pod.spec.node_name else pod.replaced(spec=pod.spec.replaced(node_name=wanted.node))

        self._pretend(wanted.uid or "", f"{namespace}/{name}", "binding", bound)
        self._clock.call(then, None, None)

    def delete(
        self, cls: type[KubeObject], namespace: str | None, name: str, options: DeleteOptions, then: Then
    ) -> None:
        """Let the pod be gone from the scheduler's view."""
        pod = self._last.pop((cls, f"{namespace}/{name}"), None)
        if isinstance(pod, Pod):
            self._evicted.add(pod.metadata.uid or "")
            self._clock.call(self._send, WatchEvent(DELETED, pod))
        self._clock.call(then, None, None)

    def _pretend(self, uid: str, key: str, part: str, change: Change) -> None:
        pod = self._last.get((Pod, key))
        if isinstance(pod, Pod) and pod.metadata.uid == uid:
            self._changes.setdefault(uid, {})[part] = change
            self._last[Pod, key] = changed = change(pod)
            self._clock.call(self._send, WatchEvent(MODIFIED, changed))
