"""Record changes of nodes and pods at the api-server, and machine downtime."""

from __future__ import annotations

from ksched.cluster.apiserver.cacher import ADDED, DELETED, WatchEvent
from ksched.cluster.cluster import Cluster
from ksched.objects import Node, Pod
from ksched.objects.resources import allocatable_amounts, pod_requests
from ksched.objects.wellknown import FINISHED, RUNNING, TEMPLATE_HASH_LABEL, ZONE_LABEL
from ksched.play.record import NodeRecord, PodRecord, Record, Spells

_OURS = ("kubernetes.io", "ksched.dev", "karpenter.sh")
"""Domains of the labels that every node has."""


class Observer:
    """Records a cluster's history from its creation on."""

    def __init__(self, cluster: Cluster, record: Record) -> None:
        self._kernel = cluster.kernel
        self._record = record
        self._ready: set[str] = set()
        """Nodes that the control plane considers ready."""
        cluster.kubelets.on_machine.append(self._machine_changed)
        cluster.api.observe(Node, self._node_changed)
        cluster.api.observe(Pod, self._pod_changed)

    def _node_changed(self, event: WatchEvent) -> None:
        node: Node = event.object
        now = self._kernel.now
        if node.name not in self._record.nodes:
            capacity = allocatable_amounts(node.status)
            self._record.nodes[node.name] = NodeRecord(node.name, capacity, _labels_and_taints(node))
        if event.type in (ADDED, DELETED):
            _turn(self._record.nodes[node.name].present, now)
        is_ready = any(c.type == "Ready" and c.status == "True" for c in node.status.conditions)
        if not is_ready and node.name in self._ready:
            self._record.marks.append((now, f"{node.name} is not ready"))
        (self._ready.add if is_ready else self._ready.discard)(node.name)

    def _machine_changed(self, node: str) -> None:
        _turn(self._record.nodes[node].down, self._kernel.now)

    def _pod_changed(self, event: WatchEvent) -> None:
        pod: Pod = event.object
        now, uid = self._kernel.now, pod.metadata.uid or pod.key
        if event.type == ADDED:
            self._record.pods[uid] = PodRecord(pod.key, _workload(pod), pod_requests(pod.spec), now)
        record = self._record.pods[uid]
        if pod.spec.node_name and record.bound_ns is None:
            record.node, record.bound_ns = pod.spec.node_name, now
        elif not pod.spec.node_name:
            record.waited_for = next((c.message for c in pod.status.conditions if c.message), "")
        if pod.status.phase == RUNNING and record.started_ns is None:
            record.started_ns = now
        if record.ended_ns is None and (event.type == DELETED or pod.status.phase in FINISHED):
            record.ended_ns = now


def _turn(spells: Spells, now: int) -> None:
    """Close the open interval, or open one."""
    if spells and spells[-1][1] is None:
        spells[-1] = (spells[-1][0], now)
    else:
        spells.append((now, None))


def _workload(pod: Pod) -> str:
    owner = pod.metadata.controller
    name = pod.name if owner is None else owner.name
    return (name or "").removesuffix(f"-{pod.metadata.labels.get(TEMPLATE_HASH_LABEL)}")


def _labels_and_taints(node: Node) -> tuple[str, ...]:
    labels = node.metadata.labels
    zone = [f"zone {labels[ZONE_LABEL]}"] if ZONE_LABEL in labels else []
    own = [f"{key}={value}" for key, value in labels.items() if not key.partition("/")[0].endswith(_OURS)]
    taints = [f"taint {taint.key}" for taint in node.spec.taints if "kubernetes.io/" not in (taint.key or "")]
    return (*zone, *own, *taints)
