"""NodePorts: two pods of one node cannot hold the same host port.

Upstream: pkg/scheduler/framework/plugins/nodeports/node_ports.go. Of init containers only sidecars
hold ports, since v1.34. 0.0.0.0 conflicts with every address.
"""

from __future__ import annotations

from collections.abc import Hashable, Sequence

from ksched.framework import DEFAULT_FEATURES, Action, ClusterEvent, Cycle, EventToRegister, Features, Status
from ksched.framework.events import NODE, POD
from ksched.objects import Pod
from ksched.objects.host_ports import ports_conflict
from ksched.tables import HostPort, NodeView, PodView
from ksched.tables.arrays import BoolArray
from ksched_plugins.kubernetes.pods_in_words import first

REASON = "node(s) didn't have free ports for the requested pod ports"


class NodePorts:
    """Rejects nodes on which one of the pod's host ports is taken; evicting the holder would help."""

    name = "NodePorts"
    node_local = True
    ignores_amounts = True

    def __init__(self, features: Features = DEFAULT_FEATURES) -> None:
        self._with_sidecars = features.sidecar_host_ports

    def signature(self, pod: PodView) -> Hashable:
        return self._ports(pod)

    def events_to_register(self) -> Sequence[EventToRegister]:
        """Retry when a pod releases one of the ports, or a node is added or updated."""
        return (
            EventToRegister(ClusterEvent(POD, Action.DELETE), self._held_a_port),
            EventToRegister(ClusterEvent(NODE, Action.ADD | Action.UPDATE)),
        )

    def pre_filter(self, cycle: Cycle, pod: PodView) -> Status | None:
        """Skip a pod without host ports."""
        return None if self._ports(pod) else Status.skip()

    def filter(self, cycle: Cycle, pod: PodView, nodes: NodeView) -> dict[str, BoolArray]:
        """Reject nodes with a port conflict; resolvable by preemption."""
        return {REASON: nodes.port_conflicts(self._ports(pod))}

    def remedy(self, cycle: Cycle, pod: PodView, node: NodeView) -> list[str]:
        """Report the ports that are taken, and by which pods."""
        remedies = []
        for port in self._ports(pod):
            if node.port_conflicts([port])[0]:
                holders = (
                    other for other in node.pods() if any(ports_conflict(port, taken) for taken in self._ports(other))
                )
                detail = ", a containerPort exposed by hostNetwork," if pod.spec.host_network else ""
                remedies.append(f"host port {port.port}/{port.protocol}{detail} is taken by {first(holders)}")
        return remedies

    def _ports(self, pod: PodView) -> tuple[HostPort, ...]:
        return (*pod.host_ports, *pod.info.sidecar_ports) if self._with_sidecars else pod.host_ports

    def _held_a_port(self, pod: PodView, old: Pod, new: None) -> bool:
        """Return whether the deleted pod held a requested port on a node (upstream: isSchedulableAfterPodDeleted)."""
        if not old.spec.node_name:
            return False
        held = self._ports(PodView(old))
        return any(ports_conflict(wanted, taken) for wanted in self._ports(pod) for taken in held)
