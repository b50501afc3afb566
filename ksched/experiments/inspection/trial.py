"""Count what the plugins of a run do in every one of its first decisions, and keep one as an example."""

from __future__ import annotations

from typing import NamedTuple

import pyarrow as pa

from ksched.common.garbage import rare_collections
from ksched.experiments.inspection.queries import explain_next
from ksched.experiments.inspection.session import RunSession
from ksched.framework.diagnostics.plugin_watch import deciding_points
from ksched.framework.explain.explanation import Explanation
from ksched.runs.recording.plugin_effects import count_effects, effects_table
from ksched.runs.run_spec import RunSpec

_PODS = 1000
_MAX_ATTEMPTS = 2 * _PODS
"""In a contended workload, waiting pods are tried again and again."""


class Trial(NamedTuple):
    """The first decisions of a run.

    Attributes:
        pods: The number of pods that they concern.
        effects: Rows of the table ``plugin_effects``.
        example: A late decision, if possible one among several nodes.
        own_points: The points of the user's plugins at which an effect is expected.
        warned: The plugins that read something that the input lacks.
    """

    pods: int
    effects: pa.Table
    example: Explanation | None
    own_points: dict[str, list[str]]
    warned: set[str]


class _CountingSession(RunSession):
    def trial(self) -> Trial:
        return self._on_route(self._trial)

    def _trial(self) -> Trial:
        simulation = self._simulation
        count_effects(simulation.frameworks(), share=1)
        pods: set[tuple[str, int]] = set()
        example = None
        for step in range(1, _MAX_ATTEMPTS + 1):
            if self.over or len(pods) == _PODS:
                break
            pod = self._held().pod
            pods.add((pod.workload, pod.index))  # a replacement is the same pod of the workload
            # An empty cluster shows little, and the end of a short run is not known in advance.
            candidate = explain_next(simulation, pod, self._held().attempts, ()) if step.bit_count() == 1 else None
            decision = self._step()
            if candidate is not None and (example is None or decision.feasible > 1):
                example = candidate
        own_points = deciding_points(simulation.plugins())
        effects = effects_table(simulation.frameworks(), simulation.cluster.features)
        return Trial(len(pods), effects, example, own_points, simulation.unknown_names.warned)


def first_decisions(spec: RunSpec) -> Trial:
    """Simulate the first pods of a run. Warnings of missing input are printed as they arise."""
    with rare_collections():
        return _CountingSession(spec).trial()
