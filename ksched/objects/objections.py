"""Why a controller might not replace a pod that is evicted.

:func:`objections` lists the reasons, for a job policy's moves and for the plan of a drain alike. What a pod shows by
itself, such as having no controller, is in :mod:`.protection`.

kubectl drain asks only whether a pod names a controller (pkg/drain/filters.go), and cluster-autoscaler also whether
that exists (simulator/drainability/rules/replicacount). The other reasons follow from what the controllers do.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from enum import Enum, auto
from typing import NamedTuple, TypeAlias

from ksched.objects.apis.apps import ReplicaSet, ReplicationController, StatefulSet
from ksched.objects.apis.batch import Job
from ksched.objects.core.pod import Pod, PodSpec
from ksched.objects.job_failures import fatal_evictions
from ksched.objects.machinery.meta import Condition
from ksched.objects.resources import pod_requests
from ksched.objects.wellknown import DEFAULT_SCHEDULER, TEMPLATE_HASH_LABEL

Controller: TypeAlias = Job | ReplicaSet | ReplicationController | StatefulSet
_JOB_CONTROLLER = "kubernetes.io/job-controller"


class Consequence(Enum):
    """What may follow from an eviction."""

    NOT_REPLACED = auto()
    JOB_FAILS = auto()
    NOT_SCHEDULED = auto()
    """The replacement is left to another scheduler, or to whoever removes its gates."""
    LATE_OR_CHANGED = auto()
    """It may not come at once, or may differ. That harms only an actor who holds the old pod's capacity for it."""


class Objection(NamedTuple):
    """A reason not to evict a pod. ``cause`` completes a sentence whose subject is the controller."""

    pod: Pod
    consequence: Consequence
    cause: str


_Causes: TypeAlias = Iterator[tuple[Consequence, str]]


def objections(
    controller: Controller | None, members: Sequence[Pod], evicted: Sequence[Pod], earlier: int = 0
) -> Iterator[Objection]:
    """Yield the objections to evicting some pods of one controller.

    Args:
        controller: The controller; None if it no longer exists.
        members: Its pods that have not finished, and are not being deleted.
        evicted: Those to evict, in order. The first ones use the retries that a Job has left.
        earlier: The number of other members that are evicted before them.
    """
    if controller is None or controller.metadata.deletion_timestamp is not None or controller.spec.template is None:
        yield from (Objection(pod, Consequence.NOT_REPLACED, "is deleted or unknown") for pod in evicted)
        return

    yield from template_objections(controller.spec.template.spec, evicted)
    if isinstance(controller, Job):
        yield from _of_job(controller, members, evicted, earlier)
        return
    if len(members) > (controller.spec.replicas or 0):
        yield from (Objection(pod, Consequence.NOT_REPLACED, "is scaling down") for pod in evicted)
    if isinstance(controller, StatefulSet):
        yield from _of_stateful_set(controller, members, evicted, earlier)
        return
    for pod in evicted:
        if has_condition(controller.status.conditions, "ReplicaFailure"):
            yield Objection(pod, Consequence.NOT_REPLACED, "fails to create pods")
        # A Deployment never changes the template of a ReplicaSet, so there a difference comes from admission.
        if TEMPLATE_HASH_LABEL not in pod.metadata.labels and _needs_more(controller.spec.template.spec, pod.spec):
            yield Objection(pod, Consequence.LATE_OR_CHANGED, "has a changed template")


def template_objections(template: PodSpec, evicted: Iterable[Pod]) -> Iterator[Objection]:
    """Yield the reasons for which a pod's scheduler would not get to place a pod of this template."""
    scheduler = template.scheduler_name or DEFAULT_SCHEDULER
    for pod in evicted:
        if scheduler != (pod.spec.scheduler_name or DEFAULT_SCHEDULER):
            yield Objection(pod, Consequence.NOT_SCHEDULED, f"creates pods for the scheduler {scheduler}")
        if template.node_name:
            yield Objection(pod, Consequence.NOT_REPLACED, f"creates pods with the nodeName {template.node_name}")
        if template.scheduling_gates:  # whoever removed those of the running pod may not do so again
            yield Objection(pod, Consequence.NOT_SCHEDULED, "creates pods with scheduling gates")


def _needs_more(template: PodSpec, running: PodSpec) -> bool:
    """Return whether a pod of a template may not fit where the running one would."""
    if template.affinity != running.affinity or not template.node_selector.items() <= running.node_selector.items():
        return True
    requests = pod_requests(running)
    return any(amount > requests.get(name, 0) for name, amount in pod_requests(template).items())


def _of_job(job: Job, members: Sequence[Pod], evicted: Sequence[Pod], earlier: int) -> Iterator[Objection]:
    # The status lags behind the pods. Any pod that it still counts as active may turn out to have failed.
    surplus = (job.status.active or 0) - len(members)
    for consequence, cause in _job_causes(job, is_status_behind=surplus < 0):
        yield from (Objection(pod, consequence, cause) for pod in evicted)
    uncounted = max(surplus, 0)
    if job.status.uncounted_terminated_pods is not None:
        uncounted += len(job.status.uncounted_terminated_pods.failed)
    if job.spec.pod_replacement_policy == "Failed":  # otherwise a pod counts as soon as it begins to terminate
        uncounted += job.status.terminating or 0
    for pod, cause in fatal_evictions(job, evicted, uncounted + earlier):
        yield Objection(pod, Consequence.JOB_FAILS, cause)


def _job_causes(job: Job, *, is_status_behind: bool) -> _Causes:
    """Yield the reasons that hold for all pods of a Job."""
    if job.spec.managed_by not in (None, _JOB_CONTROLLER):
        yield Consequence.NOT_REPLACED, f"is managed by {job.spec.managed_by}"
    if is_stopping(job):
        yield Consequence.NOT_REPLACED, "is suspended or ending"
    if job.spec.active_deadline_seconds is not None:  # the clock runs on while the pod starts over
        yield Consequence.JOB_FAILS, "might miss its activeDeadlineSeconds"
    if is_status_behind:
        yield Consequence.LATE_OR_CHANGED, "has an outdated status"


def is_stopping(job: Job) -> bool:
    """Return whether a Job creates no more pods."""
    ends = ("Complete", "Failed", "SuccessCriteriaMet", "FailureTarget")
    return bool(job.spec.suspend) or has_condition(job.status.conditions, *ends)


def _of_stateful_set(
    owner: StatefulSet, members: Sequence[Pod], evicted: Sequence[Pod], earlier: int
) -> Iterator[Objection]:
    is_observed = owner.status.observed_generation == owner.metadata.generation
    if not is_observed or (owner.status.updated_replicas or 0) < len(members):
        yield from (Objection(pod, Consequence.LATE_OR_CHANGED, "has an unfinished update") for pod in evicted)
    if owner.spec.pod_management_policy == "Parallel":
        return

    ready = {pod.name for pod in members if has_condition(pod.status.conditions, "Ready")}
    start = 0 if owner.spec.ordinals is None else owner.spec.ordinals.start or 0
    names = [f"{owner.name}-{start + offset}" for offset in range(owner.spec.replicas or 0)]
    first_unready = next((position for position, name in enumerate(names) if name not in ready), len(names))
    blocked = set(names[first_unready + 1 :])
    for pod in evicted:
        ready_siblings = len(ready) - (pod.name in ready) - earlier
        if pod.name in blocked:
            cause = f"creates pods in order, and waits until {names[first_unready]} is ready"
            yield Objection(pod, Consequence.NOT_REPLACED, cause)
        elif ready_siblings < len(names) - 1:
            cause = "creates pods in order and has one that is moving or not ready"
            yield Objection(pod, Consequence.LATE_OR_CHANGED, cause)


def has_condition(conditions: Iterable[Condition], *types: str) -> bool:
    """Return whether a condition of one of these types is true."""
    return any(condition.type in types and condition.status == "True" for condition in conditions)
