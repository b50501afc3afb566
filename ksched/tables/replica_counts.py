"""The number of each job's pods on each node."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

import numpy as np

from ksched.tables.arrays import Int64Array, add_count
from ksched.tables.column import NodeTableColumn
from ksched.tables.pod_view import PodView, SpecInfo


class ReplicaCounts(NodeTableColumn):
    """Counts the pods that are not terminating. A job is on few nodes, so the counts are sparse.

    ``index`` is the table's row of each node name.
    """

    def __init__(self, index: Mapping[str, int]) -> None:
        self._index = index
        self._by_job: dict[tuple[str, str], dict[str, int]] = {}

    def tracks(self, info: SpecInfo) -> bool:
        return True

    def hold_pod(self, row: int, node_name: str, pod: PodView, devices: tuple[int, ...], sign: int) -> None:
        if pod.terminating:
            return
        key = pod.namespace, pod.job
        by_node = self._by_job.setdefault(key, {})
        add_count(by_node, node_name, sign)
        if not by_node:
            del self._by_job[key]

    def jobs(self) -> list[tuple[str, str]]:
        """List the jobs that have a pod on some node."""
        return sorted(self._by_job)

    def of_groups(self, groups: Sequence[Sequence[tuple[str, str]]]) -> Int64Array:
        """Count the pods of each group of jobs, which have a namespace and a name, int64[groups, rows]."""
        counts = np.zeros((len(groups), len(self._index)), np.int64)
        for own, jobs in zip(counts, groups, strict=True):
            for job in jobs:
                if by_node := self._by_job.get(job):
                    own[list(map(self._index.__getitem__, by_node))] += list(by_node.values())
        return counts

    def grow(self, capacity: int) -> None:
        """Do nothing: a sparse map has no capacity."""

    def delete_row(self, row: int, count: int) -> None:
        """Do nothing: the counts are by name."""
