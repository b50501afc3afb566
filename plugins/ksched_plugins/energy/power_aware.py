"""PowerAware: the node on which the pod adds the fewest watts."""

from __future__ import annotations

import numpy as np
import numpy.typing as npt
from pydantic import Field

from ksched.common.power import EnergyOptions, NodePower, RatedPower
from ksched.framework import Cycle, MinMaxNormalizer
from ksched.objects import CPU, PODS
from ksched.tables import WHOLE, NodeView, PodView
from ksched.tables.signals import shown_signals
from ksched_plugins.plugin_args import PluginArgs


class PowerAwareArgs(PluginArgs):
    """The power model by which it decides."""

    energy: EnergyOptions | None = Field(None, description="replaces the experiment's key `energy` for this plugin")


class PowerAware:
    """Prefers the node where the pod adds the least power, by the nodes' watts and PUE or by published curves.

    Source: after PWR of Lettich et al., CCGrid 2025
    Claimed: less power than FGD alone for little more fragmentation, where both score
    Use: score: {PowerAware: 1}, filter: [GpuShare]
    """

    name = "PowerAware"
    needs_plugins = ("GpuShare",)
    node_local = True
    Args = PowerAwareArgs
    normalizer = MinMaxNormalizer()
    _energy_options = ("machines", "gpus", "switch_off_empty", "overhead")

    def __init__(self, args: PowerAwareArgs) -> None:
        self._energy = args.energy

    def score(self, cycle: Cycle, pod: PodView, nodes: NodeView) -> npt.NDArray[np.float64]:
        """Return the negated added power in watts, float64[n]."""
        power = NodePower(self._energy or shown_signals().energy)  # the experiment's is shown only during the run
        devices, names = nodes.devices, nodes.names
        threads, used = nodes.allocatable(CPU) / 1000, nodes.requested(CPU) / 1000
        count = devices.count.astype(np.float64)
        busy = (devices.capacity - devices.milli_free) / WHOLE
        more_cpu, more_gpu = pod.request(CPU) / 1000, pod.gpu.total_milli / WHOLE if pod.gpu else 0.0
        rated = RatedPower(nodes.idle_watts, nodes.max_watts, nodes.pue)
        added = power.watts(names, used + more_cpu, threads, devices.model, busy + more_gpu, count, rated)
        before = power.watts(names, used, threads, devices.model, busy, count, rated)
        if power.options.switch_off_empty:
            before = np.where(nodes.requested(PODS) > 0, before, 0.0)
        # Rounding errors must not order the nodes that add the same power.
        return np.round((before - added) * power.overhead(rated), 9)
