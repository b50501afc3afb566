"""Rules for the kinds of storage.k8s.io: classes, CSI drivers and attachments (pkg/apis/storage/validation)."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from ksched.objects.validation import names
from ksched.objects.validation.field_errors import FieldErrors
from ksched.objects.validation.metadata import IMMUTABLE
from ksched.objects.validation.values import check

if TYPE_CHECKING:
    from ksched.objects.core.storage import (
        CSIDriver,
        CSINode,
        StorageClass,
        TopologySelectorTerm,
        VolumeAttachment,
        VolumeAttributesClass,
    )

_MAX_PARAMETERS: Final = 512
_MAX_PARAMETER_BYTES: Final = 256 * 1024


def check_storage_class(errors: FieldErrors, storage_class: StorageClass) -> None:
    """Validate provisioner, parameters, policies and topologies."""
    _check_provisioner(errors, "provisioner", storage_class.provisioner or "")
    _check_parameters(errors, storage_class.parameters)
    errors.one_of("reclaimPolicy", storage_class.reclaim_policy or None, ("Delete", "Retain"))
    errors.one_of("volumeBindingMode", storage_class.volume_binding_mode, ("Immediate", "WaitForFirstConsumer"))
    for index, term in enumerate(storage_class.allowed_topologies):
        _check_topology(errors, f"allowedTopologies[{index}].matchLabelExpressions", term)


def _check_provisioner(errors: FieldErrors, path: str, name: str) -> None:
    if not name:
        errors.required(path)
    else:
        check(errors, path, name.lower(), names.qualified_name)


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
        if key in seen:
            errors.duplicate(f"{at}.key", key)
        seen.add(key)


def check_attributes_class(errors: FieldErrors, attributes: VolumeAttributesClass) -> None:
    """Require a valid driver and at least one parameter."""
    _check_provisioner(errors, "driverName", attributes.driver_name or "")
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
        if not driver.name:
            errors.required(f"{path}.name")
        elif driver.name in seen:
            errors.duplicate(f"{path}.name", driver.name)
        seen.add(driver.name or "")
        if driver.allocatable is not None:
            errors.at_least(f"{path}.allocatable.count", driver.allocatable.count, 0)


def check_csi_driver_update(errors: FieldErrors, new: CSIDriver, old: CSIDriver) -> None:
    """Forbid changes to ``attachRequired``."""
    if new.spec.attach_required != old.spec.attach_required:
        errors.invalid("spec.attachedRequired", new.spec.attach_required, IMMUTABLE)


def check_attachment(errors: FieldErrors, attachment: VolumeAttachment) -> None:
    """Require a driver, a node and a volume."""
    spec = attachment.spec
    errors.present("spec.attacher", spec.attacher)
    errors.present("spec.nodeName", spec.node_name)
    if spec.source.persistent_volume_name is None and spec.source.inline_volume_spec is None:
        errors.required("spec.source", "must specify exactly one of inlineVolumeSpec and persistentVolumeName")
