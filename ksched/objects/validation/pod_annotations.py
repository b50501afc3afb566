"""Rules for annotations that have a meaning on pods."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import TYPE_CHECKING, Any, Final

from ksched.objects.validation.containers import all_containers
from ksched.objects.validation.field_errors import FieldErrors
from ksched.objects.validation.values import check_relative
from ksched.objects.wellknown import DELETION_COST, MIRROR_POD

if TYPE_CHECKING:
    from ksched.objects.core.pod import PodSpec

APP_ARMOR: Final = "container.apparmor.security.beta.kubernetes.io/"
"""Followed by a container's name: its AppArmor profile, before there was a field for it."""

_SECCOMP_OF_POD: Final = "seccomp.security.alpha.kubernetes.io/pod"
_SECCOMP: Final = "container.seccomp.security.alpha.kubernetes.io/"
_LOCALHOST: Final = "localhost/"


def check_pod_annotations(errors: FieldErrors, path: str, annotations: Mapping[str, str], spec: PodSpec) -> None:
    """Validate the annotation values of a pod or template."""
    if MIRROR_POD in annotations and not spec.node_name:
        detail = "must set spec.nodeName if mirror pod annotation is set"
        errors.invalid(f"{path}[{MIRROR_POD}]", annotations[MIRROR_POD], detail)
    cost = annotations.get(DELETION_COST)
    if cost is not None and not _is_int32(cost):
        errors.invalid(f"{path}[{DELETION_COST}]", cost, "must be a 32bit integer")
    for key, value in annotations.items():
        if key == _SECCOMP_OF_POD or key.startswith(_SECCOMP):
            if value.startswith(_LOCALHOST):
                check_relative(errors, f"{path}.{key}", value.removeprefix(_LOCALHOST))
            elif value not in ("runtime/default", "docker/default", "unconfined"):
                errors.invalid(f"{path}.{key}", value, "must be a valid seccomp profile")
    for key, value in annotations.items():
        if key.startswith(APP_ARMOR):
            name = key.removeprefix(APP_ARMOR)
            if all(container.name != name for _, container in all_containers("", spec)):
                errors.invalid(f"{path}[{key}]", name, "container not found")
            if value not in ("", "runtime/default", "unconfined") and not value.startswith(_LOCALHOST):
                errors.invalid(f"{path}[{key}]", value, f'invalid AppArmor profile name: "{value}"')


def _is_int32(text: str) -> bool:
    return re.fullmatch(r"0|-[0-9]+|[1-9][0-9]*", text, re.ASCII) is not None and -(2**31) <= int(text) < 2**31


def check_profiles_agree(errors: FieldErrors, path: str, annotations: Mapping[str, str], spec: PodSpec) -> None:
    """Require deprecated profile annotations to match the fields that replaced them."""
    of_pod = _profile(spec.security_context, "seccompProfile")
    if _SECCOMP_OF_POD in annotations:
        _check_agrees(errors, f"{path}.securityContext.seccompProfile", annotations[_SECCOMP_OF_POD], of_pod, "seccomp")
    containers = dict(all_containers(path, spec))
    for at, container in containers.items():
        written = annotations.get(f"{_SECCOMP}{container.name}")
        profile = _profile(container.security_context, "seccompProfile")
        _check_agrees(errors, f"{at}.securityContext.seccompProfile", written, profile, "seccomp")
    if spec.os is not None and spec.os.name == "windows":
        return
    of_pod = _profile(spec.security_context, "appArmorProfile")
    for at, container in containers.items():
        written = annotations.get(f"{APP_ARMOR}{container.name}")
        profile = _profile(container.security_context, "appArmorProfile") or of_pod
        _check_agrees(errors, f"{at}.securityContext.appArmorProfile", written, profile, "apparmor")


def _profile(context: Any, field: str) -> dict[str, Any] | None:
    profile = context.get(field) if isinstance(context, dict) else None
    return profile if isinstance(profile, dict) else None


_SAME: Final = {"Unconfined": ("unconfined",), "RuntimeDefault": ("runtime/default", "docker/default")}


def _check_agrees(
    errors: FieldErrors, path: str, written: str | None, profile: dict[str, Any] | None, system: str
) -> None:
    if written is None or profile is None:
        return
    kind = profile.get("type")
    if kind == "Localhost" and written.startswith(_LOCALHOST):
        if written.removeprefix(_LOCALHOST) != profile.get("localhostProfile"):
            errors.forbidden(f"{path}.localhostProfile", f"{system} profile in annotation and field must match")
    elif kind == "Localhost" or (kind in _SAME and written not in _SAME[kind]):
        errors.forbidden(f"{path}.type", f"{system} type in annotation and field must match")
