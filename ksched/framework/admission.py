"""A fast admission check that runs before a node event requeues a pending pod.

Upstream: pkg/scheduler/eventhandlers.go preCheckForNode and AdmissionCheck, v1.30. The rules are those of
NodeResourcesFit, NodeAffinity, NodeName, NodePorts and of NoSchedule taints, also where the profile disables them.
"""

from __future__ import annotations

import numpy as np

from ksched.objects import PODS, find_untolerated
from ksched.tables import NodeTable, NodeView, PodView


def admits(table: NodeTable, row: int, pod: PodView) -> bool:
    """Return whether ``pod`` would fit on the node of ``row`` as it is now, preemption aside."""
    node, spec = table.nodes[row], pod.spec
    if (spec.node_name and spec.node_name != node.metadata.name) or not spec.selects(node):
        return False
    # Upstream checks only NoSchedule here, unlike the TaintToleration plugin.
    if find_untolerated(node.spec.taints, pod.tolerations, ("NoSchedule",)) is not None:
        return False
    view = NodeView(table, np.array([row], dtype=np.intp))
    if pod.host_ports and view.port_conflicts(pod.host_ports)[0]:
        return False
    needs = [(PODS, 1), *((resource, amount) for resource, amount in pod.requests.items() if amount)]
    return all(view.free(resource)[0] >= amount for resource, amount in needs if not _devices_serve(resource, view))


def _devices_serve(resource: str, node: NodeView) -> bool:
    """Return whether the node provides the resource through devices; their number is checked later."""
    return node.served(resource) and not node.allocatable(resource)[0]
