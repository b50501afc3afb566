"""Rules for the spec of a claim: a claim of its own, or the template of one in a pod or a StatefulSet."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from ksched.objects.validation import names
from ksched.objects.validation.field_errors import FieldErrors
from ksched.objects.validation.metadata import check_label_selector, check_labels
from ksched.objects.validation.values import check

if TYPE_CHECKING:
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
    if spec.selector is not None:
        check_label_selector(errors, f"{path}.selector", spec.selector)
    check_access_modes(errors, f"{path}.accessModes", spec.access_modes)
    size = spec.resources.requests.get("storage") if spec.resources is not None else None
    if size is None:
        errors.required(f"{path}.resources[storage]")
    elif size.nano <= 0:
        errors.invalid(f"{path}.resources[storage]", size, "must be greater than zero")
    if spec.storage_class_name:
        check(errors, f"{path}.storageClassName", spec.storage_class_name, names.dns_subdomain)
    errors.one_of(f"{path}.volumeMode", spec.volume_mode, VOLUME_MODES)
    if spec.volume_attributes_class_name:
        check(errors, f"{path}.volumeAttributesClassName", spec.volume_attributes_class_name, names.dns_subdomain)


def check_access_modes(errors: FieldErrors, path: str, modes: tuple[str, ...]) -> None:
    """Validate the access modes of a volume or claim."""
    for mode in modes:
        errors.one_of(path, mode, _ACCESS_MODES)
    if "ReadWriteOncePod" in modes and any(mode in _ACCESS_MODES[:3] for mode in modes):
        errors.forbidden(path, "may not use ReadWriteOncePod with other access modes")
