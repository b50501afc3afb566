"""What an autoscaler shows its plugins: the offerings for pending pods, and a proposed consolidation."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

import numpy as np

from ksched.tables import NodeTable, NodeView, PodView
from ksched.tables.arrays import FloatArray, Int64Array


class Purchase(NamedTuple):
    """Buying ``nodes`` machines of the offering in ``row``, which would take ``pods``."""

    row: int
    nodes: int
    pods: Sequence[PodView]


class OfferingView(NodeView):
    """The machines that could be bought for some pending pods, one row for each offering.

    It has all columns of a :class:`~ksched.tables.NodeView`, such as ``price``, ``allocatable`` and ``label``. They
    describe one new machine, on which only DaemonSets run.

    Attributes:
        count: How many machines would be bought, int64[n]. Karpenter chooses them one by one.
        starting: The number of machines that are ordered and have not joined the cluster.
    """

    __slots__ = ("_purchases", "count", "starting")

    def __init__(self, table: NodeTable, purchases: Sequence[Purchase], starting: int = 0) -> None:
        super().__init__(table, [purchase.row for purchase in purchases])
        self._purchases = purchases
        self.count: Int64Array = np.array([purchase.nodes for purchase in purchases], dtype=np.int64)
        self.count.flags.writeable = False
        self.starting = starting

    def placed(self, resource: str) -> Int64Array:
        """The summed requests of the pending pods that the machines would take, int64[n]; ``"pods"`` counts them."""
        sums: dict[int, int] = {}
        for pods in (purchase.pods for purchase in self._purchases):
            if id(pods) not in sums:  # Karpenter's offerings share one list
                sums[id(pods)] = len(pods) if resource == "pods" else sum(pod.request(resource) for pod in pods)
        return np.array([sums[id(purchase.pods)] for purchase in self._purchases], dtype=np.int64)


@dataclass(frozen=True, slots=True, eq=False)
class ConsolidationProposal:
    """The removal of some nodes, whose pods fit elsewhere.

    Attributes:
        nodes: The nodes to remove.
        pods: The pods to evict, without those of DaemonSets. An empty node has none.
        replacement: The machine to buy in their place, as a view of one row; None if their pods need none.
        saving: The hourly price of the nodes less that of the replacement. Without prices, the number of nodes.
        now: The virtual time, in ns.
    """

    nodes: NodeView
    pods: tuple[PodView, ...]
    replacement: NodeView | None
    saving: float
    now: int
    _parse_time: Callable[[str], int] = field(repr=False)
    _disruption_costs: Callable[[], FloatArray] = field(repr=False)

    @property
    def running_s(self) -> FloatArray:
        """The seconds for which each of the ``pods`` has been on its node."""
        starts = (pod.start_ns(self._parse_time) for pod in self.pods)
        return np.array([0 if start is None else (self.now - start) / 1e9 for start in starts], dtype=np.float64)

    def disruption_cost(self, nodes: NodeView) -> FloatArray:
        """Karpenter's cost of removing each of the cluster's ``nodes``: 1, plus about 1 for each pod to evict."""
        return self._disruption_costs()[nodes.rows]
