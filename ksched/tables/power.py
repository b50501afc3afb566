"""A node's power as one function of the node view: by the built-in curves, or by a user's model."""

from __future__ import annotations

import math
from typing import Any

import numpy as np

from ksched.common.power import DEFAULT_POWER, EnergyOptions, NodePower, RatedPower
from ksched.errors import InputError, KschedError
from ksched.objects import CPU
from ksched.tables.arrays import FloatArray
from ksched.tables.devices import WHOLE
from ksched.tables.loaded_nodes import DeviceSelection, ExpectedNodes, LoadedNodes
from ksched.tables.node_table import ELSEWHERE, USAGE
from ksched.tables.node_view import NodeView
from ksched.tables.pod_view import PodView
from ksched.tables.shown import Shown
from ksched.tables.unknown_names import note_input

MODEL_KEY = "energy.model"
_READABLE = (
    "of a node's load, a power model reads requested, free, usage, in_use, job_watts, pods_matching, "
    "devices.free and its sums, and signal"
)


class PowerModel:
    """The options of ``energy``, and the ``own`` model that they name, if any.

    ``selection`` is the rule by which the policy gives a pod its share of a GPU.
    """

    def __init__(self, options: EnergyOptions, own: Any = None, selection: DeviceSelection = "best_fit") -> None:
        self._options = options
        self._own = own
        self.selection = selection
        self._curves = NodePower(options)

    def watts(self, nodes: LoadedNodes) -> FloatArray:
        """Return the power of nodes that are switched on, before PUE, float64[n]."""
        if self._own is not None:
            return self._ask(nodes)
        devices = nodes.devices
        watts = self._curves.watts(
            nodes.names,
            nodes.usage(CPU) / 1000,
            nodes.allocatable(CPU) / 1000,
            devices.model,
            (devices.capacity - devices.milli_free) / WHOLE,
            devices.count.astype(np.float64),
            RatedPower(nodes.idle_watts, nodes.max_watts, nodes.pue),
        )
        return np.asarray(watts, np.float64)

    def added_watts(self, pod: PodView, nodes: NodeView) -> FloatArray:
        """Implement :meth:`ksched.tables.NodeView.added_watts`."""
        with_pod = ExpectedNodes(nodes, pod, self.selection)
        without_pod = ExpectedNodes(nodes)
        before = self.watts(without_pod)
        if self._own is None and not math.isnan(pod.watts):
            note_input("watts")
            after = before + pod.watts
        else:
            after = self.watts(with_pod)
        nodes.reads |= with_pod.reads | without_pod.reads
        # A pod with a power of its own adds a node's idle power only if it switches that node on.
        needs_curve = math.isnan(pod.watts) or self._options.switch_off_empty
        if self._own is not None:
            note_input("watts")
        elif needs_curve and self._curves.has_default_curve(with_pod.names, with_pod.max_watts):
            note_input(DEFAULT_POWER)
        if self._options.switch_off_empty:
            before = np.where(nodes.in_use, before, 0.0)
        # Rounding errors must not order the nodes that add the same power.
        return np.round((after - before) * (self._options.overhead or nodes.pue), 9)

    def error(self, problem: str, hint: str | None = None) -> InputError:
        """Return an error that names the user's model."""
        return InputError(f"{self._own.class_name}.watts {problem}", where=MODEL_KEY, hint=hint)

    def _ask(self, nodes: LoadedNodes) -> FloatArray:
        try:
            with np.errstate(all="ignore"):
                answer = self._own.watts(nodes)
        except KschedError:
            raise
        except Exception as error:
            raise self.error(f"raised {type(error).__name__}: {error}") from error
        if nodes.reads & (USAGE | ELSEWHERE):
            raise self.error("reads other nodes, other times or the scheduler's own counts", _READABLE)

        expected = "return one value for each node, such as 100 + 0.01 * nodes.requested('cpu')"
        try:
            watts = np.array(answer, dtype=np.float64)
        except (TypeError, ValueError):
            raise self.error(f"gave a {type(answer).__name__} that is no array of numbers", expected) from None
        if watts.shape != (len(nodes),):
            given = "None" if answer is None else f"the shape {watts.shape}"
            raise self.error(f"gave {given} instead of the shape ({len(nodes)},)", expected)
        is_wrong = ~np.isfinite(watts) | (watts < 0)
        if is_wrong.any():
            row = is_wrong.argmax()
            raise self.error(f"gave {watts[row]:g} for node {nodes.names[row]}", "expected finite watts, 0 or more")
        return watts


_shown: Shown[PowerModel | None] = Shown(None)
showing_power = _shown.showing


def shown_power() -> PowerModel:
    """Return the power model of the present run; outside a run, the default curves."""
    return _shown.value or PowerModel(EnergyOptions())
