"""The storage of CSI drivers that report their capacity.

Upstream: pkg/capacity of kubernetes-csi/external-provisioner, which refreshes the CSIStorageCapacity objects after each
volume that it creates, deletes or fails to create. Here, each object is a pool of its own.
"""

from __future__ import annotations

from collections.abc import Callable, Generator, Mapping
from itertools import product
from typing import Any

from ksched.cluster.apiserver.client import Client
from ksched.cluster.controllers.common.workqueue import Call, call, checked, if_found
from ksched.objects.core.node import Node
from ksched.objects.core.storage import (
    CSIDriver,
    CSIStorageCapacity,
    PersistentVolume,
    StorageClass,
    VolumeNodeAffinity,
)
from ksched.objects.core.volume_claims import STORAGE
from ksched.objects.machinery.quantity import Quantity
from ksched.objects.machinery.selectors import (
    IN,
    LabelSelectorMatcher,
    NodeSelector,
    NodeSelectorRequirement,
    NodeSelectorTerm,
)

_CONFLICT = 409


class Pools:
    """Takes the size of each new volume from a CSIStorageCapacity, and returns that of a deleted one."""

    def __init__(self, client: Client) -> None:
        self._client = client
        self._size_limits: dict[str, Quantity | None] = {}
        """By pool, the largest volume that its driver would create with unlimited space."""

    def allocate(
        self, volume: PersistentVolume, storage_class: StorageClass, node: Node | None
    ) -> Generator[Call, Any, PersistentVolume | None]:
        """Take space for a volume from a pool that the selected ``node`` reaches.

        Returns:
            The volume with the topology of its pool, or unchanged if no pool applies. None if none has the space.
        """
        size = volume.spec.capacity[STORAGE]

        def applies(pool: CSIStorageCapacity) -> bool:
            if node is not None:
                return _reaches(node.metadata.labels, pool)
            return volume.spec.node_affinity is None or _holds(pool, volume)

        while pools := (yield from self._list(storage_class, applies)):
            pool = next((pool for pool in pools if size <= _largest_volume(pool)), None)
            if pool is None:
                # The scheduler trusts maximumVolumeSize, and would select the same node again.
                for full in pools:
                    yield from self._report(full, Quantity.of(0))
                return None
            if (yield from self._report(pool, Quantity.of(0) - size)):
                return _located(volume, pool)
        return volume

    def release(self, volume: PersistentVolume, storage_class: StorageClass) -> Generator[Call, Any, None]:
        """Return the space of a volume that no longer exists."""
        while pools := (yield from self._list(storage_class, lambda pool: _holds(pool, volume))):
            if (yield from self._report(pools[0], volume.spec.capacity[STORAGE])):
                return

    def _list(
        self, storage_class: StorageClass, applies: Callable[[CSIStorageCapacity], bool]
    ) -> Generator[Call, Any, list[CSIStorageCapacity]]:
        """Read some pools of a class. An informer could still show the space that the previous volume took."""
        driver = yield from if_found(self._client.get, CSIDriver, None, storage_class.provisioner or "")
        if driver is None or not driver.spec.storage_capacity:
            return []
        listed = yield from checked(self._client.list, CSIStorageCapacity)
        of_class = [pool for pool in listed.items if pool.storage_class_name == storage_class.name]
        return [pool for pool in of_class if pool.capacity is not None and applies(pool)]

    def _report(self, pool: CSIStorageCapacity, change: Quantity) -> Generator[Call, Any, bool]:
        """Change the free space of a pool. Return False if somebody else has written it in the meantime."""
        assert pool.capacity is not None
        free = pool.capacity + change
        updated = pool.replaced(capacity=free)
        if pool.maximum_volume_size is not None:
            is_fixed = pool.maximum_volume_size != pool.capacity
            limit = self._size_limits.setdefault(pool.key, pool.maximum_volume_size if is_fixed else None)
            updated = updated.replaced(maximum_volume_size=free if limit is None else min(limit, free))
        if updated == pool:
            return True
        _, error = yield call(self._client.update, updated)
        if error is not None and error.code != _CONFLICT:
            raise error
        return error is None


def _largest_volume(pool: CSIStorageCapacity) -> Quantity:
    return min(size for size in (pool.capacity, pool.maximum_volume_size) if size is not None)


def _reaches(labels: Mapping[str, str], pool: CSIStorageCapacity) -> bool:
    return pool.node_topology is not None and LabelSelectorMatcher(pool.node_topology).matches(labels)


def _holds(pool: CSIStorageCapacity, volume: PersistentVolume) -> bool:
    """Return whether the node affinity of a volume names the topology of a pool."""
    affinity = volume.spec.node_affinity
    if affinity is None or affinity.required is None:
        return _reaches({}, pool)
    for term in affinity.required.node_selector_terms:
        choices = [[(one.key or "", value) for value in one.values] for one in term.match_expressions if one.values]
        if any(_reaches(dict(labels), pool) for labels in product(*choices)):
            return True
    return False


def _located(volume: PersistentVolume, pool: CSIStorageCapacity) -> PersistentVolume:
    """Restrict a volume to the nodes that reach its pool."""
    topology = pool.node_topology
    assert topology is not None
    rules: list[tuple[str | None, str | None, tuple[str, ...]]]
    rules = [(key, IN, (value,)) for key, value in topology.match_labels.items()]
    rules += [(one.key, one.operator, one.values) for one in topology.match_expressions]
    if not rules:
        return volume
    required = tuple(NodeSelectorRequirement(key=key, operator=test, values=values) for key, test, values in rules)
    selector = NodeSelector(node_selector_terms=(NodeSelectorTerm(match_expressions=required),))
    return volume.replaced(spec=volume.spec.replaced(node_affinity=VolumeNodeAffinity(required=selector)))
