"""NodeUnschedulable: cordoned nodes take only pods that tolerate the cordon.

Upstream: pkg/scheduler/framework/plugins/nodeunschedulable/node_unschedulable.go
"""

from __future__ import annotations

from collections.abc import Sequence

from ksched.framework import Action, ClusterEvent, Cycle, EventToRegister, Reject
from ksched.framework.events import NODE, TARGET_POD
from ksched.objects import Node, Taint, tolerates
from ksched.tables import NodeView, PodView

REASON = "node(s) were unschedulable"

# spec.unschedulable is treated as this taint, whether or not the node really carries it.
CORDON = Taint(key="node.kubernetes.io/unschedulable", effect="NoSchedule")


class NodeUnschedulable:
    """Rejects nodes with ``spec.unschedulable`` unless the pod tolerates the cordon taint."""

    name = "NodeUnschedulable"
    node_local = True
    ignores_amounts = True

    def signature(self, pod: PodView) -> bool:
        return any(tolerates(toleration, CORDON) for toleration in pod.tolerations)

    def events_to_register(self) -> Sequence[EventToRegister]:
        """Retry when an uncordoned node is added or updated, or the pod tolerates the cordon."""
        return (
            EventToRegister(ClusterEvent(NODE, Action.ADD | Action.UPDATE), _uncordoned),
            EventToRegister(
                ClusterEvent(TARGET_POD, Action.UPDATE_POD_TOLERATION), lambda pod, old, new: self.signature(pod)
            ),
        )

    def filter(self, cycle: Cycle, pod: PodView, nodes: NodeView) -> list[Reject] | None:
        """Reject cordoned nodes as unresolvable."""
        if self.signature(pod):
            return None
        return [Reject(nodes.unschedulable, REASON, resolvable=False)]

    def remedy(self, cycle: Cycle, pod: PodView, node: NodeView) -> list[str]:
        return [f"the node is cordoned: uncordon it, or give the pod a toleration of {CORDON.key}:{CORDON.effect}"]


def _uncordoned(pod: PodView, old: Node | None, new: Node) -> bool:
    """Return whether the node has become schedulable (upstream: isSchedulableAfterNodeChange)."""
    return not new.spec.unschedulable and (old is None or bool(old.spec.unschedulable))
