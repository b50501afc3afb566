"""NodeName: restricts a pod to the node it names.

Upstream: pkg/scheduler/framework/plugins/nodename/node_name.go
"""

from __future__ import annotations

from collections.abc import Sequence

from ksched.framework import Action, ClusterEvent, Cycle, EventToRegister, Reject
from ksched.framework.events import NODE
from ksched.tables import NodeView, PodView

REASON = "node(s) didn't match the requested node name"


class NodeName:
    """Rejects every node but ``spec.nodeName``, where the pod sets one."""

    name = "NodeName"
    node_local = True
    ignores_amounts = True

    def signature(self, pod: PodView) -> str | None:
        return pod.info.spec.node_name

    def events_to_register(self) -> Sequence[EventToRegister]:
        return (EventToRegister(ClusterEvent(NODE, Action.ADD | Action.UPDATE)),)

    def filter(self, cycle: Cycle, pod: PodView, nodes: NodeView) -> list[Reject] | None:
        """Reject all other nodes as unresolvable."""
        if not pod.info.spec.node_name:
            return None
        return [Reject(nodes.names != pod.info.spec.node_name, REASON, resolvable=False)]

    def remedy(self, cycle: Cycle, pod: PodView, node: NodeView) -> list[str]:
        return [f"the pod's spec.nodeName is {pod.info.spec.node_name}"]
