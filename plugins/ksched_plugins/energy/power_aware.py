"""PowerAware: the node on which the pod adds the fewest watts."""

from __future__ import annotations

import numpy as np
import numpy.typing as npt
from pydantic import Field, model_validator

from ksched.common.power import EnergyOptions
from ksched.common.power.options import POWER_OPTIONS
from ksched.framework import Cycle, MinMaxNormalizer
from ksched.tables import NodeView, PodView
from ksched.tables.power import PowerModel, shown_power
from ksched_plugins.plugin_args import PluginArgs


class PowerAwareArgs(PluginArgs):
    """The power model by which it decides."""

    energy: EnergyOptions | None = Field(None, description="replaces the experiment's key `energy` for this plugin")

    @model_validator(mode="after")
    def _check_no_class(self) -> PowerAwareArgs:
        if self.energy is not None and self.energy.model is not None:
            raise ValueError("a class of your own belongs to the experiment: set its key energy.model")
        return self


class PowerAware:
    """Prefers the node where the pod adds the least power, by the experiment's power model and the nodes' PUE.

    Source: after PWR of Lettich et al., CCGrid 2025
    Claimed: less power than FGD alone for little more fragmentation, where both score
    Use: score: {PowerAware: 1}, filter: [GpuShare]
    """

    name = "PowerAware"
    needs_plugins = ("GpuShare",)
    node_local = True
    Args = PowerAwareArgs
    normalizer = MinMaxNormalizer()
    _energy_options = POWER_OPTIONS

    def __init__(self, args: PowerAwareArgs) -> None:
        self._energy = args.energy

    def score(self, cycle: Cycle, pod: PodView, nodes: NodeView) -> npt.NDArray[np.float64]:
        """Return the negated added power in watts, float64[n]."""
        power = shown_power()
        if self._energy is not None:
            power = PowerModel(self._energy, selection=power.selection)
        return 0.0 - power.added_watts(pod, nodes)
