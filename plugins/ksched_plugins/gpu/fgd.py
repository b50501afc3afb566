"""FGD: fragmentation gradient descent, the node whose fragmentation grows least with the pod on it.

Weng, Yang, Yu, Wang, Tang, Yang, Zhang: Beware of Fragmentation: Scheduling GPU-Sharing Workloads with Fragmentation
Gradient Descent, USENIX ATC 2023, section 4. With F the fragments of a node in milli
(:mod:`ksched.tables.fragmentation`), measured against the workload's typical pods:

    score = 100 sigmoid((F(node) - F(node with the pod)) / 1000), truncated

A pod that shares a device is tried on every device that can hold it; the best one gives the score and, when the pod is
reserved, is the one it gets.

Most of these integer scores tie. The paper's simulator takes the first node by name, which packs; kube-scheduler takes
a random one, which spreads, and leaves twice as many GPUs idle. The recommended weights let GpuBestFit break the ties.
"""

from __future__ import annotations

import math
from collections.abc import Hashable, Sequence

import numpy as np

from ksched.framework import Cycle
from ksched.objects import CPU, GpuRequest
from ksched.tables import WHOLE, DeviceState, ExpectedPod, Memo, NodeView, PodView
from ksched.tables.arrays import Int64Array
from ksched.tables.fragmentation import Fragmentation, fragmentation, typical_pods
from ksched_plugins.gpu.gpu_share import choose_devices

Situation = tuple[DeviceState, int, int]
"""A node's devices, and the level of its free cpu without and with the pod."""


class FGD:
    """Prefers the node and device where the pod adds the least fragmentation for the workload's typical pods.

    Source: Weng et al., Beware of Fragmentation, USENIX ATC 2023
    Measured: experiments/fgd-atc23
    Claimed: up to 49 % fewer GPUs unallocated than with the packing policies it is compared with
    Use: score: {FGD: 101, GpuBestFit: 1}, filter: [GpuShare]
    """

    name = "FGD"
    needs_plugins = ("GpuShare",)
    tie_breaker_plugin = "GpuBestFit"
    node_local = True

    def __init__(self) -> None:
        self._fragmentation = Fragmentation(())
        self._known: Memo[GpuRequest | None, Memo[Situation, int]] = Memo()

    def expect(self, pods: Sequence[ExpectedPod]) -> None:
        """Set the typical pods that define fragmentation."""
        self._fragmentation = fragmentation(typical_pods(pods))
        self._known.clear()

    def signature(self, pod: PodView) -> Hashable:
        return (pod.request(CPU), pod.gpu)

    def score(self, cycle: Cycle, pod: PodView, nodes: NodeView) -> Int64Array:
        """Score each distinct node state once, int64[n]."""
        known = self._known.get(pod.gpu)
        if known is None:
            known = self._known[pod.gpu] = Memo()
        points = known.each(self._situations(pod, nodes), lambda situation: self._points(situation, pod.gpu))
        return np.array(points, dtype=np.int64)

    def reserve(self, cycle: Cycle, pod: PodView, node_name: str) -> None:
        """Choose the device by its score; whole devices are the first free ones."""
        if pod.gpu is None:
            return
        free = cycle.free_devices(node_name)
        points = free
        if pod.gpu.milli < WHOLE:
            by_free_milli = self._points_by_free_milli(pod, pod.gpu, cycle.node(node_name))
            points = [by_free_milli.get(free_milli, -1) for free_milli in free]
        cycle.devices = choose_devices(free, pod.gpu, points)

    def unreserve(self, cycle: Cycle, pod: PodView, node_name: str) -> None:
        """Do nothing: Reserve only selects the devices."""
        cycle.devices = None

    def _situations(self, pod: PodView, nodes: NodeView) -> list[Situation]:
        level, free = self._fragmentation.levels, nodes.free(CPU)
        return list(zip(nodes.devices.states, level(free), level(free - pod.request(CPU)), strict=True))

    def _points(self, situation: Situation, gpu: GpuRequest | None) -> int:
        """Return a node's score; 0 if the pod does not fit its devices."""
        state, before, after = situation
        fragments = self._fragmentation.fragments
        left = [state] if gpu is None else state.choices(gpu).values()
        if not left:
            return 0
        # The fewer fragments the higher the score, so the best choice of devices leaves the fewest.
        return _sigmoid(fragments(state)[before] - min([fragments(choice)[after] for choice in left]))

    def _points_by_free_milli(self, pod: PodView, gpu: GpuRequest, node: NodeView) -> dict[int, int]:
        """Return the score of each feasible device choice, keyed by its free milli."""
        (state,) = node.devices.states
        free = node.free(CPU).item()
        level, fragments = self._fragmentation.level, self._fragmentation.fragments
        now, after = fragments(state)[level(free)], level(free - pod.request(CPU))
        return {
            free_milli: _sigmoid(now - fragments(choice)[after]) for free_milli, choice in state.choices(gpu).items()
        }


def _sigmoid(milli: float) -> int:
    """Map a reduction in fragmentation to a score."""
    return int(100 * (1 / (1 + math.exp(-milli / WHOLE))))
