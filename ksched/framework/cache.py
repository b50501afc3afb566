"""The scheduler's cache: a NodeTable that follows the watches, plus pods assumed before they confirm.

Upstream: pkg/scheduler/internal/cache. A pod is assumed on its node as soon as it is decided, so that the next decision
sees it; it is forgotten if binding fails and confirmed when the watch shows it bound.
"""

from __future__ import annotations

from ksched.framework.kubernetes.version import DEFAULT_FEATURES, Features
from ksched.objects import Node, Pod
from ksched.tables import NodeTable, PodView


def node_table(features: Features) -> NodeTable:
    """Create an empty table that counts running pods as kube-scheduler of a version does."""
    return NodeTable(sidecar_requests=features.sidecars_in_scores, sidecar_ports=features.sidecar_host_ports)


class SchedulerCache:
    """Assumed and confirmed pods over a NodeTable."""

    def __init__(self, table: NodeTable | None = None) -> None:
        self.table = table if table is not None else node_table(DEFAULT_FEATURES)
        self._assumed: dict[str, PodView] = {}

    def add_node(self, node: Node) -> None:
        """Add a node."""
        self.table.add_node(node)

    def update_node(self, node: Node) -> None:
        """Update a node."""
        self.table.update_node(node)

    def remove_node(self, name: str) -> None:
        """Remove a node; its pods are counted again if it returns."""
        self.table.remove_node(name)

    def assume(self, pod: PodView, node_name: str, devices: tuple[int, ...] | None) -> None:
        """Count ``pod`` on a node before the watch confirms it (upstream: AssumePod)."""
        self.table.add_pod(pod, node_name, devices)
        self._assumed[pod.uid] = pod

    def forget(self, pod: PodView) -> None:
        """Remove an assumed pod."""
        if self._assumed.pop(pod.uid, None) is not None:
            self.table.remove_pod(pod.uid)

    def is_assumed(self, uid: str) -> bool:
        """Return whether the pod is assumed and not yet confirmed."""
        return uid in self._assumed

    def add_pod(self, pod: Pod) -> None:
        """Add a bound pod: confirm the assumption, or move the pod if it was bound elsewhere."""
        uid, node_name = _uid(pod), pod.spec.node_name or ""
        assumed = self._assumed.pop(uid, None)
        if (
            assumed is not None
            and not counts_differently(assumed.pod, pod)
            and self.table.renew_pod(uid, pod, node_name)
        ):
            return  # Usage is unchanged. Only the pod object is replaced, because preemption reads it.
        counted_on = self.table.node_of(uid)
        if counted_on == node_name:
            self.update_pod(pod)
            return
        if counted_on is not None:
            self.table.remove_pod(uid)
        self.table.add_pod(PodView(pod), node_name)

    def update_pod(self, pod: Pod) -> None:
        """Apply a change that affects the table's columns (labels, requests, deletion)."""
        placed = self.table.remove_pod(_uid(pod))
        self.table.add_pod(PodView(pod), pod.spec.node_name or "", placed.devices or None)

    def renew_pod(self, pod: Pod) -> None:
        """Apply a change that no column shows, such as one of status or annotations."""
        self.table.renew_pod(_uid(pod), pod)

    def remove_pod(self, uid: str) -> None:
        """Remove a deleted or finished pod; unknown pods are ignored."""
        self._assumed.pop(uid, None)
        if self.table.node_of(uid) is not None:
            self.table.remove_pod(uid)


def _uid(pod: Pod) -> str:
    """Return the uid a PodView has, without compiling the spec: most confirmations need no more."""
    meta = pod.metadata
    return meta.uid or f"{meta.namespace or 'default'}/{meta.name}"


def counts_differently(old: Pod, new: Pod) -> bool:
    """Return whether a pod's labels changed or its deletion began, so that its node has to count it again."""
    if old.metadata.labels != new.metadata.labels:
        return True
    return (old.metadata.deletion_timestamp is None) != (new.metadata.deletion_timestamp is None)
