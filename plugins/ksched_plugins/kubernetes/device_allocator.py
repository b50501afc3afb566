"""Finding devices for claims on one node: the first solution of an exhaustive search, in the order of pools.

Upstream: staging/src/k8s.io/dynamic-resource-allocation/structured/internal/incubating/allocator_incubating.go, v1.36.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import NamedTuple

from ksched.framework.devices.claimed_devices import ClaimedDevices, DeviceId
from ksched.objects import tolerates
from ksched.objects.apis.device_selectors import CompilationError, SelectorError, selects
from ksched.objects.apis.devices import (
    ALL,
    Device,
    DeviceAttribute,
    DeviceClaim,
    DeviceClass,
    DeviceConstraint,
    DeviceRequest,
    DeviceSubRequest,
    DeviceTaint,
    DeviceToleration,
    ExactDeviceRequest,
)
from ksched_plugins.kubernetes.device_pools import CounterId, Pool, PoolDevice
from ksched_plugins.kubernetes.shared_devices import has_capacity, taken

MAX_DEVICES = 32
"""A claim cannot hold more (upstream: AllocationResultsMaxSize)."""
_PREVENTING = ("NoSchedule", "NoExecute")


class AllocationError(Exception):
    """An invalid claim, class or pool.

    ``claim`` is the index of the affected claim, if any, whose name prefixes the message.
    """

    def __init__(self, text: str, claim: int | None = None) -> None:
        super().__init__(text)
        self.claim = claim


class _TooMany(Exception):
    """More devices than a claim can hold: only another alternative of an earlier request could help."""


class Wanted(NamedTuple):
    """A request, or one of its alternatives: ``name`` is how an allocation refers to it."""

    name: str
    parent: str
    request: DeviceSubRequest
    device_class: DeviceClass

    @property
    def own_name(self) -> str:
        """The name without the parent request's prefix."""
        return self.name.rpartition("/")[2]

    @property
    def admin(self) -> bool:
        """Whether the request has admin access, and so may use allocated devices."""
        return isinstance(self.request, ExactDeviceRequest) and bool(self.request.admin_access)


class Allocated(NamedTuple):
    """A device allocated for a request; ``consumed`` is its part of a shared device's capacity, in nanos."""

    wanted: Wanted
    device: PoolDevice
    consumed: Mapping[str, int] | None


class Allocator:
    """One search. ``claimed`` are the devices that are taken, ``classes`` the device classes by name."""

    def __init__(self, pools: Sequence[Pool], claimed: ClaimedDevices, classes: Mapping[str, DeviceClass]) -> None:
        self._pools = pools
        self._pool = {pool.id: pool for pool in pools}
        self._candidates = [device for pool in pools if pool.usable for device in pool.devices]
        self._claimed = claimed
        self._classes = classes
        self._claims: list[list[list[Wanted]]] = []
        self._constraints: list[list[_Constraint]] = []
        self._every: dict[tuple[int, str], list[PoolDevice]] = {}
        self._found: list[list[Allocated]] = []
        self._taking: dict[DeviceId, list[int]] = {}
        self._consuming: defaultdict[DeviceId, Counter[str]] = defaultdict(Counter)
        self._available: dict[str, Counter[CounterId]] = {}
        self._counting: defaultdict[str, Counter[CounterId]] = defaultdict(Counter)
        """Counters remaining before this search, and those it consumes, both by pool name."""

    def allocate(self, claims: Sequence[DeviceClaim]) -> list[list[Allocated]] | None:
        """Return each claim's devices, or None if they do not all fit. May raise :class:`AllocationError`."""
        self._claims = [
            [self._alternatives(request, number) for request in claim.requests] for number, claim in enumerate(claims)
        ]
        self._constraints = [[_Constraint(constraint) for constraint in claim.constraints] for claim in claims]
        self._found = [[] for _ in claims]
        for number, requests in enumerate(self._claims):
            fewest = sum(min(self._number(number, wanted) for wanted in alternatives) for alternatives in requests)
            if fewest > MAX_DEVICES:
                text = f": number of requested devices {fewest} exceeds the claim limit of {MAX_DEVICES}"
                raise AllocationError(text, number)
        try:
            return self._found if self._from(0, 0) else None
        except _TooMany:
            raise AllocationError("allocation max size exceeded") from None

    def shortages(self, claim: DeviceClaim) -> list[str]:
        """Report the requests that individually need more devices than are free."""
        found = []
        for request in claim.requests:
            for name, _, wanted, device_class in self._alternatives(request):
                every = [
                    d for d in self._candidates if selects((*device_class.spec.selectors, *wanted.selectors), d.shape)
                ]
                free = sum(device.id not in self._claimed for device in every)
                if free < (wanted.count or len(every) or 1):
                    devices = f"{wanted.count or 'all'} device(s) of class {device_class.name}"
                    found.append(f"request {name}: {devices}; the node has {len(every)} that suit, {free} of them free")
        return found

    def _alternatives(self, request: DeviceRequest, claim: int = 0) -> list[Wanted]:
        if request.exactly is not None:
            return [self._wanted(claim, request.name or "", "", request.exactly)]
        return [self._wanted(claim, sub.name or "", request.name or "", sub) for sub in request.first_available]

    def _wanted(self, claim: int, name: str, parent: str, request: DeviceSubRequest) -> Wanted:
        device_class = self._classes.get(request.device_class_name or "")
        if device_class is None:
            text = f", request {name}: could not retrieve device class {request.device_class_name}"
            raise AllocationError(text, claim)
        return Wanted(f"{parent}/{name}" if parent else name, parent, request, device_class)

    def _number(self, claim: int, wanted: Wanted) -> int:
        """Return the number of devices a request needs, resolving a request for all devices."""
        if wanted.request.allocation_mode != ALL:
            return wanted.request.count or 1
        for pool in self._pools:
            if not pool.usable:
                state = "being updated" if pool.incomplete else "invalid"
                text = f"asks for all devices, but resource pool {'/'.join(pool.id)} is currently {state}"
                raise AllocationError(f", request {wanted.own_name}: {text}", claim)
        devices = [device for device in self._candidates if self._suits(device, claim, wanted)]
        self._every[claim, wanted.name] = devices
        return len(devices)

    # -- the search -----------------------------------------------------------------------------------------

    def _from(self, claim: int, request: int) -> bool:
        """Allocate this and all later requests; on failure, roll back and return False."""
        if claim == len(self._claims):
            return True
        if request == len(self._claims[claim]):
            try:
                return self._from(claim + 1, 0)
            except _TooMany:
                return False
        alternatives = self._claims[claim][request]
        if not alternatives[0].parent:
            return self._devices(claim, request, alternatives[0], 0, 0)
        excessive = 0
        for wanted in alternatives:
            try:
                if self._devices(claim, request, wanted, 0, 0):
                    return True
            except _TooMany:
                excessive += 1
        if excessive == len(alternatives):
            raise _TooMany
        return False

    def _devices(self, claim: int, request: int, wanted: Wanted, have: int, start: int) -> bool:
        """Complete a request that has ``have`` devices, then allocate the later ones.

        Candidates before ``start`` were tried: the order of a request's devices is irrelevant.
        """
        devices = self._every.get((claim, wanted.name))
        number = len(devices) if devices is not None else wanted.request.count or 1
        if devices is not None and not devices:
            return False
        if have >= number:
            return self._from(claim, request + 1)
        if len(self._found[claim]) + number - have > MAX_DEVICES:
            raise _TooMany
        candidates = self._candidates if devices is None else devices[: have + 1]
        for position in range(start if devices is None else have, len(candidates)):
            device = candidates[position]
            if devices is None and not (self._is_free(device, claim, wanted) and self._suits(device, claim, wanted)):
                continue
            if not self._take(device, claim, wanted, must=devices is not None):
                continue
            done = False
            try:
                done = self._devices(claim, request, wanted, have + 1, position + 1)
                if done:
                    return True
            finally:
                if not done:
                    self._release(claim)
        return False

    def _suits(self, device: PoolDevice, claim: int, wanted: Wanted) -> bool:
        """Return whether the device matches the selectors and has the requested capacities."""
        device_class = wanted.device_class
        for selectors, chosen_by in ((device_class.spec.selectors, None), (wanted.request.selectors, claim)):
            for number, selector in enumerate(selectors):
                try:
                    if not selects((selector,), device.shape):
                        return False
                except SelectorError as error:
                    of = f"class {device_class.name}" if chosen_by is None else ""
                    kind = "compile" if isinstance(error, CompilationError) else "runtime"
                    raise AllocationError(f"{of}: selector #{number}: CEL {kind} error: {error}", chosen_by) from None
        return self._has_capacity(device, wanted)

    def _has_capacity(self, device: PoolDevice, wanted: Wanted) -> bool:
        amounts = taken(device.device, wanted.request.capacity)
        return amounts is not None and has_capacity(device.device, amounts, self._consumed(device.id))

    def _consumed(self, device: DeviceId) -> Mapping[str, int]:
        claimed, consuming = self._claimed.consumed.get(device), self._consuming.get(device)
        if claimed is None or consuming is None:
            return claimed or consuming or {}
        return claimed + consuming

    def _is_free(self, device: PoolDevice, claim: int, wanted: Wanted) -> bool:
        taking = self._taking.get(device.id)
        if wanted.admin:
            return not taking or claim not in taking
        return not taking and device.id not in self._claimed.whole

    def _take(self, device: PoolDevice, claim: int, wanted: Wanted, *, must: bool) -> bool:
        """Allocate a matching device; return False if it is in use, tainted or violates a constraint.

        As upstream a device that is refused after its counters were found to suffice keeps them until the search ends.
        """
        if not self._is_free(device, claim, wanted):
            return False
        shared = bool(device.device.allow_multiple_allocations)
        in_use = shared and (device.id in self._claimed.consumed or device.id in self._consuming)
        if device.counters and not in_use and not self._counters_suffice(device):
            return False
        if _keeps_away(device.device.taints, wanted.request.tolerations):
            return False
        for number, constraint in enumerate(self._constraints[claim]):
            if constraint.add(device, wanted):
                continue
            if must:
                text = f"cannot add device {'/'.join(device.id)} because a claim constraint would not be satisfied"
                raise AllocationError(f", request {wanted.own_name}: {text}", claim)
            for earlier in self._constraints[claim][:number]:
                earlier.remove(wanted)
            return False
        if must and not self._has_capacity(device, wanted):
            return False  # an earlier request took a share of it
        consumed = taken(device.device, wanted.request.capacity) if shared else None
        if shared:
            self._consuming[device.id].update(consumed or {})
        else:
            self._taking.setdefault(device.id, []).append(claim)
        self._found[claim].append(Allocated(wanted, device, consumed))
        return True

    def _release(self, claim: int) -> None:
        """Undo the claim's last :meth:`_take`."""
        wanted, device, consumed = self._found[claim].pop()
        for constraint in self._constraints[claim]:
            constraint.remove(wanted)
        if consumed is None:
            self._taking[device.id].remove(claim)
            self._counting[device.id.pool].subtract(dict(device.counters))
        elif consumed:
            self._consuming[device.id].subtract(consumed)
            if not any(self._consuming[device.id].values()):
                del self._consuming[device.id]

    def _counters_suffice(self, device: PoolDevice) -> bool:
        """Consume the device's share of its pool's counters; return False if too little is left.

        Upstream keys counters by pool name only: if two drivers' pools share a name, the first one queried applies to
        both.
        """
        name = device.id.pool
        available = self._available.get(name)
        if available is None:
            pool = self._pool[device.id[:2]]
            available = self._available[name] = Counter(pool.counters)
            for other in (*pool.devices, *pool.elsewhere):
                if other.id in self._claimed:
                    available.subtract(dict(other.counters))
        taking, needed = self._counting[name], dict(device.counters)
        taking.update(needed)
        if all(taking[counter] <= left for counter, left in available.items()):
            return True
        taking.subtract(needed)
        return False


class _Constraint:
    """The devices of a claim, or of some of its requests, agree in an attribute or all differ in it.

    Upstream remembers one value per request where devices are to differ, which the next device of the request replaces:
    two devices of one request may have the same.
    """

    def __init__(self, constraint: DeviceConstraint) -> None:
        self._requests = frozenset(constraint.requests)
        self._distinct = constraint.match_attribute is None
        self._attribute = constraint.match_attribute or constraint.distinct_attribute or ""
        self._devices = 0
        self._values: dict[str, tuple[object, ...]] = {}
        """Per request if values must be distinct, otherwise only the first device's."""

    def add(self, device: PoolDevice, wanted: Wanted) -> bool:
        """Add a device; return False if it violates the constraint or lacks the attribute."""
        if not self._concerns(wanted):
            return True
        value = self._value(device)
        if value is None or (self._devices and (value in self._values.values()) is self._distinct):
            return False
        if self._distinct:
            self._values[wanted.parent or wanted.name] = value
        elif not self._devices:
            self._values[""] = value
        self._devices += 1
        return True

    def remove(self, wanted: Wanted) -> None:
        """Remove the most recently added device."""
        if self._concerns(wanted):
            self._devices -= 1
            if self._distinct:
                self._values.pop(wanted.parent or wanted.name, None)

    def _concerns(self, wanted: Wanted) -> bool:
        return not self._requests or wanted.name in self._requests or wanted.parent in self._requests

    def _value(self, device: PoolDevice) -> tuple[object, ...] | None:
        attribute = _attribute(device.device, self._attribute, device.id.driver)
        if attribute is None:
            return None
        return attribute.string, attribute.int_value, attribute.bool_value, attribute.version


def _attribute(device: Device, name: str, driver: str) -> DeviceAttribute | None:
    """Look up an attribute by qualified name; the driver's own may omit the domain."""
    found = device.attributes.get(name)
    domain, _, identifier = name.partition("/")
    return found if found is not None or domain != driver else device.attributes.get(identifier)


def _keeps_away(taints: Iterable[DeviceTaint], tolerations: Sequence[DeviceToleration]) -> bool:
    return any(
        taint.effect in _PREVENTING and not any(tolerates(toleration, taint) for toleration in tolerations)
        for taint in taints
    )


@dataclass(frozen=True, slots=True)
class Found:
    """The result of a search on a node: devices for every claim, or the reason for failure.

    ``fatal``: the error ends the attempt to place the pod, whatever other nodes have. ``about`` is the number of the
    claim whose name belongs before it.
    """

    claims: tuple[tuple[Allocated, ...], ...] | None
    error: str = ""
    fatal: bool = False
    about: int | None = None


def find(
    claims: Sequence[DeviceClaim], pools: Sequence[Pool], claimed: ClaimedDevices, classes: Mapping[str, DeviceClass]
) -> Found:
    """Search for devices for ``claims``."""
    try:
        found = Allocator(pools, claimed, classes).allocate(claims)
    except AllocationError as error:
        return Found(None, str(error), fatal=True, about=error.claim)
    if found is not None:
        return Found(tuple(tuple(allocated) for allocated in found))
    return Found(None, "invalid resource pools were encountered" if any(pool.invalid for pool in pools) else "")
