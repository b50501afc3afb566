"""The claims of one pod on the node that was chosen: allocated, reserved for the pod, and written to the api-server.

Upstream: pkg/scheduler/framework/plugins/dynamicresources/dynamicresources.go, bindClaim, v1.36.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial
from typing import Any
from uuid import NAMESPACE_OID, uuid5

from ksched.framework import Api, Status
from ksched.objects import NodeSelector, NodeSelectorRequirement, NodeSelectorTerm, Pod, Quantity
from ksched.objects.apis.devices import (
    CLAIM_FINALIZER,
    AllocationResult,
    DeviceAllocationConfiguration,
    DeviceAllocationResult,
    DeviceClaim,
    DeviceRequestAllocationResult,
    ResourceClaim,
    ResourceClaimConsumerReference,
)
from ksched.objects.machinery.selectors import METADATA_NAME
from ksched.tables import PodView
from ksched_plugins.kubernetes.device_allocations import Offer, Pending
from ksched_plugins.kubernetes.device_allocator import Allocated
from ksched_plugins.kubernetes.extended_resource_claims import scheduler_claim


def is_reserved_for(claim: ResourceClaim, pod: PodView) -> bool:
    """Return whether the pod may use the claim."""
    return any(consumer.uid == pod.uid for consumer in claim.status.reserved_for)


class Reservations:
    """A pod's claim reservations. ``pending`` are allocated for it."""

    def __init__(self, pod: PodView, claims: Sequence[ResourceClaim], offer: Offer | None) -> None:
        self._pod = pod
        self._extended = offer.extended if offer is not None else None
        self.pending: list[Pending] = []
        self.stored: list[tuple[Pending, ResourceClaim]] = []
        """The allocations that the api-server has accepted, each with its claim as stored."""
        self._sharing = [claim for claim in claims if claim.status.allocation is not None]
        """Including those reserved for the pod: an earlier attempt may be withdrawing that."""
        self._outstanding: int | None = None
        self._error: str | None = None
        self._written: list[ResourceClaim] = []
        self._created: ResourceClaim | None = None
        self._is_withdrawn = False
        if offer is None:
            return
        wanted: list[tuple[ResourceClaim | None, ResourceClaim]]
        wanted = [(claim, claim) for claim in claims if claim.status.allocation is None]
        if offer.extended is not None:
            wanted.append((None, scheduler_claim(pod.pod, offer.extended)))
        for (before, claim), found in zip(wanted, offer.claims, strict=True):
            allocation = _allocation(claim, found, offer.node)
            self.pending.append(Pending(before, claim.replaced(status=claim.status.replaced(allocation=allocation))))

    def write(self, api: Api) -> Status | None:
        """Write the claims; return None when done, WAIT while a response is pending, or the error."""
        if self._outstanding is None:
            self._outstanding = len(self.pending) + len(self._sharing)
            for change in self.pending:
                if change.before is None:
                    api.create(_to_create(change.after, self._pod), partial(self._protected, api, change))
                elif CLAIM_FINALIZER in change.before.metadata.finalizers:
                    self._reserve(api, change.before, change)
                else:
                    api.patch(change.before, _with_finalizer, partial(self._protected, api, change))
            for claim in self._sharing:
                self._reserve(api, claim, None)
        if self._outstanding:
            return Status.wait(0)
        return None if self._error is None else Status.error(self._error)

    def withdraw(self, api: Api) -> None:
        """Withdraw the pod's reservations, including those that are still being written."""
        self._is_withdrawn = True
        for claim in self._written:
            api.patch_status(claim, partial(_released, self._pod.uid), lambda result, error: None)
        if self._created is not None:
            api.delete(self._created)
        self._written, self._created = [], None

    def _protected(self, api: Api, change: Pending, claim: Any, error: str | None) -> None:
        """Allocate a claim that has the finalizer now."""
        if error is not None:
            self._answered(api, change.after, change, None, error)
            return
        if change.before is None:
            assert self._extended is not None
            self._created = claim
            status = {
                "resourceClaimName": claim.name,
                "requestMappings": [r.to_dict() for r in self._extended.requests],
            }
            api.patch_status(self._pod.pod, partial(_with_extended_claim, status), lambda result, error: None)
        if self._is_withdrawn:
            self.withdraw(api)
        else:
            self._reserve(api, claim, change)

    def _reserve(self, api: Api, claim: ResourceClaim, change: Pending | None) -> None:
        consumer = ResourceClaimConsumerReference(resource="pods", name=self._pod.name, uid=self._pod.uid)
        expected = claim if change is None else change.after
        reserve = partial(_reserved, expected, change is not None, consumer)
        api.patch_status(claim, reserve, partial(self._answered, api, expected, change))

    def _answered(
        self, api: Api, expected: ResourceClaim, change: Pending | None, claim: Any, error: str | None
    ) -> None:
        assert self._outstanding is not None
        self._outstanding -= 1
        if error is None and not (_devices(claim) == _devices(expected) and is_reserved_for(claim, self._pod)):
            what = "deallocated" if claim.status.allocation is None else "allocated elsewhere"
            error = f"claim {claim.key} got {what} in the meantime"
        if error is not None:
            self._error = f"add reservation to claim: {error}"
            return
        self._written.append(claim)
        if change is not None:
            self.stored.append((change, claim))
        if self._is_withdrawn:
            self.withdraw(api)


def _devices(claim: ResourceClaim) -> list[tuple[str | None, ...]]:
    allocation = claim.status.allocation
    return [(one.driver, one.pool, one.device) for one in allocation.devices.results] if allocation else []


def _with_finalizer(claim: ResourceClaim) -> ResourceClaim:
    meta = claim.metadata
    if CLAIM_FINALIZER in meta.finalizers:
        return claim
    return claim.replaced(metadata=meta.replaced(finalizers=(*meta.finalizers, CLAIM_FINALIZER)))


def _reserved(
    expected: ResourceClaim, allocates: bool, consumer: ResourceClaimConsumerReference, claim: ResourceClaim
) -> ResourceClaim:
    """Return the claim with the pod as a consumer, if it has the ``expected`` devices or the pod ``allocates`` them."""
    status = claim.status
    if status.allocation is None:
        # Without the finalizer, which it may just have removed, the controller would never free the devices.
        if not (allocates and CLAIM_FINALIZER in claim.metadata.finalizers):
            return claim
        status = status.replaced(allocation=expected.status.allocation)
    elif _devices(claim) != _devices(expected) or any(other.uid == consumer.uid for other in status.reserved_for):
        return claim
    return claim.replaced(status=status.replaced(reserved_for=(*status.reserved_for, consumer)))


def _released(uid: str, claim: ResourceClaim) -> ResourceClaim:
    """Remove a consumer, and the allocation with the last one.

    Upstream leaves the allocation, but its controller frees devices only when it removes the last consumer itself.
    """
    left = tuple(consumer for consumer in claim.status.reserved_for if consumer.uid != uid)
    if not left and claim.status.reserved_for and CLAIM_FINALIZER in claim.metadata.finalizers:
        return deallocated(uid, claim)
    return claim.replaced(status=claim.status.replaced(reserved_for=left))


def deallocated(uid: str, claim: ResourceClaim) -> ResourceClaim:
    """Return the claim without its allocation, unless it has a consumer other than the pod ``uid``."""
    is_shared = any(consumer.uid != uid for consumer in claim.status.reserved_for)
    return claim if is_shared else claim.replaced(status=type(claim.status)())


def _with_extended_claim(status: dict[str, Any], pod: Pod) -> Pod:
    return pod.replaced(status=pod.status.replaced(extended_resource_claim_status=status))


def _to_create(claim: ResourceClaim, pod: PodView) -> ResourceClaim:
    metadata = claim.metadata.replaced(name=None, generate_name=f"{pod.name}-extended-resources-")
    return _with_finalizer(ResourceClaim(metadata=metadata, spec=claim.spec))


# -- what is allocated -------------------------------------------------------------------------------------------------


def _allocation(claim: ResourceClaim, found: Sequence[Allocated], node: str) -> AllocationResult:
    results = [_result(f"{claim.metadata.uid}-{number}", allocated) for number, allocated in enumerate(found)]
    config = (*_class_config(found), *_claim_config(claim.spec.devices, found))
    devices = DeviceAllocationResult(results=tuple(results), config=config)
    return AllocationResult(devices=devices, node_selector=_node_selector(found, node))


def _result(share: str, allocated: Allocated) -> DeviceRequestAllocationResult:
    wanted, device, consumed = allocated
    fields: dict[str, Any] = {"request": wanted.name, "tolerations": wanted.request.tolerations}
    if wanted.admin:
        fields["admin_access"] = True
    if consumed is not None:
        fields["consumed_capacity"] = {name: Quantity(nano) for name, nano in consumed.items()}
        fields["share_id"] = str(uuid5(NAMESPACE_OID, share))  # the api-server requires a UUID
    return DeviceRequestAllocationResult(**device.id._asdict(), **fields)


def _class_config(found: Sequence[Allocated]) -> list[DeviceAllocationConfiguration]:
    requests: dict[str, list[str]] = {}
    classes = {allocated.wanted.device_class.name: allocated.wanted.device_class for allocated in found}
    for allocated in found:
        names = requests.setdefault(allocated.wanted.device_class.name, [])
        if allocated.wanted.name not in names:
            names.append(allocated.wanted.name)
    return [
        DeviceAllocationConfiguration(source="FromClass", requests=tuple(names), opaque=config.opaque)
        for name, names in requests.items()
        for config in classes[name].spec.config
    ]


def _claim_config(claim: DeviceClaim, found: Sequence[Allocated]) -> list[DeviceAllocationConfiguration]:
    chosen = {name for allocated in found for name in (allocated.wanted.name, allocated.wanted.parent)}
    return [
        DeviceAllocationConfiguration(source="FromClaim", requests=config.requests, opaque=config.opaque)
        for config in claim.config
        if not config.requests or chosen & set(config.requests)
    ]


def _node_selector(found: Sequence[Allocated], node: str) -> NodeSelector | None:
    """Return the nodes from which all devices can be used, None for all nodes."""
    fields: list[NodeSelectorRequirement] = []
    labels: list[NodeSelectorRequirement] = []
    for _, device, _ in found:
        spec = device.slice.spec
        place = device.device if spec.per_device_node_selection else spec
        if place.node_name or device.device.binds_to_node:
            only = NodeSelectorRequirement(key=METADATA_NAME, operator="In", values=(node,))
            return NodeSelector(node_selector_terms=(NodeSelectorTerm(match_fields=(only,)),))
        for term in place.node_selector.node_selector_terms if place.node_selector is not None else ():
            fields += [requirement for requirement in term.match_fields if requirement not in fields]
            labels += [requirement for requirement in term.match_expressions if requirement not in labels]
    if not fields and not labels:
        return None
    return NodeSelector(
        node_selector_terms=(NodeSelectorTerm(match_fields=tuple(fields), match_expressions=tuple(labels)),)
    )
