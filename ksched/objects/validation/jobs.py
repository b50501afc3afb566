"""Rules for Jobs, in the order in which upstream applies them (pkg/apis/batch/validation)."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, Any, Final

from ksched.objects.apis.cron import is_time_zone, parse_schedule
from ksched.objects.core.settings import (
    OnExitCodes,
    OnPodCondition,
    PodFailurePolicy,
    PodFailurePolicyRule,
    SuccessPolicy,
    SuccessPolicyRule,
)
from ksched.objects.validation import names
from ksched.objects.validation.field_errors import FieldErrors
from ksched.objects.validation.internal import internal
from ksched.objects.validation.metadata import check_label_selector
from ksched.objects.validation.pods import as_written, check_selected, check_template, is_new
from ksched.objects.validation.values import check, check_count, omitted, read

if TYPE_CHECKING:
    from ksched.objects.apis.batch import CronJob, Job, JobSpec

INDEXED: Final = "Indexed"

_MAX_INDEXES: Final = 100_000
"""Parallelism and failed indexes of an Indexed Job, whose status names its indexes."""
_MAX_WITH_MANY_INDEXES: Final = 10_000
"""The same when the Job has more than ``_MAX_INDEXES`` of them and limits failures by index."""
_LONGEST_MANAGER: Final = 63
_MAX_RULES: Final = 20
_MAX_EXIT_CODES: Final = 255
_LONGEST_INDEXES: Final = 64 * 1024
_ACTIONS: Final = ("Count", "FailIndex", "FailJob", "Ignore")
_CONDITION_STATUS: Final = ("False", "True", "Unknown")
_PART_OF_ZONE: Final = "[A-Za-z._0-9+][-A-Za-z._0-9+]{0,13}"
_LONGEST_CRON_JOB: Final = 52
"""The names of its Jobs are 11 characters longer."""
_PATH_OF_DOMAIN: Final = r"[A-Za-z0-9/\-._~%!$&'()*+,;=:]+"


def check_job(errors: FieldErrors, job: Job) -> None:
    """Validate a Job after selector generation."""
    spec = job.spec
    check_job_spec(errors, "spec", spec)
    if spec.selector is None:
        errors.required("spec.selector")
    elif check_label_selector(errors, "spec.selector", spec.selector):
        check_selected(errors, "spec.template", spec.selector, spec.template)


def check_generated(errors: FieldErrors, job: Job, labels: dict[str, str | None]) -> None:
    """Require the generated ``labels`` in the Job's template and selector."""
    there = job.spec.template.metadata.labels
    for key, value in labels.items():
        if there.get(key) != value:
            errors.invalid(f"spec.template.metadata.labels[{key}]", dict(sorted(there.items())), f"must be '{value}'")
    selector = job.spec.selector
    if selector is not None and any(labels.get(key) != value for key, value in selector.match_labels.items()):
        errors.invalid("spec.selector", as_written(selector), "`selector` not auto-generated")


def check_hostnames(errors: FieldErrors, job: Job) -> None:
    """Check that an Indexed Job's host names remain valid with the index appended."""
    spec = job.spec
    if spec.completion_mode == INDEXED and (spec.completions or 0) > 0:
        last = f"{job.name}-{(spec.completions or 0) - 1}"
        if names.dns_label(last) is not None:
            detail = f"will not able to create pod with invalid DNS label: {last}"
            errors.invalid("metadata.name", job.name, detail)


def check_job_spec(errors: FieldErrors, path: str, spec: JobSpec) -> None:
    """Validate the spec of a Job or Job template, except for the selector."""
    check_count(errors, f"{path}.parallelism", spec.parallelism)
    check_count(errors, f"{path}.completions", spec.completions)
    errors.at_least(f"{path}.activeDeadlineSeconds", spec.active_deadline_seconds, 0)
    check_count(errors, f"{path}.backoffLimit", spec.backoff_limit)
    check_count(errors, f"{path}.ttlSecondsAfterFinished", spec.ttl_seconds_after_finished)
    check_count(errors, f"{path}.backoffLimitPerIndex", spec.backoff_limit_per_index)
    check_count(errors, f"{path}.maxFailedIndexes", spec.max_failed_indexes)
    if spec.max_failed_indexes is not None and spec.backoff_limit_per_index is None:
        errors.required(f"{path}.backoffLimitPerIndex", "when maxFailedIndexes is specified")
    if spec.managed_by is not None:
        _check_manager(errors, f"{path}.managedBy", spec.managed_by)
    errors.one_of(f"{path}.completionMode", spec.completion_mode, ("NonIndexed", INDEXED))
    if spec.completion_mode == INDEXED:
        _check_indexed(errors, path, spec)
    else:
        for field, count in (
            ("backoffLimitPerIndex", spec.backoff_limit_per_index),
            ("maxFailedIndexes", spec.max_failed_indexes),
        ):
            if count is not None:
                errors.invalid(f"{path}.{field}", count, "requires indexed completion mode")
    _check_policies(errors, path, spec)
    check_template(errors, f"{path}.template", spec.template)
    _check_restart_policy(errors, f"{path}.template.spec.restartPolicy", spec)


def _check_manager(errors: FieldErrors, path: str, manager: str) -> None:
    """Validate ``managedBy``, which has the form ``example.com/name``."""
    domain, _, rest = manager.partition("/")
    if not manager:
        errors.required(path)
    elif not domain or not rest:
        errors.invalid(path, manager, 'must be a domain-prefixed path (such as "acme.io/foo")')
    else:
        check(errors, path, domain, names.dns_subdomain)
        if not re.fullmatch(_PATH_OF_DOMAIN, rest):
            errors.invalid(path, rest, f"Invalid path (regex used for validation is '{_PATH_OF_DOMAIN}')")
    if len(manager) > _LONGEST_MANAGER:
        errors.too_long(path, _LONGEST_MANAGER)


def _check_indexed(errors: FieldErrors, path: str, spec: JobSpec) -> None:
    completions, parallelism, failed = spec.completions, spec.parallelism or 0, spec.max_failed_indexes
    if completions is None:
        errors.required(f"{path}.completions", f"when completion mode is {INDEXED}")
    if parallelism > _MAX_INDEXES:
        detail = f"must be less than or equal to {_MAX_INDEXES} when completion mode is {INDEXED}"
        errors.invalid(f"{path}.parallelism", parallelism, detail)
    if completions is not None and failed is not None and failed > completions:
        errors.invalid(f"{path}.maxFailedIndexes", failed, "must be less than or equal to completions")
    if failed is not None and failed > _MAX_INDEXES:
        errors.invalid(f"{path}.maxFailedIndexes", failed, f"must be less than or equal to {_MAX_INDEXES}")
    if (completions or 0) <= _MAX_INDEXES or spec.backoff_limit_per_index is None:
        return
    if failed is None:
        detail = f"must be specified when completions is above {_MAX_INDEXES}"
        errors.required(f"{path}.maxFailedIndexes", detail)
    detail = (
        f"must be less than or equal to {_MAX_WITH_MANY_INDEXES} when completions are above {_MAX_INDEXES} and used "
        "with backoff limit per index"
    )
    for field, count in (("parallelism", parallelism), ("maxFailedIndexes", failed)):
        if count is not None and count > _MAX_WITH_MANY_INDEXES:
            errors.invalid(f"{path}.{field}", count, detail)


def _check_restart_policy(errors: FieldErrors, path: str, spec: JobSpec) -> None:
    policy = spec.template.spec.restart_policy
    if policy in (None, "", "Always"):
        errors.required(path, 'valid values: "OnFailure", "Never"')
    elif policy not in ("OnFailure", "Never"):
        errors.unsupported(path, policy, ("OnFailure", "Never"))
    elif policy != "Never" and spec.pod_failure_policy is not None:
        errors.invalid(path, policy, 'only "Never" is supported when podFailurePolicy is specified')


# --- CronJob --------------------------------------------------------------------------------------------------------


def check_cron_job(errors: FieldErrors, cron_job: CronJob) -> None:
    """Validate a CronJob and its Job template."""
    spec = cron_job.spec
    if not spec.schedule:
        errors.required("spec.schedule")
    else:
        _check_schedule(errors, "spec.schedule", spec.schedule)
    errors.at_least("spec.startingDeadlineSeconds", spec.starting_deadline_seconds, 0)
    if spec.time_zone is not None:
        _check_time_zone(errors, "spec.timeZone", spec.time_zone)
    errors.one_of("spec.concurrencyPolicy", spec.concurrency_policy, ("Allow", "Forbid", "Replace"))
    job, at = spec.job_template.spec, "spec.jobTemplate.spec"
    check_job_spec(errors, at, job)
    if job.selector is not None:
        errors.invalid(f"{at}.selector", as_written(job.selector), "`selector` will be auto-generated")
    if job.manual_selector:
        errors.unsupported(f"{at}.manualSelector", True, ("nil", "false"))
    errors.at_least("spec.successfulJobsHistoryLimit", spec.successful_jobs_history_limit, 0)
    errors.at_least("spec.failedJobsHistoryLimit", spec.failed_jobs_history_limit, 0)
    if is_new(cron_job) and len(cron_job.name) > _LONGEST_CRON_JOB:
        errors.invalid("metadata.name", cron_job.name, f"must be no more than {_LONGEST_CRON_JOB} characters")


def _check_schedule(errors: FieldErrors, path: str, schedule: str) -> None:
    try:
        parse_schedule(schedule)
    except ValueError as error:
        errors.invalid(path, schedule, str(error))
    if "TZ" in schedule:
        errors.invalid(path, schedule, "cannot use TZ or CRON_TZ in schedule, use timeZone field instead")


def _check_time_zone(errors: FieldErrors, path: str, name: str) -> None:
    if not name:
        errors.invalid(path, name, "timeZone must be nil or non-empty string")
    elif any(part in (".", "..") or not re.fullmatch(_PART_OF_ZONE, part) for part in name.split("/")):
        errors.invalid(path, name, f"unknown time zone {name}")
    else:
        if name.lower() == "local":
            detail = "timeZone must be an explicit time zone as defined in https://www.iana.org/time-zones"
            errors.invalid(path, name, detail)
        if not is_time_zone(name):
            errors.invalid(path, name, f"unknown time zone {name}")


# --- policies -------------------------------------------------------------------------------------------------------


def _check_policies(errors: FieldErrors, path: str, spec: JobSpec) -> None:
    """Validate the pod failure, success and pod replacement policies."""
    failures = read(errors, f"{path}.podFailurePolicy", PodFailurePolicy, spec.pod_failure_policy)
    if failures is not None:
        _check_failure_policy(errors, f"{path}.podFailurePolicy.rules", failures, spec)
    successes = read(errors, f"{path}.successPolicy", SuccessPolicy, spec.success_policy)
    if successes is not None:
        if spec.completion_mode == INDEXED:
            _check_success_policy(errors, f"{path}.successPolicy.rules", successes, spec.completions or 0)
        else:
            shown = internal(successes, "SuccessPolicy")
            errors.invalid(f"{path}.successPolicy", shown, "requires indexed completion mode")
    known = ("Failed", "TerminatingOrFailed") if spec.pod_failure_policy is None else ("Failed",)
    errors.one_of(f"{path}.podReplacementPolicy", spec.pod_replacement_policy, known)


def _check_failure_policy(errors: FieldErrors, path: str, policy: PodFailurePolicy, spec: JobSpec) -> None:
    errors.at_most(path, policy.rules, _MAX_RULES)
    pod = spec.template.spec
    containers = {container.name for container in (*pod.containers, *pod.init_containers)}
    for index, rule in enumerate(policy.rules):
        at = f"{path}[{index}]"
        _check_action(errors, f"{at}.action", rule, spec)
        if rule.on_exit_codes is not None:
            _check_exit_codes(errors, f"{at}.onExitCodes", rule.on_exit_codes, containers)
        if rule.on_pod_conditions:
            _check_conditions(errors, f"{at}.onPodConditions", rule.on_pod_conditions)
        if (rule.on_exit_codes is not None) == bool(rule.on_pod_conditions):
            both = rule.on_exit_codes is not None
            what = "specifying both OnExitCodes and OnPodConditions is not supported"
            omitted(errors, at, what if both else "specifying one of OnExitCodes and OnPodConditions is required")


def _check_action(errors: FieldErrors, path: str, rule: PodFailurePolicyRule, spec: JobSpec) -> None:
    if not rule.action:
        errors.required(path, f"valid values: {_listed(_ACTIONS)}")
    elif rule.action == "FailIndex":
        if spec.backoff_limit_per_index is None:
            errors.invalid(path, rule.action, "requires the backoffLimitPerIndex to be set")
    else:
        errors.one_of(path, rule.action, _ACTIONS)


def _check_conditions(errors: FieldErrors, path: str, conditions: tuple[OnPodCondition, ...]) -> None:
    errors.at_most(path, conditions, _MAX_RULES)
    for index, condition in enumerate(conditions):
        check(errors, f"{path}[{index}].type", condition.type or "", names.qualified_name)
        errors.one_of(f"{path}[{index}].status", condition.status, _CONDITION_STATUS)


def _check_exit_codes(errors: FieldErrors, path: str, codes: OnExitCodes, containers: set[Any]) -> None:
    errors.required_one_of(
        f"{path}.operator", codes.operator, ("In", "NotIn"), f"valid values: {_listed(('In', 'NotIn'))}"
    )
    if codes.container_name is not None and codes.container_name not in containers:
        detail = "must be one of the container or initContainer names in the pod template"
        errors.invalid(f"{path}.containerName", codes.container_name, detail)
    values = codes.values
    if not values:
        errors.invalid(f"{path}.values", None, "at least one value is required")
    errors.at_most(f"{path}.values", values, _MAX_EXIT_CODES)
    for index, value in enumerate(values):
        if codes.operator == "In" and value == 0:
            errors.invalid(f"{path}.values[{index}]", value, "must not be 0 for the In operator")
        if value in values[:index]:
            errors.duplicate(f"{path}.values[{index}]", value)
    if list(values) != sorted(values):
        errors.invalid(f"{path}.values", values, "must be ordered")


def _listed(values: tuple[str, ...]) -> str:
    """Format a list of strings like Go."""
    quoted = " ".join(f'"{value}"' for value in values)
    return f"[{quoted}]"


def _check_success_policy(errors: FieldErrors, path: str, policy: SuccessPolicy, completions: int) -> None:
    errors.present(path, policy.rules, "at least one rules must be specified when the successPolicy is specified")
    errors.at_most(path, policy.rules, _MAX_RULES)
    for index, rule in enumerate(policy.rules):
        _check_success_rule(errors, f"{path}[{index}]", rule, completions)


def _check_success_rule(errors: FieldErrors, path: str, rule: SuccessPolicyRule, completions: int) -> None:
    indexes, count, named = rule.succeeded_indexes, rule.succeeded_count, 0
    if count is None and indexes is None:
        errors.required(path, "at least one of succeededCount or succeededIndexes must be specified")
    if indexes is not None:
        if len(indexes) > _LONGEST_INDEXES:
            errors.too_long(f"{path}.succeededIndexes", _LONGEST_INDEXES)
        try:
            named = count_indexes(indexes, completions)
        except ValueError as error:
            errors.invalid(f"{path}.succeededIndexes", indexes, f"error parsing succeededIndexes: {error}")
    if count is None:
        return
    errors.at_least(f"{path}.succeededCount", count, 0)
    if count > completions:
        detail = f"must be less than or equal to {completions} (the number of specified completions)"
        errors.invalid(f"{path}.succeededCount", count, detail)
    if indexes is not None and count > named:
        source = "the number of indexes in the specified succeededIndexes field"
        errors.invalid(f"{path}.succeededCount", count, f"must be less than or equal to {named} ({source})")


# --- indexes, as a Job's status and policies write them: 1,3-5,7 ------------------------------------------------------


def count_indexes(text: str, completions: int) -> int:
    """Count the indexes in a text. Raise ValueError with upstream's message if malformed."""
    total, last = 0, None
    for first, end in [_interval(part, completions) for part in text.split(",") if text]:
        if last is not None and last >= first:
            raise ValueError(f"non-increasing order, previous: {last}, current: {first}")
        total += end - first + 1
        last = end
    return total


def _interval(text: str, completions: int) -> tuple[int, int]:
    parts = text.split("-")
    if len(parts) > 2:
        raise ValueError(
            f'the fragment "{text}" violates the requirement that an index interval can have at most two parts '
            "separated by '-'"
        )
    first, end = _index(parts[0], completions), _index(parts[-1], completions)
    if len(parts) == 2 and first >= end:
        raise ValueError(f"non-increasing order, previous: {first}, current: {end}")
    return first, end


def _index(text: str, completions: int) -> int:
    if not re.fullmatch(r"[+-]?[0-9]{1,18}", text, re.ASCII):
        raise ValueError(f'cannot convert string to integer for index: "{text}"')
    if int(text) >= completions:
        raise ValueError(f'too large index: "{text}"')
    return int(text)


def first_common(one: str, other: str, completions: int) -> int | None:
    """Return the first index in both texts, ignoring malformed parts."""
    found = [valid_intervals(text, completions) for text in (one, other)]
    common = [max(a, c) for a, b in found[0] for c, d in found[1] if a <= d and c <= b]
    return min(common, default=None)


def valid_intervals(text: str, completions: int) -> list[tuple[int, int]]:
    """Parse inclusive intervals, skipping those that are malformed or reach ``completions``."""
    intervals = []
    for part in text.split(",") if text else ():
        try:
            intervals.append(_interval(part, completions))
        except ValueError:
            continue
    return intervals
