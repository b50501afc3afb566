"""Controllers of pods that run to completion: batch/v1 (v1.36)."""

from typing import Any, Final

from pydantic import Field

from ksched.objects.core.defaulting import default_template, failure_policy, filled, having
from ksched.objects.core.pod import PodTemplateSpec
from ksched.objects.machinery.base import Bool, Int, KubeModel, Many, Str, Struct
from ksched.objects.machinery.kind import METADATA_CHANGE, RULES, Kind, without_status
from ksched.objects.machinery.meta import Condition, KubeObject, LabelSelector, ObjectMeta, ObjectReference
from ksched.objects.validation.field_errors import FieldErrors
from ksched.objects.validation.job_updates import check_job_status, check_job_update
from ksched.objects.validation.jobs import check_cron_job, check_generated, check_hostnames, check_job
from ksched.objects.validation.values import MAX_INT32

CONTROLLER_UID_LABEL: Final = "batch.kubernetes.io/controller-uid"
JOB_NAME_LABEL: Final = "batch.kubernetes.io/job-name"
_LEGACY_CONTROLLER_UID_LABEL: Final = "controller-uid"
_LEGACY_JOB_NAME_LABEL: Final = "job-name"


class JobSpec(KubeModel):
    """The desired state of a Job, including completions and parallelism."""

    parallelism: Int | None = None
    completions: Int | None = None
    active_deadline_seconds: Int | None = None
    pod_failure_policy: Any = None
    success_policy: Any = None
    backoff_limit: Int | None = None
    backoff_limit_per_index: Int | None = None
    max_failed_indexes: Int | None = None
    selector: LabelSelector | None = None
    manual_selector: Bool | None = None
    template: Struct[PodTemplateSpec] = Field(default_factory=PodTemplateSpec)
    ttl_seconds_after_finished: Int | None = None
    completion_mode: Str | None = None
    suspend: Bool | None = None
    pod_replacement_policy: Str | None = None
    managed_by: Str | None = None


class UncountedTerminatedPods(KubeModel):
    """Uids of finished pods not yet in the counters."""

    succeeded: Many[Str] = ()
    failed: Many[Str] = ()


class JobStatus(KubeModel):
    """The observed state of a Job."""

    conditions: Many[Condition] = ()
    start_time: Str | None = None
    completion_time: Str | None = None
    active: Int | None = None
    succeeded: Int | None = None
    failed: Int | None = None
    terminating: Int | None = None
    completed_indexes: Str | None = None
    failed_indexes: Str | None = None
    uncounted_terminated_pods: UncountedTerminatedPods | None = None
    ready: Int | None = None


class Job(KubeObject):
    """A workload that runs pods until a given number succeed."""

    API_VERSION = "batch/v1"

    spec: Struct[JobSpec] = Field(default_factory=JobSpec)
    status: Struct[JobStatus] = Field(default_factory=JobStatus)

    @property
    def wanted_pods(self) -> int:
        """The number of pods that it runs at once. An unset parallelism is 1, as the api-server would default it."""
        parallelism = 1 if self.spec.parallelism is None else self.spec.parallelism
        if self.spec.completions is None:
            return parallelism
        return min(parallelism, self.spec.completions - (self.status.succeeded or 0))


def _job_defaults(job: Job) -> Job:
    spec = job.spec
    if spec.completions is None and spec.parallelism is None:
        spec = spec.replaced(completions=1)
    spec = filled(
        spec,
        parallelism=1,
        # A per-index limit disables the overall limit.
        backoff_limit=6 if spec.backoff_limit_per_index is None else MAX_INT32,
        completion_mode="NonIndexed",
        suspend=False,
        pod_replacement_policy="TerminatingOrFailed" if spec.pod_failure_policy is None else "Failed",
        manual_selector=False,
    )
    spec = having(spec, pod_failure_policy=failure_policy(spec.pod_failure_policy))
    labels = spec.template.metadata.labels
    if labels and not job.metadata.labels:
        job = job.replaced(metadata=job.metadata.replaced(labels=labels))
    return having(job, spec=having(spec, template=default_template(spec.template)))


def job_labels(name: str | None, uid: str | None) -> dict[str, str | None]:
    """Return the current and legacy labels that identify a Job's pods."""
    return {
        _LEGACY_CONTROLLER_UID_LABEL: uid,
        _LEGACY_JOB_NAME_LABEL: name,
        CONTROLLER_UID_LABEL: uid,
        JOB_NAME_LABEL: name,
    }


def generate_selector(job: Job) -> Job:
    """Generate a selector from the Job's UID unless it has a manual one.

    A Job without labels inherits its pods' labels. User-set pod labels are kept and may fail validation.
    """
    spec, template = job.spec, job.spec.template
    if spec.manual_selector:
        return job
    own, selector = template.metadata.labels, spec.selector or LabelSelector()
    labels: dict[str, Any] = job_labels(job.metadata.name, job.metadata.uid) | own
    match_labels: dict[str, Any] = {CONTROLLER_UID_LABEL: job.metadata.uid} | selector.match_labels
    if labels == own and match_labels == selector.match_labels:
        return job
    if job.metadata.labels in ({}, own):
        job = job.replaced(metadata=job.metadata.replaced(labels=labels))
    template = template.replaced(metadata=template.metadata.replaced(labels=labels))
    return job.replaced(spec=spec.replaced(selector=selector.replaced(match_labels=match_labels), template=template))


def _job_rules(errors: FieldErrors, job: Job) -> None:
    if job.metadata.uid:
        job = generate_selector(job)
        if not job.spec.manual_selector:
            check_generated(errors, job, job_labels(job.metadata.name, job.metadata.uid))
    elif job.spec.selector is None:
        job = job.replaced(spec=job.spec.replaced(selector=LabelSelector()))
    check_job(errors, job)
    check_hostnames(errors, job)


JOB = Kind(
    Job,
    defaults=_job_defaults,
    rules=_job_rules,
    update_rules=check_job_update,
    status_rules=check_job_status,
    prepare=lambda job: without_status(generate_selector(job)),
    generation=("spec",),
    orphans_dependents=True,
    fields={"status.successful": lambda job: str(job.status.succeeded or 0)},
    collected=True,
)


class JobTemplateSpec(KubeModel):
    """The template for a CronJob's Jobs."""

    metadata: Struct[ObjectMeta] = Field(default_factory=ObjectMeta)
    spec: Struct[JobSpec] = Field(default_factory=JobSpec)


class CronJobSpec(KubeModel):
    """The schedule and Job template of a CronJob."""

    schedule: Str | None = None
    time_zone: Str | None = None
    starting_deadline_seconds: Int | None = None
    concurrency_policy: Str | None = None
    suspend: Bool | None = None
    job_template: Struct[JobTemplateSpec] = Field(default_factory=JobTemplateSpec)
    successful_jobs_history_limit: Int | None = None
    failed_jobs_history_limit: Int | None = None


class CronJobStatus(KubeModel):
    """The active Jobs and the last schedule time."""

    active: Many[ObjectReference] = ()
    last_schedule_time: Str | None = None
    last_successful_time: Str | None = None


class CronJob(KubeObject):
    """A workload that creates Jobs on a schedule."""

    API_VERSION = "batch/v1"
    SHORT_NAMES = ("cj",)

    spec: Struct[CronJobSpec] = Field(default_factory=CronJobSpec)
    status: Struct[CronJobStatus] = Field(default_factory=CronJobStatus)


def _cron_job_defaults(cron_job: CronJob) -> CronJob:
    spec = filled(
        cron_job.spec,
        concurrency_policy="Allow",
        suspend=False,
        successful_jobs_history_limit=3,
        failed_jobs_history_limit=1,
    )
    # Job defaults apply when each Job is created; only the pod template is defaulted here.
    job = spec.job_template.spec
    job = having(
        job, template=default_template(job.template), pod_failure_policy=failure_policy(job.pod_failure_policy)
    )
    job_template = having(spec.job_template, spec=job)
    return having(cron_job, spec=having(spec, job_template=job_template))


CRON_JOB = Kind(
    CronJob,
    defaults=_cron_job_defaults,
    rules=check_cron_job,
    update_order=(METADATA_CHANGE, RULES),
    prepare=without_status,
    generation=("spec",),
)
