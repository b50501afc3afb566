"""Nodes (k8s.io/api/core/v1, v1.36)."""

from typing import Any, Final

from pydantic import Field

from ksched.objects.core.defaulting import having, rounded
from ksched.objects.core.tolerations import TAINT_EFFECTS
from ksched.objects.machinery.base import Bool, IdentityCache, Int, KubeModel, Many, ResourceList, Str, Struct
from ksched.objects.machinery.kind import Kind
from ksched.objects.machinery.meta import Condition, KubeObject
from ksched.objects.validation import names
from ksched.objects.validation.addresses import check_network
from ksched.objects.validation.field_errors import FieldErrors
from ksched.objects.validation.quantities import check_amounts
from ksched.objects.validation.values import check


class Taint(KubeModel):
    """A mark that repels pods without a matching toleration: NoSchedule, PreferNoSchedule or NoExecute."""

    key: Str | None = None
    value: Str | None = None
    effect: Str | None = None
    time_added: Str | None = None


class NodeSpec(KubeModel):
    """The node settings that an operator controls."""

    pod_cidr: Str | None = Field(default=None, alias="podCIDR")
    pod_cidrs: Many[Str] = Field(default=(), alias="podCIDRs")
    provider_id: Str | None = Field(default=None, alias="providerID")
    unschedulable: Bool | None = None
    taints: Many[Taint] = ()
    config_source: Any = None
    external_id: Str | None = Field(default=None, alias="externalID")


class NodeAddress(KubeModel):
    """An address of a node; type Hostname, InternalIP, ExternalIP, ..."""

    type: Str | None = None
    address: Str | None = None


class ContainerImage(KubeModel):
    """An image on the node under all its names; size in bytes."""

    names: Many[Str] = ()
    size_bytes: Int | None = None


class NodeSystemInfo(KubeModel):
    """Ids and versions of the node's system."""

    machine_id: Str | None = Field(default=None, alias="machineID")
    system_uuid: Str | None = Field(default=None, alias="systemUUID")
    boot_id: Str | None = Field(default=None, alias="bootID")
    kernel_version: Str | None = None
    os_image: Str | None = None
    container_runtime_version: Str | None = None
    kubelet_version: Str | None = None
    kube_proxy_version: Str | None = None
    operating_system: Str | None = None
    architecture: Str | None = None
    swap: Any = None


class AttachedVolume(KubeModel):
    """A volume attached to the node."""

    name: Str | None = None
    device_path: Str | None = None


class NodeStatus(KubeModel):
    """The node state that the kubelet reports."""

    capacity: ResourceList = Field(default_factory=dict)
    allocatable: ResourceList = Field(default_factory=dict)
    phase: Str | None = None
    conditions: Many[Condition] = ()
    addresses: Many[NodeAddress] = ()
    daemon_endpoints: Any = None
    node_info: NodeSystemInfo | None = None
    images: Many[ContainerImage] = ()
    volumes_in_use: Many[Str] = ()
    volumes_attached: Many[AttachedVolume] = ()
    config: Any = None
    runtime_handlers: Any = None
    features: Any = None
    declared_features: Many[Str] = ()


class Node(KubeObject):
    """A machine that runs pods."""

    API_VERSION = "v1"
    SHORT_NAMES = ("no",)
    NAMESPACED = False

    spec: Struct[NodeSpec] = Field(default_factory=NodeSpec)
    status: Struct[NodeStatus] = Field(default_factory=NodeStatus)


_node_statuses: IdentityCache[NodeStatus, NodeStatus] = IdentityCache(1024)
_valid_statuses: IdentityCache[NodeStatus, bool] = IdentityCache(1024)


def _node_defaults(node: Node) -> Node:
    # Nodes of one kind share their status until a kubelet reports.
    status = _node_statuses.get(node.status)
    if status is None:
        status = _node_statuses.put(node.status, _default_status(node.status))
    spec = node.spec
    if spec.pod_cidr and spec.pod_cidrs[:1] != (spec.pod_cidr,):
        spec = spec.replaced(pod_cidrs=(spec.pod_cidr,))
    elif spec.pod_cidrs and not spec.pod_cidr:
        spec = spec.replaced(pod_cidr=spec.pod_cidrs[0])
    return having(node, status=status, spec=spec)


def _default_status(status: NodeStatus) -> NodeStatus:
    capacity, allocatable = rounded(status.capacity), rounded(status.allocatable)
    if not allocatable and capacity and not _explicitly_empty(status):
        allocatable = capacity
    return having(status, capacity=capacity, allocatable=allocatable)


def _explicitly_empty(status: NodeStatus) -> bool:
    """Return whether ``allocatable: {}`` is explicit. Unlike a missing field, it means no capacity."""
    return "allocatable" in status.model_fields_set and status.to_dict().get("allocatable") is not None


def _node_rules(errors: FieldErrors, node: Node) -> None:
    _check_taints(errors, node.spec.taints)
    # Nodes of one kind share their status; only valid ones are remembered.
    if _valid_statuses.get(node.status) is None:
        before = len(errors)
        _check_status(errors, node.status)
        if len(errors) == before:
            _valid_statuses.put(node.status, True)
    for index, network in enumerate(node.spec.pod_cidrs):
        check_network(errors, f"spec.podCIDRs[{index}]", network)
    families = {":" in network for network in node.spec.pod_cidrs}
    if len(families) < len(node.spec.pod_cidrs):
        errors.invalid("spec.podCIDRs", node.spec.pod_cidrs, "may specify no more than one CIDR for each IP family")


def _check_status(errors: FieldErrors, status: NodeStatus) -> None:
    check_amounts(errors, "status.capacity", status.capacity)
    check_amounts(errors, "status.allocatable", status.allocatable)
    for index, image in enumerate(status.images):
        errors.at_least(f"status.images[{index}].sizeBytes", image.size_bytes, 0)


def _check_taints(errors: FieldErrors, taints: tuple[Taint, ...]) -> None:
    """Validate taints. As upstream, errors name ``metadata.taints`` instead of ``spec.taints``."""
    seen: set[tuple[str | None, str | None]] = set()
    for index, taint in enumerate(taints):
        path = f"metadata.taints[{index}]"
        check(errors, f"{path}.key", taint.key or "", names.qualified_name)
        if taint.value and (problems := names.label_value(taint.value)) is not None:
            errors.invalid(f"{path}.value", taint.value, ";".join(problems))
        errors.required_one_of(f"{path}.effect", taint.effect, TAINT_EFFECTS)
        # A key may occur once per effect.
        if (taint.key, taint.effect) in seen:
            shown = {
                "Key": taint.key,
                "Value": taint.value or "",
                "Effect": taint.effect,
                "TimeAdded": taint.time_added,
            }
            errors.duplicate(path, shown, "taints must be unique by key and effect pair")
        seen.add((taint.key, taint.effect))


_FIXED_NETWORKS: Final = 'node updates may not change podCIDR except from "" to valid'
_FIXED_PROVIDER: Final = 'node updates may not change providerID except from "" to valid'


def _node_update_rules(errors: FieldErrors, new: Node, old: Node) -> None:
    _node_status_rules(errors, new, old)
    networks, before = new.spec.pod_cidrs, old.spec.pod_cidrs
    if before and len(networks) != len(before):
        errors.forbidden("spec.podCIDRs", _FIXED_NETWORKS)
    elif before:
        for _ in (pair for pair in zip(networks, before, strict=True) if pair[0] != pair[1]):
            errors.forbidden("spec.podCIDRs", _FIXED_NETWORKS)
    if old.spec.provider_id and new.spec.provider_id != old.spec.provider_id:
        errors.forbidden("spec.providerID", _FIXED_PROVIDER)
    _check_taints(errors, new.spec.taints)
    if (new.spec.external_id or "") != (old.spec.external_id or ""):
        errors.forbidden("spec.externalID", "may not be updated")


def _node_status_rules(errors: FieldErrors, new: Node, old: Node) -> None:
    """Validate a status update, skipping parts that are identical to the old ones."""
    status, before = new.status, old.status
    if status.capacity is not before.capacity or status.allocatable is not before.allocatable:
        check_amounts(errors, "status.capacity", status.capacity)
        check_amounts(errors, "status.allocatable", status.allocatable)
    if status.addresses is not before.addresses:
        for index, address in enumerate(status.addresses):
            if address in status.addresses[:index]:
                errors.duplicate(f"status.addresses[{index}]", {"Type": address.type, "Address": address.address})


NODE = Kind(
    Node,
    defaults=_node_defaults,
    rules=_node_rules,
    update_rules=_node_update_rules,
    status_rules=_node_status_rules,
    fields={"spec.unschedulable": lambda node: "true" if node.spec.unschedulable else "false"},
)
