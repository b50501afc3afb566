"""Kueue: workloads start when their queue has quota for all of their pods; idle quota is lent, and reclaimed."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, field

import numpy as np

from ksched.framework import JobPlan, JobTable
from ksched.objects.gpu import GPU_MILLI
from ksched.objects.wellknown import DEFAULT_NAMESPACE
from ksched.tables import NodeView, PodView
from ksched_plugins.compat.pod_hooks import QuotaHooks
from ksched_plugins.shares.admission import Admission
from ksched_plugins.shares.kueue_spec import KueueArgs, cluster_queues, requests_of
from ksched_plugins.shares.owners import owner_of
from ksched_plugins.shares.quota import Amounts, ClusterQueue, Workload

_Key = tuple[str, str]
"""The namespace and name of a job."""


@dataclass(eq=False)
class _Job:
    """A workload and its pods, by uid, each with the id of its row in the job table."""

    key: _Key
    queue: ClusterQueue
    workload: Workload
    pods: dict[str, int] = field(default_factory=dict)
    is_admitted: bool = False


class Kueue(QuotaHooks):
    """Workloads start when their queue has quota for all of their pods; idle quota is lent, and reclaimed.

    Source: Kueue (kubernetes-sigs/kueue): ClusterQueues, cohorts, preemption, fair sharing
    Claimed: tenants get what they are entitled to, and what others leave idle
    Use: filter: [Kueue], args: {Kueue: {quotaCheckStrategy: IgnoreUndeclared, localQueues: {"*": all}, clusterQueues:
        {all: {resourceGroups: [{flavors: [{resources: [{name: cpu, nominalQuota: 64}]}]}]}}}}
    """

    name = "Kueue"
    Args = KueueArgs
    job_stage = "admit"
    saves_work = False
    has_quotas = True  # which count only the submitted pods, so elastic jobs get no others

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
        self._additions = 0
        """Numbers the workloads of pods that arrived after their job was admitted."""
        self._changed = False
        """Whether there may be something to admit."""
        self._reasons: dict[str, int] = {}
        self.named_owners = [(args.local_queue_from or "owner", name) for name in args.local_queues if name != "*"]

    def plan_jobs(self, plan: JobPlan, jobs: JobTable, nodes: NodeView) -> None:
        """Hold each job at the number of its pods that have quota, and suspend those whose quota is reclaimed."""
        granted, reasons = plan.memory("pods with quota"), plan.memory("reason", -1)
        rows = jobs.changed.tolist()
        for row in rows:
            self._submit(jobs, row)
        while self._changed:
            self._changed = False
            rows += self._admit(plan, jobs)
        for row in dict.fromkeys(rows):
            problems = [self._problem(plan, pod) for pod in jobs.members(row)]
            granted[row] = problems.count(None)
            reason = next(filter(None, problems), "waiting for more of its pods")
            reasons[row] = self._reasons.setdefault(reason, len(self._reasons))
        limited, texts = granted < jobs.max_size, list(self._reasons)
        for reason in np.unique(reasons[limited]).astype(int).tolist():
            held = limited & (reasons == reason)
            plan.hold(held, texts[reason], granted[held].astype(int))

    def pod_gone(self, pod: PodView, now: int) -> None:
        """Release the pod's quota."""
        job = self._job_of.get(pod.uid)
        if job is not None:
            if not job.workload.evicted:
                self._admission.demand_changed()
            self._leave(job, pod)

    # -- workloads ------------------------------------------------------------------------------------------

    def _submit(self, jobs: JobTable, row: int) -> None:
        """Let the pods of a row wait for quota if they have a quorum. Those of a preempted workload wait anew."""
        pods = jobs.members(row)
        has_quorum = len(pods) >= jobs.min_size[row]
        for pod in pods:
            job = self._job_of.get(pod.uid)
            if job is not None and (job.workload.evicted or not (has_quorum or jobs.running[row] or jobs.stalled[row])):
                self._leave(job, pod)
            if job is None and pod.spec.node_name:
                self._adopt(pod, jobs.id.item(row))
            elif has_quorum and pod.uid not in self._job_of and not pod.spec.node_name:
                self._join(pod, jobs.id.item(row))

    def _join(self, pod: PodView, row_id: int) -> None:
        """Add a pod to the pending workload of its job, unless it needs no quota or cannot get any."""
        queue = self._queue_of(pod)
        if queue is None or self._undeclared(pod, queue):
            return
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
        job.pods[pod.uid] = row_id
        self._job_of[pod.uid] = job
        self._resize(job, pod, 1)

    def _adopt(self, pod: PodView, row_id: int) -> None:
        """Charge a pod that was bound before this scheduler saw it, as after a restart."""
        queue = self._queue_of(pod)
        if queue is None or self._undeclared(pod, queue):
            return
        key = (pod.namespace, pod.job)
        name = f"{_name_of(key)} (running)"
        job = self._jobs.get(name)
        if job is None:
            self._arrivals += 1
            workload = Workload(name, {}, pod.priority, self._arrivals)
            job = self._jobs[name] = _Job(key, queue, workload, is_admitted=True)
            self._admission.admit(queue, workload)
        job.pods[pod.uid] = row_id
        self._job_of[pod.uid] = job
        self._resize(job, pod, 1)

    def _leave(self, job: _Job, pod: PodView) -> None:
        del job.pods[pod.uid], self._job_of[pod.uid]
        self._resize(job, pod, -1)
        if job.pods:
            return
        del self._jobs[job.workload.name]
        if not job.workload.evicted and self._open.get(job.key, job) is job:
            self._created.pop(job.key, None)
        if job.is_admitted:
            job.queue.release(job.workload)
        else:
            del self._open[job.key]

    def _resize(self, job: _Job, pod: PodView, sign: int) -> None:
        requests, self._changed = self._requests(pod, job.queue), True
        job.workload.requests = _sum(job.workload.requests, requests, sign)
        if job.is_admitted:
            job.queue.add(requests, sign)
            self._admission.released(job.queue)
        else:
            self._admission.remove(job.queue, job.workload)
            if job.pods:
                self._admission.add(job.queue, job.workload)

    def _admit(self, plan: JobPlan, jobs: JobTable) -> list[int]:
        """Run admission, and return the rows whose quota has changed."""
        admitted, preempting = self._admission.run()
        changed: list[int] = []
        for job in (self._jobs[workload.name] for workload in admitted):
            job.is_admitted = True
            del self._open[job.key]
            changed += _rows(jobs, job)
        for name, targets in preempting.items():
            for target in targets:
                if self._jobs[name].is_admitted:  # it got quota in a later cycle
                    target.workload.evicted, self._changed = False, True
                else:
                    rows = _rows(jobs, self._jobs[target.workload.name])
                    preemptor = next(iter(_rows(jobs, self._jobs[name])), None)
                    plan.suspend(rows, f"preempted for the quota of {name} ({target.reason})", preemptor=preemptor)
                    changed += rows
        for row in changed:
            if not (jobs.running[row] or jobs.stalled[row]):  # nothing has to be stopped first
                self._submit(jobs, row)
        return changed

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

    def _problem(self, plan: JobPlan, pod: PodView) -> str | None:
        """Return why a pod may not start, or None if it may."""
        job = self._job_of.get(pod.uid)
        if job is None:
            if missing := self._missing(pod):
                plan.warn(missing)
            return missing
        if job.is_admitted and not job.workload.evicted:
            return None
        short = [r for r, amount in job.workload.requests.items() if amount > job.queue.available(r)]
        if not short:
            return f"ClusterQueue {job.queue.name}: others come first"
        return f"ClusterQueue {job.queue.name} has too little free quota of {_named(short)}"


def _name_of(key: _Key) -> str:
    """Return the workload's name, with its namespace unless that is the default one."""
    namespace, name = key
    return name if namespace == DEFAULT_NAMESPACE else f"{namespace}/{name}"


def _rows(jobs: JobTable, job: _Job) -> list[int]:
    rows: list[int] = jobs.rows_of(sorted(set(job.pods.values()))).tolist()
    return rows


def _named(resources: Iterable[str]) -> str:
    return ", ".join("GPU" if resource == GPU_MILLI else resource for resource in resources)


def _sum(requests: Amounts, more: Amounts, sign: int) -> dict[str, int]:
    return {resource: requests.get(resource, 0) + sign * more.get(resource, 0) for resource in {**requests, **more}}
