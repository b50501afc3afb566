"""Rules for PersistentVolumes (pkg/apis/core/validation: ValidatePersistentVolume and its update)."""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING, Any, Final

from ksched.objects.validation import names
from ksched.objects.validation.affinity import check_node_selector
from ksched.objects.validation.claims import VOLUME_MODES, check_access_modes
from ksched.objects.validation.field_errors import FieldErrors, shown
from ksched.objects.validation.internal import differences, internal
from ksched.objects.validation.metadata import IMMUTABLE
from ksched.objects.validation.values import check, check_no_backsteps
from ksched.objects.validation.volumes import check_csi_driver, check_host_path, check_nfs
from ksched.objects.wellknown import BETA_REGION_LABEL, BETA_ZONE_LABEL, REGION_LABEL, ZONE_LABEL

if TYPE_CHECKING:
    from ksched.objects.core.storage import (
        CSIPersistentVolumeSource,
        LocalVolumeSource,
        PersistentVolume,
        PersistentVolumeSpec,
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
    if spec.storage_class_name:
        check(errors, "spec.storageClassName", spec.storage_class_name, names.dns_subdomain)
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
    if after.volume_mode != before.volume_mode:
        errors.invalid("volumeMode", after.volume_mode, IMMUTABLE)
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
    if not source.path:
        errors.required(f"{path}.path")
    else:
        check_no_backsteps(errors, f"{path}.path", source.path)


def _check_csi(errors: FieldErrors, path: str, source: CSIPersistentVolumeSource) -> None:
    check_csi_driver(errors, f"{path}.driver", source.driver or "")
    errors.present(f"{path}.volumeHandle", source.volume_handle)


_CHECKS: Final[dict[str, Callable[[FieldErrors, str, Any], None]]] = {
    "host_path": check_host_path,
    "nfs": check_nfs,
    "local": _check_local,
    "csi": _check_csi,
}
