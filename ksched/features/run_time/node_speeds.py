"""The speeds that a trace gives its pods on each node."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

import numpy as np

from ksched.cluster.kubelet.execution.run_time_model import (
    Machine,
    RunningPod,
)
from ksched.common.signals import SPEED
from ksched.objects import Node
from ksched.objects.wellknown import SPEED_COLUMN_LABEL
from ksched.runs.pod_rows import PodRowIndex
from ksched.tables import NODE, NodeTable, PodView
from ksched.tables.arrays import FloatArray, IntArray, readonly
from ksched.tables.run_times import annotated_speed
from ksched.tables.signals import shown_signals
from ksched.traces.speeds import speed_signal, stored_speeds
from ksched.traces.trace import Trace, column


class _NodeColumns(NamedTuple):
    """The factor and the column of the matrix for each node of a table, as of a ``position`` of its change log."""

    table: NodeTable
    position: int
    factors: FloatArray
    columns: IntArray


class TraceSpeeds:
    """A node's factor, times its signal ``speed``, times the entry of the trace's matrix for the pod and the node."""

    def __init__(self, trace: Trace) -> None:
        self.matrix = stored_speeds(trace)
        self.has_signal = speed_signal(trace) is not None
        self.pods = PodRowIndex()
        self._matrix_rows = column(trace.pods, "speed_row", -1)
        self._nodes: _NodeColumns | None = None

    def speed(self, pod: PodView, node: Machine, neighbours: Sequence[RunningPod] = ()) -> float:
        speed = self.speed_on(pod, node.node)
        return speed * node.signal(SPEED) if self.has_signal else speed

    def speed_on(self, pod: PodView, node: Node) -> float:
        """Return :meth:`speed` without the signal."""
        factor = annotated_speed(node)
        row = self._row_of(pod)
        return factor if row is None else factor * float(row[_matrix_column(node)])

    def speeds(self, pod: PodView, table: NodeTable) -> FloatArray:
        """Return :meth:`speed` on every node of a table."""
        nodes = self._nodes
        if nodes is None or nodes.table is not table or nodes.position != table.logs[NODE].position:
            factors = readonly(np.array([annotated_speed(node) for node in table.nodes], dtype=np.float64))
            columns = np.array([_matrix_column(node) for node in table.nodes], dtype=np.intp)
            nodes = self._nodes = _NodeColumns(table, table.logs[NODE].position, factors, columns)
        row = self._row_of(pod)
        speeds = nodes.factors if row is None else nodes.factors * row[nodes.columns]
        return speeds * shown_signals().present(SPEED, table) if self.has_signal else speeds

    def _row_of(self, pod: PodView) -> FloatArray | None:
        if self.matrix is None:
            return None
        pod_row = self.pods.row_of(pod)
        if pod_row is None or self._matrix_rows[pod_row] < 0:
            return None
        row: FloatArray = self.matrix[self._matrix_rows[pod_row]]
        return row


def _matrix_column(node: Node) -> int:
    return int(node.metadata.labels.get(SPEED_COLUMN_LABEL, 0))
