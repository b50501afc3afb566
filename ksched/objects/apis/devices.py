"""Devices and claims to them: dynamic resource allocation (resource.k8s.io/v1, v1.36).

A driver lists the devices of a pool in ResourceSlices; a DeviceClass or a request selects some of them by CEL
expressions; a ResourceClaim asks for devices and holds what was allocated.
"""

from typing import Any, Final, TypeVar

from pydantic import Field

from ksched.objects.core.defaulting import each, filled, having
from ksched.objects.core.node import Node, Taint
from ksched.objects.core.pod import Toleration
from ksched.objects.machinery.base import Bool, Int, KubeModel, Many, Map, ResourceList, Str, Struct
from ksched.objects.machinery.kind import Kind, without_status
from ksched.objects.machinery.meta import Condition, KubeObject, ObjectMeta
from ksched.objects.machinery.quantity import Quantity
from ksched.objects.machinery.selectors import NodeSelector, node_selector_matches
from ksched.objects.validation.affinity import check_node_selector
from ksched.objects.validation.field_errors import FieldErrors

EXACT_COUNT: Final = "ExactCount"
ALL: Final = "All"
CLAIM_FINALIZER: Final = "resource.kubernetes.io/delete-protection"
"""Marks a claim that a scheduler allocated. kube-controller-manager deallocates no other."""
_ALLOCATION_MODES: Final = (EXACT_COUNT, ALL)
_OLDER: Final = ("resource.k8s.io/v1beta2",)
"""In v1beta1, devices and requests have another form."""
_R = TypeVar("_R", bound="DeviceSubRequest")


class CELDeviceSelector(KubeModel):
    """An expression over ``device`` that is true for the devices wanted."""

    expression: Str | None = None


class DeviceSelector(KubeModel):
    """A condition devices have to meet."""

    cel: CELDeviceSelector | None = None


class DeviceToleration(Toleration):
    """A toleration of device taints."""


class CapacityRequirements(KubeModel):
    """The required part of a shared device's capacity."""

    requests: ResourceList = Field(default_factory=dict)


class DeviceSubRequest(KubeModel):
    """Some devices of a class: ``count`` of them, or with ``allocation_mode`` All every one that matches."""

    name: Str | None = None
    device_class_name: Str | None = None
    selectors: Many[DeviceSelector] = ()
    allocation_mode: Str | None = None
    count: Int | None = None
    tolerations: Many[DeviceToleration] = ()
    capacity: CapacityRequirements | None = None


class ExactDeviceRequest(DeviceSubRequest):
    """A request without alternatives; with ``admin_access`` also for devices that are in use."""

    admin_access: Bool | None = None


class DeviceRequest(KubeModel):
    """An exact device request, or a prioritized list of alternatives."""

    name: Str | None = None
    exactly: ExactDeviceRequest | None = None
    first_available: Many[DeviceSubRequest] = ()


class DeviceConstraint(KubeModel):
    """An attribute that must match, or differ, across a claim's devices (those of ``requests``, if given)."""

    requests: Many[Str] = ()
    match_attribute: Str | None = None
    distinct_attribute: Str | None = None


class DeviceConfiguration(KubeModel):
    """Parameters for a driver; ``requests`` names those they are for, none means all."""

    requests: Many[Str] = ()
    opaque: Any = None


class DeviceAllocationConfiguration(DeviceConfiguration):
    """Parameters of an allocation; ``source`` says whether they come from the class or the claim."""

    source: Str | None = None


class DeviceClaim(KubeModel):
    """All devices of a claim."""

    requests: Many[DeviceRequest] = ()
    constraints: Many[DeviceConstraint] = ()
    config: Many[DeviceConfiguration] = ()


class ResourceClaimSpec(KubeModel):
    """The desired state of a ResourceClaim."""

    devices: Struct[DeviceClaim] = Field(default_factory=DeviceClaim)


class DeviceRequestAllocationResult(KubeModel):
    """A device allocated for a request; driver, pool and device identify it."""

    request: Str | None = None
    driver: Str | None = None
    pool: Str | None = None
    device: Str | None = None
    admin_access: Bool | None = None
    tolerations: Many[DeviceToleration] = ()
    binding_conditions: Many[Str] = ()
    binding_failure_conditions: Many[Str] = ()
    share_id: Str | None = Field(default=None, alias="shareID")
    consumed_capacity: ResourceList = Field(default_factory=dict)


class DeviceAllocationResult(KubeModel):
    """All devices allocated for a claim."""

    results: Many[DeviceRequestAllocationResult] = ()
    config: Many[DeviceAllocationConfiguration] = ()


class AllocationResult(KubeModel):
    """The allocated devices and the nodes that can use them (all, without ``node_selector``)."""

    devices: Struct[DeviceAllocationResult] = Field(default_factory=DeviceAllocationResult)
    node_selector: NodeSelector | None = None
    allocation_timestamp: Str | None = None


class ResourceClaimConsumerReference(KubeModel):
    """An object, mostly a pod, that may use the claim."""

    api_group: Str | None = None
    resource: Str | None = None
    name: Str | None = None
    uid: Str | None = None


class AllocatedDeviceStatus(KubeModel):
    """The driver-reported status of an allocated device."""

    driver: Str | None = None
    pool: Str | None = None
    device: Str | None = None
    share_id: Str | None = Field(default=None, alias="shareID")
    conditions: Many[Condition] = ()
    data: Any = None
    network_data: Any = None


class ResourceClaimStatus(KubeModel):
    """The allocation of a claim and its consumers."""

    allocation: AllocationResult | None = None
    reserved_for: Many[ResourceClaimConsumerReference] = ()
    devices: Many[AllocatedDeviceStatus] = ()


class ResourceClaim(KubeObject):
    """A request for devices, allocated by the scheduler for the first pod that uses it."""

    API_VERSION = "resource.k8s.io/v1"
    OLDER_VERSIONS = _OLDER

    spec: Struct[ResourceClaimSpec] = Field(default_factory=ResourceClaimSpec)
    status: Struct[ResourceClaimStatus] = Field(default_factory=ResourceClaimStatus)


class ResourceClaimTemplateSpec(KubeModel):
    """Metadata and spec of the generated claims."""

    metadata: Struct[ObjectMeta] = Field(default_factory=ObjectMeta)
    spec: Struct[ResourceClaimSpec] = Field(default_factory=ResourceClaimSpec)


class ResourceClaimTemplate(KubeObject):
    """A template from which a claim is generated for each pod that references it."""

    API_VERSION = "resource.k8s.io/v1"
    OLDER_VERSIONS = _OLDER

    spec: Struct[ResourceClaimTemplateSpec] = Field(default_factory=ResourceClaimTemplateSpec)


def _default_claim_spec(spec: ResourceClaimSpec) -> ResourceClaimSpec:
    devices = having(spec.devices, requests=each(spec.devices.requests, _default_request))
    return having(spec, devices=devices)


def _default_request(request: DeviceRequest) -> DeviceRequest:
    return having(
        request,
        exactly=request.exactly and _default_count(request.exactly),
        first_available=each(request.first_available, _default_count),
    )


def _default_count(request: _R) -> _R:
    request = filled(request, allocation_mode=EXACT_COUNT)
    return filled(request, count=1) if request.allocation_mode == EXACT_COUNT else request


def _check_claim_spec(errors: FieldErrors, path: str, spec: ResourceClaimSpec) -> None:
    seen: set[str] = set()
    for index, request in enumerate(spec.devices.requests):
        at = f"{path}.devices.requests[{index}]"
        errors.required_unique(f"{at}.name", request.name, seen)
        if (request.exactly is None) != bool(request.first_available):
            errors.required(at, "exactly one of `exactly` and `firstAvailable` is required")
        if request.exactly is not None:
            _check_request(errors, f"{at}.exactly", request.exactly)
        for number, alternative in enumerate(request.first_available):
            _check_request(errors, f"{at}.firstAvailable[{number}]", alternative)
    for index, constraint in enumerate(spec.devices.constraints):
        if (constraint.match_attribute is None) == (constraint.distinct_attribute is None):
            at = f"{path}.devices.constraints[{index}]"
            errors.required(at, "exactly one of `matchAttribute` and `distinctAttribute` is required")


def _check_request(errors: FieldErrors, path: str, request: DeviceSubRequest) -> None:
    errors.present(f"{path}.deviceClassName", request.device_class_name)
    errors.one_of(f"{path}.allocationMode", request.allocation_mode, _ALLOCATION_MODES)
    if request.allocation_mode == ALL and request.count:
        errors.invalid(f"{path}.count", request.count, "must not be specified when allocationMode is 'All'")
    elif request.allocation_mode == EXACT_COUNT:
        errors.at_least(f"{path}.count", request.count, 1)
    _check_selectors(errors, path, request.selectors)


def _check_selectors(errors: FieldErrors, path: str, selectors: tuple[DeviceSelector, ...]) -> None:
    for index, selector in enumerate(selectors):
        if selector.cel is None or not selector.cel.expression:
            errors.required(f"{path}.selectors[{index}].cel.expression")


RESOURCE_CLAIM = Kind(
    ResourceClaim,
    defaults=lambda claim: having(claim, spec=_default_claim_spec(claim.spec)),
    rules=lambda errors, claim: _check_claim_spec(errors, "spec", claim.spec),
    immutable=("spec",),
    prepare=without_status,
    collected=True,
    scheduler_event="ResourceClaim",
)


def _template_defaults(template: ResourceClaimTemplate) -> ResourceClaimTemplate:
    return having(template, spec=having(template.spec, spec=_default_claim_spec(template.spec.spec)))


RESOURCE_CLAIM_TEMPLATE = Kind(
    ResourceClaimTemplate,
    defaults=_template_defaults,
    rules=lambda errors, template: _check_claim_spec(errors, "spec.spec", template.spec.spec),
    immutable=("spec",),
)


class DeviceClassSpec(KubeModel):
    """``extended_resource_name``: pods may also ask for devices of the class as for a resource of this name."""

    selectors: Many[DeviceSelector] = ()
    config: Many[DeviceConfiguration] = ()
    extended_resource_name: Str | None = None


class DeviceClass(KubeObject):
    """A category of devices."""

    API_VERSION = "resource.k8s.io/v1"
    OLDER_VERSIONS = _OLDER
    NAMESPACED = False

    spec: Struct[DeviceClassSpec] = Field(default_factory=DeviceClassSpec)


DEVICE_CLASS = Kind(
    DeviceClass,
    rules=lambda errors, device_class: _check_selectors(errors, "spec", device_class.spec.selectors),
    generation=("spec",),
    scheduler_event="DeviceClass",
)


class DeviceAttribute(KubeModel):
    """A property of a device, of one of these types."""

    string: Str | None = None
    int_value: Int | None = Field(default=None, alias="int")
    bool_value: Bool | None = Field(default=None, alias="bool")
    version: Str | None = None


class CapacityRequestPolicyRange(KubeModel):
    """Amounts from ``min`` in steps up to ``max``."""

    min: Quantity | None = None
    max: Quantity | None = None
    step: Quantity | None = None


class CapacityRequestPolicy(KubeModel):
    """The valid amounts of a capacity; a request is rounded up to one of them."""

    default: Quantity | None = None
    valid_values: Many[Quantity] = ()
    valid_range: CapacityRequestPolicyRange | None = None


class DeviceCapacity(KubeModel):
    """The amount of one resource of a device."""

    value: Quantity | None = None
    request_policy: CapacityRequestPolicy | None = None


class Counter(KubeModel):
    """An amount that the parts of a device share."""

    value: Quantity | None = None


class CounterSet(KubeModel):
    """The counters of one physical device."""

    name: Str | None = None
    counters: Map[Counter] = Field(default_factory=dict)


class DeviceCounterConsumption(KubeModel):
    """The counters that a device consumes while allocated."""

    counter_set: Str | None = None
    counters: Map[Counter] = Field(default_factory=dict)


class DeviceTaint(Taint):
    """A taint that excludes claims without a matching toleration."""


class Device(KubeModel):
    """A device of a pool. Names of attributes and capacities without a domain are in that of the driver."""

    name: Str | None = None
    attributes: Map[DeviceAttribute] = Field(default_factory=dict)
    capacity: Map[DeviceCapacity] = Field(default_factory=dict)
    consumes_counters: Many[DeviceCounterConsumption] = ()
    node_name: Str | None = None
    node_selector: NodeSelector | None = None
    all_nodes: Bool | None = None
    taints: Many[DeviceTaint] = ()
    binds_to_node: Bool | None = None
    binding_conditions: Many[Str] = ()
    binding_failure_conditions: Many[Str] = ()
    allow_multiple_allocations: Bool | None = None
    node_allocatable_resource_mappings: Any = None


class ResourcePool(KubeModel):
    """The pool a slice belongs to: only slices of its highest generation count, once all of them are there."""

    name: Str | None = None
    generation: Int | None = None
    resource_slice_count: Int | None = None


class ResourceSliceSpec(KubeModel):
    """Devices of a pool, and from which nodes they can be used."""

    driver: Str | None = None
    pool: Struct[ResourcePool] = Field(default_factory=ResourcePool)
    node_name: Str | None = None
    node_selector: NodeSelector | None = None
    all_nodes: Bool | None = None
    per_device_node_selection: Bool | None = None
    devices: Many[Device] = ()
    shared_counters: Many[CounterSet] = ()


class ResourceSlice(KubeObject):
    """A subset of the devices that a driver publishes."""

    API_VERSION = "resource.k8s.io/v1"
    OLDER_VERSIONS = _OLDER
    NAMESPACED = False

    spec: Struct[ResourceSliceSpec] = Field(default_factory=ResourceSliceSpec)


def _slice_rules(errors: FieldErrors, resource_slice: ResourceSlice) -> None:
    spec = resource_slice.spec
    errors.present("spec.driver", spec.driver)
    errors.present("spec.pool.name", spec.pool.name)
    errors.at_least("spec.pool.resourceSliceCount", spec.pool.resource_slice_count or 0, 1)
    places = (spec.node_name, spec.node_selector, spec.all_nodes, spec.per_device_node_selection)
    if sum(map(bool, places)) != 1 and not spec.shared_counters:
        errors.required(
            "spec", "exactly one of `nodeName`, `nodeSelector`, `allNodes`, `perDeviceNodeSelection` is required"
        )
    if spec.node_selector is not None:
        check_node_selector(errors, "spec.nodeSelector", spec.node_selector)
    seen: set[str] = set()
    for index, device in enumerate(spec.devices):
        errors.required_unique(f"spec.devices[{index}].name", device.name, seen)


def reaches(place: ResourceSliceSpec | Device, node: Node) -> bool:
    """Return whether the devices of a slice, or a device with a place of its own, can be used from ``node``."""
    if place.node_name:
        return place.node_name == node.name
    if place.all_nodes:
        return True
    selector = place.node_selector
    return selector is not None and node_selector_matches(selector, node.metadata.labels, node.name)


RESOURCE_SLICE = Kind(
    ResourceSlice,
    rules=_slice_rules,
    immutable=("spec.driver", "spec.pool.name", "spec.node_name"),
    generation=("spec",),
    scheduler_event="ResourceSlice",
)
