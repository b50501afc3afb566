"""Rules for updates of pods."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from ksched.objects.validation.affinity import REQUIRED, check_tolerations
from ksched.objects.validation.containers import check_image
from ksched.objects.validation.field_errors import FieldErrors
from ksched.objects.validation.internal import differences, internal
from ksched.objects.validation.pod_annotations import APP_ARMOR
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
        Toleration,
    )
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
    for field, containers, others in (
        ("containers", spec.containers, before.containers),
        ("initContainers", spec.init_containers, before.init_containers),
    ):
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
