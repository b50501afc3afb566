"""Rules for PersistentVolumes (pkg/apis/core/validation) and the kinds of storage.k8s.io (pkg/apis/storage)."""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING, Any, Final

from ksched.objects.validation import names
from ksched.objects.validation.affinity import check_node_selector
from ksched.objects.validation.claims import VOLUME_MODES, check_access_modes
from ksched.objects.validation.field_errors import IMMUTABLE, FieldErrors, shown
from ksched.objects.validation.internal import differences, internal
from ksched.objects.validation.values import check, check_no_backsteps, check_required
from ksched.objects.validation.volumes import check_csi_driver, check_host_path, check_nfs
from ksched.objects.wellknown import BETA_REGION_LABEL, BETA_ZONE_LABEL, REGION_LABEL, ZONE_LABEL

if TYPE_CHECKING:
    from ksched.objects.core.storage import (
        CSIDriver,
        CSINode,
        CSIPersistentVolumeSource,
        LocalVolumeSource,
        PersistentVolume,
        PersistentVolumeSpec,
        StorageClass,
        TopologySelectorTerm,
        VolumeAttachment,
        VolumeAttributesClass,
        VolumeNodeAffinity,
    )

SOURCES: Final = {
    "host_path": "hostPath",
    "gce_persistent_disk": "gcePersistentDisk",
    "aws_elastic_block_store": "awsElasticBlockStore",
    "glusterfs": "glusterfs",
    "flocker": "flocker",
    "nfs": "nfs",
    "rbd": "rbd",
    "quobyte": "quobyte",
    "cephfs": "cephFS",
    "iscsi": "iscsi",
    "cinder": "cinder",
    "fc": "fc",
    "flex_volume": "flexVolume",
    "azure_file": "azureFile",
    "vsphere_volume": "vsphereVolume",
    "photon_persistent_disk": "photonPersistentDisk",
    "portworx_volume": "portworxVolume",
    "azure_disk": "azureDisk",
    "scale_io": "scaleIO",
    "local": "local",
    "storageos": "storageos",
    "csi": "csi",
}
"""The volume sources in upstream's order, with their names in errors."""


def check_volume(errors: FieldErrors, volume: PersistentVolume) -> None:
    """Validate the spec of a volume."""
    spec = volume.spec
    errors.present("spec.accessModes", spec.access_modes)
    check_access_modes(errors, "spec.accessModes", spec.access_modes)
    _check_capacity(errors, spec)
    policies = ("Delete", "Recycle", "Retain")
    errors.one_of("spec.persistentVolumeReclaimPolicy", spec.persistent_volume_reclaim_policy or None, policies)
    if spec.node_affinity is not None:
        if spec.node_affinity.required is None:
            errors.required("spec.nodeAffinity.required", "must specify required node constraints")
        else:
            check_node_selector(errors, "spec.nodeAffinity.required", spec.node_affinity.required)
    _check_source(errors, spec)
    check(errors, "spec.storageClassName", spec.storage_class_name or None, names.dns_subdomain)
    errors.one_of("spec.volumeMode", spec.volume_mode, VOLUME_MODES)
    attributes = spec.volume_attributes_class_name
    if attributes == "":
        errors.required("spec.volumeAttributesClassName", "an empty string is disallowed")
    elif attributes is not None:
        check(errors, "spec.volumeAttributesClassName", attributes, names.dns_subdomain)
    if attributes is not None and spec.csi is None:
        errors.required("spec.csi", "has to be specified when using volumeAttributesClassName")


def check_volume_update(errors: FieldErrors, new: PersistentVolume, old: PersistentVolume) -> None:
    """Forbid changes to a volume's source, mode and node affinity."""
    before, after = old.spec, new.spec
    if after is before:
        return
    if any(getattr(after, field) != getattr(before, field) for field in SOURCES):
        _check_same_source(errors, after, before)
    errors.unchanged("volumeMode", after.volume_mode, before.volume_mode)
    nodes = after.node_affinity
    if before.node_affinity not in (None, nodes) and _renamed(nodes) != _renamed(before.node_affinity):
        why = f"{IMMUTABLE}, except for updating from beta label to GA"
        errors.invalid("nodeAffinity", internal(nodes, "*VolumeNodeAffinity"), why)
    if before.volume_attributes_class_name is not None and after.volume_attributes_class_name is None:
        errors.forbidden("spec.volumeAttributesClassName", "update from non-nil value to nil is forbidden")


def _renamed(affinity: VolumeNodeAffinity | None) -> str:
    """Format a node affinity, replacing deprecated label names."""
    text = shown(affinity)
    for old, new in _RENAMED_LABELS.items():
        text = text.replace(f'"{old}"', f'"{new}"')
    return text


_RENAMED_LABELS: Final = {
    BETA_ZONE_LABEL: ZONE_LABEL,
    BETA_REGION_LABEL: REGION_LABEL,
    "beta.kubernetes.io/os": "kubernetes.io/os",
    "beta.kubernetes.io/arch": "kubernetes.io/arch",
    "beta.kubernetes.io/instance-type": "node.kubernetes.io/instance-type",
}


def _check_same_source(errors: FieldErrors, new: PersistentVolumeSpec, old: PersistentVolumeSpec) -> None:
    """Forbid changes to the source, except for adding an expansion secret."""
    if old.csi is not None and new.csi is not None and old.csi.controller_expand_secret_ref is None:
        new = new.replaced(csi=new.csi.replaced(controller_expand_secret_ref=None))
    if difference := differences(old, new, "PersistentVolumeSource"):
        errors.forbidden("spec.persistentvolumesource", f"{_SAME_SOURCE}\n{difference}")


_SAME_SOURCE: Final = "spec.persistentvolumesource is immutable after creation"


def _check_capacity(errors: FieldErrors, spec: PersistentVolumeSpec) -> None:
    capacity = spec.capacity
    errors.present("spec.capacity", capacity)
    if set(capacity) != {"storage"}:
        shown = {name: str(quantity) for name, quantity in capacity.items()}
        errors.unsupported("spec.capacity", shown if "capacity" in spec.model_fields_set else None, ("storage",))
    for name, quantity in capacity.items():
        if quantity.nano < 0:
            errors.invalid(f"spec.capacity[{name}]", quantity.nano // 10**9, "must be a valid resource quantity")
        if quantity.nano <= 0:
            errors.invalid(f"spec.capacity[{name}]", quantity, "must be greater than zero")


def _check_source(errors: FieldErrors, spec: PersistentVolumeSpec) -> None:
    given = [field for field in SOURCES if getattr(spec, field) is not None]
    errors.present("spec", given, "must specify a volume type")
    for position, field in enumerate(given):
        path = f"spec.{SOURCES[field]}"
        if position:
            errors.forbidden(path, "may not specify more than 1 volume type")
        elif field in _CHECKS:
            _CHECKS[field](errors, path, getattr(spec, field))
    if "local" in given and spec.node_affinity is None:
        errors.required("spec.nodeAffinity", "Local volume requires node affinity")


def _check_local(errors: FieldErrors, path: str, source: LocalVolumeSource) -> None:
    errors.present(f"{path}.path", source.path)
    check_no_backsteps(errors, f"{path}.path", source.path or "")


def _check_csi(errors: FieldErrors, path: str, source: CSIPersistentVolumeSource) -> None:
    check_csi_driver(errors, f"{path}.driver", source.driver or "")
    errors.present(f"{path}.volumeHandle", source.volume_handle)


_CHECKS: Final[dict[str, Callable[[FieldErrors, str, Any], None]]] = {
    "host_path": check_host_path,
    "nfs": check_nfs,
    "local": _check_local,
    "csi": _check_csi,
}


_MAX_PARAMETERS: Final = 512
_MAX_PARAMETER_BYTES: Final = 256 * 1024


def check_storage_class(errors: FieldErrors, storage_class: StorageClass) -> None:
    """Validate provisioner, parameters, policies and topologies."""
    check_required(errors, "provisioner", (storage_class.provisioner or "").lower(), names.qualified_name)
    _check_parameters(errors, storage_class.parameters)
    errors.one_of("reclaimPolicy", storage_class.reclaim_policy or None, ("Delete", "Retain"))
    errors.one_of("volumeBindingMode", storage_class.volume_binding_mode, ("Immediate", "WaitForFirstConsumer"))
    for index, term in enumerate(storage_class.allowed_topologies):
        _check_topology(errors, f"allowedTopologies[{index}].matchLabelExpressions", term)


def _check_parameters(errors: FieldErrors, parameters: dict[str, str]) -> None:
    if len(parameters) > _MAX_PARAMETERS:
        errors.too_long("parameters", _MAX_PARAMETERS)
        return
    if "" in parameters:
        errors.invalid("parameters", "", "field can not be empty.")
    if sum(len(key.encode()) + len(value.encode()) for key, value in parameters.items()) > _MAX_PARAMETER_BYTES:
        errors.too_long("parameters", _MAX_PARAMETER_BYTES)


def _check_topology(errors: FieldErrors, path: str, term: TopologySelectorTerm) -> None:
    seen: set[str] = set()
    for index, requirement in enumerate(term.match_label_expressions):
        at, key = f"{path}[{index}]", requirement.key or ""
        errors.present(f"{at}.values", requirement.values)
        for position, value in enumerate(requirement.values):
            if value in requirement.values[:position]:
                errors.duplicate(f"{at}.values[{position}]", value)
        check(errors, f"{at}.key", key, names.qualified_name)
        errors.unique(f"{at}.key", key, seen)


def check_attributes_class(errors: FieldErrors, attributes: VolumeAttributesClass) -> None:
    """Require a valid driver and at least one parameter."""
    check_required(errors, "driverName", (attributes.driver_name or "").lower(), names.qualified_name)
    _check_parameters(errors, attributes.parameters)
    errors.present("parameters", attributes.parameters, "must contain at least one key/value pair")


def check_attributes_class_update(errors: FieldErrors, new: VolumeAttributesClass, old: VolumeAttributesClass) -> None:
    """Forbid changes to the driver and parameters."""
    if new.driver_name != old.driver_name:
        errors.forbidden("driverName", "updates to driverName are forbidden.")
    if new.parameters != old.parameters:
        errors.forbidden("parameters", "updates to parameters are forbidden.")


def check_csi_node(errors: FieldErrors, csi_node: CSINode) -> None:
    """Require unique driver names and non-negative limits."""
    seen: set[str] = set()
    for index, driver in enumerate(csi_node.spec.drivers):
        path = f"spec.drivers[{index}]"
        errors.required_unique(f"{path}.name", driver.name, seen)
        if driver.allocatable is not None:
            errors.at_least(f"{path}.allocatable.count", driver.allocatable.count, 0)


def check_csi_driver_update(errors: FieldErrors, new: CSIDriver, old: CSIDriver) -> None:
    """Forbid changes to ``attachRequired``."""
    errors.unchanged("spec.attachedRequired", new.spec.attach_required, old.spec.attach_required)


def check_attachment(errors: FieldErrors, attachment: VolumeAttachment) -> None:
    """Require a driver, a node and a volume."""
    spec = attachment.spec
    errors.present("spec.attacher", spec.attacher)
    errors.present("spec.nodeName", spec.node_name)
    if spec.source.persistent_volume_name is None and spec.source.inline_volume_spec is None:
        errors.required("spec.source", "must specify exactly one of inlineVolumeSpec and persistentVolumeName")
