"""Rewards: per step, or a metric of the finished run."""

from __future__ import annotations

import math
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path
from typing import Protocol

from ksched.errors import InputError
from ksched.framework import Decision
from ksched.report.analysis.primary import find_name
from ksched.report.data.results import InMemoryRun, Run, RunTables
from ksched.report.metrics.registry import Metric, all_metrics, find_metric
from ksched.runs.run_spec import RunOutput, RunSpec
from ksched.tables import NodeView

WAITING = "waiting"


@dataclass(frozen=True)
class Step:
    """The transition between two actions, passed to a custom reward function.

    Attributes:
        number: The step's number in the episode, from 1.
        decision: The action's result, with ``pod`` and ``node``.
        elapsed_s: Virtual time elapsed.
        waited_s: Wait accumulated by all pods during the step.
        waiting: The number of pending pods.
        pods: The total number of pods in the run.
        nodes: A live view of all nodes; read it before the next step.
    """

    number: int
    decision: Decision
    elapsed_s: float
    waited_s: float
    waiting: int
    pods: int
    nodes: NodeView = field(repr=False)


class Reward(Protocol):
    """The interface for step and terminal rewards."""

    def after(self, step: Step) -> float:
        """The reward for one choice."""

    def at_end(self, spec: RunSpec, output: Callable[[], RunOutput]) -> float:
        """Return the terminal reward."""


@dataclass(frozen=True)
class PerStep:
    """A function of the :class:`Step`."""

    function: Callable[[Step], float]

    def after(self, step: Step) -> float:
        """See :class:`Reward`."""
        return float(self.function(step))

    def at_end(self, spec: RunSpec, output: Callable[[], RunOutput]) -> float:
        """Nothing is added."""
        return 0.0


@dataclass(frozen=True)
class OfResults:
    """One number of a metric, negative where less is better."""

    metric: Metric
    part: str

    def after(self, step: Step) -> float:
        """The result tables are not there yet."""
        return 0.0

    def at_end(self, spec: RunSpec, output: Callable[[], RunOutput]) -> float:
        """The value over the finished run."""
        values = self.metric(RunTables(_finished_run(spec, output())))
        if self.part not in values:
            parts = ", ".join(f"{self.metric.name}.{part}" for part in values)
            raise InputError(
                f"the metric {self.metric.name!r} has several parts", where="reward", hint=f"one of {parts}"
            )
        value = values[self.part]
        if math.isnan(value):
            raise InputError(f"the metric {self.metric.name!r} is not defined for this run", where="reward")
        return -value if self.metric.better == "lower" else value


def waiting(step: Step) -> float:
    """Minus the time that pods waited, shared out over all pods of the run.

    Over an episode it adds up to minus the mean time in seconds that a pod waited for its node.
    """
    return -step.waited_s / step.pods


def reward_of(given: str | Callable[[Step], float]) -> Reward:
    """Resolve a reward; raise InputError if it is unknown or a metric without a direction."""
    if callable(given) and not isinstance(given, Metric):
        return PerStep(given)
    if given == WAITING:
        return PerStep(waiting)
    metric, part = _metric_named(given) if isinstance(given, str) else (given, "")
    if metric.better == "none":
        raise InputError(
            f"the metric {metric.name!r} does not declare whether lower or higher is better",
            where="reward",
            hint='define a custom metric with better="lower" or better="higher"',
        )
    return OfResults(metric, part)


def _metric_named(name: str) -> tuple[Metric, str]:
    """Resolve a metric and its part: ``imbalance_mean.gpu``, or ``file.py:function``."""
    if ":" in name:
        return find_metric(name, where="reward"), ""
    known = all_metrics()
    metric, part = find_name(name, known, where="reward")
    return known[metric], part


def _finished_run(spec: RunSpec, output: RunOutput) -> Run:
    """Wrap a run's in-memory tables for metrics."""
    return InMemoryRun(
        path=Path(spec.run_id),
        run_id=spec.run_id,
        axes=spec.axes,
        seed=spec.seed,
        trace=spec.trace,
        t_end_us=output.t_end_us,
        pending_time_meaningful=output.pending_time_meaningful,
        counts={name: table.num_rows for name, table in output.tables.items()},
        notes=output.notes,
        config=spec.config,
        tables=output.tables,
    )
