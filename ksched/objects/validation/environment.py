"""Rules for the variables of a container, and for fields of a pod that containers can read."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable
from typing import TYPE_CHECKING, Any, Final

from ksched.objects.core.settings import (
    EnvFromSource,
    EnvVarSource,
    FileKeySelector,
    KeySelector,
    ObjectFieldSelector,
    ResourceFieldSelector,
)
from ksched.objects.validation import names
from ksched.objects.validation.field_errors import FieldErrors
from ksched.objects.validation.values import check, check_no_backsteps, check_required, read

if TYPE_CHECKING:
    from ksched.objects.core.pod import EnvVar

VARIABLE_FIELDS: Final = (
    "metadata.name",
    "metadata.namespace",
    "metadata.uid",
    "spec.nodeName",
    "spec.serviceAccountName",
    "status.hostIP",
    "status.hostIPs",
    "status.podIP",
    "status.podIPs",
)
"""Fields that a variable can hold."""
FILE_FIELDS: Final = (
    "metadata.annotations",
    "metadata.labels",
    "metadata.name",
    "metadata.namespace",
    "metadata.uid",
)
"""Fields that a file can hold."""

_OTHER_FIELDS: Final = ("spec.restartPolicy", "spec.schedulerName", "status.phase")
_MAPS: Final = ("metadata.annotations", "metadata.labels")
_ENTRY: Final = re.compile(r"(.+?)\['(.*)'\]", re.DOTALL)

_RESOURCES: Final = tuple(
    f"{part}.{resource}" for part in ("limits", "requests") for resource in ("cpu", "ephemeral-storage", "memory")
)
_HUGE_PAGES: Final = ("limits.hugepages-", "requests.hugepages-")
_BYTES: Final = ("1", "1k", "1M", "1G", "1T", "1P", "1E", "1Ki", "1Mi", "1Gi", "1Ti", "1Pi", "1Ei")
_IN_BYTES: Final = {
    f"{part}.{resource}": name
    for part in ("limits", "requests")
    for resource, name in (("memory", "memory"), ("ephemeral-storage", "local ephemeral storage"))
}


def check_variables(errors: FieldErrors, path: str, variables: tuple[EnvVar, ...]) -> None:
    """Validate names and sources of variables."""
    for index, variable in enumerate(variables):
        at = f"{path}[{index}]"
        check_required(errors, f"{at}.name", variable.name, names.env_name)
        source = read(errors, f"{at}.valueFrom", EnvVarSource, variable.value_from)
        if source is not None:
            _check_source(errors, f"{at}.valueFrom", source, bool(variable.value))


def _check_source(errors: FieldErrors, path: str, source: EnvVarSource, has_value: bool) -> None:
    if source.field_ref is not None:
        check_field(errors, f"{path}.fieldRef", source.field_ref, VARIABLE_FIELDS)
    if source.resource_field_ref is not None:
        check_resource_field(errors, f"{path}.resourceFieldRef", source.resource_field_ref, needs_container=False)
    if source.config_map_key_ref is not None:
        _check_key(errors, f"{path}.configMapKeyRef", source.config_map_key_ref)
    if source.secret_key_ref is not None:
        _check_key(errors, f"{path}.secretKeyRef", source.secret_key_ref)
    if source.file_key_ref is not None:
        _check_file_key(errors, f"{path}.fileKeyRef", source.file_key_ref)
    given = sum(getattr(source, name) is not None for name in EnvVarSource.model_fields)
    if not given:
        kinds = "`fieldRef`, `resourceFieldRef`, `configMapKeyRef`, `secretKeyRef` or `fileKeyRef`"
        errors.invalid(path, "", f"must specify one of: {kinds}")
    elif has_value:
        errors.invalid(path, "", "may not be specified when `value` is not empty")
    elif given > 1:
        errors.invalid(path, "", "may not have more than one field specified at a time")


def _check_key(errors: FieldErrors, path: str, selector: KeySelector) -> None:
    check(errors, f"{path}.name", selector.name or "", names.dns_subdomain)
    check_required(errors, f"{path}.key", selector.key, names.config_key)


def _check_file_key(errors: FieldErrors, path: str, selector: FileKeySelector) -> None:
    check_required(errors, f"{path}.key", selector.key, names.env_name)
    check_required(errors, f"{path}.volumeName", selector.volume_name, names.dns_label)
    errors.present(f"{path}.path", selector.path)
    check_no_backsteps(errors, f"{path}.path", selector.path or "")


def check_field(errors: FieldErrors, path: str, selector: ObjectFieldSelector, known: Collection[str]) -> None:
    """Validate a field of the pod, or an entry of its labels or annotations: ``metadata.labels['app']``."""
    field, version = selector.field_path, selector.api_version or "v1"
    if not field:
        errors.required(f"{path}.fieldPath")
        return
    entry = _ENTRY.fullmatch(field)
    problem = None
    if version != "v1":
        problem = f"unsupported pod version: {version}"
    elif entry is not None and entry[1] not in _MAPS:
        problem = f"field label does not support subscript: {field}"
    elif entry is None and field not in (*VARIABLE_FIELDS, *FILE_FIELDS, *_OTHER_FIELDS, "spec.host"):
        problem = f"field label not supported: {field}"
    if problem is not None:
        errors.invalid(f"{path}.fieldPath", field, f"error converting fieldPath: {problem}")
    elif entry is not None:
        key = entry[2].lower() if entry[1] == "metadata.annotations" else entry[2]
        check(errors, path, key, names.qualified_name)
    elif ("spec.nodeName" if field == "spec.host" else field) not in known:
        errors.unsupported(f"{path}.fieldPath", field, known)


def check_resource_field(
    errors: FieldErrors, path: str, selector: ResourceFieldSelector, *, needs_container: bool
) -> None:
    """Validate a request or limit of a container, divided by a unit."""
    resource = selector.resource or ""
    if needs_container and not selector.container_name:
        errors.required(f"{path}.containerName")
    elif not resource:
        errors.required(f"{path}.resource")
    elif resource not in _RESOURCES and not resource.startswith(_HUGE_PAGES):
        errors.unsupported(f"{path}.resource", resource, _RESOURCES)
    if selector.divisor:
        _check_divisor(errors, f"{path}.divisor", resource, selector.divisor.canonical())


def _check_divisor(errors: FieldErrors, path: str, resource: str, divisor: str) -> None:
    if resource in ("limits.cpu", "requests.cpu") and divisor not in ("1m", "1"):
        errors.invalid(path, resource, "only divisor's values 1m and 1 are supported with the cpu resource")
    kind = "hugepages" if resource.startswith(_HUGE_PAGES) else _IN_BYTES.get(resource)
    if kind is not None and divisor not in _BYTES:
        supported = ", ".join(_BYTES)
        errors.invalid(path, resource, f"only divisor's values {supported} are supported with the {kind} resource")


def check_variable_sources(errors: FieldErrors, path: str, sources: Iterable[Any]) -> None:
    """Validate ConfigMaps and Secrets whose keys all become variables."""
    for index, written in enumerate(sources):
        at = f"{path}[{index}]"
        source = read(errors, at, EnvFromSource, written)
        if source is None:
            continue
        check(errors, f"{at}.prefix", source.prefix or None, names.env_name)
        references = {"configMapRef": source.config_map_ref, "secretRef": source.secret_ref}
        given = {field: reference for field, reference in references.items() if reference is not None}
        for field, reference in given.items():
            check_required(errors, f"{at}.{field}.name", reference.name, names.dns_subdomain)
        if not given:
            errors.invalid(path, "", "must specify one of: `configMapRef` or `secretRef`")
        elif len(given) > 1:
            errors.invalid(path, "", "may not have more than one field specified at a time")
