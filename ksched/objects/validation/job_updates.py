"""Rules for updates of a Job's spec, which is mostly immutable, and of its status.

A Job may have another controller than Kubernetes' own, so the api-server checks what is reported. Most rules only hold
for what an update changes: a status that broke one before can still be written.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from ksched.objects.validation.field_errors import IMMUTABLE, FieldErrors
from ksched.objects.validation.internal import internal
from ksched.objects.validation.jobs import INDEXED, check_job, count_indexes, first_common
from ksched.objects.validation.pods import as_written
from ksched.objects.validation.values import check_not_negative, omitted

if TYPE_CHECKING:
    from ksched.objects.apis.batch import Job, JobSpec, JobStatus, UncountedTerminatedPods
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


COMPLETE: Final = "Complete"
FAILED: Final = "Failed"
FAILURE_TARGET: Final = "FailureTarget"
SUCCESS_CRITERIA_MET: Final = "SuccessCriteriaMet"
SUSPENDED: Final = "Suspended"


def check_job_status(errors: FieldErrors, new: Job, old: Job) -> None:
    """Validate a status update."""
    status, before, spec = new.status, old.status, new.spec
    check_not_negative(errors, "status", status, "active", "succeeded", "failed", "ready", "terminating")
    if status.uncounted_terminated_pods is not None:
        _check_uids(errors, "status.uncountedTerminatedPods", status.uncounted_terminated_pods)
    conditions, conditions_before = _true(status), _true(before)
    changed = conditions ^ conditions_before
    _check_end(errors, status, before, conditions, changed)
    _check_finished(errors, spec, status, before, conditions, changed)
    _check_indexes(errors, spec, status, before)
    ready_changed = (status.ready, status.active) != (before.ready, before.active)
    if ready_changed and (status.ready or 0) > (status.active or 0):
        errors.invalid("status.ready", status.ready, "cannot set more ready pods than active")
    if SUCCESS_CRITERIA_MET in conditions:
        for other, name in ((FAILED, "Failed=true"), (FAILURE_TARGET, "FailureTarget=true")):
            if other in conditions:
                omitted(errors, "status.conditions", f"cannot set SuccessCriteriaMet=True and {name} conditions")
    elif spec.success_policy is not None and COMPLETE in conditions:
        detail = "cannot set Complete=True for Job with SuccessPolicy unless SuccessCriteriaMet=True"
        omitted(errors, "status.conditions", detail)
    _check_lasting(errors, spec, status, before, conditions, conditions_before)


def _true(status: JobStatus) -> frozenset[str | None]:
    """Return the types of the true conditions."""
    return frozenset(condition.type for condition in status.conditions if condition.status == "True")


def _check_uids(errors: FieldErrors, path: str, pods: UncountedTerminatedPods) -> None:
    seen: set[str] = set()
    for field, uids in (("succeeded", pods.succeeded), ("failed", pods.failed)):
        for index, uid in enumerate(uids):
            if not uid:
                errors.invalid(f"{path}.{field}[{index}]", uid, "must not be empty")
            elif uid in seen:
                errors.duplicate(f"{path}.{field}[{index}]", uid)
            seen.add(uid)


def _check_end(
    errors: FieldErrors,
    status: JobStatus,
    before: JobStatus,
    conditions: frozenset[str | None],
    changed: frozenset[str | None],
) -> None:
    """Validate the combination of conditions, and the start and completion times."""
    complete = COMPLETE in conditions
    if complete and FAILED in conditions and changed & {COMPLETE, FAILED}:
        omitted(errors, "status.conditions", "cannot set Complete=True and Failed=true conditions")
    if complete and FAILURE_TARGET in conditions and changed & {COMPLETE, FAILURE_TARGET}:
        omitted(errors, "status.conditions", "cannot set Complete=True and FailureTarget=true conditions")
    started, completed = status.start_time, status.completion_time
    if COMPLETE in changed or completed != before.completion_time:
        if completed is not None and not complete:
            detail = "cannot set completionTime when there is no Complete=True condition"
            errors.invalid("status.completionTime", completed, detail)
        if completed is None and complete:
            errors.required("status.completionTime", "completionTime is required for Complete jobs")
    times_changed = (started, completed) != (before.start_time, before.completion_time)
    if times_changed and started is not None and completed is not None and completed < started:
        errors.invalid("status.completionTime", completed, "must be equal to or after `startTime`")
    failure_changed = FAILED in changed or status.failed_indexes != before.failed_indexes
    if failure_changed and FAILED in conditions and FAILURE_TARGET not in conditions:
        detail = "cannot set Failed=True condition without the FailureTarget=true condition"
        omitted(errors, "status.conditions", detail)
    if complete and SUCCESS_CRITERIA_MET not in conditions and changed & {COMPLETE, SUCCESS_CRITERIA_MET}:
        detail = "cannot set Complete=True condition without the SuccessCriteriaMet=true condition"
        omitted(errors, "status.conditions", detail)


def _check_finished(
    errors: FieldErrors,
    spec: JobSpec,
    status: JobStatus,
    before: JobStatus,
    conditions: frozenset[str | None],
    changed: frozenset[str | None],
) -> None:
    """Require a finished Job to have a start time and no remaining pods."""
    if not conditions & {COMPLETE, FAILED}:
        return
    finished_now = (conditions ^ changed).isdisjoint((COMPLETE, FAILED))
    if (status.active or 0) > 0 and (finished_now or status.active != before.active):
        errors.invalid("status.active", status.active, "active>0 is invalid for finished job")
    never_started = spec.suspend and spec.completions == 0
    if status.start_time is None and (finished_now or before.start_time is not None) and not never_started:
        errors.required("status.startTime", "startTime is required for finished job")
    pods = status.uncounted_terminated_pods
    pods_changed = finished_now or pods != before.uncounted_terminated_pods
    if pods_changed and pods is not None and (pods.succeeded or pods.failed):
        shown = internal(pods, "UncountedTerminatedPods")
        errors.invalid("status.uncountedTerminatedPods", shown, "must be empty for finished job")
    if (status.terminating or 0) > 0 and (finished_now or status.terminating != before.terminating):
        errors.invalid("status.terminating", status.terminating, "terminating>0 is invalid for finished job")


def _check_indexes(errors: FieldErrors, spec: JobSpec, status: JobStatus, before: JobStatus) -> None:
    completed, failed = status.completed_indexes or "", status.failed_indexes
    new_completed, new_failed = completed != (before.completed_indexes or ""), failed != before.failed_indexes
    if not new_completed and not new_failed:
        return
    limited, completions = spec.backoff_limit_per_index is not None, spec.completions
    if completions is not None:
        if new_completed:
            _check_format(errors, "completedIndexes", completed, completions)
        if new_failed and failed is not None and limited:
            _check_format(errors, "failedIndexes", failed, completions)
    if new_completed and completed and spec.completion_mode != INDEXED:
        detail = "cannot set non-empty completedIndexes when non-indexed completion mode"
        errors.invalid("status.completedIndexes", completed, detail)
    if new_failed and failed is not None and not limited:
        detail = "cannot set non-null failedIndexes when backoffLimitPerIndex is null"
        errors.invalid("status.failedIndexes", failed, detail)
    if completions is not None and failed is not None:
        common = first_common(completed, failed, completions)
        if common is not None:
            detail = f"failedIndexes and completedIndexes overlap at index: {common}"
            errors.invalid("status.failedIndexes", failed, detail)


def _check_format(errors: FieldErrors, field: str, text: str, completions: int) -> None:
    try:
        count_indexes(text, completions)
    except ValueError as error:
        errors.invalid(f"status.{field}", text, f"error parsing {field}: {error}")


def _check_lasting(
    errors: FieldErrors,
    spec: JobSpec,
    status: JobStatus,
    before: JobStatus,
    conditions: frozenset[str | None],
    conditions_before: frozenset[str | None],
) -> None:
    """Forbid reverting terminal conditions, counters and times."""
    for condition in (FAILED, COMPLETE, FAILURE_TARGET):
        if condition in conditions_before - conditions:
            omitted(errors, "status.conditions", f"cannot disable the terminal {condition}=True condition")
    if (status.failed or 0) < (before.failed or 0):
        errors.invalid("status.failed", status.failed or 0, "cannot decrease the failed counter")
    scales = spec.completion_mode == INDEXED and spec.completions == spec.parallelism
    if (status.succeeded or 0) < (before.succeeded or 0) and not scales:
        errors.invalid("status.succeeded", status.succeeded or 0, "cannot decrease the succeeded counter")
    completed = status.completion_time
    if completed is not None and before.completion_time not in (None, completed):
        errors.invalid("status.completionTime", completed, IMMUTABLE)
    resumed = SUSPENDED in conditions_before and any(
        condition.type == SUSPENDED and condition.status == "False" for condition in status.conditions
    )
    if before.start_time not in (None, status.start_time) and not spec.suspend and not resumed:
        detail = "field is immutable for unsuspended job once set"
        errors.invalid("status.startTime", status.start_time, detail)
    if SUCCESS_CRITERIA_MET in conditions_before - conditions:
        omitted(errors, "status.conditions", "cannot disable the SuccessCriteriaMet=True condition")
    if COMPLETE in conditions_before and SUCCESS_CRITERIA_MET in conditions - conditions_before:
        detail = "cannot set SuccessCriteriaMet=True for Job already has Complete=true conditions"
        omitted(errors, "status.conditions", detail)
