"""Empty nodes of a real cluster, where each move restarts a pod: few replicas at a time, and each pod only once."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING

import numpy as np

from ksched.framework.jobs.move_check import MoveCheck
from ksched.framework.jobs.moves import undo_moves
from ksched.framework.jobs.owners import Owners
from ksched.tables.arrays import BoolArray, IntArray

if TYPE_CHECKING:
    from ksched.framework.jobs.plan import JobPlan


class StagedMoves:
    """The moves of one plan."""

    def __init__(self, plan: JobPlan, owners: Owners) -> None:
        self._plan = plan
        self._owners = owners
        self._evicted: Counter[str | None] = Counter()
        """The number of moved pods, by workload."""

    def may_move(self, rows: Sequence[int]) -> bool:
        """Return whether nothing protects these jobs from a move."""
        check = MoveCheck(self._plan, rows)
        return all(check.add(self._plan.jobs.record(row)) is None for row in rows)

    def move(self, rows: Sequence[int], ranked: IntArray, staying: BoolArray) -> list[int] | None:
        """Move as many of the jobs as their workloads can spare, and return those. None if they do not all fit.

        Args:
            rows: The jobs.
            ranked: The destinations, the least likely to be emptied first. As few as possible are offered.
            staying: The nodes that will not be emptied, bool[nodes]. They lead the ranking, and are always offered.
        """
        plan = self._plan
        has_room = np.logical_or.reduce([plan.room(row) > 0 for row in rows])
        for among in _growing_sets(ranked[has_room[ranked]], staying):
            if plan.move(rows, among=among):
                break
        else:
            return None
        spared = [row for row in rows if self._count_if_spared(row)]
        if len(spared) == len(rows):
            return spared
        undo_moves(plan, rows)
        if spared and plan.move(spared, among=among):
            return spared
        return []

    def _count_if_spared(self, row: int) -> bool:
        """Count a job's pods as evicted if their workloads can spare them, and return whether they can."""
        job = self._plan.jobs.record(row)
        evicted = self._evicted.copy()
        for uid, node in job.nodes.items():
            pod = job.pods[uid]
            allowance = self._owners.allowance(pod.pod)
            if allowance is None:
                continue
            evicted[allowance.workload] += 1
            if evicted[allowance.workload] > allowance.evictions:
                reason = "half of the replicas of its workload have to be ready"
                self._plan.planner.log_warning(f"{pod.key} stays on {node} in this round: {reason}")
                return False
        self._evicted = evicted
        return True


def _growing_sets(ranked: IntArray, staying: BoolArray) -> Iterator[BoolArray]:
    """Yield masks of ever more of the first nodes, ending with all of them."""
    least = max(int(staying[ranked].sum()), 1)
    added = 0
    while len(ranked):
        among = np.zeros_like(staying)
        among[ranked[: least + added]] = True
        yield among
        if least + added >= len(ranked):
            return
        added += max(added // 2, 1)
