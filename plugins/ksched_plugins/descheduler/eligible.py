"""Node eligibility and eviction order, shared by the strategies."""

from __future__ import annotations

from ksched.framework.descheduling import PREFER_NO_EVICTION
from ksched.tables import NodeView, PodView
from ksched.tables.arrays import BoolArray
from ksched_plugins.kubernetes.node_selection import selected_by
from ksched_plugins.kubernetes.taint_toleration import tolerated_nodes

_QUALITY = ("BestEffort", "Burstable", "Guaranteed")


def first_to_go(pod: PodView) -> tuple[int, int, bool]:
    """Return the eviction sort key: lowest priority first, then lowest QoS class, then pods that do not object."""
    quality = pod.pod.status.qos_class
    return pod.priority, _QUALITY.index(quality) if quality in _QUALITY else 0, PREFER_NO_EVICTION in pod.annotations


def matching(pod: PodView, nodes: NodeView) -> BoolArray:
    """Return the nodes that match the pod's nodeSelector and required node affinity, bool[n]."""
    return selected_by(pod.spec, nodes)


def eligible(pod: PodView, nodes: NodeView) -> BoolArray:
    """Return the nodes that the pod both selects and tolerates, bool[n]."""
    return matching(pod, nodes) & tolerated_nodes(pod, nodes)
