"""Devices allocated to claims, updated incrementally from the listers.

Upstream: pkg/scheduler/framework/plugins/dynamicresources/allocateddevices.go.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator
from typing import NamedTuple

from ksched.framework.listers import Key, Listers, key_of
from ksched.objects.apis.devices import DeviceRequestAllocationResult, ResourceClaim


class DeviceId(NamedTuple):
    """The cluster-wide identifier of a device."""

    driver: str
    pool: str
    device: str


class ClaimedDevices:
    """``whole`` counts the claims that hold a device alone, ``shared`` those that hold a share of it.

    ``consumed`` is how much of a shared device's capacities is taken, in nanos. Access for
    administration takes nothing.
    """

    def __init__(self) -> None:
        self.whole: Counter[DeviceId] = Counter()
        self.shared: Counter[DeviceId] = Counter()
        self.consumed: dict[DeviceId, Counter[str]] = {}
        self._held: dict[Key, tuple[DeviceRequestAllocationResult, ...]] = {}
        self.version = -1
        """Lister version of the claims at the last refresh."""

    def __contains__(self, device: DeviceId) -> bool:
        return device in self.whole or device in self.shared

    def refresh(self, objects: Listers) -> set[DeviceId]:
        """Update from the claims in ``objects``; return the devices that were allocated or released."""
        version = objects.version(ResourceClaim)
        if version == self.version:
            return set()
        keys: Iterable[Key] | None = objects.changed_since(ResourceClaim, self.version) if self.version >= 0 else None
        if keys is None:
            keys = {*self._held, *(key_of(claim) for claim in objects.list(ResourceClaim))}
        self.version = version
        changed: set[DeviceId] = set()
        for key in keys:
            claim = objects.get(ResourceClaim, *key)
            allocation = claim.status.allocation if claim is not None else None
            results = allocation.devices.results if allocation is not None else ()
            before = self._held.get(key, ())
            if before is results:
                continue
            changed.update(self._count(before, -1), self._count(results, 1))
            if results:
                self._held[key] = results
            else:
                self._held.pop(key, None)
        return changed

    def _count(self, results: Iterable[DeviceRequestAllocationResult], sign: int) -> Iterator[DeviceId]:
        for result in results:
            if result.admin_access:
                continue
            device = DeviceId(result.driver or "", result.pool or "", result.device or "")
            yield device
            counts = self.whole if result.share_id is None else self.shared
            counts[device] += sign
            if result.consumed_capacity:
                consumed = self.consumed.setdefault(device, Counter())
                for name, amount in result.consumed_capacity.items():
                    consumed[name] += sign * amount.nano
            if not counts[device]:
                del counts[device]
                self.consumed.pop(device, None)
