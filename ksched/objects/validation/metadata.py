"""Rules for metadata, labels and label selectors."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from ksched.objects.machinery.base import camel
from ksched.objects.machinery.meta import KubeObject, LabelSelector, ObjectMeta, OwnerReference
from ksched.objects.machinery.selectors import DOES_NOT_EXIST, EXISTS, IN, LABEL_OPERATORS, NOT_IN
from ksched.objects.validation import names
from ksched.objects.validation.field_errors import IMMUTABLE, FieldErrors
from ksched.objects.validation.values import NameRule, check

_MAX_ANNOTATIONS: Final = 256 * 1024
"""Bytes of all annotations of an object."""
_ORPHAN: Final = "orphan"
_FOREGROUND: Final = "foregroundDeletion"
STANDARD_FINALIZERS: Final = ("kubernetes", _ORPHAN, _FOREGROUND)
WITHOUT_DOMAIN: Final = "name is neither a standard finalizer name nor is it fully qualified"


def check_metadata(errors: FieldErrors, obj: KubeObject, name_rule: NameRule) -> None:
    """Validate name (by ``name_rule``), namespace, labels, annotations, owners and finalizers (ValidateObjectMeta)."""
    meta = obj.metadata
    if meta.generate_name and (problems := name_rule(_as_name(meta.generate_name))) is not None:
        errors.invalid("metadata.generateName", meta.generate_name, problems)
    if meta.name:
        if (problems := name_rule(meta.name)) is not None:
            errors.invalid("metadata.name", meta.name, problems)
    elif not meta.generate_name:
        errors.required("metadata.name", "name or generateName is required")
    if meta.namespace and (problems := names.dns_label(meta.namespace)) is not None:
        errors.invalid("metadata.namespace", meta.namespace, problems)
    errors.at_least("metadata.generation", meta.generation, 0)
    _check_maps(errors, meta)
    if meta.finalizers:
        _check_finalizers(errors, meta.finalizers)
    for field, time in (
        ("creationTimestamp", meta.creation_timestamp),
        ("deletionTimestamp", meta.deletion_timestamp),
    ):
        if time is not None and (problem := names.rfc3339(time)) is not None:
            errors.invalid(f"metadata.{field}", time, problem)


def check_metadata_update(errors: FieldErrors, new: ObjectMeta, old: ObjectMeta) -> None:
    """Validate a metadata update (ValidateObjectMetaUpdate)."""
    if old.deletion_timestamp is not None and new.finalizers != old.finalizers:
        added = sorted(set(new.finalizers) - set(old.finalizers))
        if added:
            found = ", ".join(f'"{finalizer}"' for finalizer in added)
            why = "no new finalizers can be added if the object is being deleted, found new finalizers"
            errors.forbidden("metadata.finalizers", f"{why} []string{{{found}}}")
    for field in _FIXED:
        value = getattr(new, field)
        if value != getattr(old, field):
            errors.invalid(f"metadata.{camel(field)}", value, IMMUTABLE)
    _check_maps(errors, new)


_FIXED: Final = (
    "name",
    "namespace",
    "uid",
    "creation_timestamp",
    "deletion_timestamp",
    "deletion_grace_period_seconds",
)


def _as_name(generate_name: str) -> str:
    """Mask a trailing dash of a generateName, as upstream does, because a suffix will follow it."""
    return f"{generate_name[:-2]}a" if len(generate_name) > 1 and generate_name[-1] == "-" else generate_name


def _check_maps(errors: FieldErrors, meta: ObjectMeta) -> None:
    if meta.labels:
        check_labels(errors, "metadata.labels", meta.labels)
    if meta.annotations:
        check_annotations(errors, "metadata.annotations", meta.annotations)
    if meta.owner_references:
        _check_owners(errors, meta.owner_references)


def check_labels(errors: FieldErrors, path: str, labels: Mapping[str, str]) -> None:
    """Validate keys and values of a label map."""
    for key, value in labels.items():
        if (problems := names.qualified_name(key)) is not None:
            errors.invalid(path, key, problems)
        if (problems := names.label_value(value)) is not None:
            errors.invalid(path, value, problems)


def check_annotations(errors: FieldErrors, path: str, annotations: Mapping[str, str]) -> None:
    """Validate annotation keys, ignoring case, and the total size."""
    size = 0
    for key, value in annotations.items():
        size += len(key) + (len(value) if value.isascii() else len(value.encode()))
        if (problems := names.qualified_name(key.lower())) is not None:
            errors.invalid(path, key, problems)
    if size > _MAX_ANNOTATIONS:
        errors.too_long(path, _MAX_ANNOTATIONS)


def _check_owners(errors: FieldErrors, owners: tuple[OwnerReference, ...]) -> None:
    path = "metadata.ownerReferences"
    controller = ""
    for owner in owners:
        if not (owner.api_version or "").rpartition("/")[2]:
            errors.invalid(f"{path}.apiVersion", owner.api_version or "", "version must not be empty")
        for field, value in (("kind", owner.kind), ("name", owner.name), ("uid", owner.uid)):
            if not value:
                errors.invalid(f"{path}.{field}", "", "must not be empty")
        if (owner.api_version, owner.kind) == ("v1", "Event"):
            errors.invalid(path, owner, "/v1, Kind=Event is disallowed from being an owner")
        if owner.controller:
            name = f"{owner.kind}/{owner.name}"
            if controller:
                why = 'Only one reference can have Controller set to true. Found "true" in references for'
                errors.invalid(path, owners, f"{why} {controller} and {name}")
            else:
                controller = name


def _check_finalizers(errors: FieldErrors, finalizers: tuple[str, ...]) -> None:
    path = "metadata.finalizers"
    for finalizer in finalizers:
        check(errors, path, finalizer, names.qualified_name)
    if _ORPHAN in finalizers and _FOREGROUND in finalizers:
        errors.invalid(path, finalizers, f"finalizer {_ORPHAN} and {_FOREGROUND} cannot be both set")


def check_finalizer_domains(errors: FieldErrors, meta: ObjectMeta) -> None:
    """Reject non-standard finalizers without a domain (pkg/apis/core/validation)."""
    for index, finalizer in enumerate(meta.finalizers):
        if "/" not in finalizer and finalizer not in STANDARD_FINALIZERS:
            errors.invalid(f"metadata.finalizers[{index}]", finalizer, WITHOUT_DOMAIN)


def check_label_selector(errors: FieldErrors, path: str, selector: LabelSelector | None) -> bool:
    """Validate keys, operators and values of a label selector, if set. Return whether it is well-formed."""
    if selector is None:
        return True
    before = len(errors)
    check_labels(errors, f"{path}.matchLabels", selector.match_labels)
    for index, requirement in enumerate(selector.match_expressions):
        at = f"{path}.matchExpressions[{index}]"
        if requirement.operator not in LABEL_OPERATORS:
            errors.invalid(f"{at}.operator", requirement.operator or "", "not a valid selector operator")
        check_value_count(errors, at, requirement.operator, requirement.values)
        check(errors, f"{at}.key", requirement.key or "", names.qualified_name)
        for position, value in enumerate(requirement.values):
            check(errors, f"{at}.values[{position}]", value, names.label_value)
    return len(errors) == before


def check_value_count(errors: FieldErrors, path: str, operator: str | None, values: tuple[str, ...]) -> None:
    """Require values for In and NotIn, and forbid them for Exists and DoesNotExist."""
    if operator in (IN, NOT_IN) and not values:
        errors.required(f"{path}.values", "must be specified when `operator` is 'In' or 'NotIn'")
    if operator in (EXISTS, DOES_NOT_EXIST) and values:
        errors.forbidden(f"{path}.values", "may not be specified when `operator` is 'Exists' or 'DoesNotExist'")
