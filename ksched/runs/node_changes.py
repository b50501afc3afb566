"""Replay a trace's node additions, updates and removals."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from ksched.cluster.apiserver.client import PersistentClient
from ksched.cluster.cluster import Cluster
from ksched.cluster.priorities import ADD_NODE
from ksched.objects import KubeObject, Node, Pod
from ksched.runs.jobs.interruptions import NODE_LEFT
from ksched.runs.jobs.ledger import Attempt, JobLedger
from ksched.traces.nodes import NodeChange


class NodeChanges:
    """Applies each of ``changes`` at its time, and deletes the pods of nodes that leave."""

    def __init__(self, cluster: Cluster, ledger: JobLedger, changes: Sequence[NodeChange]) -> None:
        self._kernel = cluster.kernel
        self._client = PersistentClient(cluster.api.client("trace"))
        self._ledger = ledger
        self._changes = iter(changes)
        self._gone: set[str] = set()
        ledger.on_bound.append(self._bound)
        self._wait_for_next()

    def _wait_for_next(self) -> None:
        change = next(self._changes, None)
        if change is not None:
            self._kernel.call_at(max(change.time_ns, self._kernel.now), self._make, change, priority=ADD_NODE)

    def _make(self, change: NodeChange) -> None:
        name = change.objects[0].name
        if change.action == "join":
            self._gone.discard(name)
        for obj in change.objects if change.action != "evict" else ():
            if change.action == "join":
                self._client.create(obj)
            elif change.action == "leave":
                self._client.delete(type(obj), None, obj.name)
            else:
                self._replace(obj)
        if change.action in ("leave", "evict"):
            if change.action == "leave":
                self._gone.add(name)
            for attempt in self._ledger.attempts_on(name):
                self._lose(attempt)
        self._wait_for_next()

    def _replace(self, obj: KubeObject) -> None:
        def change(current: Any) -> Any:
            return obj.replaced(metadata=current.metadata.replaced(labels=obj.metadata.labels))

        self._client.patch(type(obj), None, obj.name, change)
        if isinstance(obj, Node):
            self._client.patch(Node, None, obj.name, change, subresource="status")

    def _bound(self, attempt: Attempt) -> None:
        if attempt.node in self._gone:  # it was bound while the node left
            self._kernel.call_later(0, self._lose, attempt, priority=ADD_NODE)

    def _lose(self, attempt: Attempt) -> None:
        """Delete a pod whose node was removed: no kubelet manages it, and its Job counts no failure."""
        if attempt.uid not in self._ledger.attempts:
            return
        self._ledger.interrupt(attempt, NODE_LEFT)
        pod = attempt.pod
        if pod.metadata.finalizers:
            self._client.patch(Pod, pod.namespace, pod.name, _without_finalizers, uid=attempt.uid)
        self._client.delete(Pod, pod.namespace, pod.name, uid=attempt.uid, grace_seconds=0)


def _without_finalizers(pod: Pod) -> Pod:
    return pod.replaced(metadata=pod.metadata.replaced(finalizers=()))
