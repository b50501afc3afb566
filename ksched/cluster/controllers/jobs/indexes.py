"""The succeeded, failed and pending completion indexes of an Indexed Job.

From indexed_job_utils.go and success_policy.go in pkg/controller/job.
"""

from __future__ import annotations

import sys
from collections.abc import Iterable

from ksched.cluster.clock import Clock
from ksched.cluster.controllers.common.pods import removal_order
from ksched.cluster.controllers.jobs.failures import Failures, finish_time
from ksched.objects.apis.batch import Job
from ksched.objects.core.pod import Container, EnvVar, Pod, PodSpec
from ksched.objects.job_failures import IGNORE, INDEX_FAILURES, failure_count, is_failed, verdict
from ksched.objects.job_identity import completion_index
from ksched.objects.machinery.base import IdentityCache
from ksched.objects.validation.jobs import valid_intervals
from ksched.objects.wellknown import COMPLETION_INDEX


def parse_indexes(text: str | None, completions: int) -> set[int]:
    """Return the indexes below ``completions`` in ``text``, skipping malformed entries."""
    # An elastic Job may have shrunk: intervals beyond ``completions`` are clipped, not dropped.
    intervals = valid_intervals(text or "", sys.maxsize)
    return {index for first, last in intervals for index in range(first, min(last + 1, completions))}


def format_indexes(indexes: Iterable[int]) -> str:
    """Format indexes as in a Job's status: ``0-2,5,7,8``."""
    parts: list[str] = []
    start = previous = None
    for index in [*sorted(indexes), None]:
        if previous is not None and (index is None or index != previous + 1):
            assert start is not None
            joint = "," if previous == start + 1 else "-"
            parts.append(str(start) if start == previous else f"{start}{joint}{previous}")
            start = None
        if start is None:
            start = index
        previous = index
    return ",".join(parts)


_IGNORED_FAILURES = "batch.kubernetes.io/job-index-ignored-failure-count"
_VARIABLE = EnvVar(
    name="JOB_COMPLETION_INDEX",
    value_from={"fieldRef": {"apiVersion": "v1", "fieldPath": f"metadata.labels['{COMPLETION_INDEX}']"}},
)
_specs: IdentityCache[PodSpec, PodSpec] = IdentityCache()


def valid_indexes(job: Job, pods: Iterable[Pod]) -> set[int]:
    """Return the indexes of these pods, as far as the Job has them."""
    indexes = (completion_index(pod.metadata.annotations) for pod in pods)
    return {index for index in indexes if index is not None and index < (job.spec.completions or 0)}


def matched_success_rule(job: Job, succeeded: set[int]) -> int | None:
    """Return the number of the rule by which the Job has succeeded already."""
    rules = (job.spec.success_policy or {}).get("rules", ()) if succeeded else ()
    for number, rule in enumerate(rules):
        wanted, count = rule.get("succeededIndexes"), rule.get("succeededCount")
        if wanted is None:
            if count is not None and len(succeeded) >= count:
                return number
            continue
        required = parse_indexes(wanted, job.spec.completions or 0)
        done = len(required & succeeded)
        if required and (done == len(required) or (count is not None and done >= count)):
            return number
    return None


def last_failures(job: Job, pods: Iterable[Pod], settled: set[int]) -> dict[int, Pod]:
    """Return the pod that failed last, by index, for indexes that will be retried.

    Such a pod keeps its finalizer until the next one has taken over its count of failures.
    """
    found: dict[int, Pod] = {}
    for pod in pods:
        index = completion_index(pod.metadata.annotations)
        if index is None or index >= (job.spec.completions or 0) or index in settled or not is_failed(job, pod):
            continue
        known = found.get(index)
        if known is None or _all_failures(pod) >= _all_failures(known):
            found[index] = pod
    return found


def wait_for_index(failed: Pod | None, clock: Clock, first: int, longest: int) -> int:
    """Return how long an index has to wait after its last failure."""
    if failed is None:
        return 0
    failures = Failures(_all_failures(failed) + 1, finish_time(failed, clock))
    return failures.wait(clock.kernel.now, first, longest)


def failure_counts(job: Job, failed: Pod | None) -> dict[str, str]:
    """Return the annotations that pass an index's failure counts to its next pod."""
    if failed is None:
        return {INDEX_FAILURES: "0"}
    counted, ignored = failure_count(failed, INDEX_FAILURES), failure_count(failed, _IGNORED_FAILURES)
    if verdict(job, failed)[0] == IGNORE:
        ignored += 1
    else:
        counted += 1
    return {INDEX_FAILURES: str(counted)} | ({_IGNORED_FAILURES: str(ignored)} if ignored else {})


def surplus_by_index(job: Job, active: Iterable[Pod]) -> tuple[list[Pod], list[Pod]]:
    """Return the pods with an invalid or duplicate index, and one pod per index."""
    by_index: dict[int | None, list[Pod]] = {}
    for pod in active:
        index = completion_index(pod.metadata.annotations)
        is_valid = index is not None and index < (job.spec.completions or 0)
        by_index.setdefault(index if is_valid else None, []).append(pod)
    surplus = by_index.pop(None, [])
    kept = []
    for index in sorted(index for index in by_index if index is not None):
        pods = by_index[index]
        *others, last = pods if len(pods) == 1 else removal_order(pods)
        surplus += others
        kept.append(last)
    return surplus, kept


def with_index_variable(spec: PodSpec) -> PodSpec:
    """Add the completion index to the containers' environment. Pods of a template share the result."""
    known = _specs.get(spec)
    if known is None:
        changes = {"containers": tuple(map(_informed, spec.containers))}
        if spec.init_containers:
            changes["init_containers"] = tuple(map(_informed, spec.init_containers))
        known = _specs.put(spec, spec.replaced(**changes))
    return known


def _informed(container: Container) -> Container:
    if any(variable.name == _VARIABLE.name for variable in container.env):
        return container
    return container.replaced(env=(*container.env, _VARIABLE))


def _all_failures(pod: Pod) -> int:
    return failure_count(pod, INDEX_FAILURES) + failure_count(pod, _IGNORED_FAILURES)
