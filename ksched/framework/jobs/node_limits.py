"""The filter through which a job plan restricts the nodes of its pods."""

from __future__ import annotations

from collections.abc import Hashable
from typing import NamedTuple

import numpy as np

from ksched.framework.cycle import Cycle
from ksched.framework.protocols import Reject
from ksched.framework.status import Status
from ksched.tables import NodeTable, NodeView, PodView
from ksched.tables.arrays import BoolArray

_SKIP = Status.skip()


class NodeLimits(NamedTuple):
    """How many of the pods ``uids`` each named node may receive."""

    counts: dict[str, int]
    uids: list[str]
    table: NodeTable

    def exhausted(self) -> BoolArray:
        """Return the nodes that may receive no more of them, bool[nodes]."""
        left, index = dict(self.counts), self.table.index
        for node in map(self.table.node_of, self.uids):
            if node in left:
                left[node] -= 1
        mask = np.ones(self.table.n, dtype=np.bool_)
        mask[[index[node] for node, count in left.items() if count > 0 and node in index]] = False
        return mask


class PlannedNodes:
    """Keeps pods on the nodes that the job policy allows. Profiles with a job policy get it automatically."""

    name = "PlannedNodes"

    def __init__(self) -> None:
        self.limits: dict[str, NodeLimits] = {}
        """By uid."""

    def pre_filter(self, cycle: Cycle, pod: PodView) -> Status | None:
        return None if pod.uid in self.limits else _SKIP

    def filter(self, cycle: Cycle, pod: PodView, nodes: NodeView) -> list[Reject]:
        exhausted = nodes.of_rows(self.limits[pod.uid].exhausted())
        return [Reject(exhausted, "node(s) were excluded by the job policy's plan", resolvable=False)]

    def sign_pod(self, pod: PodView) -> Hashable | None:
        return None if pod.uid in self.limits else ()
