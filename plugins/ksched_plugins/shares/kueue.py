"""Kueue: workloads start when their queue has quota for all of their pods; idle quota is lent, and reclaimed."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field

from ksched.framework import Action, ClusterEvent, Cycle, EventToRegister, PostFilterResult, Status
from ksched.framework.events import POD, UNSCHEDULED_POD_DELETE
from ksched.framework.listers import Listers
from ksched.framework.protocols import PreemptionHelper
from ksched.objects.gpu import GPU_MILLI
from ksched.objects.wellknown import DEFAULT_NAMESPACE
from ksched.tables import PodView
from ksched_plugins.groups.quorum import quorum
from ksched_plugins.shares.admission import Admission
from ksched_plugins.shares.kueue_spec import KueueArgs, cluster_queues, requests_of
from ksched_plugins.shares.owners import owner_of
from ksched_plugins.shares.quota import Amounts, ClusterQueue, Workload
from ksched_plugins.shares.reclaim import Target

_Key = tuple[str, str]
"""The namespace and name of a job."""


@dataclass(eq=False)
class _Job:
    """A workload and its pods: those that wait for a node, and on which node the others are."""

    key: _Key
    queue: ClusterQueue
    workload: Workload
    least: int = 1
    """The minimum pod count for admission."""
    waiting: dict[str, PodView] = field(default_factory=dict)
    placed: dict[str, tuple[PodView, str]] = field(default_factory=dict)
    is_queued: bool = False
    """Whether it has enough pods and waits for admission."""
    is_admitted: bool = False
    is_evicted: bool = False
    evicts: list[Target] = field(default_factory=list)
    """Its preemption targets, until PostFilter has returned them."""


class Kueue:
    """Workloads start when their queue has quota for all of their pods; idle quota is lent, and reclaimed.

    Source: Kueue (kubernetes-sigs/kueue): ClusterQueues, cohorts, preemption, fair sharing
    Claimed: tenants get what they are entitled to, and what others leave idle
    Use: filter: [Kueue], args: {Kueue: {quotaCheckStrategy: IgnoreUndeclared, localQueues: {"*": all}, clusterQueues:
        {all: {resourceGroups: [{flavors: [{resources: [{name: cpu, nominalQuota: 64}]}]}]}}}}
    """

    name = "Kueue"
    Args = KueueArgs
    cluster_wide_state = True

    def __init__(self, args: KueueArgs) -> None:
        self._args = args
        self._queues = cluster_queues(args.cluster_queues)
        strategies = args.fair_sharing.preemption_strategies if args.fair_sharing is not None else None
        self._admission = Admission(self._queues.values(), strategies)
        self._jobs: dict[str, _Job] = {}
        """By the name of the workload."""
        self._job_of: dict[str, _Job] = {}
        """By uid of the pod."""
        self._open: dict[_Key, _Job] = {}
        """The jobs that are not admitted: new pods join them."""
        self._created: dict[_Key, int] = {}
        """Numbers the workloads in arrival order; one that was preempted keeps its own."""
        self._arrivals = 0
        self._with_quota: dict[_Key, set[str]] = {}
        """The pods of each job that were admitted and not preempted."""
        self._additions = 0
        """Numbers the workloads of pods that arrived after their job was admitted."""
        self._objects = Listers()
        self._changed = False
        """Whether there may be something to admit."""
        self._released: dict[str, None] = {}
        """Pods to retry because their workload was admitted or must preempt."""

    # -- what is asked of it --------------------------------------------------------------------------------

    def observe(self, objects: Listers) -> None:
        """Store the listers that determine a gang's quorum."""
        self._objects = objects

    def events_to_register(self) -> Sequence[EventToRegister]:
        """Retry the pods whose workload gets the quota that an ended pod releases."""
        events = (ClusterEvent(POD, Action.DELETE), UNSCHEDULED_POD_DELETE)
        return [EventToRegister(event, self._is_released) for event in events]

    def _is_released(self, pod: PodView, old: object, new: object) -> bool:
        self._admit()
        return pod.uid in self._released

    def pre_enqueue(self, pod: PodView) -> Status | None:
        """Register a new pod without gating it."""
        self._note(pod)
        return None

    def pre_filter(self, cycle: Cycle, pod: PodView) -> Status | None:
        """Reject the pod until its workload is admitted."""
        # A pod that was never enqueued takes no quota: an autoscaler only asks where it would fit.
        job = self._job_of.get(pod.uid) if cycle.others is None else self._note(pod)
        if job is None:
            missing = self._missing(pod)
            return None if missing is None else _not_admitted(cycle, missing)
        if not job.is_admitted and job.least != self._least(job, pod):
            self._dequeue(job)
            self._enqueue(job, pod)
        self._activate_released(cycle, pod)
        return None if job.is_admitted else _not_admitted(cycle, self._why(job, pod))

    def _activate_released(self, cycle: Cycle, pod: PodView) -> None:
        cycle.activate([uid for uid in self._admit() if uid != pod.uid])
        self._released.pop(pod.uid, None)

    def post_filter(self, cycle: Cycle, pod: PodView, helper: PreemptionHelper) -> PostFilterResult | Status:
        """Preempt the workloads that hold quota to which this one is entitled."""
        self._activate_released(cycle, pod)  # another plugin may have rejected the pod before PreFilter got here
        job = self._job_of.get(pod.uid)
        if job is None or not job.evicts:
            return Status.unschedulable()
        victims: list[tuple[PodView, str]] = []
        reasons = []
        for target in job.evicts:
            evicted = self._jobs.get(target.workload.name)
            if evicted is not None and evicted.workload is target.workload:
                victims += self._evict(evicted)
                reasons.append(f"{target.workload.name} ({target.reason})")
        job.evicts = []
        cycle.activate(self._admit())
        if not victims:
            return Status.unschedulable()
        message = f"preempted for quota: {', '.join(reasons)}"
        return PostFilterResult(
            None, victims[0][1], tuple(victim for victim, _ in victims), message, for_whole_job=True
        )

    def reserve(self, cycle: Cycle, pod: PodView, node_name: str) -> Status | None:
        """Record the pod's node."""
        job = self._job_of.get(pod.uid)
        if job is not None and job.waiting.pop(pod.uid, None) is not None:
            job.placed[pod.uid] = (pod, node_name)
        return None

    def unreserve(self, cycle: Cycle, pod: PodView, node_name: str) -> None:
        """Mark the pod as pending; it keeps its quota unless it was preempted."""
        job = self._job_of.get(pod.uid)
        if job is None or job.placed.pop(pod.uid, None) is None:
            return
        job.waiting[pod.uid] = pod
        if job.is_evicted:
            self._leave(job, pod)
            self._note(pod)

    def pod_gone(self, pod: PodView, now: int) -> None:
        """Release the pod's quota."""
        job = self._job_of.get(pod.uid)
        if job is not None:
            if not job.is_evicted:
                self._admission.demand_changed()
            self._leave(job, pod)

    # -- workloads ------------------------------------------------------------------------------------------

    def _note(self, pod: PodView) -> _Job | None:
        """Add a pod to its pending job or a new one and return that; None if it needs no quota or cannot get any."""
        job = self._job_of.get(pod.uid)
        if job is not None:
            return job
        queue = self._queue_of(pod)
        if queue is None or self._undeclared(pod, queue):
            return None
        key = (pod.namespace, pod.job)
        job = self._open.get(key)
        if job is None:
            if key not in self._created:
                self._created[key] = self._arrivals = self._arrivals + 1
                self._admission.demand_changed()
            name, number = _name_of(key), self._created[key]
            if name in self._jobs:  # pods arriving after admission form a separate workload
                self._additions += 1
                name = f"{name}+{self._additions}"
            job = self._open[key] = self._jobs[name] = _Job(key, queue, Workload(name, {}, pod.priority, number))
        self._dequeue(job)
        job.waiting[pod.uid] = pod
        self._job_of[pod.uid] = job
        job.workload.requests = _sum(job.workload.requests, self._requests(pod, job.queue), 1)
        self._enqueue(job, pod)
        return job

    def _least(self, job: _Job, pod: PodView) -> int:
        """Return how many pods a workload needs so that its gang has a quorum with quota."""
        admitted = self._objects.gangs.count_staying(pod, self._with_quota.get(job.key, ()))
        return max(quorum(self._objects, pod) - admitted, 1)

    def _enqueue(self, job: _Job, pod: PodView) -> None:
        """Submit a workload for admission if it has enough pods."""
        job.least = self._least(job, pod)
        if len(job.waiting) >= job.least:
            self._admission.add(job.queue, job.workload)
            job.is_queued = self._changed = True

    def _dequeue(self, job: _Job) -> None:
        if job.is_queued:
            self._admission.remove(job.queue, job.workload)
            job.is_queued, self._changed = False, True

    def _revoke_quota(self, job: _Job, uids: Iterable[str]) -> None:
        admitted = self._with_quota.get(job.key, set())
        admitted.difference_update(uids)
        if not admitted:
            self._with_quota.pop(job.key, None)

    def _leave(self, job: _Job, pod: PodView) -> None:
        """Remove a pod that has ended or moved to another job."""
        workload, queue, requests = job.workload, job.queue, self._requests(pod, job.queue)
        self._dequeue(job)
        self._revoke_quota(job, [pod.uid])
        job.waiting.pop(pod.uid, None)
        job.placed.pop(pod.uid, None)
        del self._job_of[pod.uid]
        self._released.pop(pod.uid, None)
        workload.requests = _sum(workload.requests, requests, -1)
        if job.is_admitted:
            queue.add(requests, -1)
            self._admission.released(queue)
            self._changed = True
        else:
            self._enqueue(job, pod)
        if job.waiting or job.placed:
            return
        del self._jobs[workload.name]
        if not job.is_evicted and (job.key not in self._open or self._open[job.key] is job):
            self._created.pop(job.key, None)
        if job.is_admitted:
            queue.release(workload)
        else:
            del self._open[job.key]
            self._spare(job)

    def _admit(self) -> list[str]:
        """Run admission and return the pods that may now be scheduled."""
        found: list[str] = []
        while self._changed:
            self._changed = False
            admitted, preempting = self._admission.run()
            for workload in admitted:
                job = self._jobs[workload.name]
                job.is_admitted, job.is_queued = True, False
                self._with_quota.setdefault(job.key, set()).update(job.waiting)
                del self._open[job.key]
                self._spare(job)
                found += job.waiting
            for name, victims in preempting.items():
                job = self._jobs[name]
                if not job.is_admitted:
                    job.evicts += victims
                    found += job.waiting  # a gang plugin may let only one of them into the queue
                else:
                    job.evicts = victims
                    self._spare(job)
        self._released |= dict.fromkeys(found)
        return found

    def _spare(self, job: _Job) -> None:
        """Cancel the evictions for a job that was admitted or deleted. Another may now have to request them."""
        for target in job.evicts:
            target.workload.evicted = False
            self._changed = True
        job.evicts = []

    def _evict(self, job: _Job) -> list[tuple[PodView, str]]:
        """Preempt a job and return its placed pods with their nodes. The others wait for quota again."""
        job.is_evicted = True
        self._revoke_quota(job, [*job.waiting, *job.placed])
        placed = list(job.placed.values())
        for pod in list(job.waiting.values()):
            self._leave(job, pod)
            self._note(pod)
        return placed

    # -- quotas ---------------------------------------------------------------------------------------------

    def _local_queue(self, pod: PodView) -> str | None:
        return owner_of(pod, self._args.local_queue_from) or None

    def _queue_of(self, pod: PodView) -> ClusterQueue | None:
        """Return the ClusterQueue a pod belongs to."""
        name, known = self._local_queue(pod), self._args.local_queues
        return None if name is None else self._queues.get(known.get(name, known.get("*", name)))

    def _requests(self, pod: PodView, queue: ClusterQueue) -> dict[str, int]:
        return {resource: amount for resource, amount in requests_of(pod).items() if resource in queue.quotas}

    def _undeclared(self, pod: PodView, queue: ClusterQueue) -> Iterable[str]:
        """Return the resources that block a pod because its queue has no quota for them."""
        if self._args.quota_check_strategy == "IgnoreUndeclared":
            return ()
        return [resource for resource in requests_of(pod) if resource not in queue.quotas]

    def _missing(self, pod: PodView) -> str | None:
        """Return why a pod without a job can never get quota; None if it needs none."""
        name, queue = self._local_queue(pod), self._queue_of(pod)
        if name is None:
            return None
        if queue is None:
            return f"{name!r} belongs to no ClusterQueue: name it under localQueues"
        undeclared = _named(self._undeclared(pod, queue))
        if not undeclared:
            return None
        add = "add it, or set quotaCheckStrategy: IgnoreUndeclared"
        return f"ClusterQueue {queue.name} has no quota for {undeclared}: {add}"

    def _why(self, job: _Job, pod: PodView) -> str:
        if len(job.waiting) < job.least:
            return f"{len(job.waiting)} of the {job.least} pods that start together exist"
        short = [r for r, amount in job.workload.requests.items() if amount > job.queue.available(r)]
        if not short:
            return f"ClusterQueue {job.queue.name}: others come first"
        return f"ClusterQueue {job.queue.name} has too little free quota of {_named(short)}"


def _name_of(key: _Key) -> str:
    """Return the workload's name, with its namespace unless that is the default one."""
    namespace, name = key
    return name if namespace == DEFAULT_NAMESPACE else f"{namespace}/{name}"


def _not_admitted(cycle: Cycle, why: str) -> Status:
    cycle.awaits_admission = True
    return Status.unschedulable(why, resolvable=False)


def _named(resources: Iterable[str]) -> str:
    return ", ".join("GPU" if resource == GPU_MILLI else resource for resource in resources)


def _sum(requests: Amounts, more: Amounts, sign: int) -> dict[str, int]:
    return {resource: requests.get(resource, 0) + sign * more.get(resource, 0) for resource in {**requests, **more}}
