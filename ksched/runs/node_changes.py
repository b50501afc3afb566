"""Replay a trace's node additions, updates and removals."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Any

from ksched.cluster.priorities import ADD_NODE
from ksched.objects import KubeObject, Node
from ksched.objects.daemons import belongs_to_node
from ksched.objects.protection import outlasts_scale_down
from ksched.runs.builder import AssembledCluster
from ksched.runs.jobs.interruptions import EVICTION, NODE_LEFT, SCALE_DOWN, Interruption
from ksched.runs.jobs.ledger import Attempt, JobLedger, Replica
from ksched.sim.kernel import SECOND
from ksched.traces.pools import is_cordoned
from ksched.traces.replaying.nodes import NodeChange
from ksched.traces.schema import Departure

_RETRY = 5 * SECOND
"""Delay before a refused eviction is retried, as in kubectl drain."""


@dataclass
class _Drain:
    change: NodeChange
    evicted: set[Replica | None] = field(default_factory=set)
    returned: set[str] = field(default_factory=set)
    """The uids of replacements that tolerate the cordon and came back. Evicting them would never end."""


class NodeChanges:
    """Applies each of ``changes`` at its time, and kills, evicts or waits for the pods of nodes that leave."""

    def __init__(self, cluster: AssembledCluster, ledger: JobLedger, changes: Sequence[NodeChange]) -> None:
        self._kernel = cluster.kernel
        self._port = cluster.connect_scaler("trace")
        self._client = self._port.objects
        self._ledger = ledger
        self._changes = iter(changes)
        self._gone: set[str] = set()
        self._drains: dict[str, _Drain] = {}
        self._evicting: dict[str, Interruption] = {}
        """By uid, the pods whose eviction was requested a short while ago."""
        self._explain_other_eviction = ledger.explain_eviction
        ledger.explain_eviction = self._explain_eviction
        ledger.on_bound.append(self._bound)
        ledger.on_vacated.append(self._resume_drain)
        self._wait_for_next()

    def _wait_for_next(self) -> None:
        change = next(self._changes, None)
        if change is not None:
            self._kernel.call_at(max(change.time_ns, self._kernel.now), self._make, change, priority=ADD_NODE)

    def _make(self, change: NodeChange) -> None:
        node = change.objects[0]
        assert isinstance(node, Node)
        if change.action == "join":
            self._join(change.objects)
        elif change.action == "change":
            for obj in change.objects:
                self._replace(obj)
            if not is_cordoned(node):
                self._drains.pop(node.name, None)
        elif change.departure is not Departure.CRASH:
            self._begin_drain(change)
        elif change.action == "leave":
            self._remove(change.objects)
        else:
            for attempt in self._ledger.attempts_on(node.name):
                self._lose(attempt)
        self._wait_for_next()

    def _join(self, objects: Sequence[KubeObject]) -> None:
        """Create a node. If its predecessor of the same name is still there, that one returns to service instead."""
        name = objects[0].name
        self._gone.discard(name)
        if self._drains.pop(name, None):
            self._replace(objects[0])
            return
        for obj in objects:
            self._client.create(obj)

    def _remove(self, objects: Sequence[KubeObject]) -> None:
        name = objects[0].name
        for obj in objects:
            self._client.delete(type(obj), None, obj.name)
        self._gone.add(name)
        self._drains.pop(name, None)
        for attempt in self._ledger.attempts_on(name):
            self._lose(attempt)

    def _begin_drain(self, change: NodeChange) -> None:
        name = change.objects[0].name
        self._drains[name] = _Drain(change)
        if change.action == "leave" and self._workload_on(name):
            self._client.patch(Node, None, name, _cordoned)
        self._drain(name)

    def _drain(self, node: str) -> None:
        """Evict the pods that may go, and remove a leaving node once it is empty."""
        drain = self._drains.get(node)
        if drain is None:
            return
        change = drain.change
        attempts = self._workload_on(node)
        if change.action == "leave" and not attempts:
            self._remove(change.objects)
        for attempt in attempts:
            is_going = attempt.uid in self._evicting or attempt.pod.metadata.deletion_timestamp is not None
            if not is_going and not self._may_finish(attempt, change.departure):
                drain.evicted.add(attempt.replica)
                self._evict(attempt, change.departure)

    def _evict(self, attempt: Attempt, departure: Departure) -> None:
        def answered(result: object, error: Exception | None) -> None:
            self._kernel.call_later(_RETRY, retry, priority=ADD_NODE)

        def retry() -> None:
            del self._evicting[attempt.uid]
            self._resume_drain(attempt.node)

        self._evicting[attempt.uid] = EVICTION if departure is Departure.DRAIN else SCALE_DOWN
        self._port.evict(attempt.pod, answered)

    def _explain_eviction(self, uid: str) -> Interruption:
        return self._evicting.get(uid) or self._explain_other_eviction(uid)

    def _may_finish(self, attempt: Attempt, departure: Departure) -> bool:
        if departure is Departure.DRAIN:
            return False
        is_job = attempt.pod.spec.restart_policy != "Always"
        if is_job and departure is Departure.SCALE_DOWN:
            return True
        return outlasts_scale_down(attempt.pod, is_job=is_job)

    def _workload_on(self, node: str) -> list[Attempt]:
        returned = self._drains[node].returned
        attempts = self._ledger.attempts_on(node)
        return [attempt for attempt in attempts if not (belongs_to_node(attempt.pod) or attempt.uid in returned)]

    def _resume_drain(self, node: str) -> None:
        if node in self._drains:
            self._kernel.call_later(0, self._drain, node, priority=ADD_NODE)

    def _replace(self, obj: KubeObject) -> None:
        def change(current: Any) -> Any:
            return obj.replaced(metadata=current.metadata.replaced(labels=obj.metadata.labels))

        self._client.patch(type(obj), None, obj.name, change)
        if isinstance(obj, Node):
            self._client.patch(Node, None, obj.name, change, subresource="status")

    def _bound(self, attempt: Attempt) -> None:
        if attempt.node in self._gone:  # it was bound while the node left
            self._kernel.call_later(0, self._lose, attempt, priority=ADD_NODE)
        elif attempt.node in self._drains:
            if attempt.replica in self._drains[attempt.node].evicted:
                self._drains[attempt.node].returned.add(attempt.uid)
            self._resume_drain(attempt.node)

    def _lose(self, attempt: Attempt) -> None:
        """Delete a pod whose node was removed: no kubelet manages it, and its Job counts no failure."""
        if attempt.uid not in self._ledger.attempts:
            return
        self._ledger.interrupt(attempt, NODE_LEFT)
        self._port.force_delete(attempt.pod)


def _cordoned(node: Node) -> Node:
    return node.replaced(spec=node.spec.replaced(unschedulable=True))
