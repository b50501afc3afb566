"""Where and when the pods of a finished run held resources and devices."""

from __future__ import annotations

import math
from collections import defaultdict
from functools import cached_property
from heapq import heappop, heappush
from typing import NamedTuple

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc

from ksched.objects import CPU, MEMORY, PODS
from ksched.objects.resources import EPHEMERAL_STORAGE
from ksched.sim.kernel import Kernel
from ksched.tables import WHOLE, PodView, SpecInfo
from ksched.tables.arrays import BoolArray, Int64Array
from ksched.tables.column import NodeTableColumn
from ksched.tables.pod_counts import PodSelector
from ksched.units import MILLIWATTS

FOREVER_US = 2**55
_COLUMNS = {CPU: "cpu_milli", MEMORY: "memory_b", EPHEMERAL_STORAGE: "disk_b"}
_NUMBERS = ("t_scheduled_us", "t_end_us", "gpu_count", "gpu_milli", "is_daemon", *_COLUMNS.values())
_TEXTS = ("pod", "node", "labels")
PODS_SCHEMA = pa.schema(dict.fromkeys(_TEXTS, pa.string()) | dict.fromkeys(_NUMBERS, pa.int64()))


class _Holding(NamedTuple):
    since_us: int
    info: SpecInfo
    devices: tuple[int, ...]
    milliwatts: int


class DeviceLog(NodeTableColumn):
    """Notes what the table ``pods`` lacks: the GPU devices and extended resources that pods hold, and their power."""

    def __init__(self, kernel: Kernel, *, has_watts: bool = False) -> None:
        self._has_watts = has_watts
        self._kernel = kernel
        self._holdings: defaultdict[tuple[str, str], list[_Holding]] = defaultdict(list)
        """By pod and node. Dry runs add to them, and a name may be used again."""

    def grow(self, capacity: int) -> None:
        return

    def delete_row(self, row: int, count: int) -> None:
        return

    def tracks(self, info: SpecInfo) -> bool:
        return self._has_watts or info.gpu is not None or not info.requests.keys() <= _COLUMNS.keys()

    def hold_pod(self, row: int, node_name: str, pod: PodView, devices: tuple[int, ...], sign: int) -> None:
        if sign < 0:
            return
        holdings = self._holdings[pod.key, node_name]
        if not holdings or holdings[-1].devices != devices or holdings[-1].info is not pod.info:
            watts = pod.watts
            milliwatts = 0 if math.isnan(watts) else round(watts * MILLIWATTS)
            holdings.append(_Holding(self._kernel.now // 1000, pod.info, devices, milliwatts))

    def at_binding(self, pod: str, node: str, bound_us: int) -> _Holding | None:
        """Return what a pod got. The scheduler hears of the bindings of others only afterwards."""
        holdings = self._holdings.get((pod, node))
        if not holdings:
            return None
        return next((holding for holding in reversed(holdings) if holding.since_us <= bound_us), holdings[0])


class Placements:
    """The rows of a table ``pods`` that were bound, sorted by node. ``node`` is a position in ``node_names``."""

    def __init__(self, pods: pa.Table, node_names: list[str], log: DeviceLog) -> None:
        nodes = pc.index_in(pods["node"], pa.array(node_names, pa.string())).fill_null(-1).to_numpy()
        rows = np.flatnonzero((nodes >= 0) & pods["t_scheduled_us"].is_valid().to_numpy())
        self._rows = rows[nodes[rows].argsort(kind="stable")]
        self._pods = pods
        self._log = log
        self._requests: dict[str, Int64Array] = {}
        self.node: Int64Array = nodes[self._rows].astype(np.int64)
        self.begin_us = self._integers("t_scheduled_us")
        self.end_us = self._integers("t_end_us", FOREVER_US)

    def _integers(self, column: str, null: int = 0) -> Int64Array:
        return np.asarray(self._pods[column].cast(pa.int64()).fill_null(null).to_numpy()[self._rows])

    def _texts(self, column: str) -> list[str]:
        texts: list[str] = self._pods[column].cast(pa.string()).take(self._rows).to_pylist()
        return texts

    @cached_property
    def _holdings(self) -> list[_Holding | None]:
        return list(map(self._log.at_binding, self._texts("pod"), self._texts("node"), self.begin_us.tolist()))

    def requests(self, resource: str) -> Int64Array:
        """Return each pod's request."""
        if resource not in self._requests:
            self._requests[resource] = self._read_requests(resource)
        return self._requests[resource]

    def _read_requests(self, resource: str) -> Int64Array:
        if resource == PODS:
            return np.ones(len(self.node), np.int64)
        if resource in _COLUMNS:
            return self._integers(_COLUMNS[resource])
        return np.array([one.info.requests.get(resource, 0) if one else 0 for one in self._holdings], np.int64)

    @cached_property
    def milliwatts(self) -> Int64Array:
        """Each pod's own power; 0 if it has none."""
        return np.array([holding.milliwatts if holding else 0 for holding in self._holdings], np.int64)

    @cached_property
    def is_daemon(self) -> BoolArray:
        """Marks the pods of DaemonSets and static pods."""
        return self._integers("is_daemon") > 0

    @cached_property
    def _identities(self) -> list[tuple[str, str]]:
        """Each pod's namespace and labels."""
        namespaces = (key.partition("/")[0] for key in self._texts("pod"))
        return list(zip(namespaces, self._texts("labels"), strict=True))

    def matching(self, selector: PodSelector, rows: slice) -> BoolArray:
        """Mark those of some pods that a selector matches."""
        identities = self._identities[rows]
        matches = {}
        for namespace, text in set(identities):
            labels = dict(label.split("=", 1) for label in text.split(",") if label)
            matches[namespace, text] = selector.matches(namespace, labels, False)
        return np.array([matches[identity] for identity in identities], np.bool_)

    def device_shares(self, rows: slice, slots: int) -> Int64Array:
        """Return the milli that the pods of some nodes hold of each device, int64[pods, slots]."""
        counts, total_milli = (values[rows] for values in self._gpus)
        holdings = self._holdings[rows]
        shares = np.zeros((len(counts), slots), np.int64)
        unplaced = []
        for pod in np.flatnonzero(counts).tolist():
            holding = holdings[pod]
            if holding is None or not holding.devices:
                unplaced.append(pod)
                continue
            for device in holding.devices:
                if device < slots:
                    shares[pod, device] = total_milli[pod] // counts[pod]
        if unplaced:
            self._take_first_devices(rows, unplaced, shares)
        return shares

    @cached_property
    def _gpus(self) -> tuple[Int64Array, Int64Array]:
        return self._integers("gpu_count"), self._integers("gpu_milli")

    def _take_first_devices(self, rows: slice, pods: list[int], shares: Int64Array) -> None:
        """Give pods the first devices that fit. The table has no numbers for those that are allocated to claims."""
        counts, total_milli = (values[rows] for values in self._gpus)
        free: defaultdict[int, Int64Array] = defaultdict(lambda: np.full(shares.shape[1], WHOLE))
        running: list[tuple[int, int]] = []
        nodes = self.node[rows]
        begins_us = self.begin_us[rows]
        ends_us = self.end_us[rows]
        for pod in sorted(pods, key=begins_us.item):
            while running and running[0][0] <= begins_us[pod]:
                _, ended = heappop(running)
                free[nodes[ended]] += shares[ended]
            milli = total_milli[pod] // counts[pod]
            shares[pod, np.flatnonzero(free[nodes[pod]] >= milli)[: counts[pod]]] = milli
            free[nodes[pod]] -= shares[pod]
            heappush(running, (ends_us.item(pod), pod))
