"""Explain the next decision of a simulation, with a copy of its plugins."""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import closing
from typing import TYPE_CHECKING

import pyarrow.compute as pc

from ksched.common.garbage import rare_collections
from ksched.experiments.inspection.reopen import RecordedRun, read_table
from ksched.experiments.inspection.stored import TableRow
from ksched.framework import Cycle, Framework
from ksched.framework.configure.global_generators import kept_generators
from ksched.framework.configure.profile import Profile
from ksched.framework.decide.invoke import ignoring_division_by_zero
from ksched.framework.explain.explain import explain
from ksched.framework.explain.explanation import Explanation
from ksched.framework.explain.twin import twin
from ksched.framework.protocols import is_shipped
from ksched.runs.direct.omitted import NeedsFullModel, unguarded_pod, watching_for_handovers
from ksched.runs.route import Route
from ksched.runs.run_spec import RunSpec
from ksched.runs.simulation import Simulation
from ksched.tables import NodeTable, PodView

if TYPE_CHECKING:
    import pandas as pd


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
    # Two copies, because a stateful plugin may answer a second query differently.
    with modules, kept_generators(), framework.objects.plugin_values.paused():
        decider, _, cycle = new_query()
        return explain(*new_query(), fit_on=fit_on, decision=decider.schedule(pod, cycle, top=5))


class _Answered(BaseException):
    """Ends the replay. Its arguments are the answer."""


def explain_in_loop(
    run: RecordedRun, spec: RunSpec, binding: TableRow, fit_on: Iterable[str]
) -> tuple[Explanation, pd.DataFrame] | None:
    """Explain a stored ``binding`` from the table loop, which records no decision on its way there.

    Returns:
        The explanation and the nodes; None if the loop does not cover the run, or does not reach the stored state.
    """
    from ksched.experiments.inspection import frames

    def answer(pod: PodView) -> None:
        if (pod.key, pod.earlier_attempts + 1) != (binding["pod"], binding["attempt"]):
            return
        table = simulation.scheduler.cache.table
        if not _has_stored_pods(table, run, binding["t_us"]):
            raise NeedsFullModel("the state differs from the stored one")
        explanation = explain_next(simulation, pod, binding["attempt"], fit_on)
        explanation.decision.pod = PodView(unguarded_pod(pod.pod))
        raise _Answered(explanation, frames.nodes(table))

    number = pc.index(read_table(run.folder, "pods", ["pod"])["pod"], binding["pod"]).as_py()
    try:
        with rare_collections(), ignoring_division_by_zero, watching_for_handovers():
            simulation = Route(may_loop=True).simulation(spec.recording("none"), takes_samples=False)
            with closing(simulation.cluster), simulation.resumed():
                if simulation.loop is not None:
                    simulation.loop.watch(number, answer)
                    simulation.run()
    except _Answered as answered:
        explanation, nodes = answered.args
        return explanation, nodes
    except NeedsFullModel:
        pass
    return None


def _has_stored_pods(table: NodeTable, run: RecordedRun, time_us: int) -> bool:
    """Return whether the nodes have the pods that a stored run had there at some point of an instant."""
    pods = read_table(run.folder, "pods", ["pod", "node", "t_scheduled_us", "t_end_us"])
    ends_us = pods["t_end_us"].fill_null(2**62)
    pods = pods.filter(pc.and_(pc.less_equal(pods["t_scheduled_us"], time_us), pc.greater_equal(ends_us, time_us)))
    stored = pods.to_pylist()
    possible = {(pod["pod"], pod["node"]) for pod in stored}
    certain = {(pod["pod"], pod["node"]) for pod in stored if time_us not in (pod["t_scheduled_us"], pod["t_end_us"])}
    return certain <= {(placed.pod.key, node) for node, placed in table.pods()} <= possible
