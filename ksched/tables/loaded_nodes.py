"""Views of nodes under another load than their table holds: with one more pod, or as they were at some time."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Literal

import numpy as np

from ksched.objects import PODS
from ksched.tables.arrays import BoolArray, FloatArray, Int32Array, Int64Array
from ksched.tables.devices import LARGEST, TOTAL, WHOLE, DeviceState, device_state
from ksched.tables.node_view import DeviceView, NodeView
from ksched.tables.pod_counts import PodSelector, pod_selector
from ksched.tables.pod_view import PodView

DeviceSelection = Literal["best_fit", "first_fit", "worst_fit"]
_DIRECTIONS = {"best_fit": 1, "first_fit": 0, "worst_fit": -1}


class LoadedNodes(NodeView):
    """Takes the nodes' own facts from a table, and their load from a subclass.

    A subclass overrides ``in_use``, ``job_watts``, ``pods_matching``, ``signal`` and the next two methods. An accessor
    that would still read the table's load shows in ``reads``.
    """

    def total_request(self, resource: str) -> Int64Array:
        """Return the sum of the pods' requests, int64[n]."""
        raise NotImplementedError

    def free_devices(self) -> Int64Array:
        """Return the free milli of each device, int64[n, slots]; -1 in slots without a device."""
        raise NotImplementedError

    def free_gpu_milli(self) -> Int64Array:
        """Return their sum, int64[n]."""
        return np.asarray(self.free_devices().clip(min=0).sum(axis=1))

    def usage(self, resource: str, *, at: int | None = None) -> FloatArray:
        if at is not None:
            return super().usage(resource, at=at)
        return self.present_usage(resource)

    def present_usage(self, resource: str) -> FloatArray:
        """Return what the pods use, float64[n]; by default their requests."""
        return self.requested(resource).astype(np.float64)

    def requested(self, resource: str) -> Int64Array:
        if self._counts_devices(resource):
            return self.devices.count - self.devices.wholly_free
        self.allocatable(resource)  # this notes a name that no node has
        return self.total_request(resource)

    def free(self, resource: str) -> Int64Array:
        return self.allocatable(resource) - self.requested(resource)

    def requested_of(self, resources: tuple[str, ...]) -> Int64Array:
        return np.array([self.requested(resource) for resource in resources])

    def free_of(self, resources: tuple[str, ...]) -> Int64Array:
        return np.array([self.free(resource) for resource in resources])

    @property
    def devices(self) -> DeviceView:
        return _LoadedDevices(self)


class _LoadedDevices(DeviceView):
    _view: LoadedNodes

    @property
    def free(self) -> Int64Array:
        return self._view.free_devices()

    def _summary(self, what: int) -> Int64Array:
        if what == TOTAL:
            return self._view.free_gpu_milli()
        if what == LARGEST:
            return np.asarray(self.free.max(axis=1, initial=0))
        return np.asarray((self.free == WHOLE).sum(axis=1))

    @property
    def states(self) -> list[DeviceState]:
        nodes = zip(self.model.tolist(), self.free.tolist(), self.count.tolist(), strict=True)
        return [device_state(model, free[:count]) for model, free, count in nodes]


class ExpectedNodes(LoadedNodes):
    """Some nodes as a scheduler sees them, each with one more ``pod`` if that is given. Pods use their requests."""

    def __init__(self, nodes: NodeView, pod: PodView | None = None, selection: DeviceSelection = "best_fit") -> None:
        super().__init__(nodes._table, nodes._rows)
        self._nodes = nodes
        self._pod = pod
        self._selection = selection

    def total_request(self, resource: str) -> Int64Array:
        requested = self._nodes.requested(resource)
        if self._pod is None:
            return requested
        return requested + (1 if resource == PODS else self._pod.requests.get(resource, 0))

    @property
    def in_use(self) -> BoolArray:
        # A node-local score may not read a pod's owner. A DaemonSet's pod thus counts too, but has no choice of node.
        return self._nodes.in_use | (self._pod is not None)

    @property
    def job_watts(self) -> FloatArray:
        if self._pod is None:
            return self._nodes.job_watts
        return np.asarray(self._nodes.job_watts + np.nan_to_num(self._pod.watts))

    def pods_matching(self, selector: PodSelector | Mapping[str, str]) -> Int32Array:
        pod = self._pod
        is_matched = pod is not None and pod_selector(selector).matches(pod.namespace, pod.labels, False)
        return self._nodes.pods_matching(selector) + np.int32(is_matched)

    def signal(self, name: str) -> FloatArray:
        return self._nodes.signal(name)

    def free_gpu_milli(self) -> Int64Array:
        free = self._nodes.devices.milli_free
        if self._pod is None or self._pod.gpu is None:
            return free
        return (free - self._pod.gpu.total_milli).clip(min=0)

    def free_devices(self) -> Int64Array:
        free = self._nodes.devices.free
        if self._pod is None or self._pod.gpu is None:
            return free
        wanted = self._pod.gpu
        fits = free >= wanted.milli
        preference = np.where(fits, _DIRECTIONS[self._selection] * free, WHOLE + 1)
        ranks = preference.argsort(axis=1, kind="stable").argsort(axis=1)
        return np.where(fits & (ranks < wanted.count), free - wanted.milli, free)
