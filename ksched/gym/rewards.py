"""Rewards: per step, or a metric of the finished run."""

from __future__ import annotations

import math
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field, replace
from functools import cached_property
from typing import Any

import numpy as np

from ksched.errors import InputError
from ksched.experiments.plan import Plan
from ksched.experiments.study.metrics import experiment_metrics, require_values
from ksched.framework import Decision
from ksched.gym import levels
from ksched.question import MEAN_JCT, MEAN_WAIT, NODES_IN_USE
from ksched.report.analysis.judge import ACCEPTED, UPTIME_TOLERANCE, Gap, Shortfall, judge
from ksched.report.analysis.limits import Limits, Tolerance
from ksched.report.analysis.measures import Records
from ksched.report.analysis.primary import NamedMetrics, find_name
from ksched.report.analysis.rules import Conflict
from ksched.report.analysis.unmeasured import Overall, charge, over_all_jobs
from ksched.report.analysis.work import work_of
from ksched.report.data.counting import measured_alike, time_within
from ksched.report.data.measured_time import measured_time, weights_by_load
from ksched.report.data.occupancy import cluster_states, usage_states
from ksched.report.data.results import SEED_AXIS, InMemoryRun, RunTables, once_a_run
from ksched.report.metrics.needs import TIMED
from ksched.report.metrics.registry import (
    Metric,
    all_metrics,
    find_metric,
    is_shipped,
    shipped_metrics,
)
from ksched.runs.run_spec import RunOutput, RunSpec
from ksched.runs.simulation import Simulation, simulate
from ksched.tables import NodeView
from ksched.units import SECOND, US_PER_HOUR

WAITING = "waiting"
_PENALTY = 10
_EACH_STEP = "step:"


@dataclass(frozen=True)
class Step:
    """The transition between two actions, passed to a custom reward function.

    Attributes:
        number: The step's number in the episode, from 1.
        decision: The action's result, with ``pod`` and ``node``; None if the agent chooses jobs.
        elapsed_s: Virtual time elapsed.
        waited_s: Wait accumulated by all pods during the step.
        waiting: The number of pending pods.
        pods: The total number of pods in the run.
        nodes: A live view of all nodes; read it before the next step.
        job: The name of the job that the action started, if the agent chooses jobs.
    """

    number: int
    decision: Decision | None
    elapsed_s: float
    waited_s: float
    waiting: int
    pods: int
    nodes: NodeView = field(repr=False)
    job: str | None = None


@dataclass
class Reference:
    """The run of an episode without the agent. ``experiment`` has further keys, such as the power model."""

    spec: RunSpec
    experiment: Mapping[str, Any]
    limits: Limits

    @cached_property
    def tables(self) -> RunTables:
        """Its result tables, for which it is simulated."""
        return self.measured(simulate(self.spec, lambda done, total: None))

    def measured(self, output: RunOutput) -> RunTables:
        """Return the tables of this run, or of the agent's."""
        # Without a seed, it has all windows of its replay.
        axes = {axis: value for axis, value in self.spec.axes.items() if axis != SEED_AXIS}
        run = InMemoryRun.of(self.spec, output, axes)
        return RunTables(measured_alike([replace(run, experiment=self.experiment)])[0])


@dataclass
class Episode:
    """An episode that has ended, and the sum of its rewards so far."""

    simulation: Simulation
    earned: float
    is_truncated: bool
    without_agent: Reference

    @cached_property
    def tables(self) -> RunTables:
        """Its result tables."""
        return self.without_agent.measured(self.simulation.output())

    @property
    def reference(self) -> RunTables:
        """Those of the same run without the agent."""
        return self.without_agent.tables

    def gap(self, metric: Metric, is_ahead: Callable[[], bool]) -> Gap | None:
        """Return what keeps the agent from winning against the reference in a metric.

        The reference is simulated only if the agent may have done less work, or a limit may apply.
        """
        limits = self.without_agent.limits
        rows = [row for row in limits.rows if row.applies_to(metric)]
        ledger = self.simulation.recorder.ledger
        if ledger is None:  # without times, the work is what the agent's reward measures
            limits = limits._replace(work=Tolerance(math.inf))
        if not rows and (ledger is None or ledger.all_completed):
            return None
        records = Records()
        records.add("", "reference", "", self.reference, limits)
        records.add("", "agent", "", self.tables, limits)
        gap = judge(records.of("agent", ""), records.of("reference", ""), metric if is_ahead() else None, limits)
        # Both runs have the same plugins, so an input that these lack favours neither.
        return None if isinstance(gap, Conflict) else gap


class Reward:
    """The rewards of an episode; by default there are none."""

    @property
    def reads_decisions(self) -> bool:
        """Whether it may need the table of decisions, which takes time to record."""
        return False

    def after(self, step: Step) -> float:
        """Return the reward for one choice."""
        return 0.0

    def at_end(self, episode: Episode) -> float:
        """Return the terminal reward."""
        return 0.0


@dataclass(frozen=True)
class PerStep(Reward):
    """A function of the :class:`Step`."""

    function: Callable[[Step], float]

    def after(self, step: Step) -> float:
        """See :class:`Reward`."""
        reward = self.function(step)
        try:
            return float(reward)
        except (TypeError, ValueError):
            raise InputError(f"the function returned {reward!r}, expected a number", where="reward") from None


class Waiting(Reward):
    """Minus the time that pods waited, shared out over all pods of the run."""

    def after(self, step: Step) -> float:
        """Over an episode this adds up to minus the mean time in seconds that a pod waited for its node."""
        return -step.waited_s / step.pods

    def at_end(self, episode: Episode) -> float:
        """Penalize a gap. At a horizon, jobs that are not done could still run, and have paid for waiting."""

        def reference() -> float:
            replicas = episode.reference.replicas
            return -float(replicas["wait_s"].sum()) / len(replicas)

        gap = episode.gap(shipped_metrics()[MEAN_WAIT], lambda: episode.earned > reference())
        if episode.is_truncated and isinstance(gap, Shortfall) and gap.measure != ACCEPTED:
            own, other = (work_of(tables.replay).uptime for tables in (episode.tables, episode.reference))
            gap = gap if own < other * (1 - UPTIME_TOLERANCE) else None
        return 0.0 if gap is None else _penalized(episode.earned, reference()) - episode.earned


@dataclass(frozen=True)
class OfResults(Reward):
    """One number of a metric, negative where less is better."""

    metric: Metric
    part: str

    @property
    def reads_decisions(self) -> bool:
        """Only a user's metric may."""
        return not is_shipped(self.metric)

    def at_end(self, episode: Episode) -> float:
        """The value over the finished run, with a penalty for a gap and a charge for unmeasured jobs."""
        if not self._has_gap(episode):
            return self._signed(episode.tables) - abs(self._charge(episode))
        reference = self._signed(episode.reference)
        try:
            return _penalized(self._signed(episode.tables), reference)
        except InputError:  # no job ran
            return _penalized(reference, reference)

    def _has_gap(self, episode: Episode) -> bool:
        def is_ahead() -> bool:
            own, other = (self.metric(run).get(self.part, math.nan) for run in (episode.tables, episode.reference))
            return own < other if self.metric.better == "lower" else own > other

        return episode.gap(self.metric, is_ahead) is not None

    def _charge(self, episode: Episode) -> float:
        def overall(run: RunTables) -> Overall | None:
            return over_all_jobs([self.metric], run).get((self.metric.name, self.part))

        if (own := overall(episode.tables)) is None:
            return 0.0
        value, reference = (self.metric(run).get(self.part, math.nan) for run in (episode.tables, episode.reference))
        return charge(self.metric, {"": (value, own)}, {"": (reference, overall(episode.reference))})

    def _signed(self, tables: RunTables) -> float:
        values = self.metric(tables)
        if values and self.part not in values:
            raise _several_parts(self.metric, values)
        value = values.get(self.part, math.nan)
        if math.isnan(value):
            raise InputError(f"the metric {self.metric.name!r} is not defined for this run", where="reward")
        return -value if self.metric.better == "lower" else value


class Stepwise(OfResults):
    """A metric of which each step gets the part that falls into its time. The sum is that of :class:`OfResults`."""

    def follow(self, simulation: Simulation) -> levels.Level | None:
        """Begin to measure a run, if the steps themselves do not show what the metric needs."""
        level = _STEPWISE[self.metric.name][1]
        return None if level is None else level(simulation, self.part)

    def accrued(self, level: levels.Level, step: Step, reference: Reference) -> float:
        """Return the reward for the level since the last step."""
        raise NotImplementedError

    def at_end(self, episode: Episode) -> float:
        """Settle what no step has covered, such as a penalty or gangs."""
        if episode.is_truncated and not self._can_settle(episode):
            return 0.0
        return super().at_end(episode) - episode.earned

    def _can_settle(self, episode: Episode) -> bool:
        """Return whether the metric has a value, for which the horizon may have come too early."""
        judged = episode.reference if self._has_gap(episode) else episode.tables
        return not math.isnan(self.metric(judged).get(self.part, math.nan))


class _TimeAverage(Stepwise):
    def accrued(self, level: levels.Level, step: Step, reference: Reference) -> float:
        """Sum the level over the measured time, and divide by the reference's divisor."""
        time = measured_time(reference.tables)
        periods = time.periods
        if time.is_open:  # this episode may last longer than the reference
            periods = [(periods[0][0], np.iinfo(np.int64).max)]
        edges_ns, values = level.take()
        durations_us = time_within(periods, edges_ns[:-1] / 1000, edges_ns[1:] / 1000)
        return -float(values @ durations_us) / max(self._divisor(reference.tables), 1)

    def _divisor(self, reference: RunTables) -> float:
        return measured_time(reference).length_us


class _Total(_TimeAverage):
    def _divisor(self, reference: RunTables) -> float:
        return US_PER_HOUR


class _LoadAverage(_TimeAverage):
    """A mean that is weighted by the load, which the level includes."""

    def _divisor(self, reference: RunTables) -> float:
        return _total_load(reference, self.part, self.metric.name == _USAGE_IMBALANCE)


@once_a_run
def _total_load(run: RunTables, resource: str, is_of_usage: bool) -> float:
    states = usage_states(run.replay) if is_of_usage else cluster_states(run.replay)
    loads = np.asarray(states[f"load_{resource}"])
    return float(weights_by_load(run, states["t_us"], states["t_us"], loads).sum())


class _TimeOfJobs(Stepwise):
    def after(self, step: Step) -> float:
        """Share the waits out over all pods."""
        return -step.waited_s / step.pods

    def accrued(self, level: levels.Level, step: Step, reference: Reference) -> float:
        """Do so with the time that pods ran."""
        edges_ns, values = level.take()
        return -float(values @ np.diff(edges_ns)) / SECOND / step.pods


class _Makespan(Stepwise):
    def after(self, step: Step) -> float:
        """Charge the time that has passed."""
        return -step.elapsed_s


_USAGE_IMBALANCE = "usage_imbalance"
_STEPWISE: dict[str, tuple[type[Stepwise], type[levels.Level] | None]] = {
    MEAN_WAIT: (_TimeOfJobs, None),
    MEAN_JCT: (_TimeOfJobs, levels.PlacedPods),
    "makespan": (_Makespan, None),
    NODES_IN_USE: (_TimeAverage, levels.NodesInUse),
    "capacity_in_use": (_TimeAverage, levels.CapacityInUse),
    "cost_in_use": (_TimeAverage, levels.CostInUse),
    "node_hours_in_use": (_Total, levels.NodesInUse),
    "capacity_hours_in_use": (_Total, levels.CapacityInUse),
    "total_cost_in_use": (_Total, levels.CostInUse),
    "imbalance_mean": (_LoadAverage, levels.Imbalance),
    _USAGE_IMBALANCE: (_LoadAverage, levels.UsageImbalance),
}
"""The metrics that can be paid at each step, and what a run has to follow for that."""


def _penalized(own: float, reference: float) -> float:
    """Return a value far below both the agent's return and that of the policy's own scores."""
    return min(own, reference) - _PENALTY * max(abs(own), abs(reference), 1.0)


def primary_reward(name: str, plan: Plan) -> Reward:
    """Return the reward for a study's primary metric, at each step if the metric and the replay allow that."""
    known, (resolved,) = experiment_metrics(plan.experiment, named=[name], where="reward")
    metric_name, _, part = resolved.partition(".")
    metric = known[metric_name]
    is_timed = all(spec.config["replay"]["mode"] == "timestamp" for spec in plan.selected)
    if is_timed and metric.name in _STEPWISE and is_shipped(metric):
        return _stepwise(metric, part, plan)
    return _of_metric(metric, part, plan)


def reward_of(given: str | Callable[[Step], float], plan: Plan) -> Reward:
    """Resolve a reward; raise InputError if it is unknown, has no direction, or needs what a plan's runs lack."""
    if callable(given) and not isinstance(given, Metric):
        return PerStep(given)
    if given == WAITING:
        return Waiting()
    if not isinstance(given, str | Metric):
        raise InputError(f"expected {WAITING!r}, a metric or a function of the step, not {given!r}", where="reward")
    if isinstance(given, str) and given.startswith(_EACH_STEP):
        return _stepwise(*_metric_named(given.removeprefix(_EACH_STEP)), plan)
    metric, part = _metric_named(given) if isinstance(given, str) else (given, "")
    return _of_metric(metric, part, plan)


def _of_metric(metric: Metric, part: str, plan: Plan) -> OfResults:
    if metric.better == "none":
        raise InputError(
            f"the metric {metric.name!r} does not declare whether lower or higher is better",
            where="reward",
            hint='define a custom metric with better="lower" or better="higher"',
        )
    _require_value(metric, part, plan)
    return OfResults(metric, part)


def _stepwise(metric: Metric, part: str, plan: Plan) -> Stepwise:
    if metric.name not in _STEPWISE:
        raise InputError(f"only {', '.join(_STEPWISE)} can be paid at each step", where="reward")
    _require_value(replace(metric, needs=(*metric.needs, TIMED)), part, plan)
    return _STEPWISE[metric.name][0](metric, part)


def _require_value(metric: Metric, part: str, plan: Plan) -> None:
    name = f"{metric.name}.{part}".removesuffix(".")
    require_values(plan, NamedMetrics({metric.name: metric}, (name,)), "reward")
    if metric.parts and part not in metric.parts:
        raise _several_parts(metric, metric.parts)


def _several_parts(metric: Metric, parts: Iterable[str]) -> InputError:
    names = ", ".join(f"{metric.name}.{part}" for part in parts)
    return InputError(f"the metric {metric.name!r} has several parts", where="reward", hint=f"one of {names}")


def _metric_named(name: str) -> tuple[Metric, str]:
    """Resolve a metric and its part: ``imbalance_mean.gpu``, or ``file.py:function``."""
    if ":" in name:
        return find_metric(name, where="reward"), ""
    known = all_metrics()
    metric, part = find_name(name, known, where="reward")
    return known[metric], part
