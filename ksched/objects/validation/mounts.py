"""Rules for the volume mounts and volume devices of containers."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any, Final

from ksched.objects.validation.field_errors import FieldErrors
from ksched.objects.validation.values import check_relative

if TYPE_CHECKING:
    from ksched.objects.core.pod import Container, VolumeMount
    from ksched.objects.core.volumes import Volume

_PROPAGATIONS: Final = ("Bidirectional", "HostToContainer", "None")
_RECURSIVE_READ_ONLY: Final = ("Disabled", "Enabled", "IfPossible")


def check_mounts(errors: FieldErrors, path: str, container: Container, volumes: Mapping[str, Volume]) -> None:
    """Validate volume mounts."""
    devices = {device.name or "": device.device_path or "" for device in container.volume_devices}
    seen: set[str] = set()
    for index, mount in enumerate(container.volume_mounts):
        at, name, place = f"{path}[{index}]", mount.name or "", mount.mount_path or ""
        errors.present(f"{at}.name", name)
        if name not in volumes:
            errors.not_found(f"{at}.name", name)
        errors.present(f"{at}.mountPath", place)
        if place in seen:
            errors.invalid(f"{at}.mountPath", place, "must be unique")
        seen.add(place)
        if name in devices:
            errors.invalid(f"{at}.name", name, "must not already exist in volumeDevices")
        if place in devices.values():
            errors.invalid(f"{at}.mountPath", place, "must not already exist as a path in volumeDevices")
        _check_sub_paths(errors, path, at, mount)
        _check_propagation(errors, path, mount, container.security_context)


def _check_sub_paths(errors: FieldErrors, path: str, at: str, mount: VolumeMount) -> None:
    """Validate subpaths. As upstream, a path error names the list instead of the mount."""
    if mount.sub_path:
        check_relative(errors, f"{path}.subPath", mount.sub_path)
    if mount.sub_path_expr:
        if mount.sub_path:
            errors.invalid(f"{at}.subPathExpr", mount.sub_path_expr, "subPathExpr and subPath are mutually exclusive")
        check_relative(errors, f"{path}.subPathExpr", mount.sub_path_expr)


def _check_propagation(errors: FieldErrors, path: str, mount: VolumeMount, security_context: Any) -> None:
    propagation, recursive = mount.mount_propagation, mount.recursive_read_only
    errors.one_of(f"{path}.mountPropagation", propagation, _PROPAGATIONS)
    privileged = isinstance(security_context, dict) and security_context.get("privileged") is True
    if propagation == "Bidirectional" and not privileged:
        detail = "Bidirectional mount propagation is available only to privileged containers"
        errors.forbidden(f"{path}.mountPropagation", detail)
    if recursive in ("Enabled", "IfPossible"):
        at = f"{path}.recursiveReadOnly"
        if not mount.read_only:
            errors.forbidden(at, "may only be specified when readOnly is true")
        if propagation not in (None, "None"):
            errors.forbidden(at, "may only be specified when mountPropagation is None or not specified")
    else:
        errors.one_of(f"{path}.recursiveReadOnly", recursive, _RECURSIVE_READ_ONLY)


def check_devices(errors: FieldErrors, path: str, container: Container, volumes: Mapping[str, Volume]) -> None:
    """Validate raw block devices."""
    mounts = {mount.name or "": mount.mount_path or "" for mount in container.volume_mounts}
    names_seen: set[str] = set()
    places_seen: set[str] = set()
    for index, device in enumerate(container.volume_devices):
        at, name, place = f"{path}[{index}]", device.name or "", device.device_path or ""
        volume = volumes.get(name)
        errors.present(f"{at}.name", name)
        if name in names_seen:
            errors.invalid(f"{at}.name", name, "must be unique")
        if volume is None:
            errors.not_found(f"{at}.name", name)
        elif volume.persistent_volume_claim is None and volume.ephemeral is None:
            detail = "can only use volume source type of PersistentVolumeClaim or Ephemeral for block mode"
            errors.invalid(f"{at}.name", name, detail)
        errors.present(f"{at}.devicePath", place)
        if place in places_seen:
            errors.invalid(f"{at}.devicePath", place, "must be unique")
        if ".." in place.split("/"):
            errors.invalid(f"{at}.devicePath", place, "can not contain backsteps ('..')")
        else:
            places_seen.add(place)
        if name in mounts:
            errors.invalid(f"{at}.name", name, "must not already exist in volumeMounts")
        if place in mounts.values():
            errors.invalid(f"{at}.devicePath", place, "must not already exist as a path in volumeMounts")
        if name:
            names_seen.add(name)
