"""Rules for pod templates, and for selectors that have to match theirs."""

from __future__ import annotations

from typing import TYPE_CHECKING

from ksched.objects.machinery.meta import KubeObject, LabelSelector
from ksched.objects.machinery.selectors import LabelSelectorMatcher
from ksched.objects.validation.field_errors import FieldErrors
from ksched.objects.validation.metadata import check_label_selector, check_labels
from ksched.objects.validation.pod_annotations import check_pod_annotations, check_profiles_agree
from ksched.objects.validation.pods import check_pod_spec

if TYPE_CHECKING:
    from ksched.objects.core.pod import PodTemplateSpec


def check_template(errors: FieldErrors, path: str, template: PodTemplateSpec) -> None:
    """Validate any pod template."""
    annotations = template.metadata.annotations
    check_labels(errors, f"{path}.labels", template.metadata.labels)
    if annotations:
        check_pod_annotations(errors, f"{path}.annotations", annotations, template.spec)
    check_pod_spec(errors, f"{path}.spec", template.spec)
    if annotations:
        check_profiles_agree(errors, f"{path}.spec", annotations, template.spec)
    if template.spec.ephemeral_containers:
        errors.forbidden(f"{path}.spec.ephemeralContainers", "ephemeral containers not allowed in pod template")


def check_lasting(errors: FieldErrors, path: str, template: PodTemplateSpec, kind: str) -> None:
    """Require the restart policy Always and no deadline."""
    policy = template.spec.restart_policy or ""
    if policy != "Always":
        errors.unsupported(f"{path}.spec.restartPolicy", policy, ("Always",))
    if template.spec.active_deadline_seconds is not None:
        errors.forbidden(f"{path}.spec.activeDeadlineSeconds", f"activeDeadlineSeconds in {kind} is not Supported")


def check_selector(errors: FieldErrors, path: str, selector: LabelSelector, kind: str) -> bool:
    """Validate a controller's selector, which must not be empty. Return whether it is well-formed."""
    before = len(errors)
    check_label_selector(errors, path, selector)
    valid = len(errors) == before
    if not selector.match_labels and not selector.match_expressions:
        errors.invalid(path, {}, f"empty selector is invalid for {kind}")
    return valid


def check_selected(
    errors: FieldErrors, path: str, selector: LabelSelector | dict[str, str] | None, template: PodTemplateSpec
) -> None:
    """Require the selector to match the template's labels. A missing selector matches nothing."""
    meta = template.metadata
    if not LabelSelectorMatcher(selector).matches(meta.labels):
        labels = dict(sorted(meta.labels.items())) if "labels" in meta.model_fields_set else None
        errors.invalid(f"{path}.metadata.labels", labels, "`selector` does not match template `labels`")


def as_written(selector: LabelSelector | None) -> dict[str, object] | None:
    """Return a selector without its empty fields, as messages show it."""
    if selector is None:
        return None
    labels = dict(sorted(selector.match_labels.items()))
    expressions = [requirement.to_dict() for requirement in selector.match_expressions]
    parts: dict[str, object] = {"matchLabels": labels, "matchExpressions": expressions}
    return {name: part for name, part in parts.items() if part}


def is_new(obj: KubeObject) -> bool:
    """Return whether the object is being created, and so has no resourceVersion."""
    return not obj.metadata.resource_version
