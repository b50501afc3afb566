"""Follow the outputs of the jobs that have ended, to tell when another job's input is ready on a node."""

from __future__ import annotations

from typing import NamedTuple

import numpy as np

from ksched.cluster.kubelet.execution.work import Ran
from ksched.tables import NodeTable, PodView
from ksched.tables.arrays import FloatArray
from ksched.traces.replaying.dependencies import TraceJobGraph
from ksched.units import SECOND


class _Output(NamedTuple):
    """When a job ended, and the node that has all its output; None if its pods ran on several, or on none."""

    end_ns: int
    node: str | None


class InputTimes:
    """Data is on its job's node when that job ends, and on any other node a fixed time later.

    Attributes:
        workload_ids: The trace's ID of each workload that has arrived, by the name that its pods have.
    """

    def __init__(self, graph: TraceJobGraph) -> None:
        self._graph = graph
        self.workload_ids: dict[str, int] = {}
        self._nodes: dict[int, dict[tuple[str, int | None], str]] = {}
        """For each workload, the node on which each of its replicas ran last."""
        self._outputs: dict[int, _Output] = {}

    def ran(self, ran: Ran) -> None:
        """Note the node on which a pod has run."""
        workload = self.workload_ids.get(ran.pod.workload)
        if workload is not None:
            self._nodes.setdefault(workload, {})[ran.pod.workload, ran.pod.index] = ran.node

    def ended(self, workload: int, now: int) -> None:
        """Note that the last replica of a workload has ended."""
        nodes = set(self._nodes.pop(workload, {}).values())
        self._outputs[workload] = _Output(now, nodes.pop() if len(nodes) == 1 else None)

    def ready_ns(self, pod: PodView, node: str) -> int:
        """Return when the input from a pod's ended predecessors is on a node."""
        times = (end if own == node else end + transfer for (end, own), transfer in self._sources(pod))
        return max(times, default=0)

    def ready_s(self, pod: PodView, table: NodeTable) -> FloatArray:
        """Return :meth:`ready_ns` on each node of a table, in seconds."""
        ready = np.zeros(table.n, dtype=np.int64)
        for (end_ns, node), transfer_ns in self._sources(pod):
            arrivals = np.full(table.n, end_ns + transfer_ns)
            if node in table.index:
                arrivals[table.index[node]] = end_ns
            np.maximum(ready, arrivals, out=ready)
        return ready / SECOND

    def _sources(self, pod: PodView) -> list[tuple[_Output, int]]:
        """List the output of each ended predecessor, with the time of its transfer (ns)."""
        edges = self._graph.edges_into(self.workload_ids.get(pod.workload, -1))
        return [(self._outputs[source], 1000 * us) for source, us in edges if source in self._outputs]
