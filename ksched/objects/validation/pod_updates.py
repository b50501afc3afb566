"""Rules for updates of pods, also through the subresources ``ephemeralcontainers`` and ``resize``."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any, Final

from ksched.objects.resources import CPU, MEMORY, is_sidecar
from ksched.objects.validation.affinity import REQUIRED, check_tolerations
from ksched.objects.validation.containers import check_image
from ksched.objects.validation.field_errors import FieldErrors
from ksched.objects.validation.internal import differences, internal
from ksched.objects.validation.pods import APP_ARMOR
from ksched.objects.validation.values import MAX_INT32
from ksched.objects.wellknown import MIRROR_POD

if TYPE_CHECKING:
    from ksched.objects.core.pod import (
        Affinity,
        Container,
        NodeAffinity,
        Pod,
        PodSchedulingGate,
        PodSpec,
        ResourceRequirements,
        Toleration,
    )
    from ksched.objects.machinery.quantity import Quantity
    from ksched.objects.machinery.selectors import NodeSelectorTerm

_UPDATABLE: Final = (
    "`spec.containers[*].image`",
    "`spec.initContainers[*].image`",
    "`spec.activeDeadlineSeconds`",
    "`spec.tolerations` (only additions to existing tolerations)",
    "`spec.terminationGracePeriodSeconds` (allow it to be set to 1 if it was previously negative)",
)


def check_annotation_changes(errors: FieldErrors, new: Pod, old: Pod) -> None:
    """Forbid changes to immutable annotations."""
    after, before = new.metadata.annotations, old.metadata.annotations
    if after == before:
        return
    for key in (*before, *(key for key in after if key not in before)):
        what = "add" if key not in before else "remove or update"
        if before.get(key) == after.get(key):
            continue
        if key.startswith(APP_ARMOR):
            errors.forbidden(f"metadata.annotations[{key}]", f"may not {what} AppArmor annotations")
        if key == MIRROR_POD:
            errors.forbidden(f"metadata.annotations[{key}]", f"may not {what} mirror pod annotation")


def check_pod_update(errors: FieldErrors, new: Pod, old: Pod) -> None:
    """Validate a pod update. Little besides images, deadlines, tolerations and gates is mutable."""
    check_annotation_changes(errors, new, old)
    spec, before = new.spec, old.spec
    if spec is before:
        return
    for field, containers, others in _container_lists(spec, before):
        if len(containers) != len(others):
            errors.forbidden(f"spec.{field}", "pod updates may not add or remove containers")
            return
        for index, container in enumerate(containers):
            errors.present(f"spec.{field}[{index}].image", container.image)
            check_image(errors, f"spec.{field}[{index}]", container)
    if not _check_deadline(errors, spec.active_deadline_seconds, before.active_deadline_seconds):
        return
    _check_tolerations(errors, spec.tolerations, before.tolerations)
    _check_gates(errors, spec.scheduling_gates, before.scheduling_gates)
    rest = _with_old_values(spec, before)
    if before.scheduling_gates:
        rest = _check_gated(errors, rest, before)
    if rest != before:
        changes = differences(before, rest, "PodSpec")
        fields = ",".join(_UPDATABLE)
        errors.forbidden("spec", f"pod updates may not change fields other than {fields}\n{changes}")


def _container_lists(new: PodSpec, old: PodSpec) -> list[tuple[str, tuple[Container, ...], tuple[Container, ...]]]:
    """Return the name of each list of containers, with its new and old content."""
    return [
        ("containers", new.containers, old.containers),
        ("initContainers", new.init_containers, old.init_containers),
    ]


def _check_deadline(errors: FieldErrors, seconds: int | None, before: int | None) -> bool:
    """Allow a deadline to be set or shortened. Return False if invalid, where upstream stops validating."""
    path = "spec.activeDeadlineSeconds"
    if seconds is None:
        if before is not None:
            errors.invalid(path, None, "must not update from a positive integer to nil value")
        return True
    found = len(errors)
    errors.within(path, seconds, 0, MAX_INT32)
    if len(errors) == found and before is not None and before < seconds:
        errors.invalid(path, seconds, "must be less than or equal to previous value")
    return len(errors) == found


def _check_tolerations(errors: FieldErrors, new: tuple[Toleration, ...], old: tuple[Toleration, ...]) -> None:
    """Allow only new tolerations and changes to ``tolerationSeconds``."""

    def without_time(tolerations: tuple[Toleration, ...]) -> list[Toleration]:
        return [toleration.replaced(toleration_seconds=None) for toleration in tolerations]

    kept = without_time(new)
    if all(toleration in kept for toleration in without_time(old)):
        check_tolerations(errors, "spec.tolerations", new)
    else:
        detail = "existing toleration can not be modified except its tolerationSeconds"
        errors.forbidden("spec.tolerations", detail)


def _check_gates(errors: FieldErrors, new: tuple[PodSchedulingGate, ...], old: tuple[PodSchedulingGate, ...]) -> None:
    known = {gate.name for gate in old}
    for index, gate in enumerate(new):
        if gate.name not in known:
            detail = f"only deletion is allowed, but found new scheduling gate '{gate.name or ''}'"
            errors.forbidden(f"spec.schedulingGates[{index}].name", detail)


def _with_old_values(spec: PodSpec, before: PodSpec) -> PodSpec:
    """Return the new spec with its mutable fields reset to their old values."""

    def images(new: tuple[Container, ...], old: tuple[Container, ...]) -> tuple[Container, ...]:
        return tuple(a.replaced(image=b.image) for a, b in zip(new, old, strict=True))

    spec = spec.replaced(
        containers=images(spec.containers, before.containers),
        init_containers=images(spec.init_containers, before.init_containers),
        active_deadline_seconds=before.active_deadline_seconds,
        tolerations=before.tolerations,
        scheduling_gates=before.scheduling_gates,
    )
    if (before.termination_grace_period_seconds or 0) < 0 and spec.termination_grace_period_seconds == 1:
        spec = spec.replaced(termination_grace_period_seconds=before.termination_grace_period_seconds)
    return spec


# --- while a pod is gated -------------------------------------------------------------------------------------------


def _check_gated(errors: FieldErrors, spec: PodSpec, before: PodSpec) -> PodSpec:
    """Allow a gated pod's node constraints to be tightened, and return the spec without these changes."""
    selector = spec.node_selector
    if any(selector.get(key) != value for key, value in before.node_selector.items()):
        detail = "only additions to spec.nodeSelector are allowed (no mutations or deletions)"
        errors.invalid("spec.nodeSelector", dict(sorted(selector.items())), detail)
    old = before.affinity.node_affinity if before.affinity is not None else None
    new = spec.affinity.node_affinity if spec.affinity is not None else None
    if old != new:
        _check_node_affinity(errors, f"spec.affinity.nodeAffinity.{REQUIRED}.nodeSelectorTerms", new, old)
    return spec.replaced(
        node_selector=before.node_selector, affinity=_with_node_affinity(spec.affinity, before.affinity)
    )


def _with_node_affinity(affinity: Affinity | None, before: Affinity | None) -> Affinity | None:
    old = before.node_affinity if before is not None else None
    if affinity is None:
        return None if old is None or before is None else type(before)(node_affinity=old)
    if before is None and affinity.pod_affinity is None and affinity.pod_anti_affinity is None:
        return None
    return affinity.replaced(node_affinity=old)


def _check_node_affinity(errors: FieldErrors, path: str, new: NodeAffinity | None, old: NodeAffinity | None) -> None:
    terms, before = _required_terms(new), _required_terms(old)
    if not before:
        return
    if len(terms) != len(before):
        shown = [internal(term, "NodeSelectorTerm") for term in terms] or None
        detail = "no additions/deletions to non-empty NodeSelectorTerms list are allowed"
        errors.invalid(path, shown, detail)
        return
    for index, (term, was) in enumerate(zip(terms, before, strict=True)):
        if not _only_adds(term, was):
            detail = "only additions are allowed (no mutations or deletions)"
            errors.invalid(f"{path}[{index}]", internal(term, "NodeSelectorTerm"), detail)


def _required_terms(affinity: NodeAffinity | None) -> tuple[NodeSelectorTerm, ...]:
    required = affinity.required_during_scheduling_ignored_during_execution if affinity is not None else None
    return required.node_selector_terms if required is not None else ()


def _only_adds(new: NodeSelectorTerm, old: NodeSelectorTerm) -> bool:
    """Return whether a term only gained requirements. An empty term matches nothing and must stay empty."""
    labels, fields = old.match_expressions, old.match_fields
    if not labels and not fields:
        return not new.match_expressions and not new.match_fields
    return new.match_expressions[: len(labels)] == labels and new.match_fields[: len(fields)] == fields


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
    is_static = MIRROR_POD in old.metadata.annotations
    if is_static or (old.spec.os is not None and old.spec.os.name == "windows"):
        errors.found.clear()
        errors.forbidden("", f"{'static' if is_static else 'windows'} pods cannot be resized")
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
    for field, containers, others in _container_lists(spec, before):
        if len(containers) != len(others):
            errors.forbidden(f"spec.{field}", f"{field} may not be added or removed on resize")
            continue
        for index, (container, other) in enumerate(zip(containers, others, strict=True)):
            if container.name != other.name:
                errors.forbidden(f"spec.{field}[{index}].name", f"{field} may not be renamed or reordered on resize")
    return len(errors) == found


def _check_resized(errors: FieldErrors, spec: PodSpec, before: PodSpec) -> None:
    for field, containers, others in reversed(_container_lists(spec, before)):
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
