"""Start the pods that are older than a trace on their recorded nodes: the replay option ``start: recorded``."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from ksched.cluster.apiserver.server import ApiServer
from ksched.cluster.kubelet.node.admission import NodeAllocation, needs_of
from ksched.common.nouns import count
from ksched.objects import ObjectMeta, Pod
from ksched.objects.wellknown import COMPLETION_INDEX, WORKLOAD_ANNOTATION
from ksched.tables import NodeTable
from ksched.traces.replaying.replay import Arrival


class RecordedStart:
    """Creates the first pod of such a replica with its node, so no policy decides it. Its replacements are scheduled.

    It acts on admission, since a Job's template cannot give a node to one attempt alone.
    """

    def __init__(self, api: ApiServer, table: NodeTable) -> None:
        self._table = table
        self._nodes: dict[str, dict[int, str]] = {}
        """By workload and index, for the pods that are about to be created."""
        self._find: Callable[[str, None, str], Any] = api.lookup.find
        self._capacities: dict[str, NodeAllocation] = {}
        """Counts the pods that have just been admitted, which the scheduler's table may still lack."""
        self._time_ns = 0
        self._misfits = 0
        api.admission.assign_node = self._node_of

    def expect(self, arrival: Arrival) -> None:
        """Note the nodes of an arrival's pods, before it is submitted."""
        if arrival.time_ns > self._time_ns:  # other pods may have been scheduled since
            self._capacities.clear()
            self._time_ns = arrival.time_ns
        nodes = {index: node for index, node in zip(arrival.indexes, arrival.nodes, strict=True) if node}
        self._nodes.setdefault(arrival.workload, {}).update(nodes)

    def _node_of(self, pod: Pod, metadata: ObjectMeta) -> str | None:
        nodes = self._nodes.get(metadata.annotations.get(WORKLOAD_ANNOTATION, ""))
        if not nodes:
            return None
        # The replicas of a Deployment are alike, and have no index.
        node = nodes.pop(int(metadata.annotations.get(COMPLETION_INDEX, next(iter(nodes)))), None)
        # Only the scheduler can allocate a claim's devices, or release a gated pod.
        if pod.spec.resource_claims or pod.spec.scheduling_gates:
            return None
        return node if node and self._admits(node, pod) else None

    def _admits(self, name: str, pod: Pod) -> bool:
        """Return whether the node's kubelet would accept the pod. After an edit or a resize, it may not."""
        node = self._find("nodes", None, name)
        if node is None:
            return False
        if name not in self._capacities:
            self._capacities[name] = NodeAllocation(node)
            for placed in self._table.pods_on(name):
                self._capacities[name].take(needs_of(placed.pod.info.spec))
        needs = needs_of(pod.spec)
        if self._capacities[name].refusal(pod.spec, needs) is not None:
            self._misfits += 1
            return False
        self._capacities[name].take(needs)
        return True

    def warnings(self) -> list[str]:
        """Count the pods that could not begin on their recorded nodes."""
        if not self._misfits:
            return []
        return [f"{count(self._misfits, 'running pod')} did not fit the recorded node, and had to be scheduled"]
