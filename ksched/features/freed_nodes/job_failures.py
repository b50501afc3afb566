"""Which pods a Job cannot lose, by the rules of the modelled Job controller."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from ksched.cluster.controllers.jobs.failures import FAIL_JOB, IGNORE, verdict
from ksched.cluster.controllers.jobs.indexes import has_failed_for_good, is_indexed
from ksched.objects import Job, Pod
from ksched.objects.core.pod import PodStatus
from ksched.objects.wellknown import FAILED

_EXIT_CODES = (143, 137, 1)
"""An evicted container ends by SIGTERM, by SIGKILL, or with an error of its own."""
_NO_LIMIT = 2**31 - 1
"""The default backoffLimit of a Job that has a limit per index."""


def fatal_evictions(job: Job, pods: Sequence[Pod]) -> Iterator[tuple[Pod, str]]:
    """Yield the running pods that must stay, each with the cause. The first ones use the retries that are left."""
    retries = (job.spec.backoff_limit or 0) - (job.status.failed or 0)
    for pod in pods:
        endings = [_evicted(pod, code) for code in _EXIT_CODES]
        actions = {verdict(job, ended)[0] for ended in endings}
        if FAIL_JOB in actions:
            yield pod, "would fail by its podFailurePolicy"
        elif _counts_per_index(job) and any(has_failed_for_good(job, ended) for ended in endings):
            yield pod, "may not retry that index"
        elif job.spec.completions is None and job.status.succeeded:
            yield pod, "creates no pod after its first success"
        elif actions != {IGNORE}:
            retries -= 1
            if retries < 0:
                yield pod, f"would exceed its backoffLimit of {job.spec.backoff_limit}"


def _counts_per_index(job: Job) -> bool:
    # Snapshots of earlier releases lack the limit per index, which then counts as 0.
    return job.spec.backoff_limit_per_index is not None or (is_indexed(job) and job.spec.backoff_limit == _NO_LIMIT)


def _evicted(pod: Pod, exit_code: int) -> Pod:
    state = {"terminated": {"exitCode": exit_code}}
    status = {
        "phase": FAILED,
        "conditions": [{"type": "DisruptionTarget", "status": "True"}],
        "containerStatuses": [{"name": container.name, "state": state} for container in pod.spec.containers],
    }
    return pod.replaced(status=PodStatus.model_validate(status))
