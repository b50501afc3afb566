"""Whether the controller of a pod would replace it after an eviction. A replay needs none of this: it knows."""

from __future__ import annotations

import math
from collections import defaultdict
from collections.abc import Callable, Iterable, Sequence
from typing import NamedTuple, TypeAlias, cast

from ksched.framework.listers import Listers
from ksched.objects import Job, KubeObject, Pod, PodSpec, pod_requests
from ksched.objects.apis.apps import ReplicaSet, ReplicationController, StatefulSet
from ksched.objects.job_failures import fatal_evictions
from ksched.objects.machinery.meta import Condition
from ksched.objects.protection import Protection, is_replicated
from ksched.objects.wellknown import DEFAULT_SCHEDULER, TEMPLATE_HASH_LABEL

_Owner: TypeAlias = Job | ReplicaSet | ReplicationController | StatefulSet
OWNER_KINDS: dict[str, type[KubeObject]] = {
    "Job": Job,
    "ReplicaSet": ReplicaSet,
    "ReplicationController": ReplicationController,
    "StatefulSet": StatefulSet,
}
_JOB_CONTROLLER = "kubernetes.io/job-controller"


class Allowance(NamedTuple):
    """The uid of a workload, and how many of its pods may be evicted now."""

    workload: str | None
    evictions: int


class Owners:
    """The controllers in ``objects``, and their pods.

    Args:
        objects: The scheduler's listers.
        active_pods: Lists the pods that have not finished, and are not being deleted or evicted.
        allows_moves: Whether the account may evict pods and read what protects them. If not, Jobs are unknown.
        spares_bare_pods: Whether ``plan.start`` and ``plan.run`` check pods without a controller too.
        is_real: Whether the cluster is real, and not simulated.
    """

    def __init__(
        self,
        objects: Listers,
        active_pods: Callable[[], Iterable[Pod]],
        *,
        allows_moves: bool,
        spares_bare_pods: bool,
        is_real: bool = False,
    ) -> None:
        self.allows_moves = allows_moves
        self.spares_bare_pods = spares_bare_pods
        self.is_real = is_real
        self._objects = objects
        self._active_pods = active_pods
        self._by_owner: defaultdict[str | None, list[Pod]] | None = None

    def refresh(self) -> None:
        """Read the pods again when they are next needed."""
        self._by_owner = None

    def objection(self, pod: Pod, evicted_siblings: int) -> str | None:
        """Return why a pod may not come back, if so many other pods of its controller are evicted with it."""
        reference = pod.metadata.controller
        if reference is None or not is_replicated(pod):  # its protections decide
            return None
        cause = self._cause(pod, evicted_siblings)
        if cause is None:
            return None
        return f"belongs to {reference.kind} {reference.name}, which {cause}"

    def suspension_risk(self, pod: Pod) -> str | None:
        """Describe the harm that deleting a running pod may do."""
        reference = pod.metadata.controller
        if reference is None:
            return f"will not return: it {Protection.NO_CONTROLLER}"
        if not is_replicated(pod):
            return f"may not return: it {Protection.CUSTOM_CONTROLLER}"
        if reference.kind == "Job" and not self.allows_moves:
            return f"may not return: it belongs to Job {reference.name}, which fails if it has no retry left"
        self.refresh()  # the plan's earlier stops count
        if objection := self.objection(pod, 0):
            return f"may not return: it {objection}"
        return None

    def allowance(self, pod: Pod) -> Allowance | None:
        """Count the evictions that leave half of the replicas of a pod's workload ready; None if it has no others."""
        owner = self._owner(pod)
        if owner is None or isinstance(owner, Job):
            return None
        workload = owner.metadata.uid
        revisions = [owner]
        if isinstance(owner, ReplicaSet) and owner.metadata.controller is not None:  # a rollout has several
            workload = owner.metadata.controller.uid
            revisions = [
                other
                for other in self._objects.list(ReplicaSet)
                if other.metadata.controller is not None and other.metadata.controller.uid == workload
            ]
        wanted = sum(revision.spec.replicas or 0 for revision in revisions)
        if wanted < 2:
            return None
        pods = [replica for revision in revisions for replica in self._pods_of(revision)]
        ready = sum(_has_condition(replica.status.conditions, "Ready") for replica in pods)
        return Allowance(workload, ready - math.ceil(wanted / 2))

    def owes_replacement(self, pod: Pod) -> bool:
        """Return whether the controller of an evicted pod has yet to create pods."""
        owner = self._owner(pod)
        if owner is None:
            return False
        active = len(self._pods_of(owner))
        if isinstance(owner, Job):
            return not _is_stopping(owner) and active < _wanted_pods(owner)
        return active < (owner.spec.replicas or 0)

    def _cause(self, pod: Pod, evicted_siblings: int) -> str | None:
        owner = self._owner(pod)
        if owner is None or owner.spec.template is None:
            return "is deleted or unknown"
        template = owner.spec.template.spec
        if cause := _bypasses_plan(template, pod):
            return cause
        pods = self._pods_of(owner)
        if isinstance(owner, Job):
            return _job_objection(owner, pod, len(pods), evicted_siblings)
        if len(pods) > (owner.spec.replicas or 0):
            return "is scaling down"
        if isinstance(owner, StatefulSet):
            return _stateful_set_objection(owner, pod, pods, evicted_siblings)
        if _has_condition(owner.status.conditions, "ReplicaFailure"):
            return "fails to create pods"
        # A Deployment never changes the template of a ReplicaSet, so there a difference comes from admission.
        if TEMPLATE_HASH_LABEL not in pod.metadata.labels and _needs_more(template, pod.spec):
            return "has a changed template"
        return None

    def _owner(self, pod: Pod) -> _Owner | None:
        reference = pod.metadata.controller
        if reference is None or reference.kind not in OWNER_KINDS:
            return None
        owner = self._objects.get(OWNER_KINDS[reference.kind or ""], pod.namespace or "default", reference.name or "")
        if owner is None or owner.metadata.uid != reference.uid or owner.metadata.deletion_timestamp is not None:
            return None
        return cast("_Owner", owner)

    def _pods_of(self, owner: _Owner) -> list[Pod]:
        if self._by_owner is None:
            self._by_owner = defaultdict(list)
            for pod in self._active_pods():
                if (reference := pod.metadata.controller) is not None:
                    self._by_owner[reference.uid].append(pod)
        return self._by_owner[owner.metadata.uid]


def _bypasses_plan(template: PodSpec, pod: Pod) -> str | None:
    """Return why the pod's scheduler would not get to place a pod of this template."""
    scheduler = template.scheduler_name or DEFAULT_SCHEDULER
    if scheduler != (pod.spec.scheduler_name or DEFAULT_SCHEDULER):
        return f"creates pods for the scheduler {scheduler}"
    if template.node_name:
        return f"creates pods with the nodeName {template.node_name}"
    if template.scheduling_gates:
        return "creates pods with scheduling gates"
    return None


def _needs_more(template: PodSpec, running: PodSpec) -> bool:
    """Return whether a pod of a template may not fit where the running one would."""
    if template.affinity != running.affinity or not template.node_selector.items() <= running.node_selector.items():
        return True
    requests = pod_requests(running)
    return any(amount > requests.get(name, 0) for name, amount in pod_requests(template).items())


def _job_objection(job: Job, pod: Pod, active: int, evicted_siblings: int) -> str | None:
    if job.spec.managed_by not in (None, _JOB_CONTROLLER):
        return f"is managed by {job.spec.managed_by}"
    if _is_stopping(job):
        return "is suspended or ending"
    if job.spec.active_deadline_seconds is not None:  # the clock runs on while the pod starts over
        return "might miss its activeDeadlineSeconds"
    # The status lags behind the pods. Any pod that it still counts as active may turn out to have failed.
    uncounted = (job.status.active or 0) - active
    if uncounted < 0:
        return "has an outdated status"
    if job.status.uncounted_terminated_pods is not None:
        uncounted += len(job.status.uncounted_terminated_pods.failed)
    if job.spec.pod_replacement_policy == "Failed":  # otherwise a pod counts as soon as it begins to terminate
        uncounted += job.status.terminating or 0
    for _, cause in fatal_evictions(job, [pod], uncounted + evicted_siblings):
        return cause
    return None


def _is_stopping(job: Job) -> bool:
    ends = ("Complete", "Failed", "SuccessCriteriaMet", "FailureTarget")
    return bool(job.spec.suspend) or _has_condition(job.status.conditions, *ends)


def _wanted_pods(job: Job) -> int:
    parallelism = job.spec.parallelism or 0
    if job.spec.completions is None:
        return parallelism
    return min(parallelism, job.spec.completions - (job.status.succeeded or 0))


def _stateful_set_objection(owner: StatefulSet, pod: Pod, pods: Sequence[Pod], evicted_siblings: int) -> str | None:
    is_observed = owner.status.observed_generation == owner.metadata.generation
    if not is_observed or (owner.status.updated_replicas or 0) < len(pods):
        return "has an unfinished update"
    if owner.spec.pod_management_policy == "Parallel":
        return None
    ready = sum(other.name != pod.name and _has_condition(other.status.conditions, "Ready") for other in pods)
    if ready - evicted_siblings < (owner.spec.replicas or 0) - 1:
        return "creates pods in order and has one that is moving or not ready"
    return None


def _has_condition(conditions: Iterable[Condition], *types: str) -> bool:
    return any(condition.type in types and condition.status == "True" for condition in conditions)
