"""NodeDeclaredFeatures: some pods need a feature that not every kubelet has, and nodes declare theirs.

Upstream: pkg/scheduler/framework/plugins/nodedeclaredfeatures, k8s.io/component-helpers/nodedeclaredfeatures (v1.36).
"""

from __future__ import annotations

from collections.abc import Hashable, Sequence

import numpy as np

from ksched.framework import Action, ClusterEvent, Cycle, EventToRegister, Reject, Status
from ksched.framework.events import NODE
from ksched.objects import Node
from ksched.tables import NodeView, PodView

REASON = "node(s) didn't match Pod's required features"
RESTART_ALL = "RestartAllContainersOnContainerExits"
HOST_NETWORK_USERS = "UserNamespacesHostNetworkSupport"


class NodeDeclaredFeatures:
    """Rejects nodes that lack a feature the pod needs; no eviction helps."""

    name = "NodeDeclaredFeatures"
    node_local = True
    ignores_amounts = True

    def signature(self, pod: PodView) -> Hashable:
        return needed_features(pod)

    def events_to_register(self) -> Sequence[EventToRegister]:
        """Retry when an added or updated node matches the pod."""
        return (EventToRegister(ClusterEvent(NODE, Action.ADD | Action.UPDATE), _declares_all),)

    def pre_filter(self, cycle: Cycle, pod: PodView) -> Status | None:
        """Skip pods that need no feature."""
        return None if needed_features(pod) else Status.skip()

    def filter(self, cycle: Cycle, pod: PodView, nodes: NodeView) -> list[Reject]:
        """Check ``status.declaredFeatures``."""
        lacking = [not _declares_all(pod, None, node) for node in nodes.objects]
        return [Reject(np.array(lacking, dtype=np.bool_), REASON, resolvable=False)]

    def remedy(self, cycle: Cycle, pod: PodView, node: NodeView) -> list[str]:
        """Report the features that the node does not declare."""
        missing = sorted(needed_features(pod) - set(node.objects[0].status.declared_features))
        return [f"{feature} in the node's status.declaredFeatures: a newer kubelet" for feature in missing]


def needed_features(pod: PodView) -> frozenset[str]:
    """Return the features that a node must declare to run the pod."""
    spec = pod.spec
    needed = set()
    containers = (*spec.init_containers, *spec.containers)
    if any(rule.action == "RestartAllContainers" for c in containers for rule in c.restart_policy_rules):
        needed.add(RESTART_ALL)
    if spec.host_network and spec.host_users is False:
        needed.add(HOST_NETWORK_USERS)
    return frozenset(needed)


def _declares_all(pod: PodView, old: Node | None, new: Node) -> bool:
    return needed_features(pod) <= set(new.status.declared_features)
