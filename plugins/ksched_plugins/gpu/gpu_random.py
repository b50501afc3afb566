"""GpuRandom: a uniformly random feasible node, and a uniformly random feasible device on it.

The baseline of Weng et al., USENIX ATC 2023. Draws depend on the seed, the pod and names alone (see Random), so runs
with one seed stay paired; they are not the draws of the paper's artifact, which depend on goroutines.
"""

from __future__ import annotations

from ksched.framework import Cycle
from ksched.tables import PodView
from ksched_plugins.gpu.gpu_share import choose_devices
from ksched_plugins.packing.random_choice import Random


class GpuRandom(Random):
    """Picks a feasible node, and a feasible device on it, uniformly at random.

    Source: the baseline of Weng et al., USENIX ATC 2023
    Measured: experiments/fgd-atc23
    Use: score: {GpuRandom: 1}, filter: [GpuShare]
    """

    name = "GpuRandom"
    needs_plugins = ("GpuShare",)
    score_is_pure = True

    def reserve(self, cycle: Cycle, pod: PodView, node_name: str) -> None:
        """Choose a random feasible device for a share, or the first free ones for whole devices."""
        if pod.gpu is None:
            return
        free = cycle.free_devices(node_name)
        fitting = [device for device, free_milli in enumerate(free) if free_milli >= pod.gpu.milli]
        points = [0] * len(free)
        if fitting:
            points[fitting[cycle.random(1) % len(fitting)]] = 1
        cycle.devices = choose_devices(free, pod.gpu, points)

    def unreserve(self, cycle: Cycle, pod: PodView, node_name: str) -> None:
        """Do nothing: Reserve only selects the devices."""
        cycle.devices = None
