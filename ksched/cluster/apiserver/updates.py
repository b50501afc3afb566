"""Validation and update strategies (pkg/registry/rest/update.go)."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from ksched.cluster.apiserver import errors
from ksched.cluster.apiserver.deletion import Remove, ready_to_remove
from ksched.cluster.apiserver.pod_resources import qos_class
from ksched.cluster.apiserver.registry import Resource
from ksched.objects.core.pod import Container, Pod
from ksched.objects.kinds import DECLARED, default, violations
from ksched.objects.machinery.kind import STATUS, Kind
from ksched.objects.machinery.meta import KubeObject
from ksched.objects.validation.field_errors import FieldErrors
from ksched.objects.validation.pod_updates import check_ephemeral_update, check_resize


def check(obj: KubeObject, old: KubeObject | None = None, kind: Kind[Any] | None = None) -> None:
    """Validate a new object, or one that is to replace ``old``. Raises ApiError 422."""
    if violated := violations(obj, old, kind):
        raise errors.invalid(DECLARED[type(obj)].qualified_name, obj.name, violated)


def check_preconditions(resource: Resource, wanted: KubeObject, current: KubeObject) -> None:
    """Refuse an update that was made for another revision, or for another object of the same name."""
    meta, stored = wanted.metadata, current.metadata
    if meta.uid and meta.uid != stored.uid:
        raise other_uid(resource, current, meta.uid)
    version = meta.resource_version or "0"
    if not version.isdecimal():
        raise errors.internal(f'strconv.ParseUint: parsing "{version}": invalid syntax')
    if int(version) and version != stored.resource_version:
        raise errors.modified(resource.name, current.name)
    if not int(version) and not resource.kind.unconditional:
        raise errors.invalid_value(
            resource.name, current.name, "metadata.resourceVersion", 0, "must be specified for an update"
        )


def other_uid(resource: Resource, current: KubeObject, wanted: str) -> errors.ApiError:
    """Build the 409 error for a failed UID precondition."""
    key = resource.key(current.metadata.namespace, current.name).decode()
    why = f"Precondition failed: UID in precondition: {wanted}, UID in object meta: {current.metadata.uid}"
    message = f"StorageError: invalid object, Code: 4, Key: {key}, ResourceVersion: 0, AdditionalErrorMsg: {why}"
    return errors.conflict(resource.name, current.name, message)


def with_status(kind: Kind[Any], current: Any, wanted: Any) -> Any:
    """Apply a status update: copy the status and labels of ``wanted`` to ``current``."""
    meta, given = current.metadata, wanted.metadata
    changes = {name: new for name in _WITH_STATUS if (new := getattr(given, name)) != getattr(meta, name)}
    if wanted.status == current.status and not changes:
        return current
    for name in _KEPT_WITH_STATUS.get(kind.name, ()):
        changes.pop(name, None)
    updated = current.replaced(metadata=meta.replaced(**changes) if changes else meta, status=wanted.status)
    if kind.status_rules is not None:
        violated = FieldErrors()
        kind.status_rules(violated, updated, current)
        if violated:
            raise errors.invalid(kind.qualified_name, current.name, violated)
    if "finalizers" in changes and ready_to_remove(updated):
        return Remove(updated)
    return updated


_WITH_STATUS = ("labels", "annotations", "finalizers", "owner_references", "managed_fields")
"""Metadata fields that a status update may change."""
_ALL_BUT_MANAGERS = _WITH_STATUS[:-1]
_KEPT_WITH_STATUS = {
    "CustomResourceDefinition": _ALL_BUT_MANAGERS,
    "Deployment": ("labels",),
    "FlowSchema": _ALL_BUT_MANAGERS,
    "IPAddress": _ALL_BUT_MANAGERS,
    "Pod": ("owner_references",),
    "PriorityLevelConfiguration": _ALL_BUT_MANAGERS,
    "ResourceClaim": _ALL_BUT_MANAGERS,
    "ServiceCIDR": _ALL_BUT_MANAGERS,
    "ValidatingAdmissionPolicy": _ALL_BUT_MANAGERS,
    "VolumeAttachment": _ALL_BUT_MANAGERS,
}
"""Exceptions by kind (the strategies' PrepareForUpdate)."""


def _resized(wanted: Pod, current: Pod) -> Pod:
    """Copy the resources of ``wanted`` to ``current``. If the containers differ, copy the spec, which is invalid."""
    new, old = wanted.spec, current.spec
    if _names(new.containers) != _names(old.containers) or _names(new.init_containers) != _names(old.init_containers):
        return current.replaced(spec=new)
    spec = old.replaced(
        containers=_with_resources_of(new.containers, old.containers),
        init_containers=_with_resources_of(new.init_containers, old.init_containers),
        resources=new.resources,
    )
    return current.replaced(spec=spec)


def _check_resized(errors: FieldErrors, new: Pod, old: Pod) -> None:
    """Add the errors that are specific to a resize."""
    check_resize(errors, new, old, (qos_class(new.spec), old.status.qos_class or ""))


def _with_ephemeral_containers(wanted: Pod, current: Pod) -> Pod:
    """Copy the ephemeral containers of ``wanted`` to ``current``."""
    return current.replaced(spec=current.spec.replaced(ephemeral_containers=wanted.spec.ephemeral_containers))


def _names(containers: tuple[Container, ...]) -> list[str | None]:
    return [container.name for container in containers]


def _with_resources_of(new: tuple[Container, ...], old: tuple[Container, ...]) -> tuple[Container, ...]:
    return tuple(
        before.replaced(resources=after.resources, resize_policy=after.resize_policy)
        for after, before in zip(new, old, strict=True)
    )


PARTS: dict[str, tuple[Callable[[Any, Any], Any], Callable[[FieldErrors, Any, Any], None]]] = {
    "ephemeralcontainers": (_with_ephemeral_containers, check_ephemeral_update),
    "finalize": (lambda wanted, current: current.replaced(spec=wanted.spec), lambda errors, new, old: None),
    "resize": (_resized, _check_resized),
}
"""Subresources that change part of the spec, with their merge and validation functions."""


def with_part(kind: Kind[Any], current: Any, wanted: Any, subresource: str) -> Any:
    """Return the result of an update of one part of the spec."""
    take, add_violated = PARTS[subresource]
    new = default(take(wanted, current))
    if new.spec == current.spec:
        return current
    changes = {"managed_fields": wanted.metadata.managed_fields}
    if kind.generation:
        changes["generation"] = (current.metadata.generation or 0) + 1
    new = new.replaced(metadata=new.metadata.replaced(**changes))
    violated = violations(new)
    add_violated(violated, new, current)
    if violated:
        raise errors.invalid(kind.qualified_name, current.name, violated)
    return Remove(new) if ready_to_remove(new) else new


def updated(kind: Kind[Any], current: Any, wanted: Any) -> Any:
    """Apply an update, keeping system fields and status and raising the generation (rest.BeforeUpdate)."""
    old = current.metadata
    content_changed = _content(wanted) != _content(current)
    if content_changed:
        wanted = default(wanted)
    new = wanted.metadata
    changes: dict[str, Any] = {}
    for field in _SYSTEM_FIELDS:
        kept = getattr(old, field)
        if getattr(new, field) != kept:
            changes[field] = kept
    if changes:
        wanted = wanted.replaced(metadata=new.replaced(**changes))
    if STATUS in kind.subresources and wanted.status is not current.status:
        wanted = wanted.replaced(status=current.status)
    if kind.prepare_update is not None:
        wanted = kind.prepare_update(wanted, current)
    if kind.changed(kind.generation, current, wanted):
        wanted = wanted.replaced(metadata=wanted.metadata.replaced(generation=(old.generation or 0) + 1))
    if content_changed or any(getattr(wanted.metadata, name) != getattr(old, name) for name in _ALL_BUT_MANAGERS):
        check(wanted, current, kind)
    if ready_to_remove(wanted) and not ready_to_remove(current):
        return Remove(wanted)
    return current if wanted == current else wanted


def _content(obj: KubeObject) -> dict[str, Any]:
    """Return the fields other than metadata and status."""
    found = {name: value for name, value in obj.__dict__.items() if name not in _NOT_CONTENT}
    return found | (obj.__pydantic_extra__ or {})


_NOT_CONTENT = frozenset({"api_version", "kind", "metadata", "status"})
_SYSTEM_FIELDS = (
    "name",
    "namespace",
    "generate_name",
    "uid",
    "resource_version",
    "generation",
    "creation_timestamp",
    "deletion_timestamp",
    "deletion_grace_period_seconds",
    "self_link",
)
