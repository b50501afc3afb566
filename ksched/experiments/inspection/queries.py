"""Explain the next decision of a simulation, with a copy of its plugins."""

from __future__ import annotations

from collections.abc import Collection, Iterable
from contextlib import closing, suppress
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING, NamedTuple

import pyarrow.compute as pc

from ksched.common.garbage import rare_collections
from ksched.experiments.inspection.reopen import RecordedRun, read_table
from ksched.framework import Cycle, Framework
from ksched.framework.configure.global_generators import kept_generators
from ksched.framework.configure.profile import Profile
from ksched.framework.decide.invoke import ignoring_division_by_zero
from ksched.framework.diagnostics.plugin_watch import unknown_names_of
from ksched.framework.explain.explain import explain
from ksched.framework.explain.explanation import Explanation
from ksched.framework.explain.twin import twin
from ksched.framework.protocols import is_shipped
from ksched.runs.direct.omitted import NeedsFullModel, unguarded_pod, watching_for_handovers
from ksched.runs.route import ReplayRoute
from ksched.runs.run_spec import RunSpec
from ksched.runs.simulation import Simulation
from ksched.tables import NodeTable, PodView
from ksched.tables.remedies import REPLAY

if TYPE_CHECKING:
    import pandas as pd


def detached(pod: PodView) -> PodView:
    """Return a view that can be read outside its run. A row of the direct path needs its cluster, and changes."""
    return PodView(unguarded_pod(pod.pod))


def explain_next(
    simulation: Simulation, pod: PodView, attempt: int, fit_on: Iterable[str], profile: Profile | None = None
) -> Explanation:
    """Explain what the run's policy, or another ``profile``, would now decide about a pod."""
    framework = simulation.scheduler.frameworks[pod.scheduler_name]

    def new_query() -> tuple[Framework, PodView, Cycle]:
        other = twin(framework, profile)
        return other, pod, other.new_cycle(pod, now=simulation.cluster.kernel.now, attempt=attempt)

    # A plugin that the query adds uses the caller's modules, and the run's own plugins use its copy.
    added = {plugin.cls for plugin in (profile or framework.profile).plugins()}
    added -= {plugin.cls for plugin in framework.profile.plugins()}
    modules = simulation.resumed() if all(map(is_shipped, added)) else simulation.showing_features()
    # What a query reads must not count as a read of the run.
    unknown = unknown_names_of([profile or framework.profile], simulation.known_names, REPLAY)
    # Two copies, because a stateful plugin may answer a second query differently.
    with modules, unknown, kept_generators(), framework.objects.plugin_values.paused():
        decider, _, cycle = new_query()
        explanation = explain(*new_query(), fit_on=fit_on, decision=decider.schedule(pod, cycle, top=5))
    explanation.decision.pod = detached(pod)
    return replace(explanation, pod=explanation.decision.pod)


class ExplainedDecision(NamedTuple):
    """An explanation and the state of the nodes before the decision; ``nodes`` is None without re-simulation."""

    explanation: Explanation
    nodes: pd.DataFrame | None


class LoopAnswers:
    """The explanations that the table loop gives in passing, of the attempts to place some pods at given times (us).

    Attributes:
        found: By pod and attempt.
    """

    def __init__(self, run: RecordedRun, wanted: Collection[tuple[str, int]], fit_on: tuple[str, ...] = ()) -> None:
        self.found: dict[tuple[str, int], ExplainedDecision] = {}
        self._run = run
        self._wanted = wanted
        self._fit_on = fit_on

    def watch(self, simulation: Simulation) -> None:
        """Collect them from a new simulation of the run."""
        if simulation.loop is not None:
            keys = read_table(self._run.folder, "pods", ["pod"])["pod"]
            for number in {pc.index(keys, key).as_py() for key, _ in self._wanted} - {-1}:
                simulation.loop.watch(number, partial(self._answer, simulation))

    def _answer(self, simulation: Simulation, pod: PodView) -> None:
        from ksched.experiments.inspection import frames

        table = simulation.scheduler.cache.table
        now_us = simulation.recorder.now_us
        if (pod.key, now_us) in self._wanted and _has_stored_pods(table, self._run, now_us):
            attempt = pod.earlier_attempts + 1
            explanation = explain_next(simulation, pod, attempt, self._fit_on)
            self.found[pod.key, attempt] = ExplainedDecision(explanation, frames.nodes(table))

    def replay(self, spec: RunSpec) -> None:
        """Collect them from a replay that records no decisions, and ends with the last of them."""
        with suppress(NeedsFullModel), rare_collections(), ignoring_division_by_zero, watching_for_handovers():
            simulation = Simulation.on(ReplayRoute(not_looped=None), spec.recording("none"), takes_samples=False)
            with closing(simulation.cluster) as cluster, simulation.resumed():
                if simulation.loop is not None:
                    self.watch(simulation)
                    end_ns = 1000 * (max(time_us for _, time_us in self._wanted) + 1)
                    cluster.kernel.call_at(end_ns, cluster.kernel.stop)
                    simulation.run()


def _has_stored_pods(table: NodeTable, run: RecordedRun, time_us: int) -> bool:
    """Return whether the nodes have the pods that a stored run had there at some point of an instant."""
    pods = read_table(run.folder, "pods", ["pod", "node", "t_scheduled_us", "t_end_us"])
    ends_us = pods["t_end_us"].fill_null(2**62)
    pods = pods.filter(pc.and_(pc.less_equal(pods["t_scheduled_us"], time_us), pc.greater_equal(ends_us, time_us)))
    stored = pods.to_pylist()
    possible = {(pod["pod"], pod["node"]) for pod in stored}
    certain = {(pod["pod"], pod["node"]) for pod in stored if time_us not in (pod["t_scheduled_us"], pod["t_end_us"])}
    return certain <= {(placed.pod.key, node) for node, placed in table.pods()} <= possible
