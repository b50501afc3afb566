"""Extended resources backed by devices, with device counts per node.

A pod may ask for devices of a class as for an extended resource (DeviceClass.extendedResourceName). Nodes whose
allocatable has none of the resource serve it with their devices. Upstream:
staging/src/k8s.io/dynamic-resource-allocation/deviceclass/extendedresourcecache and
pkg/scheduler/framework/plugins/noderesources/resource_allocation.go, calculateDRAResourceTotals.
"""

from __future__ import annotations

from collections.abc import Mapping

import numpy as np

from ksched.framework.devices.claimed_devices import ClaimedDevices, DeviceId
from ksched.framework.listers import Listers
from ksched.objects.apis.device_selectors import SelectorError, selects, shape_of
from ksched.objects.apis.devices import Device, DeviceClass, ResourceSlice, reaches
from ksched.tables import NODE, USAGE, NodeTable
from ksched.tables.arrays import Int64Array

CLASS_PREFIX = "deviceclass.resource.kubernetes.io/"
"""Prefix of the implicit extended resource of each device class."""


def classes_by_resource(objects: Listers) -> dict[str, DeviceClass]:
    """Return the class that serves each resource; of several with one name the newest, then the first by name."""
    found: dict[str, DeviceClass] = {}
    by_name = sorted(objects.list(DeviceClass), key=lambda device_class: device_class.name, reverse=True)
    for device_class in sorted(by_name, key=lambda device_class: device_class.metadata.creation_timestamp or ""):
        found[CLASS_PREFIX + device_class.name] = device_class
        if device_class.spec.extended_resource_name:
            found[device_class.spec.extended_resource_name] = device_class
    return found


class ServedResources:
    """The node table's view of devices: ``classes`` by the resource they serve, and counts by node on demand."""

    def __init__(self, table: NodeTable, objects: Listers) -> None:
        self.classes: Mapping[str, DeviceClass] = {}
        self._table = table
        self._objects = objects
        self._version = 0
        self._claimed = ClaimedDevices()
        self._counts: dict[str, Int64Array] = {}
        self._basis: tuple[int, ...] = ()

    def refresh(self) -> None:
        """Update from the listers and mark changed rows; call before evaluating a pod."""
        version = self._objects.version(DeviceClass)
        if version != self._version:
            self._version = version
            self.classes = classes_by_resource(self._objects)
            self._counts.clear()
            self._table.logs[NODE].touch_all()
        if self._counts and self._basis != (basis := self._now()):
            self._basis = basis
            for resource, before in self._counts.items():
                after = self._counts[resource] = self._count(self.classes[resource])
                if before.shape != after.shape:
                    continue  # nodes were added or removed: all rows are touched
                for row in np.flatnonzero((before != after).any(axis=0)).tolist():
                    self._table.logs[USAGE].touch(row)

    def devices(self, resource: str) -> Int64Array:
        """Return how many devices serve a resource, and how many of them are taken, int64[2, n]."""
        counts = self._counts.get(resource)
        if counts is None:
            self._basis = self._now()
            counts = self._counts[resource] = self._count(self.classes[resource])
        return counts

    def _now(self) -> tuple[int, ...]:
        self._claimed.refresh(self._objects)
        versions = (self._objects.version(ResourceSlice), self._claimed.version)
        return (*versions, self._table.structure, self._table.logs[NODE].position)

    def _count(self, device_class: DeviceClass) -> Int64Array:
        table = self._table
        counts = np.zeros((2, table.n), dtype=np.int64)
        for resource_slice in self._objects.list(ResourceSlice):
            spec = resource_slice.spec
            if spec.node_name:
                rows = [table.index[spec.node_name]] if spec.node_name in table.index else []
            else:
                rows = list(range(table.n))
            for device in spec.devices if rows else ():
                if not self._is_of(device, spec.driver or "", device_class):
                    continue
                place = device if spec.per_device_node_selection else spec
                taken = DeviceId(spec.driver or "", spec.pool.name or "", device.name or "") in self._claimed
                on = rows if spec.node_name else [row for row in rows if reaches(place, table.nodes[row])]
                counts[0, on] += 1
                counts[1, on] += taken
        return counts

    def _is_of(self, device: Device, driver: str, device_class: DeviceClass) -> bool:
        try:
            return selects(device_class.spec.selectors, shape_of(driver, device))
        except SelectorError:
            return False
