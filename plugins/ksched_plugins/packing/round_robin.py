"""RoundRobin: each pod takes the next node with free capacity, in the order of the node table."""

from __future__ import annotations

import numpy as np

from ksched.framework import Cycle
from ksched.tables import NodeView, PodView
from ksched.tables.arrays import Int64Array


class RoundRobin:
    """Takes the nodes in turn, in the order of the node table, and skips those on which the pod does not fit.

    A waiting pod takes the first node that becomes free. Under CyclicAssignment, it waits for its own.

    Source: the load balancing of textbooks; not the time slicing of the same name
    Claimed: equal numbers of pods on all nodes, for as long as none is full
    """

    name = "RoundRobin"
    score_is_pure = True
    follows_node_order = True

    def __init__(self) -> None:
        self._turn = 0
        self._next_row = 0

    def score(self, cycle: Cycle, pod: PodView, nodes: NodeView) -> Int64Array:
        """Give 100 to the first node after the one that was reserved last, int64[n]."""
        points = np.zeros(len(nodes), dtype=np.int64)
        if len(nodes):
            steps = (nodes.rows - self._next_row) % nodes.total_nodes
            points[steps.argmin()] = 100
        return points

    def reserve(self, cycle: Cycle, pod: PodView, node_name: str) -> None:
        """Pass the turn on. Score must not, since explanations call it and a sole feasible node is not scored."""
        cycle.state[self.name] = (self._turn, self._next_row)
        self._turn += 1
        self._next_row = cycle.node(node_name).numbers[0] + 1

    def unreserve(self, cycle: Cycle, pod: PodView, node_name: str) -> None:
        """Give the turn back. A gang that does not start returns to its earliest turn, in any order of its pods."""
        before = cycle.state.pop(self.name, None)
        if before is not None and before[0] < self._turn:
            self._turn, self._next_row = before
