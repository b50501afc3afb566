"""The claims of one pod on the node that was chosen: allocated, reserved for the pod, and written to the api-server.

Upstream: pkg/scheduler/framework/plugins/dynamicresources/dynamicresources.go, bindClaim, v1.36.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial
from typing import Any

from ksched.framework import Api, Status
from ksched.objects import NodeSelector, NodeSelectorRequirement, NodeSelectorTerm, Pod, Quantity
from ksched.objects.apis.devices import (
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
    """A pod's claim reservations: ``pending`` are allocated for it, and ``created`` is its generated claim, if any."""

    def __init__(self, pod: PodView, claims: Sequence[ResourceClaim], offer: Offer | None) -> None:
        self._pod = pod
        self._extended = offer.extended if offer is not None else None
        self.pending: list[Pending] = []
        self.created: ResourceClaim | None = None
        self._sharing = [c for c in claims if c.status.allocation is not None and not is_reserved_for(c, pod)]
        self._outstanding: int | None = None
        self._error: str | None = None
        self._written: list[ResourceClaim] = []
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
                    api.create(_to_create(change.after, self._pod), partial(self._created, api, change.after))
                else:
                    self._reserve(api, change.before, change.after.status.allocation)
            for claim in self._sharing:
                self._reserve(api, claim, None)
        if self._error is not None:
            return Status.error(self._error)
        return Status.wait(0) if self._outstanding else None

    def withdraw(self, api: Api) -> None:
        """Withdraw the pod's reservations."""
        for claim in self._written:
            if self.created is not None and claim.name == self.created.name:
                api.delete(claim)
            else:
                api.patch_status(claim, partial(_released, self._pod.uid), lambda result, error: None)
        self._written = []

    def _created(self, api: Api, assumed: ResourceClaim, created: Any, error: str | None) -> None:
        if error is not None:
            self._answered(None, None, error)
            return
        self.created = created
        self._reserve(api, created, assumed.status.allocation)
        assert self._extended is not None
        status = {"resourceClaimName": created.name, "requestMappings": [r.to_dict() for r in self._extended.requests]}
        api.patch_status(self._pod.pod, partial(_with_extended_claim, status), lambda result, error: None)

    def _reserve(self, api: Api, claim: ResourceClaim, allocation: AllocationResult | None) -> None:
        consumer = ResourceClaimConsumerReference(resource="pods", name=self._pod.name, uid=self._pod.uid)
        api.patch_status(claim, partial(_reserved, allocation, consumer), partial(self._answered, allocation))

    def _answered(self, allocation: AllocationResult | None, claim: Any, error: str | None) -> None:
        assert self._outstanding is not None
        self._outstanding -= 1
        if error is None and allocation is not None and claim.status.allocation is not allocation:
            error = f"claim {claim.key} got allocated elsewhere in the meantime"
        if error is not None:
            self._error = f"add reservation to claim: {error}"
        else:
            self._written.append(claim)


def _reserved(
    allocation: AllocationResult | None, consumer: ResourceClaimConsumerReference, claim: ResourceClaim
) -> ResourceClaim:
    """Return the claim with the pod as a consumer, and with the allocation if that is for this pod."""
    status = claim.status
    if (status.allocation is None) != (allocation is not None):
        return claim
    reserved_for = (*status.reserved_for, consumer)
    return claim.replaced(status=status.replaced(allocation=allocation or status.allocation, reserved_for=reserved_for))


def _released(uid: str, claim: ResourceClaim) -> ResourceClaim:
    left = tuple(consumer for consumer in claim.status.reserved_for if consumer.uid != uid)
    return claim.replaced(status=claim.status.replaced(reserved_for=left))


def _with_extended_claim(status: dict[str, Any], pod: Pod) -> Pod:
    return pod.replaced(status=pod.status.replaced(extended_resource_claim_status=status))


def _to_create(claim: ResourceClaim, pod: PodView) -> ResourceClaim:
    metadata = claim.metadata.replaced(name=None, generate_name=f"{pod.name}-extended-resources-")
    return ResourceClaim(metadata=metadata, spec=claim.spec)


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
        fields["share_id"] = share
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
