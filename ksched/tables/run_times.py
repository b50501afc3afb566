"""How the view of nodes reaches the run-time model of the run that is being simulated."""

from __future__ import annotations

import math
from collections.abc import Callable
from typing import TYPE_CHECKING, NamedTuple, Protocol

from ksched.objects import Node
from ksched.objects.wellknown import SPEED_ANNOTATION
from ksched.tables.arrays import FloatArray
from ksched.tables.shown import Shown
from ksched.units import SECOND

if TYPE_CHECKING:
    from ksched.tables.node_table import NodeTable
    from ksched.tables.pod_view import PodView


class Pace(NamedTuple):
    """A pod's speed alone on one node, and the seconds that pass there before its work begins."""

    speed: float = 1.0
    added_s: float = 0.0


class Execution(NamedTuple):
    """How a pod works: it has done ``done_s`` seconds of work at speed 1, and goes on at ``speed`` from a time."""

    done_s: float
    speed: float
    works_from_ns: int


class Executor(Protocol):
    """What executes the pods of a replay. It tells their progress, and never how much work they have left."""

    def execution(self, uid: str) -> Execution | None:
        """Return how a pod works now; None until its process has started."""

    def head_start_s(self, pod: PodView) -> float:
        """Return the saved work that a pod begins with, less the overhead of its start."""

    def follow(self, listener: Callable[[str], object]) -> None:
        """Report the uid of each pod whose process starts, stops or changes its speed."""


class RunTimes(Protocol):
    """What is known in advance of a pod's run time on each node of a table, if it runs there alone."""

    depends_only_on_node: bool
    """Whether every pod has the annotated speed of its node."""

    @property
    def version(self) -> object:
        """The answers hold while this is equal and the nodes are unchanged."""

    def pace(self, pod: PodView, node: Node) -> Pace:
        """Answer for the node on which a pod is about to start."""

    def speeds(self, pod: PodView, table: NodeTable) -> FloatArray:
        """Return its speed on each node, float64[n]; 0 where it cannot run."""

    def added_seconds(self, pod: PodView, table: NodeTable) -> FloatArray:
        """Return the time that passes on each node before its work begins, float64[n]."""


_shown = Shown[RunTimes | None](None)
showing_run_times = _shown.showing


class ShownModel(NamedTuple):
    """The name of the user's run-time model, and the ``view`` of it that policies read."""

    name: str
    view: object


_model = Shown[ShownModel | None](None)
showing_model = _model.showing


def shown_model() -> ShownModel | None:
    """Return that of the present run; None unless it has a model of the user's."""
    return _model.value


class InputTimes(Protocol):
    """Where the outputs of the jobs that have ended are."""

    def ready_s(self, pod: PodView, table: NodeTable) -> FloatArray:
        """Return when the input from a pod's ended predecessors is on each node, float64[n]."""


_inputs = Shown[InputTimes | None](None)
showing_inputs = _inputs.showing


def shown_inputs() -> InputTimes | None:
    """Return those of the present run; None if no job depends on another."""
    return _inputs.value


def shown_run_times() -> RunTimes | None:
    """Return the model of the present run; None if no run time depends on its node."""
    return _shown.value


def pace_on(pod: PodView, node: Node) -> Pace:
    """Ask the present run's model about one node; without a model, read the node's annotation."""
    return Pace(annotated_speed(node)) if _shown.value is None else _shown.value.pace(pod, node)


def expected_execution(pod: PodView, table: NodeTable, node: str | None, done_s: float, now: int) -> Execution:
    """Return how a pod would work if its process started now on a node, which may have left the table."""
    pace = pace_on(pod, table.nodes[table.index[node]]) if node in table.index else Pace()
    return Execution(done_s, pace.speed, now + round(pace.added_s * SECOND))


def annotated_speed(node: Node) -> float:
    """Read a node's speed. Anyone may annotate a node, so text that is no speed counts as 1."""
    try:
        speed = float(node.metadata.annotations[SPEED_ANNOTATION])
    except (KeyError, ValueError):
        return 1.0
    return speed if 0 < speed < math.inf else 1.0
