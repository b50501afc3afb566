"""Table ``decisions``: every scheduling attempt; table ``events``: events of pods that found no node."""

from __future__ import annotations

from array import array

import numpy as np
import pyarrow as pa

from ksched.framework import Decision, Rejection
from ksched.runs.recording.columns import BLOCK, ROWS, Labels, TableFile, integers
from ksched.runs.recording.decision_details import RejectionLog, TopLog


def main_reason(rejections: tuple[Rejection, ...]) -> str | None:
    """Return the main reason why a pod was not placed.

    Resolvable reasons come first (a selector mismatch is not one), then those that cover most nodes. Ties are broken
    by name.
    """
    if not rejections:
        return None
    counts: dict[tuple[bool, str], int] = {}
    for rejection in rejections:
        key = (rejection.resolvable, rejection.reason)
        counts[key] = counts.get(key, 0) + rejection.nodes
    return min(counts, key=lambda key: (not key[0], -counts[key], key[1]))[1]


class DecisionLog:
    """Decisions as flat columns; nested ones (top, rejections, victims) as values and offsets.

    Decisions are appended in blocks (see :mod:`ksched.runs.recording.columns`). With a ``file``, groups of ROWS are
    written there once more follow.

    ``nominated_node`` is the node chosen by preemption, ``victims`` ("namespace/name") are evicted for that; their
    own rows in the table ``pods`` have the outcome "preempted".
    """

    def __init__(self, file: TableFile | None = None) -> None:
        self._file = file
        self._flushed = 0
        self._unwritten: list[Decision] = []
        self._reset_columns()

    def _reset_columns(self) -> None:
        self._t_us = array("q")
        self._pods: list[str] = []
        self._workloads: list[str] = []
        self._attempt = array("q")
        self._outcomes = Labels()
        self._node: list[str | None] = []
        self._evaluated = array("q")
        self._feasible = array("q")
        self._score: list[int | None] = []
        self._tied = array("q")
        self._top = TopLog()
        # By number of the decision; few have any.
        self._nominated: dict[int, str] = {}
        self._victims: dict[int, tuple[str, ...]] = {}
        self._rejections = RejectionLog()

    def append(self, decision: Decision) -> None:
        """Record one attempt; the decision must not change afterwards."""
        self._unwritten.append(decision)
        if len(self._unwritten) == BLOCK:
            if self._file is not None and len(self._pods) >= ROWS:
                self._file.append(self._columns())
                self._flushed += len(self._pods)
                self._reset_columns()
            self._write()

    def _write(self) -> None:
        """Flush buffered decisions to the columns."""
        decisions, self._unwritten = self._unwritten, []
        pods = [decision.pod for decision in decisions]
        for number, decision in enumerate(decisions, start=len(self._pods)):
            if decision.nominated_node is not None:
                self._nominated[number] = decision.nominated_node
            if decision.victims:
                self._victims[number] = decision.victims
        self._top.extend(decisions)
        self._t_us.extend([decision.time_ns // 1000 for decision in decisions])
        self._pods.extend([pod.key for pod in pods])
        self._workloads.extend([pod.workload for pod in pods])
        self._attempt.extend([decision.attempt for decision in decisions])
        self._outcomes.extend([decision.outcome.value for decision in decisions])
        self._node.extend([decision.node for decision in decisions])
        self._evaluated.extend([decision.evaluated for decision in decisions])
        self._feasible.extend([decision.feasible for decision in decisions])
        self._score.extend([decision.score for decision in decisions])
        self._tied.extend([decision.tied for decision in decisions])
        self._rejections.extend(decisions)

    def finished(self) -> pa.Table | TableFile:
        """Return the complete table ``decisions``: in memory, or as a file if it is long."""
        if not self._flushed or self._file is None:
            return self.to_arrow()
        self._write()
        self._file.append(self._columns())
        self._file.close()
        return self._file

    def to_arrow(self) -> pa.Table:
        """Return the rows that are still in memory."""
        self._write()
        return self._columns()

    def _columns(self) -> pa.Table:
        decisions = range(len(self._pods))
        return pa.table(
            {
                "seq": pa.array(np.arange(self._flushed, self._flushed + len(self._pods))),
                "t_us": integers(self._t_us),
                "pod": pa.array(self._pods, pa.string()),
                "workload": pa.array(self._workloads, pa.string()),
                "attempt": integers(self._attempt, pa.int32()),
                "result": self._outcomes.to_arrow(),
                "node": pa.array(self._node, pa.string()),
                "evaluated": integers(self._evaluated, pa.int32()),
                "feasible": integers(self._feasible, pa.int32()),
                "score": pa.array(self._score, pa.int64()),
                "tied": integers(self._tied, pa.int32()),
                "top": self._top.to_arrow(),
                "rejections": self._rejections.to_arrow(),
                "nominated_node": pa.array(map(self._nominated.get, decisions), pa.string()),
                "victims": pa.array([self._victims.get(decision, ()) for decision in decisions], pa.list_(pa.string())),
            }
        )


class EventLog:
    """Events, each once with a count as the api-server's event series keep them; ``t_us`` is the first time."""

    def __init__(self) -> None:
        self._rows: dict[tuple[str, str, str, str], list[int]] = {}

    def append(self, t_us: int, kind: str, name: str, reason: str, message: str) -> None:
        """Record an event, or count one that was seen before."""
        row = self._rows.get((kind, name, reason, message))
        if row is None:
            self._rows[kind, name, reason, message] = [t_us, 1]
        else:
            row[1] += 1

    def to_arrow(self) -> pa.Table:
        """Return the table ``events``, in order of first occurrence."""
        keys = list(self._rows)
        values = list(self._rows.values())

        def text(position: int) -> pa.Array:
            return pa.array([key[position] for key in keys], pa.string())

        return pa.table(
            {
                "t_us": pa.array([t for t, _ in values], pa.int64()),
                "kind": text(0),
                "object": text(1),
                "reason": text(2),
                "message": text(3),
                "count": pa.array([n for _, n in values], pa.int32()),
            }
        )
