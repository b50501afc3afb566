"""Nominated pods: pending pods that have preempted others on a node and are not yet bound.

Others of lower priority must not take that capacity, so filters run twice on such nodes: once with the nominated
pods counted as running there and once without (upstream: pkg/scheduler/internal/queue nominator, framework/runtime
RunFilterPluginsWithNominatedPods).
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable

import numpy as np

from ksched.tables import NodeTable, PodView
from ksched.tables.arrays import BoolArray, IntArray
from ksched.tables.changes import ChangeLog


class Nominator:
    """Nominated pods by node, in nomination order.

    ``alive(pod)`` returns whether a pod is still pending: one that was deleted or bound meanwhile is not nominated.
    ``log`` has the rows of ``table`` whose nominations changed.
    """

    def __init__(self, table: NodeTable, alive: Callable[[PodView], bool] = lambda pod: True) -> None:
        self.log = ChangeLog()
        self._table = table
        self._alive = alive
        self._pods: dict[str, dict[str, PodView]] = {}
        self._node_of: dict[str, str] = {}
        self._priorities: Counter[int] = Counter()
        self._highest: int | None = None
        self._has_any: BoolArray = np.zeros(0, dtype=np.bool_)
        self._structure = -1

    def add(self, pod: PodView, node_name: str | None = None) -> None:
        """Nominate ``pod`` to ``node_name`` ("" for none any more), or to the node its status names (None)."""
        if pod.uid in self._node_of:
            self.remove(pod.uid)
        chosen = pod.nominated_node if node_name is None else node_name
        if not chosen or not self._alive(pod):
            return
        self._node_of[pod.uid] = chosen
        self._pods.setdefault(chosen, {})[pod.uid] = pod
        self._count(pod.priority, 1)
        self._touch(chosen)

    def update(self, old: PodView, new: PodView) -> None:
        """Update a pending pod's nomination.

        While neither version's status names a node, an in-memory nomination is kept: the update was sent before the
        nomination reached the api-server.
        """
        named = old.pod.status.nominated_node_name or new.pod.status.nominated_node_name
        self.add(new, None if named else self._node_of.get(old.uid))

    def remove(self, uid: str) -> None:
        """Remove a pod's nomination, if any."""
        node_name = self._node_of.pop(uid, None)
        if node_name is None:
            return
        on_node = self._pods[node_name]
        self._count(on_node.pop(uid).priority, -1)
        if not on_node:
            del self._pods[node_name]
        self._touch(node_name)

    def node_of(self, uid: str) -> str | None:
        """Return the node a pod is nominated to."""
        return self._node_of.get(uid)

    def pods_on(self, node_name: str) -> list[PodView]:
        """Return pods nominated to a node, longest nominated first."""
        return list(self._pods.get(node_name, {}).values())

    def rivals(self, pod: PodView, node_name: str) -> list[PodView]:
        """Return other pods nominated to a node that ``pod`` has to yield to: those of at least its priority."""
        on_node = self._pods.get(node_name)
        if not on_node:
            return []
        return [other for other in on_node.values() if other.priority >= pod.priority and other.uid != pod.uid]

    def concerns(self, pod: PodView) -> bool:
        """Return whether there is any nominated pod ``pod`` might have to yield to."""
        return self._highest is not None and self._highest >= pod.priority

    def nodes(self) -> list[str]:
        """Return names of the nodes with nominated pods, longest nominated first."""
        return list(self._pods)

    def row_of(self, uid: str) -> int | None:
        """Return the row of the node that a pod is nominated to, if the table has it."""
        return self._table.index.get(self._node_of.get(uid, ""))

    def rows(self) -> IntArray:
        """Return the rows of the table with nominated pods, ascending."""
        index = self._table.index
        return np.array(sorted(index[name] for name in self._pods if name in index), dtype=np.intp)

    def any_on(self, rows: IntArray) -> BoolArray:
        """Return which of ``rows`` have nominated pods, bool[k]."""
        if self._structure != self._table.structure:
            self._structure = self._table.structure
            self._has_any = np.zeros(self._table.n, dtype=np.bool_)
            self._has_any[self.rows()] = True
        return self._has_any[rows]

    def _count(self, priority: int, sign: int) -> None:
        self._priorities[priority] += sign
        if not self._priorities[priority]:
            del self._priorities[priority]
        self._highest = max(self._priorities, default=None)

    def _touch(self, node_name: str) -> None:
        row = self._table.index.get(node_name)
        if row is not None:
            self.log.touch(row)
            if self._structure == self._table.structure:
                self._has_any[row] = node_name in self._pods
