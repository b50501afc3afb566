"""What policies may expect of all run-time models together."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import nullcontext
from typing import TYPE_CHECKING, NamedTuple

import numpy as np

from ksched.cluster.kubelet.execution.run_time_model import Machine, RunningPod, added_seconds, checked_speed, has_hooks
from ksched.cluster.kubelet.execution.work import Work
from ksched.errors import InputError
from ksched.features.run_time.models import MeasuredPairs
from ksched.features.run_time.node_speeds import TraceSpeeds
from ksched.objects import Node
from ksched.tables import NODE, Memo, NodeTable, PodView
from ksched.tables.arrays import FloatArray, readonly
from ksched.tables.run_times import Pace
from ksched.tables.signals import shown_signals

if TYPE_CHECKING:
    from ksched.features.run_time.model_copy import ModelCopy


class _Answers(NamedTuple):
    """A pod's speed and added seconds on each node, from the models that are called node by node."""

    speeds: FloatArray
    added_seconds: FloatArray


class ExpectedRunTimes:
    """What a policy sees: a pod's run time on each node, if it has no neighbours there.

    Args:
        of_trace: The speeds of the trace, if it has any.
        models: The built-in ones that depend on the node.
        copy: That of the user's model. All models are asked once for each pod, node and :attr:`version`.
        work: That of the run.
    """

    def __init__(
        self, of_trace: TraceSpeeds | None, models: Sequence[object], copy: ModelCopy | None, work: Work
    ) -> None:
        self._copy = copy
        self._own = None if copy is None else copy.model
        self._models = [*models, self._own] if has_node_questions(self._own) else models
        self._follows_run = has_hooks(self._own)
        """Whether the answers depend on the time, or on the pods that have started and ended."""
        has_only_factors = of_trace is not None and of_trace.matrix is None and not of_trace.has_signal
        self.depends_only_on_node = has_only_factors and not self._models
        self._work = work
        self._of_trace = of_trace
        self._with_speed = [model for model in self._models if hasattr(model, "speed")]
        self._answers: Memo[tuple[object, ...], _Answers] = Memo()

    @property
    def version(self) -> object:
        return (self._work.read_ns(), self._copy and self._copy.hook_calls) if self._follows_run else None

    def read_ns(self) -> int:
        """Return the time for a model, whose answers from now on hold only for an instant."""
        self._follows_run = True
        return self._work.read_ns()

    def expire_at(self, node: str, change_ns: int) -> None:
        """Let the schedulers ask again when a signal changes that an answer rests on."""
        shown_signals().report_at(change_ns)

    def pace(self, pod: PodView, node: Node) -> Pace:
        speed = 1.0
        if self._of_trace is not None:
            speed = self._of_trace.speed(pod, Machine(node, (), self))
        if not self._models:
            return Pace(speed)
        of_models = self._answer(pod, [node])
        return Pace(speed * of_models.speeds.item(), of_models.added_seconds.item())

    def speeds(self, pod: PodView, table: NodeTable) -> FloatArray:
        if self._of_trace is None:
            return self._ask(pod, table).speeds
        speeds = self._of_trace.speeds(pod, table)
        return speeds * self._ask(pod, table).speeds if self._models else speeds

    def added_seconds(self, pod: PodView, table: NodeTable) -> FloatArray:
        return self._ask(pod, table).added_seconds if self._models else np.zeros(table.n)

    def _ask(self, pod: PodView, table: NodeTable) -> _Answers:
        question = pod.uid, id(table), table.logs[NODE].position
        answers = self._answers.get((question, self.version))
        if answers is None:
            answers = self._answer(pod, table.nodes)
            self._answers[question, self.version] = answers  # which a model that reads the time has changed
        return answers

    def _answer(self, pod: PodView, nodes: Sequence[Node]) -> _Answers:
        """Ask for a pod's speed and added seconds on some nodes."""
        running = RunningPod(pod.pod)
        speeds = []
        added = []
        with nullcontext() if self._copy is None else self._copy.questions(pod.workload, len(nodes)):
            for node in nodes:
                machine = Machine(node, [running], self)
                speed = 1.0
                for model in self._with_speed:
                    speed *= _speed_alone(model, running, machine)
                speeds.append(speed)
                added.append(added_seconds(self._own, running, machine))
        return _Answers(readonly(np.array(speeds, dtype=np.float64)), readonly(np.array(added, dtype=np.float64)))


def has_node_questions(model: object) -> bool:
    """Return whether a model has a say in a pod's run time on one node."""
    return hasattr(model, "speed") or hasattr(model, "added_seconds")


def _speed_alone(model: object, pod: RunningPod, node: Machine) -> float:
    try:
        return checked_speed(model, pod, node, [])
    except InputError:
        if isinstance(model, MeasuredPairs):  # the job does not run on this GPU model
            return 0.0
        raise
