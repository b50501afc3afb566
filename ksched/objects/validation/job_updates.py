"""Rules for Job updates. Most fields are immutable."""

from __future__ import annotations

from typing import TYPE_CHECKING

from ksched.objects.validation.field_errors import FieldErrors
from ksched.objects.validation.internal import internal
from ksched.objects.validation.job_status import SUSPENDED
from ksched.objects.validation.jobs import INDEXED, check_job
from ksched.objects.validation.metadata import IMMUTABLE
from ksched.objects.validation.templates import as_written

if TYPE_CHECKING:
    from ksched.objects.apis.batch import Job, JobSpec
    from ksched.objects.core.pod import Affinity, Container, PodTemplateSpec


def check_job_update(errors: FieldErrors, new: Job, old: Job) -> None:
    """Validate a Job update. Like upstream, apply the spec rules a second time."""
    check_job(errors, new)
    spec, before = new.spec, old.spec
    _check_completions(errors, spec, before)
    if spec.selector != before.selector:
        errors.invalid("spec.selector", as_written(spec.selector), IMMUTABLE)
    _check_template(errors, spec, old)
    for field, value, was, shown in (
        ("completionMode", spec.completion_mode, before.completion_mode, None),
        ("podFailurePolicy", spec.pod_failure_policy, before.pod_failure_policy, "*PodFailurePolicy"),
        ("backoffLimitPerIndex", spec.backoff_limit_per_index, before.backoff_limit_per_index, None),
        ("managedBy", spec.managed_by, before.managed_by, None),
        ("successPolicy", spec.success_policy, before.success_policy, "*SuccessPolicy"),
    ):
        if value != was:
            errors.invalid(f"spec.{field}", internal(value, shown) if shown else value, IMMUTABLE)


def _check_completions(errors: FieldErrors, spec: JobSpec, before: JobSpec) -> None:
    """Allow completions to change only for an Indexed Job, together with parallelism."""
    completions = spec.completions
    if completions == before.completions:
        return
    if spec.completion_mode != INDEXED:
        errors.invalid("spec.completions", completions, IMMUTABLE)
    elif completions is not None and completions != spec.parallelism:
        errors.invalid("spec.completions", completions, "can only be modified in tandem with spec.parallelism")


def _check_template(errors: FieldErrors, spec: JobSpec, old: Job) -> None:
    """Allow scheduling directives and resources to change while the Job is suspended and has no pods."""
    template, before = spec.template, old.spec.template
    suspended = any(condition.type == SUSPENDED and condition.status == "True" for condition in old.status.conditions)
    if old.spec.suspend and not old.status.active and (old.status.start_time is None or suspended):
        allowed = _with_resources(_with_directives(before, template), template)
        if template.spec != allowed.spec:
            errors.invalid("spec.template.spec", internal(template.spec, "PodSpec"), IMMUTABLE)
    elif template != before:
        errors.invalid("spec.template", internal(template, "PodTemplateSpec"), IMMUTABLE)


def _with_directives(old: PodTemplateSpec, new: PodTemplateSpec) -> PodTemplateSpec:
    """Copy the new scheduling directives, labels and annotations into the old template."""
    spec = old.spec.replaced(
        affinity=_with_node_affinity(old.spec.affinity, new.spec.affinity),
        node_selector=new.spec.node_selector,
        tolerations=new.spec.tolerations,
        scheduling_gates=new.spec.scheduling_gates,
    )
    metadata = old.metadata.replaced(labels=new.metadata.labels, annotations=new.metadata.annotations)
    return old.replaced(metadata=metadata, spec=spec)


def _with_node_affinity(old: Affinity | None, new: Affinity | None) -> Affinity | None:
    node_affinity = new.node_affinity if new is not None else None
    if old is None:
        return None if new is None else type(new)(node_affinity=node_affinity)
    if new is None and old.pod_affinity is None and old.pod_anti_affinity is None:
        return None
    return old.replaced(node_affinity=node_affinity)


def _with_resources(old: PodTemplateSpec, new: PodTemplateSpec) -> PodTemplateSpec:
    """Copy the new container resources into the old template."""

    def merged(before: tuple[Container, ...], after: tuple[Container, ...]) -> tuple[Container, ...]:
        if len(before) != len(after):
            return before
        pairs = zip(before, after, strict=True)
        return tuple(a.replaced(resources=b.resources) if a.name == b.name else a for a, b in pairs)

    spec = old.spec.replaced(
        containers=merged(old.spec.containers, new.spec.containers),
        init_containers=merged(old.spec.init_containers, new.spec.init_containers),
    )
    return old.replaced(spec=spec)
