"""The devices that can be used from a node, by pool.

Upstream: staging/src/k8s.io/dynamic-resource-allocation/structured/internal/incubating/pools_incubating.go, v1.36.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, field

from ksched.framework.devices.claimed_devices import DeviceId
from ksched.objects import Node
from ksched.objects.apis.device_selectors import DeviceShape, shape_of
from ksched.objects.apis.devices import Device, DeviceCounterConsumption, ResourceSlice, reaches
from ksched_plugins.kubernetes.shared_devices import nano

PoolId = tuple[str, str]
"""Driver and name."""
CounterId = tuple[str, str]
"""Counter set and counter."""


@dataclass(frozen=True, slots=True, eq=False)
class PoolDevice:
    """A device with its frequently read properties."""

    id: DeviceId
    device: Device
    slice: ResourceSlice
    index: int
    """Its place in the slice."""
    shape: DeviceShape
    counters: tuple[tuple[CounterId, int], ...]
    """The counters consumed while it is allocated, in nanos."""


@dataclass(slots=True, eq=False)
class Pool:
    """``devices`` in the order they are tried; ``elsewhere`` are those only other nodes reach.

    From an incomplete or invalid pool nothing is allocated. ``counters`` are what its devices share, in nanos.
    """

    id: PoolId
    devices: Sequence[PoolDevice] = ()
    elsewhere: Sequence[PoolDevice] = ()
    counters: dict[CounterId, int] = field(default_factory=dict)
    incomplete: bool = False
    invalid: bool = False

    @property
    def usable(self) -> bool:
        """Whether devices are allocated from it."""
        return not (self.incomplete or self.invalid)


class DeviceInventory:
    """All slices of the cluster; rebuilt when one of them changes."""

    def __init__(self, slices: Iterable[ResourceSlice]) -> None:
        self._local: defaultdict[str, list[ResourceSlice]] = defaultdict(list)
        self._shared: list[ResourceSlice] = []
        self._by_pool: defaultdict[PoolId, list[ResourceSlice]] = defaultdict(list)
        self._devices: dict[int, list[PoolDevice]] = {}
        for found in slices:
            spec = found.spec
            self._by_pool[_pool_of(found)].append(found)
            if spec.node_name and not spec.shared_counters:
                self._local[spec.node_name].append(found)
            else:
                self._shared.append(found)
        self.by_labels = any(
            found.spec.node_selector or any(device.node_selector for device in found.spec.devices)
            for found in self._shared
        )
        """Whether labels of nodes decide about devices."""

    def node_of(self, pool: PoolId) -> str | None:
        """Return the only node that reaches a pool, None if others do or may."""
        names = {found.spec.node_name for found in self._by_pool.get(pool, ())}
        return names.pop() if len(names) == 1 else None

    def pools(self, node: Node) -> list[Pool]:
        """Return the pools with devices for ``node``; those whose devices take time to be bound come last."""
        relevant: dict[PoolId, list[ResourceSlice]] = {}
        for found in (*self._local.get(node.name, ()), *self._shared):
            if not _is_relevant(found, node):
                continue
            known = relevant.setdefault(_pool_of(found), [])
            if known and _generation(found) > _generation(known[0]):
                known.clear()
            if not known or _generation(found) == _generation(known[0]):
                known.append(found)
        pools = [
            pool for pool_id in sorted(relevant) if (pool := self._pool(pool_id, relevant[pool_id], node)) is not None
        ]
        return sorted(pools, key=lambda pool: any(device.device.binding_conditions for device in pool.devices))

    def _pool(self, pool_id: PoolId, slices: list[ResourceSlice], node: Node) -> Pool | None:
        """Return the pool that ``slices`` for a node are part of, None if a newer generation of it has none for that
        node."""
        generation, wanted = _generation(slices[0]), slices[0].spec.pool.resource_slice_count
        others: list[ResourceSlice] = []
        if len(slices) != wanted:
            whole = self._by_pool[pool_id]
            if any(_generation(found) > generation for found in whole):
                return None
            local_ids = {id(found) for found in slices}
            others = [found for found in whole if _generation(found) == generation and id(found) not in local_ids]
            if len(slices) + len(others) != wanted:
                return Pool(pool_id, incomplete=True)
        matching = [device for found in sorted(slices, key=lambda s: s.name) for device in self._devices_of(found)]
        devices: list[PoolDevice] = []
        elsewhere = [device for found in others for device in self._devices_of(found)]
        for device in matching:
            local = not device.slice.spec.per_device_node_selection or reaches(device.device, node)
            (devices if local else elsewhere).append(device)
        sets = [counter_set for found in slices for counter_set in found.spec.shared_counters]
        counters = {
            (counter_set.name or "", name): nano(counter.value)
            for counter_set in sets
            for name, counter in counter_set.counters.items()
        }
        names = Counter(device.id for device in matching)
        consumed = {counter for device in (*devices, *elsewhere) for counter, _ in device.counters}
        twice = len(names) < len(matching) or len({counter_set.name for counter_set in sets}) < len(sets)
        if twice or consumed - counters.keys():
            return Pool(pool_id, invalid=True)
        return Pool(pool_id, devices, elsewhere, counters)

    def _devices_of(self, found: ResourceSlice) -> list[PoolDevice]:
        devices = self._devices.get(id(found))
        if devices is None:
            driver, pool = _pool_of(found)
            devices = self._devices[id(found)] = [
                PoolDevice(
                    DeviceId(driver, pool, device.name or ""),
                    device,
                    found,
                    index,
                    shape_of(driver, device),
                    tuple(_consumed(device.consumes_counters)),
                )
                for index, device in enumerate(found.spec.devices)
            ]
        return devices


def _pool_of(found: ResourceSlice) -> PoolId:
    return found.spec.driver or "", found.spec.pool.name or ""


def _generation(found: ResourceSlice) -> int:
    return found.spec.pool.generation or 0


def _is_relevant(found: ResourceSlice, node: Node) -> bool:
    """Return whether the node can use devices of the slice, or needs its counters."""
    spec = found.spec
    if spec.shared_counters:
        return True
    if spec.per_device_node_selection:
        return any(reaches(device, node) for device in spec.devices)
    return reaches(spec, node)


def _consumed(consumption: Iterable[DeviceCounterConsumption]) -> Iterator[tuple[CounterId, int]]:
    for consumed in consumption:
        for name, counter in consumed.counters.items():
            yield (consumed.counter_set or "", name), nano(counter.value)
