"""When the pods that have a node are expected to end, where their speeds vary."""

from __future__ import annotations

from itertools import repeat
from math import inf
from typing import TYPE_CHECKING

import numpy as np

from ksched.tables import NodeTable, PodView
from ksched.tables.arrays import AnyArray, FloatArray
from ksched.tables.run_times import Executor, expected_execution
from ksched.units import SECOND

if TYPE_CHECKING:
    from ksched.framework.queue_view import RunningPods

_UNKNOWN = -1.0
_SPARE = 256


class ExecutedEnds:
    """The ends of pods at their present speeds. Each is kept until the ``executor`` reports a change."""

    def __init__(self, executor: Executor) -> None:
        self._executor = executor
        self._ends_s: dict[str, float] = {}
        executor.follow(lambda uid: self._ends_s.pop(uid, None))

    def of(self, pods: RunningPods, uids: AnyArray, work_s: FloatArray, table: NodeTable, now: int) -> FloatArray:
        """Return the ends in seconds, given each pod's estimated ``work_s``; infinite where it is stalled."""
        if len(self._ends_s) > 2 * len(uids) + _SPARE:  # most have ended
            self._ends_s.clear()
        ends_s = np.fromiter(map(self._ends_s.get, uids, repeat(_UNKNOWN)), np.float64, len(uids))
        for place in np.flatnonzero(ends_s == _UNKNOWN).tolist():
            ends_s[place] = self._end_s(pods[place], work_s.item(place), table, now)
        return ends_s

    def _end_s(self, pod: PodView, work_s: float, table: NodeTable, now: int) -> float:
        started = self._executor.execution(pod.uid)
        head_start_s = self._executor.head_start_s
        execution = started or expected_execution(pod, table, table.node_of(pod.uid), head_start_s(pod), now)
        left_s = max(work_s - execution.done_s, 0)
        # A stalled pod without an estimate stays NaN.
        seconds = left_s / execution.speed if execution.speed else left_s + inf
        end_s = execution.works_from_ns / SECOND + seconds
        if started is not None:
            self._ends_s[pod.uid] = end_s
        return end_s
