"""The history of a scenario, recorded from its api-server and machines. Times are virtual, in ns."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import NamedTuple

from ksched.cluster.apiserver.cacher import ADDED, DELETED, WatchEvent
from ksched.cluster.cluster import Cluster
from ksched.features.faults.injector import FaultRecord
from ksched.objects import Node, Pod
from ksched.objects.resources import allocatable_amounts, pod_requests
from ksched.objects.wellknown import FINISHED, RUNNING, TEMPLATE_HASH_LABEL, ZONE_LABEL

Spells = list[tuple[int, int | None]]
"""Time intervals; the last may be open."""


@dataclass
class PodRecord:
    """One pod. A time is None if its event did not happen."""

    key: str
    workload: str
    """The name of its Deployment, Job or other owner; without one, its own."""
    requests: Mapping[str, int]
    created_ns: int
    node: str | None = None
    bound_ns: int | None = None
    started_ns: int | None = None
    ended_ns: int | None = None
    waited_for: str = ""
    """The scheduler's last failure message."""


@dataclass
class NodeRecord:
    """One node."""

    name: str
    capacity: Mapping[str, int]
    remarks: tuple[str, ...]
    """Its custom labels and taints."""
    present: Spells = field(default_factory=list)
    """When the node existed."""
    down: Spells = field(default_factory=list)
    """When its machine was off."""


class Request(NamedTuple):
    """A request to a Service, and the pod that answered it, if any."""

    at_ns: int
    name: str
    pod: str | None


@dataclass
class Record:
    """The history of one cluster."""

    title: str
    span_ns: int
    nodes: dict[str, NodeRecord]
    pods: dict[str, PodRecord]
    """By uid, in the order of their creation."""
    marks: list[tuple[int, str]] = field(default_factory=list)
    """The time and title of each step."""
    requests: list[Request] = field(default_factory=list)
    faults: list[FaultRecord] = field(default_factory=list)

    def calls(self) -> dict[str, list[Request]]:
        """Group the requests by caller and Service, keyed by a summary of their outcomes."""
        by_name: dict[str, list[Request]] = {}
        for request in self.requests:
            by_name.setdefault(request.name, []).append(request)
        return {
            f"{name}: {len(requests)} requests, {sum(one.pod is None for one in requests)} lost": requests
            for name, requests in by_name.items()
        }


_OURS = ("kubernetes.io", "ksched.dev", "karpenter.sh")
"""Domains of the labels that every node has."""


class HistoryRecorder:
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
