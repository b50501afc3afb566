"""Rules for what the subresources ``ephemeralcontainers`` and ``resize`` change of a pod."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

from ksched.objects.resources import CPU, MEMORY, is_sidecar
from ksched.objects.validation.field_errors import FieldErrors
from ksched.objects.validation.internal import differences
from ksched.objects.validation.pod_updates import check_annotation_changes
from ksched.objects.wellknown import MIRROR_POD

if TYPE_CHECKING:
    from ksched.objects.core.pod import Container, Pod, PodSpec, ResourceRequirements
    from ksched.objects.machinery.quantity import Quantity


def check_ephemeral_update(errors: FieldErrors, new: Pod, old: Pod) -> None:
    """Allow ephemeral containers to be added but not changed or removed."""
    check_annotation_changes(errors, new, old)
    if MIRROR_POD in old.metadata.annotations:
        errors.found.clear()
        errors.forbidden("", "static pods do not support ephemeral containers")
        return
    by_name = {container.name: container for container in new.spec.ephemeral_containers}
    for container in old.spec.ephemeral_containers:
        other = by_name.get(container.name)
        named = f'existing ephemeral containers "{container.name}" may not be'
        if other is None:
            errors.forbidden("spec.ephemeralContainers", f"{named} removed\n")
        elif other != container:
            changes = differences(container, other, "EphemeralContainer")
            errors.forbidden("spec.ephemeralContainers", f"{named} changed\n{changes}")


def check_resize(errors: FieldErrors, new: Pod, old: Pod, qos: tuple[str, str]) -> None:
    """Allow CPU and memory changes that preserve the QoS class. ``qos`` is (new, old)."""
    if MIRROR_POD in old.metadata.annotations:
        errors.found.clear()
        errors.forbidden("", "static pods cannot be resized")
        return
    if old.spec.os is not None and old.spec.os.name == "windows":
        errors.found.clear()
        errors.forbidden("", "windows pods cannot be resized")
        return
    if qos[0] != qos[1]:
        errors.invalid("spec", old.status.qos_class or "", "Pod QOS Class may not change as a result of resizing")
    running = [status for status in old.status.container_statuses if status.state and status.state.running]
    if running and running[0].resources is None:
        errors.forbidden("spec", "Pod running on node without support for resize")
    rest = _check_resized_pod(errors, new.spec, old.spec)
    if _check_same_containers(errors, new.spec, old.spec):
        _check_resized(errors, rest, old.spec)


def _check_resized_pod(errors: FieldErrors, spec: PodSpec, before: PodSpec) -> PodSpec:
    """Validate a pod-level resize, and return the spec with the old pod-level CPU and memory."""
    new, old = spec.resources, before.resources
    if old is None:
        kept = None if new is None else _with_old_amounts(new, None)
        empty = kept is None or not (kept.limits or kept.requests or kept.claims)
        return spec.replaced(resources=None if empty else kept)
    if new is None:
        errors.forbidden("spec.resources", "pod-level resources cannot be removed")
        return spec
    for field, entries, others in (
        ("requests", new.requests, old.requests),
        ("limits", new.limits, old.limits),
    ):
        if not others.keys() <= entries.keys():
            errors.forbidden(f"spec.resources.{field}", f"pod-level resource {field} cannot be removed")
    kept = _with_old_amounts(new, old)
    if kept != old:
        errors.forbidden("spec", "only cpu and memory resources are mutable at pod-level")
    return spec.replaced(resources=kept)


def _check_same_containers(errors: FieldErrors, spec: PodSpec, before: PodSpec) -> bool:
    found = len(errors)
    for field, containers, others in (
        ("containers", spec.containers, before.containers),
        ("initContainers", spec.init_containers, before.init_containers),
    ):
        if len(containers) != len(others):
            errors.forbidden(f"spec.{field}", f"{field} may not be added or removed on resize")
            continue
        for index, (container, other) in enumerate(zip(containers, others, strict=True)):
            if container.name != other.name:
                errors.forbidden(f"spec.{field}[{index}].name", f"{field} may not be renamed or reordered on resize")
    return len(errors) == found


def _check_resized(errors: FieldErrors, spec: PodSpec, before: PodSpec) -> None:
    for field, containers, others in (
        ("initContainers", spec.init_containers, before.init_containers),
        ("containers", spec.containers, before.containers),
    ):
        for index, (container, other) in enumerate(zip(containers, others, strict=True)):
            _check_nothing_removed(errors, f"spec.{field}[{index}].resources", container, other)
    resized = []
    for container, other in zip(spec.containers, before.containers, strict=True):
        resized.append(_before_resize(container, other))
        if resized[-1] != other:
            errors.forbidden("spec", "only cpu and memory resources are mutable")
    resized_init = []
    for index, (container, other) in enumerate(zip(spec.init_containers, before.init_containers, strict=True)):
        at = f"spec.initContainers[{index}]"
        resized_init.append(_before_resize(container, other))
        if resized_init[-1] != other:
            errors.forbidden(at, "only cpu and memory resources for init or sidecar containers are mutable")
        restarts = any(_restarts(policy) for policy in container.resize_policy)
        if container != other and restarts and not is_sidecar(container):
            detail = "non-sidecar init containers with a resize policy of RestartContainer cannot be resized"
            errors.forbidden(at, detail)
    if not errors and spec.replaced(containers=tuple(resized), init_containers=tuple(resized_init)) != before:
        errors.forbidden("spec", "only cpu and memory resources are mutable")


def _before_resize(container: Container, other: Container) -> Container:
    """Restore a container's old CPU and memory. Claims are dropped, so having any counts as a change."""
    return container.replaced(resources=_with_old_amounts(container.resources, other.resources).replaced(claims=()))


def _restarts(policy: Any) -> bool:
    return isinstance(policy, dict) and policy.get("restartPolicy") == "RestartContainer"


def _check_nothing_removed(errors: FieldErrors, path: str, new: Container, old: Container) -> None:
    if not old.resources.requests.keys() <= new.resources.requests.keys():
        errors.forbidden(f"{path}.requests", "resource requests cannot be removed")
    if not old.resources.limits.keys() <= new.resources.limits.keys():
        errors.forbidden(f"{path}.limits", "resource limits cannot be removed")


def _with_old_amounts(new: ResourceRequirements, old: ResourceRequirements | None) -> ResourceRequirements:
    """Return the new requirements with the old cpu and memory."""

    def merged(entries: Mapping[str, Quantity], others: Mapping[str, Quantity]) -> dict[str, Quantity]:
        kept = {name: quantity for name, quantity in entries.items() if name not in (CPU, MEMORY)}
        return kept | {name: others[name] for name in (CPU, MEMORY) if name in others}

    limits, requests = (old.limits, old.requests) if old is not None else ({}, {})
    return new.replaced(limits=merged(new.limits, limits), requests=merged(new.requests, requests))
