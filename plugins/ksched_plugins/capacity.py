"""Free capacity of nodes: the number of pods that fit, for gangs and batch plans."""

from __future__ import annotations

import copy
from collections.abc import Sequence

import numpy as np

from ksched.framework.jobs.capacity import count_on_devices, node_limit
from ksched.framework.jobs.packing import count_fitting
from ksched.objects import CPU, EPHEMERAL_STORAGE, MEMORY, PODS
from ksched.objects.gpu import GPU_MILLI
from ksched.tables import WHOLE, NodeView, PodView, SpecInfo
from ksched.tables.arrays import BoolArray, FloatArray, Int64Array
from ksched_plugins.gpu.gpu_share import choose_devices
from ksched_plugins.kubernetes.node_selection import selected_by


def capacity_shortfall(pod: PodView, count: int, nodes: NodeView, among: frozenset[str] | None = None) -> str:
    """Return why free resources cannot hold ``count`` such pods together; "" if they may.

    ``among`` restricts the nodes by name; None means all.
    """
    if count < 2:
        return ""
    capacity = _total_fitting(pod, nodes, among)
    return "" if capacity >= count else f"room for {capacity} of {count} such pods that start together"


def _total_fitting(pod: PodView, nodes: NodeView, among: frozenset[str] | None) -> int:
    """Return an upper bound on the number of such pods that fit on the nodes."""
    requests, fitting = pod.requests, nodes.free(PODS)
    for name in (CPU, MEMORY, EPHEMERAL_STORAGE, GPU_MILLI):
        if requests.get(name):
            fitting = np.minimum(fitting, nodes.free(name) // requests[name])
    if pod.gpu is not None:
        # Without a plugin that chooses devices all of them stay free, and the sum above decides.
        fitting = np.minimum(fitting, count_on_devices(pod, nodes))
    allowed = fitting > 0
    if not np.count_nonzero(allowed):
        return 0
    allowed &= selected_by(pod.spec, nodes)
    if among is not None:
        allowed &= np.isin(nodes.names, list(among))
    if limit := node_limit(pod):
        fitting = np.minimum(fitting, limit)
    return int(fitting[allowed].sum())


class FreeCapacity:
    """Free resources and GPUs of ``nodes``, for a plan about ``pods``.

    ``free`` int64[resources, nodes] covers pod slots and every requested resource. ``devices`` int64[nodes, slots] is
    the free milli of each GPU, -1 for an empty slot.
    """

    def __init__(self, pods: Sequence[PodView], nodes: NodeView) -> None:
        self._resources = sorted({PODS, *(name for pod in pods for name, amount in pod.requests.items() if amount)})
        self.free: Int64Array = np.array(nodes.room_for(tuple(self._resources)))
        largest = [max(int(nodes.allocatable(resource).max(initial=0)), 1) for resource in self._resources]
        self._largest: Int64Array = np.array(largest, dtype=np.int64)
        self.devices: Int64Array = np.array(nodes.devices.free)
        self.has_devices = bool((self.devices >= 0).any())
        self._wanted: dict[SpecInfo, Int64Array] = {}

    def copy(self) -> FreeCapacity:
        """Return an independent copy for an alternative plan."""
        other = copy.copy(self)
        other.free, other.devices = self.free.copy(), self.devices.copy()
        return other

    def request_of(self, pod: PodView) -> Int64Array:
        """Return the pod's request vector, int64[resources]."""
        wanted = self._wanted.get(pod.info)
        if wanted is None:
            amounts = [1 if resource == PODS else pod.requests.get(resource, 0) for resource in self._resources]
            wanted = self._wanted[pod.info] = np.array(amounts, dtype=np.int64)
        return wanted

    def takes(self, pod: PodView) -> BoolArray:
        """Return the nodes on which the pod fits, bool[nodes]."""
        enough: BoolArray = count_fitting(self.free, self.request_of(pod)) > 0
        if pod.gpu is not None and self.has_devices:
            enough &= (self.devices >= pod.gpu.milli).sum(axis=1) >= pod.gpu.count
        return enough

    def put(self, pod: PodView, row: int, device: int | None = None) -> tuple[int, ...]:
        """Allocate the pod on a node where it fits and return its GPUs.

        A share goes to ``device``, or to the fullest that fits it.
        """
        self.free[:, row] -= self.request_of(pod)
        if pod.gpu is None or not self.has_devices:
            return ()
        free = self.devices[row].tolist()
        devices = (device,) if device is not None else choose_devices(free, pod.gpu, [-milli for milli in free]) or ()
        self.devices[row, list(devices)] -= pod.gpu.milli
        return devices

    def wholly_free(self, row: int) -> int:
        """Count a node's completely free GPUs."""
        return int((self.devices[row] == WHOLE).sum())

    def size(self, pod: PodView) -> float:
        """Return the pod's dominant share of the largest node."""
        return float((self.request_of(pod) / self._largest).max())

    def left(self, pod: PodView) -> FloatArray:
        """Return the capacity that would remain on each node after adding the pod, float64[nodes].

        The mean over the resources the pod requests, as fractions of the largest node.
        """
        wanted = self.request_of(pod)
        requested = wanted > 0
        remaining = (self.free[requested] - wanted[requested, None]) / self._largest[requested, None]
        left: FloatArray = remaining.mean(axis=0)
        return left
