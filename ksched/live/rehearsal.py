"""Scheduling without writing: what the scheduler would do to pods is done to its own view of them alone."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, TypeVar, cast

from ksched.cluster.apiserver.cacher import DELETED, MODIFIED, WatchEvent
from ksched.cluster.apiserver.deletion import DeleteOptions
from ksched.cluster.apiserver.errors import Then
from ksched.cluster.apiserver.selection import Selection
from ksched.cluster.apiserver.subresources import Assignment
from ksched.live.api import RemoteApi
from ksched.live.watches import Send, Source
from ksched.objects import KubeObject, Pod

K = TypeVar("K", bound=KubeObject)
Change = Callable[[Pod], Pod]
_PODS = Source.of(Pod)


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
        if Source.of(cls, selection) == _PODS:
            self._send = send
        return super().watch(cls, selection, revision, send)

    def _parse(self, source: Source, document: dict[str, Any]) -> KubeObject | None:
        pod = super()._parse(source, document)
        if source == _PODS and isinstance(pod, Pod):
            uid = pod.metadata.uid or ""
            if uid in self._evicted:
                return None
            for change in self._changes.get(uid, {}).values():
                pod = change(pod)
        return pod

    def _deleted(self, source: Source, uid: str) -> None:
        super()._deleted(source, uid)
        self._changes.pop(uid, None)
        self._evicted.discard(uid)

    def create(self, obj: KubeObject, then: Then) -> None:
        """Skip the creation."""
        self.kernel.call(then, obj, None)

    def update(self, obj: KubeObject, then: Then) -> None:
        """Skip the update."""
        self.kernel.call(then, obj, None)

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
        self.kernel.call(then, None, None)

    def bind(self, namespace: str, name: str, wanted: Assignment, then: Then) -> None:
        """Bind the pod in the scheduler's view."""

        def bound(pod: Pod) -> Pod:
            return pod if pod.spec.node_name else pod.replaced(spec=pod.spec.replaced(node_name=wanted.node))

        self._pretend(wanted.uid or "", f"{namespace}/{name}", "binding", bound)
        self.kernel.call(then, None, None)

    def delete(
        self, cls: type[KubeObject], namespace: str | None, name: str, options: DeleteOptions, then: Then
    ) -> None:
        """Let the pod be gone from the scheduler's view."""
        pod = self._last[_PODS].pop(f"{namespace}/{name}", None) if cls is Pod else None
        if isinstance(pod, Pod):
            self._evicted.add(pod.metadata.uid or "")
            self.kernel.call(self._send, WatchEvent(DELETED, pod))
        self.kernel.call(then, None, None)

    def _pretend(self, uid: str, key: str, part: str, change: Change) -> None:
        pod = self._last[_PODS].get(key)
        if isinstance(pod, Pod) and pod.metadata.uid == uid:
            self._changes.setdefault(uid, {})[part] = change
            self._last[_PODS][key] = changed = change(pod)
            self.kernel.call(self._send, WatchEvent(MODIFIED, changed))
