"""The speeds that a trace gives its pods on each node, and what policies may expect of all models together."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from math import prod
from typing import NamedTuple

import numpy as np

from ksched.cluster.kubelet.execution.work import Machine, RunningPod, RunTimeModel, added_seconds, checked_speed
from ksched.common.signals import SPEED
from ksched.errors import InputError
from ksched.features.run_time.models import MeasuredPairs
from ksched.framework.configure.global_generators import kept_generators
from ksched.objects import Node
from ksched.objects.wellknown import SPEED_COLUMN_LABEL
from ksched.runs.pod_rows import PodRowIndex
from ksched.tables import NODE, Memo, NodeTable, PodView
from ksched.tables.arrays import FloatArray, IntArray, readonly
from ksched.tables.run_times import Pace, annotated_speed
from ksched.tables.signals import shown_signals
from ksched.traces.speeds import speed_signal, stored_speeds
from ksched.traces.trace import Trace, column
from ksched.units import SECOND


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


class _Answers(NamedTuple):
    """A pod's speed and added seconds on each node, from the models that are called node by node."""

    speeds: FloatArray
    added_seconds: FloatArray


class ExpectedRunTimes:
    """What a policy sees: a pod's run time on each node, if it has no neighbours there.

    Args:
        of_trace: The speeds of the trace, if it has any.
        models: The others that depend on the node. They are asked once for each pod and node, and their draws leave
            the global random generators unchanged.
        has_lockstep: Whether the pods of a gang run at the speed of the slowest.
        done_ns: Returns the work that a pod has done, given its uid.
    """

    def __init__(
        self,
        of_trace: TraceSpeeds | None,
        models: Sequence[RunTimeModel],
        *,
        has_lockstep: bool,
        done_ns: Callable[[str], int],
    ) -> None:
        self.has_lockstep = has_lockstep
        self.reads_signals = of_trace is not None and of_trace.has_signal
        has_only_factors = of_trace is not None and of_trace.matrix is None
        self.depends_only_on_node = has_only_factors and not (models or self.reads_signals)
        self._done_ns = done_ns
        self._of_trace = of_trace
        self._models = models
        self._answers: Memo[tuple[str, int, int], _Answers] = Memo()

    def done_s(self, pod: PodView) -> float:
        return self._done_ns(pod.uid) / SECOND

    def _expire_at(self, change_ns: int) -> None:
        """Let the schedulers ask again when a signal changes that an answer rests on."""
        self.reads_signals = True
        shown_signals().report_at(change_ns)

    def pace(self, pod: PodView, node: Node) -> Pace:
        speed = 1.0
        if self._of_trace is not None:
            speed = self._of_trace.speed(pod, Machine(node, (), self._expire_at))
        if not self._models:
            return Pace(speed)
        with kept_generators():
            of_models = self._pace_of_models(RunningPod(pod.pod), node)
        return of_models._replace(speed=speed * of_models.speed)

    def _pace_of_models(self, pod: RunningPod, node: Node) -> Pace:
        machine = Machine(node, [pod], self._expire_at)
        speed = prod(_speed_alone(model, pod, machine) for model in self._models)
        return Pace(speed, sum(added_seconds(model, pod, machine) for model in self._models))

    def speeds(self, pod: PodView, table: NodeTable) -> FloatArray:
        if self._of_trace is None:
            return self._ask(pod, table).speeds
        speeds = self._of_trace.speeds(pod, table)
        return speeds * self._ask(pod, table).speeds if self._models else speeds

    def added_seconds(self, pod: PodView, table: NodeTable) -> FloatArray:
        return self._ask(pod, table).added_seconds if self._models else np.zeros(table.n)

    def _ask(self, pod: PodView, table: NodeTable) -> _Answers:
        key = pod.uid, id(table), table.logs[NODE].position
        if key not in self._answers:
            running = RunningPod(pod.pod)
            with kept_generators():
                paces = [self._pace_of_models(running, node) for node in table.nodes]
            speeds, added = np.array(paces, dtype=np.float64).reshape(-1, 2).T
            self._answers[key] = _Answers(readonly(speeds), readonly(added))
        return self._answers[key]


def _speed_alone(model: RunTimeModel, pod: RunningPod, node: Machine) -> float:
    if not hasattr(model, "speed"):
        return 1.0
    try:
        return checked_speed(model, "speed", f"for pod {pod.key} on {node.name}", pod, node, [])
    except InputError:
        if isinstance(model, MeasuredPairs):  # the job does not run on this GPU model
            return 0.0
        raise
