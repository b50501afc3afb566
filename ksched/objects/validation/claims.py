"""Rules for PersistentVolumeClaims, and for their templates in pods and StatefulSets."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any, Final

from ksched.objects.machinery.quantity import Quantity
from ksched.objects.resources import is_native
from ksched.objects.validation import names
from ksched.objects.validation.field_errors import IMMUTABLE, FieldErrors
from ksched.objects.validation.internal import differences
from ksched.objects.validation.metadata import check_label_selector, check_labels
from ksched.objects.validation.values import check

if TYPE_CHECKING:
    from ksched.objects.core.storage import PersistentVolumeClaim
    from ksched.objects.core.volumes import PersistentVolumeClaimSpec, PersistentVolumeClaimTemplate

_ACCESS_MODES: Final = ("ReadOnlyMany", "ReadWriteMany", "ReadWriteOnce", "ReadWriteOncePod")
VOLUME_MODES: Final = ("Block", "Filesystem")


def check_claim_template(errors: FieldErrors, path: str, template: PersistentVolumeClaimTemplate) -> None:
    """Validate the claim of an ephemeral volume; of its metadata only labels and annotations are used."""
    if template.metadata is not None:
        check_labels(errors, f"{path}.metadata.labels", template.metadata.labels)
        for field in template.metadata.to_dict():
            if field not in ("labels", "annotations"):
                errors.forbidden(f"{path}.metadata.{field}", "cannot be set")
    if template.spec is None:
        errors.required(f"{path}.spec.accessModes", "at least 1 access mode is required")
        errors.required(f"{path}.spec.resources[storage]")
    else:
        check_claim_spec(errors, f"{path}.spec", template.spec)


def check_claim_spec(errors: FieldErrors, path: str, spec: PersistentVolumeClaimSpec) -> None:
    """Validate the spec of a claim."""
    errors.present(f"{path}.accessModes", spec.access_modes, "at least 1 access mode is required")
    check_label_selector(errors, f"{path}.selector", spec.selector)
    check_access_modes(errors, f"{path}.accessModes", spec.access_modes)
    size = spec.resources.requests.get("storage") if spec.resources is not None else None
    if size is None:
        errors.required(f"{path}.resources[storage]")
    elif size.nano <= 0:
        errors.invalid(f"{path}.resources[storage]", size, "must be greater than zero")
    check(errors, f"{path}.storageClassName", spec.storage_class_name or None, names.dns_subdomain)
    errors.one_of(f"{path}.volumeMode", spec.volume_mode, VOLUME_MODES)
    check(errors, f"{path}.volumeAttributesClassName", spec.volume_attributes_class_name or None, names.dns_subdomain)


def check_access_modes(errors: FieldErrors, path: str, modes: tuple[str, ...]) -> None:
    """Validate the access modes of a volume or claim."""
    for mode in modes:
        errors.one_of(path, mode, _ACCESS_MODES)
    if "ReadWriteOncePod" in modes and any(mode in _ACCESS_MODES[:3] for mode in modes):
        errors.forbidden(path, "may not use ReadWriteOncePod with other access modes")


_STORAGE: Final = "storage"
_NOTHING: Final = Quantity.of(0)
_BETA_CLASS: Final = "volume.beta.kubernetes.io/storage-class"
_CLAIM: Final = "PersistentVolumeClaim"
_FIXED: Final = (
    "spec is immutable after creation except resources.requests and volumeAttributesClassName for bound claims\n"
)
_RESIZE_STATES: Final = (
    "ControllerResizeInProgress", "ControllerResizeInfeasible", "NodeResizePending", "NodeResizeInProgress",
    "NodeResizeInfeasible",
)  # fmt: skip


def check_claim(errors: FieldErrors, claim: PersistentVolumeClaim) -> None:
    """Validate a claim's spec and data source."""
    spec = claim.spec
    check_claim_spec(errors, "spec", spec)
    source, reference = spec.data_source, spec.data_source_ref
    if source is not None:
        _check_source(errors, "spec.dataSource", source)
    if reference is not None:
        _check_source(errors, "spec.dataSourceRef", reference)
    if source is not None and reference is not None and any(source.get(k) != reference.get(k) for k in _SOURCE):
        errors.invalid("spec", "spec.dataSource", "must match dataSourceRef")


_SOURCE: Final = ("apiGroup", "kind", "name")


def _check_source(errors: FieldErrors, path: str, source: Mapping[str, Any]) -> None:
    group, kind, name = (source.get(field) or "" for field in _SOURCE)
    errors.present(f"{path}.name", name)
    errors.present(f"{path}.kind", kind)
    if not group and kind != _CLAIM:
        errors.invalid(path, kind, f"must be '{_CLAIM}' when referencing the default apiGroup")
    check(errors, f"{path}.apiGroup", group or None, names.dns_subdomain)


def check_claim_update(errors: FieldErrors, new: PersistentVolumeClaim, old: PersistentVolumeClaim) -> None:
    """Validate a claim update: volume and class can be set once, and a bound claim can grow."""
    kept, wanted = (claim.metadata.annotations.get(_BETA_CLASS) for claim in (old, new))
    if kept != wanted:
        errors.invalid(f"metadata.annotations.{_BETA_CLASS}", wanted or "", IMMUTABLE)
    if new.spec is old.spec:
        return
    before, after = _comparable(old, new, kept)
    if before != after:
        errors.forbidden("spec", _FIXED + differences(before, after, "PersistentVolumeClaimSpec"))
    size = _size(new.spec)
    if size < _size(old.spec) and size <= old.status.capacity.get(_STORAGE, _NOTHING):
        errors.forbidden("spec.resources.requests.storage", "field can not be less than status.capacity")
    errors.unchanged("volumeMode", new.spec.volume_mode, old.spec.volume_mode)
    wanted, applied = new.spec.volume_attributes_class_name, old.status.current_volume_attributes_class_name
    if not wanted and wanted != old.spec.volume_attributes_class_name and applied is not None:
        target = "nil" if wanted is None else "empty string"
        why = f"update to {target} is forbidden when status.currentVolumeAttributesClassName is not nil"
        errors.forbidden("spec.volumeAttributesClassName", why)


def _comparable(
    old: PersistentVolumeClaim, new: PersistentVolumeClaim, beta_class: str | None
) -> tuple[PersistentVolumeClaimSpec, PersistentVolumeClaimSpec]:
    """Return both specs with the permitted differences removed."""
    before, after = old.spec, new.spec
    if not before.volume_name:
        before = before.replaced(volume_name=after.volume_name)
    if before.storage_class_name is None and beta_class in (None, after.storage_class_name):
        after = after.replaced(storage_class_name=None)
    if old.status.phase == "Bound":
        after = after.replaced(volume_attributes_class_name=before.volume_attributes_class_name)
        if after.resources is not None and after.resources.requests:
            requests = after.resources.requests | {_STORAGE: _size(before)}
            after = after.replaced(resources=after.resources.replaced(requests=requests))
    return before, after


def _size(spec: PersistentVolumeClaimSpec) -> Quantity:
    return spec.resources.requests.get(_STORAGE, _NOTHING) if spec.resources is not None else _NOTHING


def check_claim_status(errors: FieldErrors, new: PersistentVolumeClaim, old: PersistentVolumeClaim) -> None:
    """Validate the status of a claim."""
    status = new.status
    for name, quantity in status.capacity.items():
        _check_quantity(errors, f"status.capacity[{name}]", quantity)
    for name, state in status.allocated_resource_statuses.items():
        _check_resource(errors, "status.allocatedResourceStatuses", name)
        if state not in _RESIZE_STATES:
            errors.unsupported("status.allocatedResourceStatuses", name, sorted(_RESIZE_STATES))
    for name, quantity in status.allocated_resources.items():
        if _check_resource(errors, "status.allocatedResources", name):
            _check_quantity(errors, f"status.allocatedResources[{name}]", quantity)


def _check_quantity(errors: FieldErrors, path: str, quantity: Quantity) -> None:
    if quantity.nano < 0:
        errors.invalid(path, -(-quantity.nano // 10**9), "must be a valid resource quantity")


def _check_resource(errors: FieldErrors, path: str, name: str) -> bool:
    """Require a resource name to be ``storage`` or to have a domain."""
    if not check(errors, path, name, names.qualified_name):
        return False
    if is_native(name) and name != _STORAGE:
        errors.unsupported(path, name, (_STORAGE,))
        return False
    return True
