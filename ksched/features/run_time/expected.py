"""What policies may expect of all run-time models together."""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial
from typing import NamedTuple

import numpy as np

from ksched.cluster.kubelet.execution.run_time_model import Machine, RunningPod, added_seconds, checked_speed, has_hooks
from ksched.cluster.kubelet.execution.work import Work
from ksched.errors import InputError
from ksched.features.run_time.models import MeasuredPairs
from ksched.features.run_time.node_speeds import TraceSpeeds
from ksched.framework.configure.global_generators import kept_generators
from ksched.framework.configure.own_models import OwnModel
from ksched.objects import Node
from ksched.tables import NODE, Memo, NodeTable, PodView
from ksched.tables.arrays import FloatArray, readonly
from ksched.tables.run_times import Pace
from ksched.tables.signals import shown_signals
from ksched.units import SECOND


class _Answers(NamedTuple):
    """A pod's speed and added seconds on each node, from the models that are called node by node."""

    speeds: FloatArray
    added_seconds: FloatArray


class ExpectedRunTimes:
    """What a policy sees: a pod's run time on each node, if it has no neighbours there.

    Args:
        of_trace: The speeds of the trace, if it has any.
        models: The others that depend on the node. They are asked once for each pod, node and :attr:`version`, and
            their draws leave the global random generators unchanged.
        work: That of the run.
        has_lockstep: Whether the pods of a gang run at the speed of the slowest.
    """

    def __init__(
        self, of_trace: TraceSpeeds | None, models: Sequence[object], work: Work, *, has_lockstep: bool
    ) -> None:
        own = next((model for model in models if isinstance(model, OwnModel)), None)
        self.has_lockstep = has_lockstep
        self._has_hooks = has_hooks(own)
        self._follows_run = self._has_hooks
        """Whether the answers depend on the time, or on the pods that have started and ended."""
        self.changes_with_time = self._has_hooks or (of_trace is not None and of_trace.has_signal)
        has_only_factors = of_trace is not None and of_trace.matrix is None
        self.depends_only_on_node = has_only_factors and not (models or self.changes_with_time)
        self._work = work
        self._of_trace = of_trace
        self._models = models
        self._with_speed = [model for model in models if hasattr(model, "speed")]
        self._own = own
        self._answers: Memo[tuple[object, ...], _Answers] = Memo()
        self._purity = None
        if own is not None:
            from ksched.features.run_time.purity import PurityCheck  # most runs need no cloudpickle

            self._purity = PurityCheck(own.instance, has_hooks=self._has_hooks)

    @property
    def version(self) -> object:
        return (self._work.read_ns(), self._work.hook_calls) if self._follows_run else None

    def read_ns(self) -> int:
        """Return the time for a model, whose answers from now on hold only for an instant."""
        self._follows_run = self.changes_with_time = True
        return self._work.read_ns()

    def expire_at(self, node: str, change_ns: int) -> None:
        """Let the schedulers ask again when a signal changes that an answer rests on."""
        self.changes_with_time = True
        shown_signals().report_at(change_ns)

    def finish(self) -> None:
        """Raise InputError if the questions of the policy have changed the user's model."""
        if self._purity is not None:
            self._purity.finish()

    def done_s(self, pod: PodView) -> float:
        return self._work.done(pod.uid) / SECOND

    def pace(self, pod: PodView, node: Node) -> Pace:
        speed = 1.0
        if self._of_trace is not None:
            speed = self._of_trace.speed(pod, Machine(node, (), self))
        if not self._models:
            return Pace(speed)
        ask = partial(self._paces, pod, [node], self._work.added_s(pod.uid))
        # Only a model with hooks is the run's own, and suffers from a question about a pod's actual node.
        [of_models] = self._purity.around(ask, 1) if self._purity and self._has_hooks else ask()
        return Pace(speed * of_models[0], of_models[1])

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
            ask = partial(self._paces, pod, table.nodes)
            paces = ask() if self._purity is None else self._purity.around(ask, table.n)
            speeds, added = np.array(paces, dtype=np.float64).reshape(-1, 2).T
            answers = self._answers[question, self.version] = _Answers(readonly(speeds), readonly(added))
        return answers

    def _paces(self, pod: PodView, nodes: Sequence[Node], added_s: float | None = None) -> list[tuple[float, float]]:
        """Ask for a pod's speed and added seconds on some nodes. A pod that has started has had its ``added_s``."""
        running = RunningPod(pod.pod)
        paces = []
        with kept_generators():
            for node in nodes:
                machine = Machine(node, [running], self)
                speed = 1.0
                for model in self._with_speed:
                    speed *= _speed_alone(model, running, machine)
                paces.append((speed, added_seconds(self._own, running, machine) if added_s is None else added_s))
        return paces


def _speed_alone(model: object, pod: RunningPod, node: Machine) -> float:
    try:
        return checked_speed(model, pod, node, [])
    except InputError:
        if isinstance(model, MeasuredPairs):  # the job does not run on this GPU model
            return 0.0
        raise
