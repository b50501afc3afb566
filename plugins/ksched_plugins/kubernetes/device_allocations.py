"""Device allocations for a pod's claims, cached per node until the node's devices change."""

from __future__ import annotations

from collections import OrderedDict
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import NamedTuple, TypeGuard

from ksched.framework.devices.claimed_devices import ClaimedDevices
from ksched.framework.listers import Key, Listers, key_of
from ksched.objects import IdentityCache, Node, Pod
from ksched.objects.apis.devices import DeviceClaim, DeviceClass, ResourceClaim, ResourceSlice
from ksched.tables import NodeView
from ksched_plugins.kubernetes.device_allocator import Allocated, Allocator, Found, find
from ksched_plugins.kubernetes.device_pools import DeviceInventory, Pool
from ksched_plugins.kubernetes.extended_resource_claims import ExtendedClaim, extended_claim

_SEARCHES = 64
"""The number of claim combinations whose results are cached."""

_shapes: IdentityCache[DeviceClaim, str] = IdentityCache()


class Pending(NamedTuple):
    """A claim as stored (None if not yet created) and as it will be once allocated."""

    before: ResourceClaim | None
    after: ResourceClaim


class _Unconfirmed(NamedTuple):
    """A ``stored`` allocation that the watch has yet to show, while the listers hold ``assumed``.

    ``version`` is that of the listers' claims before it was allocated.
    """

    assumed: ResourceClaim
    stored: ResourceClaim
    version: int


@dataclass(frozen=True, slots=True, eq=False)
class Offer:
    """A node's devices for a pod's unallocated claims; ``extended`` is the last claim, if present."""

    node: str
    found: Found
    extended: ExtendedClaim | None

    @property
    def claims(self) -> Sequence[Sequence[Allocated]]:
        """The devices for each claim; empty unless all can be allocated."""
        return self.found.claims or ()


class _Search:
    """A search for the same claims on every node; ``known`` caches the valid results by node."""

    def __init__(self, claims: Sequence[DeviceClaim], extended: ExtendedClaim | None) -> None:
        self.claims = [*claims, extended.devices] if extended is not None else [*claims]
        self.extended = extended
        self.known: dict[str, Offer] = {}


class DeviceAllocations:
    """The scheduler's view of all slices and claims, including assumed allocations."""

    def __init__(self) -> None:
        self._inventory = DeviceInventory(())
        self._claimed = ClaimedDevices()
        self._classes: dict[str, DeviceClass] = {}
        self._versions = (0, 0)
        self._pools: dict[str, tuple[Mapping[str, str], list[Pool]]] = {}
        """By node, with its labels."""
        self._searches: OrderedDict[tuple[str, ...], _Search] = OrderedDict()
        self._pending: dict[Key, Pending] = {}
        self._assumed_at: dict[Key, int] = {}
        self._unconfirmed: dict[Key, _Unconfirmed] = {}

    def offers(
        self,
        objects: Listers,
        pod: Pod,
        claims: Sequence[DeviceClaim],
        served: Sequence[tuple[str, Sequence[bool]]],
        classes: Mapping[str, DeviceClass],
        nodes: NodeView,
    ) -> list[Offer]:
        """Return each node's offer for ``claims`` and for device-backed extended resources.

        ``served``: such a resource, and on which nodes its devices are needed. ``classes``: the device class of each.
        """
        self._refresh(objects)
        if self._inventory.by_labels:
            for node in nodes.objects:
                if node.name in self._pools and self._pools[node.name][0] != node.metadata.labels:
                    del self._pools[node.name]
                    self._forget(node.name)
        if not served:
            return self._offers_everywhere(self._search(claims, None), nodes)
        searches: dict[tuple[str, ...], _Search] = {}
        offers = []
        for row, node in enumerate(nodes.objects):
            needed = tuple([resource for resource, lacking in served if lacking[row]])
            search = searches.get(needed)
            if search is None:
                extended = extended_claim(pod, needed, classes) if needed else None
                search = searches[needed] = self._search(claims, extended)
            offers.append(self._offer(search, node))
        return offers

    def _offers_everywhere(self, search: _Search, nodes: NodeView) -> list[Offer]:
        known, names = search.known, nodes.names.tolist()
        if missing := [row for row, name in enumerate(names) if name not in known]:
            objects = nodes.objects
            for row in missing:
                self._offer(search, objects[row])
        return [known[name] for name in names]

    def shortages(self, objects: Listers, claims: Iterable[ResourceClaim], node: Node) -> list[str]:
        """Describe the devices that the node lacks for ``claims``."""
        self._refresh(objects)
        allocator = Allocator(self._pools_of(node), self._claimed, self._classes)
        return [f"claim {claim.name}, {text}" for claim in claims for text in allocator.shortages(claim.spec.devices)]

    def _offer(self, search: _Search, node: Node) -> Offer:
        offer = search.known.get(node.name)
        if offer is None:
            found = find(search.claims, self._pools_of(node), self._claimed, self._classes)
            offer = search.known[node.name] = Offer(node.name, found, search.extended)
        return offer

    def _pools_of(self, node: Node) -> list[Pool]:
        known = self._pools.get(node.name)
        if known is None:
            known = self._pools[node.name] = (node.metadata.labels, self._inventory.pools(node))
        return known[1]

    def _forget(self, node: str | None) -> None:
        """Invalidate a node's cached results; None invalidates all."""
        for search in self._searches.values():
            if node is None:
                search.known.clear()
            else:
                search.known.pop(node, None)

    def _search(self, claims: Sequence[DeviceClaim], extended: ExtendedClaim | None) -> _Search:
        shapes = [_shapes.get(claim) or _shapes.put(claim, repr(claim.to_dict())) for claim in claims]
        key = (*shapes, repr((extended.devices.to_dict(), extended.requests)) if extended is not None else "")
        search = self._searches.get(key)
        if search is None:
            search = self._searches[key] = _Search(claims, extended)
            if len(self._searches) > _SEARCHES:
                self._searches.popitem(last=False)
        self._searches.move_to_end(key)
        return search

    def _refresh(self, objects: Listers) -> None:
        versions = (objects.version(ResourceSlice), objects.version(DeviceClass))
        if versions != self._versions:
            self._versions = versions
            self._inventory = DeviceInventory(objects.list(ResourceSlice))
            self._classes = {device_class.name: device_class for device_class in objects.list(DeviceClass)}
            self._pools.clear()
            self._searches.clear()
        self.keep_assumptions(objects)
        for device in self._claimed.refresh(objects):
            self._forget(self._inventory.node_of(device[:2]))

    # -- claims that are being allocated --------------------------------------------------------------------

    def is_pending(self, claim: ResourceClaim) -> bool:
        """Return whether the claim is assumed to be allocated, which the watch has not shown yet."""
        change = self._pending.get(key_of(claim))
        return change is not None and change.after.metadata.resource_version == claim.metadata.resource_version

    def assume(self, pending: Iterable[Pending], objects: Listers) -> None:
        """Assume that claims are allocated, withholding their devices from others."""
        for change in pending:
            self._pending[key_of(change.after)] = change
            self._assumed_at[key_of(change.after)] = objects.version(ResourceClaim)
            objects.put(change.after)

    def keep_assumptions(self, objects: Listers) -> None:
        """Assume allocations again that an older version from the watch has replaced, and drop the confirmed ones."""
        for key, (before, after) in self._pending.items():
            seen = objects.get(ResourceClaim, *key)
            if before is not None and _is_same_claim(seen, before) and seen.status.allocation is None:
                self._pending[key] = Pending(seen, seen.replaced(status=after.status))
                objects.put(self._pending[key].after)
        for key, one in tuple(self._unconfirmed.items()):
            if self._is_confirmed(one, objects):
                del self._unconfirmed[key]
                if key != key_of(one.stored):
                    objects.remove(one.assumed)
            elif objects.get(ResourceClaim, *key) is not one.assumed:
                objects.put(one.assumed)

    def _is_confirmed(self, one: _Unconfirmed, objects: Listers) -> bool:
        """Return whether the watch has shown the stored claim, a later version of it, or its deletion."""
        key = key_of(one.stored)
        seen = objects.get(ResourceClaim, *key)
        if _is_same_claim(seen, one.stored):
            return _revision(seen) >= _revision(one.stored)
        changed = objects.changed_since(ResourceClaim, one.version)
        return changed is None or key in changed

    def restore(self, pending: Iterable[Pending], objects: Listers) -> None:
        """Revert claims that were not written to their stored state, unless the watch has updated them since."""
        for key in [key_of(change.after) for change in pending]:
            change = self._pending.pop(key, None)
            self._assumed_at.pop(key, None)
            if change is None or objects.get(ResourceClaim, *key) is not change.after:
                continue
            if change.before is None:
                objects.remove(change.after)
            else:
                objects.put(change.before)

    def written(self, stored: Iterable[tuple[Pending, ResourceClaim]]) -> None:
        """Record allocations that the api-server has accepted, each with its claim as stored."""
        for change, claim in stored:
            key = key_of(change.after)
            if (latest := self._pending.pop(key, None)) is not None:
                self._unconfirmed[key] = _Unconfirmed(latest.after, claim, self._assumed_at.pop(key))


def _is_same_claim(seen: ResourceClaim | None, claim: ResourceClaim) -> TypeGuard[ResourceClaim]:
    return seen is not None and seen.metadata.uid == claim.metadata.uid


def _revision(claim: ResourceClaim) -> int:
    return int(claim.metadata.resource_version or 0)
